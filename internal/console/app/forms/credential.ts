import { h } from "../shared/dom.ts";
import { type Control, line } from "./fields.ts";
import { row } from "./row.ts";

/** The field `credential` of a service: a secret, and the header that carries it. */
export function credentialForm(at: string, value: unknown, changed: () => void): Control {
  const stored = (value ?? undefined) as { secret?: string; header?: string } | undefined;
  const secret = line(`${at}.secret`, stored?.secret ?? "", changed, { list: "names-secret" });
  const header = line(`${at}.header`, stored?.header ?? "", changed, { placeholder: "such as X-Api-Key" });
  const typed = () => ({ secret: secret.value(), header: header.value() });

  return {
    element: h(
      "div",
      {},
      row({ name: `${at}.secret`, label: "Credential", help: "Name of a secret to send to the upstream." }, secret),
      row(
        {
          name: `${at}.header`,
          label: "Credential header",
          help: "Without one, the secret is sent as a bearer token.",
        },
        header,
      ),
    ),
    labelled: true,
    value() {
      const given = Object.entries(typed()).filter(([, text]) => text);
      return given.length ? Object.fromEntries(given) : undefined;
    },
  };
}
