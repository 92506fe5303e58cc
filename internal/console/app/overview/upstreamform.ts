import { apply, type Operation } from "../forms/change.ts";
import { presets } from "../forms/presets.ts";
import { written } from "../forms/values.ts";
import { isEverywhere } from "../shared/access.ts";
import type { ApiError } from "../shared/api.ts";
import { fill, h } from "../shared/dom.ts";
import { kindOf } from "../shared/registry.ts";
import { list } from "../shared/store.ts";
import type { Created } from "./firstrequest.ts";
import { labelled } from "./input.ts";

/** The first of api, api-2 and so on that no route or service has. */
async function freeName(namespace: string): Promise<string> {
  const lists = await Promise.all(["route", "service"].map((kind) => list(kind, namespace).catch(() => [])));
  const taken = new Set(lists.flat().map((resource) => resource.name));
  let name = "api";
  for (let n = 2; taken.has(name); n++) name = `api-${n}`;
  return name;
}

/**
 * Gives a namespace the settings of a new project, if the token may change it and it has no routes that they could
 * break.
 */
async function projectDefaults(name: string): Promise<Operation[]> {
  if (!isEverywhere() || (await list("route", name)).length) return [];
  const namespace = (await list("namespace")).find((n) => n.name === name);
  if (!namespace) return [];

  const before = written(kindOf("namespace")!, namespace);
  if (Object.keys(presets.namespace!).every((field) => field in before)) return [];

  const put = { ...presets.namespace, ...before };
  return [{ kind: "namespace", put, ifVersion: namespace.version! }];
}

/** A form that creates a service and a route for an upstream URL. It replaces no service or route. */
export function upstreamForm(namespace: string, done: (created: Created) => void): HTMLElement {
  const url = h("input", { name: "url", required: true, inputmode: "url", placeholder: "http://localhost:9000" });
  const prefix = h("input", { name: "prefix", required: true, value: "/" });
  const name = h("input", { name: "name", required: true });
  const preserveHost = h(
    "select",
    { name: "preserveHost" },
    h("option", { value: "" }, "As the namespace says"),
    h("option", { value: "true" }, "The client's"),
    h("option", { value: "false" }, "The upstream's own"),
  );

  name.defaultValue = "api";
  // Setting the default value does not overwrite what was typed meanwhile.
  void freeName(namespace).then((free) => {
    name.defaultValue = free;
  });

  const submit = h("button", { class: "primary" }, "Create service and route");
  const error = h("p", { class: "bad problem", role: "alert" });

  const create = async () => {
    // The prefix gets a leading slash, and loses a trailing slash and wildcard.
    const base = prefix.value
      .trim()
      .replace(/\/?\*?$/, "")
      .replace(/^(?=[^/])/, "/");
    const key = { namespace, name: name.value.trim() };
    const route = {
      paths: [...(base ? [base] : []), `${base}/*`],
      methods: ["*"],
      service: key.name,
      stripPath: base !== "",
      forwardPrefix: base !== "",
      ...(preserveHost.value && { preserveHost: preserveHost.value === "true" }),
      public: true,
    };
    const service = { urls: [url.value.trim()], ...presets.service };

    const { results, warnings } = await apply([
      { kind: "service", put: { ...key, ...service }, ifVersion: 0 },
      { kind: "route", put: { ...key, ...route }, ifVersion: 0 },
      ...(await projectDefaults(namespace)),
    ]);
    done({ results, warnings });
  };

  const inputs: Record<string, HTMLInputElement> = { urls: url, paths: prefix, name };
  const report = ({ status, fields, message }: ApiError) => {
    const [first] = fields ?? [];
    const nameIsTaken = status === 412;
    const field = /put\.(\w+)/.exec(first?.field ?? "")?.[1] ?? "";
    const input = nameIsTaken ? name : inputs[field];
    const problem = nameIsTaken ? "is taken by another service or route" : first?.problem;

    if (input) input.after(error);
    else submit.before(error);
    fill(error, input ? `${JSON.stringify(input.value)} ${problem}` : message);
    input?.setAttribute("aria-invalid", "true");
    input?.focus();
  };

  const send = (e: Event) => {
    e.preventDefault();
    submit.disabled = true;
    for (const input of Object.values(inputs)) input.removeAttribute("aria-invalid");
    create()
      .catch(report)
      .finally(() => {
        submit.disabled = false;
      });
  };

  return h(
    "form",
    { class: "card tile from-url", on: { submit: send } },
    h("h2", {}, "Proxy an upstream"),
    h(
      "p",
      { class: "muted" },
      `Creates a service and a route in the namespace ${namespace}. ` +
        "The route is public until you add a guard, such as key-auth.",
      isEverywhere() && " If it is the first, the namespace gets denyByDefault and the other safe defaults.",
    ),
    labelled(
      "Upstream URL",
      url,
      `The address of your API, as the gateway reaches it. Requests time out after ${presets.service!.requestTimeout}.`,
    ),
    labelled("Path prefix", prefix, "It is removed before a request is proxied, and added to redirects."),
    labelled("Name", name, "For the service and the route."),
    labelled("Host header", preserveHost, "Applications need the client's for links. External APIs need their own."),
    error,
    submit,
  );
}
