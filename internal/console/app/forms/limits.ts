import { h } from "../shared/dom.ts";
import { type Control, line } from "./fields.ts";
import { row } from "./row.ts";

const members = [
  {
    name: "cpu",
    label: "CPU limit",
    help: "How long a hook may compute without a pause. Default: the gateway's limit.",
  },
  {
    name: "timeout",
    label: "Timeout",
    help: "How long a hook may take, waits included. Default: the gateway's limit.",
  },
];

/** The field `limits` of a module. */
export function limitsForm(at: string, value: unknown, changed: () => void): Control {
  const stored = (value ?? {}) as Record<string, string>;
  const inputs = members.map((member) => ({
    ...member,
    input: line(`${at}.${member.name}`, stored[member.name] ?? "", changed, {
      class: "short",
      placeholder: "such as 2s",
    }),
  }));

  const rows = inputs.map(({ name, label, help, input }) => row({ name: `${at}.${name}`, label, help }, input));
  return {
    element: h("div", {}, ...rows),
    labelled: true,
    value() {
      const given = inputs.map(({ name, input }) => [name, input.value()]).filter(([, text]) => text);
      return given.length ? Object.fromEntries(given) : undefined;
    },
  };
}
