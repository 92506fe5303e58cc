import { h } from "./dom.ts";

const manual = "https://github.com/dgate-io/caddy-dgate/blob/main/docs/";

/** The page of the manual for each view and kind of resource. TestDocsLinks reads this table and the next. */
const pages = new Map([
  ["overview", "on-call.md"],
  ["live", "on-call.md#live"],
  ["history", "history.md"],
  ["candidate", "candidates.md"],
  ["cluster", "cluster.md"],
  ["namespace", "domains.md"],
  ["service", "services.md"],
  ["module", "modules.md"],
  ["route", "routes.md"],
  ["domain", "domains.md"],
  ["collection", "state.md#collections"],
  ["document", "state.md"],
  ["secret", "secrets.md"],
  ["consumer", "keys.md"],
  ["key", "keys.md#managing-keys"],
  ["token", "access.md"],
]);

const policies = new Map([
  ["auth", "authentication.md#auth"],
  ["authenticate", "custom-logins.md"],
  ["basic-auth", "authentication.md#basic-authentication"],
  ["cache", "cache.md"],
  ["caddy", "policies.md#caddy"],
  ["concurrency", "rate-limits.md#limit-requests-in-flight"],
  ["cors", "policies.md#cors"],
  ["grpc-web", "grpc.md#call-grpc-from-a-browser"],
  ["headers", "policies.md#headers"],
  ["idempotency", "idempotency.md"],
  ["ip", "policies.md#ip"],
  ["jwt", "authentication.md#jwt"],
  ["key-auth", "keys.md#the-key-auth-policy"],
  ["llm", "llm.md"],
  ["mirror", "policies.md#mirror"],
  ["module", "policies.md#modules"],
  ["oidc", "oidc.md"],
  ["rate-limit", "rate-limits.md"],
  ["redirect", "policies.md#redirect"],
  ["validate", "validation.md"],
  ["websocket", "websockets.md"],
]);

/** A link to the manual for a view or a kind of resource. */
export function pageDocs(name: string): HTMLElement {
  return docsLink(pages.get(name) ?? "on-call.md", "Docs");
}

/** A link to the manual for a policy, unless it comes from a plugin. */
export function policyDocs(name: string): HTMLElement | false {
  return policies.has(name) && docsLink(policies.get(name)!, `Docs of ${name}`);
}

/** The name of a warning's rule, as a link to its explanation. */
export function ruleDocs(rule: string): HTMLElement {
  const href = `${manual}reference/findings.md#${encodeURIComponent(rule)}`;
  return h("a", { class: "rule", href, target: "_blank", rel: "noreferrer" }, rule);
}

function docsLink(path: string, label: string): HTMLElement {
  const href = manual + path;
  return h("a", { class: "docs", href, target: "_blank", rel: "noreferrer", "aria-label": label }, "Docs");
}
