import { button, fill, h } from "../shared/dom.ts";
import { isNumber, isObject } from "../shared/json.ts";
import { labelOf, type Option, policies, type Policy } from "../shared/registry.ts";
import { policyOf, type Step } from "../shared/use.ts";
import { area } from "./area.ts";
import { check, type Control, int, json, line, plainControl, textList } from "./fields.ts";
import { prose, row } from "./row.ts";
import { sortable } from "./sortable.ts";
import { same, scalar } from "./values.ts";
import { flow } from "./yaml.ts";

/** The policies of a resource in their order, each with a form for its options. */
export function policyList(at: string, value: unknown, changed: () => void): Control {
  const rows: { element: HTMLElement; value(): Step }[] = [];
  const list = h("ol", { class: "policies" });
  const number = () => rows.forEach((row, i) => row.element.setAttribute("data-at", `${at}[${i}]`));
  const add = (step: Step, open: boolean) => {
    const row = policyRow(step, open, changed, () => {
      rows.splice(rows.indexOf(row), 1);
      row.element.remove();
      number();
      changed();
    });
    rows.push(row);
    list.append(row.element);
    number();
  };
  for (const step of (value ?? []) as Step[]) add(step, false);
  sortable(list, (from, to) => {
    rows.splice(to, 0, ...rows.splice(from, 1));
    number();
    changed();
  });
  const more = h(
    "select",
    {
      class: "add",
      "aria-label": "Add a policy",
      on: {
        change: () => {
          add(
            more.value === "module" ? { module: "" } : { [more.value]: takesText(more.value) ? "" : {} },
            true,
          );
          more.value = "";
          changed();
        },
      },
    },
    h("option", { value: "" }, "Add a policy …"),
    ...[...policies.map((p) => p.name), "module"].map((name) => h("option", { value: name }, name)),
  );
  return {
    element: h("div", {}, list, more),
    group: true,
    value: () => (rows.length ? rows.map((row) => row.value()) : undefined),
  };
}

function takesText(name: string): boolean {
  return policies.some((p) => p.name === name && p.takesString);
}

function policyRow(step: Step, open: boolean, changed: () => void, remove: () => void) {
  const name = policyOf(step);
  const policy = policies.find((p) => p.name === name),
    summary = h("span", { class: "muted path" });
  const update = () => {
    try {
      fill(summary, brief(name, value()));
    } catch {
      /* it says so at its field */
    }
    changed();
  };
  const options = name === "module" ? moduleForm(step, update) : policyForm(name, policy, step[name], update);
  const when = line("when", step.when ?? "", update, {
    placeholder: "always; or an expression such as method('POST')",
  });
  const guard =
    (name === "module" || name === "caddy" || typeof step.guard === "boolean") &&
    check("guard", step.guard === true, update);
  const typed = (): Step => {
    const condition = when.value() as string | undefined;
    return {
      ...options.value(),
      ...(condition && { when: condition }),
      ...(guard && guard.value() === true && { guard: true }),
    };
  };
  const start = typed();
  const value = () => (same(typed(), start) ? step : typed()); // untouched, it keeps its order and spelling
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
      h("p", { class: "help" }, ...prose(policy?.help ?? "Runs the hooks of a module.")),
      ...options.rows,
      row({ name: "when", label: "Condition", help: "When the policy runs." }, when),
      guard &&
        row(
          { name: "guard", help: "It admits only the clients that may use the route, so it counts for denyByDefault." },
          guard,
        ),
    ),
    button("Remove", remove, { class: "quiet", "aria-label": `Remove ${name}` }),
  );
  fill(summary, brief(name, step));
  return { element, value };
}

/** The options of a step on one line. */
function brief(name: string, step: Step): string {
  const flags = [step.guard === true && "guard", step.when && `when ${step.when}`];
  if (name === "module") return [step.module, ...flags].filter(Boolean).join(" ");
  const options = step[name];
  const texts = isObject(options)
    ? Object.entries(options).map(([key, v]) => `${key}: ${typeof v === "string" ? v : flow(v)}`)
    : [scalar(options ?? "")];
  return [...texts, ...flags].filter(Boolean).join(" · ");
}

function moduleForm(step: Step, changed: () => void) {
  const module = line("module", step.module ?? "", changed, { list: "names-module" }),
    options = json("options", step.options, changed);
  return {
    rows: [
      row({ name: "module", help: "Name of the module." }, module),
      row({ name: "options", help: "The value of ctx.options, as JSON." }, options),
    ],
    value: (): Step => ({
      module: (module.value() as string) ?? "",
      ...(options.value() !== undefined && { options: options.value() }),
    }),
  };
}

function policyForm(name: string, policy: Policy | undefined, value: unknown, changed: () => void) {
  if (!policy || policy.takesString || (typeof value !== "object" && value !== undefined)) {
    const text = policy?.takesString ? area(name, String(value ?? ""), changed, 3) : undefined;
    const any = json(name, value, changed);
    return {
      rows: [
        row(
          { name, help: policy ? `Example: ${policy.example}` : "As JSON." },
          text ? { element: text } : any,
        ),
      ],
      value: (): Step => ({ [name]: text ? text.value : any.value() }),
    };
  }
  const given = (value ?? {}) as Record<string, unknown>;
  const others = Object.entries(given).filter(
    ([name]) => !policy.options.some((option) => option.name === name),
  );
  const controls = policy.options.map((option) => ({
    option,
    control: optionControl(option, `${name}.${option.name}`, given[option.name], changed),
  }));
  return {
    rows: controls.map(({ option, control }) =>
      row({ ...option, help: option.help + (option.default ? ` Default: ${option.default}.` : "") }, control),
    ),
    value: (): Step => ({
      [name]: Object.fromEntries([
        ...others,
        ...controls
          .map(({ option, control }) => [option.name, control.value()] as const)
          .filter(([, v]) => v !== undefined),
      ]),
    }),
  };
}

/** The control that fits the type of an option, which is given in words. */
function optionControl(option: Option, at: string, value: unknown, changed: () => void): Control {
  // A checkbox omits false, so it cannot turn off an option that is on by default.
  if (
    option.type === "bool" &&
    option.default !== "true" &&
    (value === undefined || typeof value === "boolean")
  )
    return check(at, value === true, changed);
  if (option.type === "integer" && (value === undefined || isNumber(value))) return int(at, value, changed);
  const items = [value ?? []].flat();
  if (option.type.includes("list of string") && items.every((item) => typeof item === "string")) {
    const list = textList(at, items, changed, { label: labelOf(option) });
    return {
      ...list,
      value: () => {
        const texts = list.value() as string[] | undefined;
        const single = texts?.length === 1 && !Array.isArray(value) && option.type !== "list of string";
        return single ? texts[0] : texts;
      },
    };
  }
  if (
    ["string", "duration", "size"].includes(option.type) &&
    (value === undefined || typeof value === "string")
  )
    return plainControl(
      { ...option, type: "string", default: undefined, quiet: /\bPEM\b/.test(option.help) },
      at,
      value,
      changed,
    );
  return json(at, value, changed);
}
