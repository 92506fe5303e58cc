import { badge, note } from "../shared/card.ts";
import { type Child, h } from "../shared/dom.ts";
import { count, date } from "../shared/format.ts";

/** The part of a domain's status that concerns `clientCA`. */
export interface ClientCertificates {
  clientCAs?: CA[];
  clientCRLs?: CRL[];
  refusals?: Refusal[];
  missingNodes?: string[];
}

interface CA {
  subject: string;
  notAfter: string;
  revoked?: boolean;
}

interface CRL {
  issuer: string;
  thisUpdate: string;
  nextUpdate?: string;
  revoked: number;
}

interface Refusal {
  time: string;
  reason: string;
  subject?: string;
  issuer?: string;
  serial?: string;
  count: number;
  address?: string;
  node?: string;
  error: string;
}

const reasonLabels: Record<string, string> = {
  no_certificate: "Missing",
  unknown_ca: "Unknown CA",
  expired: "Expired",
  not_yet_valid: "Not yet valid",
  ca_expired: "CA expired",
  wrong_usage: "Not for clients",
  revoked: "Revoked",
};

/** Shows a domain's client CAs, their revocation lists, and the latest handshakes that any node has refused. */
export function clientCertificateSections(status: ClientCertificates): Child[] {
  const { clientCAs, clientCRLs = [], refusals = [], missingNodes } = status;
  if (!clientCAs) return [];

  return [
    ...section("Client CAs", clientCAs.map(caItem)),
    ...section("Revocation lists", clientCRLs.map(crlItem)),
    ...section("Refused handshakes", refusals.map(refusalItem)),
    refusals.length === 0 && note("No refused handshake is recorded."),
    missingNodes && note(`The refusals of these nodes are missing: ${missingNodes.join(", ")}`),
  ];
}

function section(title: string, items: HTMLElement[]): HTMLElement[] {
  if (items.length === 0) return [];
  return [h("h3", {}, title), h("ul", { class: "items", tabindex: 0, "aria-label": title }, ...items)];
}

function item(name: string, status: Child, details: (string | undefined)[], error?: string): HTMLElement {
  return h(
    "li",
    {},
    h("span", { class: "path" }, name),
    status,
    note(details.filter(Boolean).join(" · ")),
    error && note(error),
  );
}

function isPast(time: string | undefined): boolean {
  return !!time && Date.parse(time) <= Date.now();
}

function caItem(ca: CA): HTMLElement {
  let status = badge("Valid", "good");
  if (isPast(ca.notAfter)) status = badge("Expired", "bad");
  if (ca.revoked) status = badge("Revoked", "bad");
  return item(ca.subject, status, [`Valid until ${date(ca.notAfter)}`]);
}

function crlItem(crl: CRL): HTMLElement {
  return item(crl.issuer, isPast(crl.nextUpdate) && badge("Outdated, still applies", "warn"), [
    `Revokes ${count(crl.revoked, "certificate")}`,
    `issued ${date(crl.thisUpdate)}`,
    crl.nextUpdate && `next update ${date(crl.nextUpdate)}`,
  ]);
}

function refusalItem(refusal: Refusal): HTMLElement {
  const name = refusal.subject || (refusal.serial ? "No subject" : "No certificate");
  const details = [
    `${count(refusal.count, "time")}, last at ${date(refusal.time)}`,
    refusal.address && `from ${refusal.address}`,
    refusal.node && `on ${refusal.node}`,
    refusal.issuer && `issued by ${refusal.issuer}`,
    refusal.serial && `serial ${refusal.serial}`,
  ];
  return item(name, badge(reasonLabels[refusal.reason] ?? "Invalid", "bad"), details, refusal.error);
}
