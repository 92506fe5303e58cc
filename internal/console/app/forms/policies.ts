import { policyDocs } from "../shared/docs.ts";
import { button, fill, h } from "../shared/dom.ts";
import { isObject } from "../shared/json.ts";
import { policies, type Policy } from "../shared/registry.ts";
import { policyOf, type Step } from "../shared/use.ts";
import { area } from "./area.ts";
import { check, type Control, condition, json, line } from "./fields.ts";
import { editsOnto } from "./merge.ts";
import { type Entry, onDemand } from "./optional.ts";
import { helpOf, optionControl } from "./options.ts";
import { prose } from "./row.ts";
import { sortable } from "./sortable.ts";
import { scalar } from "./values.ts";
import { flow } from "./yaml.ts";

/** Options that an empty step shows although they are optional, because most uses need them. */
const commonOptions = [
  "cache.ttl", "headers.request_set", "headers.response_set", "ip.allow", "jwt.issuer", "jwt.audience", "mirror.to",
  "oidc.secret", "redirect.host", "redirect.path", "validate.body", "websocket.module",
];

/** The policies that `auth` can list. */
const authMethods = ["key-auth", "jwt", "authenticate"];

/** The controls for the options of a step, and the step that results from them. */
interface StepForm {
  entries: Entry[];
  value(): Step;
}

/**
 * The steps of a resource in their order, each with a form for its options. `only` is given for a list within another
 * policy, which offers just those policies, and no conditions.
 */
export function policyList(at: string, value: unknown, changed: () => void, only?: string[]): Control {
  const rows: { element: HTMLElement; value(): Step }[] = [];
  const list = h("ol", { class: "policies" });
  const renumber = () => rows.forEach((row, i) => row.element.setAttribute("data-at", `${at}[${i}]`));

  const add = (step: Step, open: boolean) => {
    const row = policyRow(step, { open, nested: !!only }, changed, () => {
      rows.splice(rows.indexOf(row), 1);
      row.element.remove();
      renumber();
      changed();
    });

    rows.push(row);
    list.append(row.element);
    renumber();
  };

  for (const step of (value ?? []) as Step[]) add(step, false);
  sortable(list, (from, to) => {
    rows.splice(to, 0, ...rows.splice(from, 1));
    renumber();
    changed();
  });

  const menu = policyMenu(at, only ?? [...policies.map((policy) => policy.name), "module"], (name) => {
    add({ [name]: name === "module" || takesText(name) ? "" : {} }, true);
    changed();
  });

  return {
    element: h("div", {}, list, menu),
    group: true,
    value: () => (rows.length ? rows.map((row) => row.value()) : undefined),
  };
}

/**
 * A closed select reports a change for every letter and arrow key. A policy that is chosen in this way is therefore
 * added only on Enter, or when the focus leaves.
 */
function policyMenu(at: string, names: string[], add: (name: string) => void): HTMLElement {
  let browsing = false;
  const addChosen = () => {
    const name = select.value;
    select.value = "";
    browsing = false;
    if (name) add(name);
  };

  const keydown = (event: KeyboardEvent) => {
    const opensList = event.key === " " || event.key === "Enter" || event.altKey;
    browsing = !opensList;
    if (event.key === "Escape") select.value = "";

    if (event.key === "Enter" && select.value) {
      event.preventDefault();
      addChosen();
    }
  };

  const pointerdown = () => {
    browsing = false;
  };

  const change = () => {
    if (!browsing) addChosen();
  };

  const on = { keydown, pointerdown, change, blur: addChosen };
  const label = names.includes("module") ? "Add a policy or module" : "Add a policy";

  const select: HTMLSelectElement = h(
    "select",
    { class: "add", "data-at": at, "aria-label": label, on },
    h("option", { value: "" }, `${label} …`),
    ...names.map((name) => h("option", { value: name }, name)),
  );

  return select;
}

function takesText(name: string): boolean {
  return policies.some((policy) => policy.name === name && policy.takesString);
}

function policyRow(
  step: Step,
  { open, nested }: Record<"open" | "nested", boolean>,
  changed: () => void,
  remove: () => void,
) {
  const name = policyOf(step);
  const policy = policies.find((policy) => policy.name === name);
  const summary = h("span", { class: "muted path" });

  const update = () => {
    try {
      fill(summary, summarize(name, value()));
    } catch {
      // The summary stays as it is. The editor reports unreadable input at its field.
    }
    changed();
  };

  const options = name === "module" ? moduleForm(step, update) : policyForm(name, policy, step[name], update);
  const when = condition("when", step.when ?? "", update);

  // These flags are offered for steps that run custom code, and for others only if they are already set.
  const runsCustomCode = name === "module" || name === "caddy";
  const guard = (runsCustomCode || typeof step.guard === "boolean") && check("guard", step.guard === true, update);
  const isPublic =
    (runsCustomCode || typeof step.public === "boolean") && check("public", step.public === true, update);

  const origin = name === "module" && check("origin", step.origin === true, update);
  const servesRefused = name === "module" && check("servesRefused", step.servesRefused === true, update);

  const typed = (): Step => {
    const expression = when.value() as string | undefined;
    return {
      ...options.value(),
      ...(expression && { when: expression }),
      ...(step.guard === "never" && { guard: step.guard }),
      ...(guard && guard.value() === true && { guard: true }),
      ...(isPublic && isPublic.value() === true && { public: true }),
      ...(origin && origin.value() === true && { origin: true }),
      ...(servesRefused && servesRefused.value() === true && { servesRefused: true }),
    };
  };

  const value = editsOnto(step, typed);

  const entries = [...options.entries];
  if (!nested) {
    const option = { name: "when", label: "Condition", help: "When the policy runs." };
    entries.push({ option, control: when, shown: !!step.when });
  }

  if (guard) {
    const help =
      "It admits only the clients that may use the route, so it counts for denyByDefault. " +
      "For a login, use the policy authenticate instead.";
    entries.push({ option: { name: "guard", help }, control: guard, shown: step.guard === true });
  }

  if (isPublic) {
    const help = "Anyone may get its responses, without passing the guards that follow it.";
    entries.push({ option: { name: "public", help }, control: isPublic, shown: step.public === true });
  }

  if (origin) {
    const help =
      "The module is a Worker in front of the route's service, which its fetch reaches. It must be the last step.";
    entries.push({ option: { name: "origin", help }, control: origin, shown: step.origin === true });
  }

  if (servesRefused) {
    const help = "Its hooks may fetch, and respond with any status, after a later step has refused the request.";
    const shown = step.servesRefused === true;
    entries.push({ option: { name: "servesRefused", help }, control: servesRefused, shown });
  }

  const element = h(
    "li",
    {},
    h(
      "button",
      {
        type: "button",
        class: "handle",
        "aria-label": `Move ${name}: arrow keys`,
        title: "Drag, or use the arrow keys",
      },
      "⠿",
    ),
    h(
      "details",
      { open },
      h("summary", {}, h("b", {}, name), summary),
      h("p", { class: "help" }, ...prose(policy?.help ?? "Runs the hooks of a module."), " ", policyDocs(name)),
      ...onDemand(entries),
    ),
    button("Remove", remove, { class: "quiet", "aria-label": `Remove ${name}` }),
  );

  fill(summary, summarize(name, step));
  return { element, value };
}

/** Summarizes the options of a step in one line. */
function summarize(name: string, step: Step): string {
  const declared = ["guard", "public", "origin", "servesRefused"].filter((flag) => step[flag] === true);
  const flags = [...declared, step.guard === "never" && "no guard", step.when && `when ${step.when}`];
  if (name === "module") return [step.module, ...flags].filter(Boolean).join(" ");

  const options = step[name];
  const texts = isObject(options)
    ? Object.entries(options).map(([key, value]) => `${key}: ${typeof value === "string" ? value : flow(value)}`)
    : [scalar(options ?? "")];
  return [...texts, ...flags].filter(Boolean).join(" · ");
}

function moduleForm(step: Step, changed: () => void): StepForm {
  const option = { name: "options", type: "object of JSON", help: "The module reads them in `ctx.options`." };
  const module = line("module", step.module ?? "", changed, { list: "names-module" });
  const options = optionControl(option, "options", step.options, changed);

  return {
    entries: [
      { option: { name: "module", required: true, help: "Name of the module." }, control: module, shown: true },
      { option, control: options, shown: step.options !== undefined },
    ],
    value: (): Step => ({
      module: (module.value() as string) ?? "",
      ...(options.value() !== undefined && { options: options.value() }),
    }),
  };
}

function policyForm(name: string, policy: Policy | undefined, value: unknown, changed: () => void): StepForm {
  const isScalar = typeof value !== "object" && value !== undefined;
  if (!policy || policy.takesString || isScalar) {
    const text = policy?.takesString ? area(name, String(value ?? ""), changed, 3) : undefined;
    const control = text ? { element: text, value: () => text.value } : json(name, value, changed);
    const option = { name, help: policy ? `Example: ${policy.example}` : "The options of the policy." };
    return { entries: [{ option, control, shown: true }], value: () => ({ [name]: control.value() }) };
  }

  const given = (value ?? {}) as Record<string, unknown>;
  const entries = policy.options.map((option): Entry => {
    const at = `${name}.${option.name}`;
    const optionValue = given[option.name];

    return {
      option: { ...option, help: helpOf(option, at) },
      control:
        at === "auth.any"
          ? policyList(at, optionValue, changed, authMethods)
          : optionControl(option, at, optionValue, changed),
      shown: option.required || optionValue !== undefined || (commonOptions.includes(at) && !Object.keys(given).length),
    };
  });

  return {
    entries,
    value: (): Step => ({
      [name]: Object.fromEntries(
        entries
          .map(({ option, control }) => [option.name, control.value()] as const)
          .filter(([, value]) => value !== undefined),
      ),
    }),
  };
}
