import { h } from "../shared/dom.ts";
import { isObject } from "../shared/json.ts";
import type { Field } from "../shared/registry.ts";
import { type Control, json, plainControl, Unreadable } from "./fields.ts";
import { row } from "./row.ts";

type Members = Record<string, unknown>;

/** The common options of Caddy's `health_checks`. The others are edited as JSON. */
const checks: Record<string, { title: string; help: string; fields: Field[] }> = {
  active: {
    title: "Active health checks",
    help: "Each node probes every URL, and takes those that fail out of rotation.",
    fields: [
      {
        name: "uri",
        label: "Path",
        type: "string",
        help: "Path to request, such as /health. Setting it turns the checks on.",
      },
      { name: "interval", type: "duration", default: "30s", help: "Time between probes." },
      { name: "timeout", type: "duration", default: "5s", help: "Time to wait for the response." },
      {
        name: "expect_status",
        label: "Expected status",
        type: "int",
        help: "A status, or a class such as 2 for 2xx, which is the default.",
      },
      {
        name: "fails",
        label: "Failures",
        type: "int",
        default: "1",
        help: "Consecutive failed probes that make a URL unhealthy.",
      },
      {
        name: "passes",
        label: "Successes",
        type: "int",
        default: "1",
        help: "Consecutive good probes that make it healthy again.",
      },
    ],
  },
  passive: {
    title: "Passive health checks",
    help: "Failed requests take a URL out of rotation.",
    fields: [
      {
        name: "fail_duration",
        label: "Window",
        type: "duration",
        help: "How long a failure counts. Setting it turns the checks on.",
      },
      {
        name: "max_fails",
        label: "Failures",
        type: "int",
        default: "1",
        help: "Failures within the window that make a URL unhealthy.",
      },
      {
        name: "unhealthy_status",
        label: "Failing statuses",
        type: "ints",
        help: "Statuses that count as failures, or classes such as 5 for 5xx.",
      },
      {
        name: "unhealthy_latency",
        label: "Slow response",
        type: "duration",
        help: "A response that takes this long counts as a failure.",
      },
    ],
  },
};

/** The field `proxy` of a service: a form for its health checks, and JSON for the rest. */
export function proxyForm(field: Field, stored: unknown, changed: () => void): Control {
  const options: { path: string[]; value(): unknown }[] = [];
  let rest = stored;

  const sections = Object.entries(checks).map(([check, { title, help, fields }]) => {
    const rows = fields.map((option) => {
      const path = ["health_checks", check, option.name];
      const control = plainControl(option, [field.name, ...path].join("."), getPath(stored, path), changed);
      options.push({ path, value: control.value });
      rest = withPath(rest, path, undefined);
      return row(option, control);
    });

    const used = getPath(stored, ["health_checks", check]) !== undefined;
    return section(title, used, h("p", { class: "help" }, help), ...rows);
  });

  const other = json(field.name, rest, changed);
  const typed = () => {
    const base = other.value();
    if (base !== undefined && !isObject(base)) throw new Unreadable(other.element, "must be a JSON object");
    return options.reduce<unknown>(
      (all, { path, value }) => (value() === undefined ? all : withPath(all, path, value())),
      base,
    );
  };

  return {
    element: h(
      "div",
      { class: "sections" },
      ...sections,
      section("Other proxy settings", rest !== undefined, row({ ...field, label: "Settings" }, other)),
    ),
    labelled: true,
    value: typed,
  };
}

function section(title: string, used: boolean, ...content: HTMLElement[]): HTMLElement {
  return h("details", { class: "section", open: used }, h("summary", {}, title), ...content);
}

function getPath(value: unknown, path: string[]): unknown {
  return path.reduce((outer, name) => (isObject(outer) ? outer[name] : undefined), value);
}

/** Returns a copy with another value at a path. Undefined removes the member, and any objects left empty. */
function withPath(outer: unknown, [name, ...inner]: string[], value: unknown): Members | undefined {
  const copy: Members = isObject(outer) ? { ...outer } : {};
  copy[name!] = inner.length ? withPath(copy[name!], inner, value) : value;
  if (copy[name!] === undefined) delete copy[name!];
  return Object.keys(copy).length ? copy : undefined;
}
