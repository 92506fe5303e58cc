import { api, data, findingsOf, type Warned } from "../shared/api.ts";
import { badge, type Card, card, note } from "../shared/card.ts";
import { h } from "../shared/dom.ts";
import { count, date } from "../shared/format.ts";
import { warningLines } from "../shared/notice.ts";
import { type ClientCertificates, clientCertificateSections } from "./clientcertificates.ts";

/** The certificate of one host name: see `GET /dgate/api/v1/domain/<namespace>/<name>/status`. */
interface Host {
  name: string;
  source: "own" | "issued" | "none";
  issuer?: string;
  notAfter?: string;
  reason?: string;
  error?: string;
  obtaining?: string;
}

/** Shows the certificates that this node has for the hosts of a domain, and those of its clients. */
export function certificatesCard(namespace: string, domain: string): Card {
  return card({
    title: "Certificates",
    live: true,
    load: () =>
      data<{ names: Host[] | null; more?: number } & Warned & ClientCertificates>(
        api("domain", namespace, domain, "status"),
      ),
    render: ({ names, more, ...status }) => [
      ...warningLines(findingsOf(status)),
      names?.length
        ? h("ul", { class: "items", tabindex: 0, "aria-label": "Hosts" }, ...names.map(hostItem))
        : note("No host of this domain has a certificate yet."),
      !!more && note(`… and ${count(more, "more host")}`),
      ...clientCertificateSections(status),
    ],
  });
}

function hostItem(host: Host): HTMLElement {
  const details = [
    host.notAfter && `Valid until ${date(host.notAfter)}`,
    host.issuer && `issued by ${host.issuer}`,
    host.reason,
  ].filter(Boolean);
  return h(
    "li",
    {},
    h("span", { class: "path" }, host.name),
    statusBadge(host),
    details.length > 0 && note(details.join(" · ")),
    host.error && note(h("span", { class: "bad" }, host.error)),
  );
}

function statusBadge({ source, notAfter, reason, error, obtaining }: Host): HTMLElement {
  if (notAfter && Date.parse(notAfter) <= Date.now()) return badge("Expired", "bad");
  if (source === "own" && reason) return badge("Valid, but not served", "bad");
  if (notAfter) return error ? badge("Renewal failed", "warn") : badge("Valid", "good");
  if (obtaining) return badge("Obtaining");
  return error ? badge("Failed", "bad") : badge("No certificate");
}
