/** @import { Account, Key, Quota } from "../account" */

/** @param {string} id */
const $ = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
const label = /** @type {HTMLInputElement} */ ($("label"));
const created = /** @type {HTMLDialogElement} */ ($("created"));
const confirmation = /** @type {HTMLDialogElement} */ ($("confirm"));

/**
 * Creates an element. Strings become text, never markup.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]>} properties
 * @param {...(Node | string)} children
 */
function element(tag, properties, ...children) {
  const result = Object.assign(document.createElement(tag), properties);
  result.append(...children);
  return result;
}

/** @param {string} time */
const date = (time) => new Date(time).toLocaleDateString("en", { dateStyle: "medium" });

/**
 * Calls portal.ts. After a failure, it shows the reason and returns null.
 * @param {string} path
 * @param {RequestInit} [init]
 */
async function call(path, init) {
  // This is longer than the hook's 30 seconds, so that its own message arrives.
  const response = await fetch(path, { ...init, signal: AbortSignal.timeout(40_000) }).catch(() => null);
  const body = await response?.json().catch(() => null);
  if (response?.ok && body) return body;
  if (response?.status === 401) {
    showLoggedIn(false);
  } else {
    $("problem").textContent = body?.problem ?? "The request failed. Please try again in a minute.";
    $("failure").hidden = false;
    $("failure").scrollIntoView({ block: "nearest" });
  }
  return null;
}

/** @param {boolean} loggedIn */
function showLoggedIn(loggedIn) {
  $("welcome").hidden = loggedIn;
  $("account").hidden = $("user").hidden = !loggedIn;
}

async function refresh() {
  $("failure").hidden = true;
  /** @type {Account | null} */
  const account = await call("/account");
  if (!account) return;
  const full = account.keys.length >= account.maxKeys;
  $("person").textContent = account.person;
  $("consumer").textContent = account.consumer;
  $("plan").textContent = `${account.plan ?? "default"} plan`;
  $("count").textContent = `${account.keys.length} of ${account.maxKeys}`;
  $("quotas").replaceChildren(...account.quotas.map(quotaBar));
  $("keys").replaceChildren(...account.keys.map(keyRow));
  $("table").hidden = account.keys.length === 0;
  $("suspended").hidden = !account.suspended;
  $("create").hidden = full || account.suspended;
  $("full").hidden = !full;
  showLoggedIn(true);
}

/** @param {Quota} quota */
function quotaBar({ used, limit, count = "requests", window, reset }) {
  const [scale, unit] = count === "cost" ? [1e6, "spent"] : [1, count]; // costs are in millionths
  const isLimited = limit !== undefined;
  const total = isLimited
    ? ` of ${(limit / scale).toLocaleString("en")} ${unit} per ${window}`
    : ` ${unit}, unlimited per ${window}`;
  return element(
    "label",
    { className: isLimited && used >= limit ? "quota spent" : "quota" },
    element("span", {}, element("b", {}, (used / scale).toLocaleString("en")), total),
    element("span", {}, reset ? `Resets on ${date(reset)}` : ""),
    isLimited ? element("progress", { max: limit, value: used }) : "",
  );
}

/** @param {Key} key */
function keyRow(key) {
  const button = { className: "danger", ariaLabel: `Revoke ${key.label}`, onclick: () => confirmRevoke(key) };
  return element(
    "tr",
    {},
    element("td", {}, key.label, key.expiresAt ? ` (valid until ${date(key.expiresAt)})` : ""),
    element("td", {}, date(key.createdAt)),
    element("td", {}, key.lastUsed ? date(key.lastUsed) : "Never"),
    element("td", {}, element("button", button, "Revoke")),
  );
}

/** @param {Key} key */
function confirmRevoke(key) {
  $("question").textContent = `Revoke “${key.label}”?`;
  $("revoke").onclick = async () => {
    const query = new URLSearchParams({ name: key.name, version: String(key.version) });
    if (await call(`/account/keys?${query}`, { method: "DELETE" })) await refresh();
  };
  confirmation.showModal();
}

$("create").onsubmit = async (event) => {
  event.preventDefault();
  $("submit").toggleAttribute("disabled", true);
  const key = await call("/account/keys", { method: "POST", body: JSON.stringify({ label: label.value }) });
  $("submit").toggleAttribute("disabled", false);
  if (!key) return;
  label.value = "";
  $("value").textContent = key.value;
  $("copy").textContent = "Copy";
  created.showModal();
  await refresh();
};

$("copy").onclick = async () => {
  getSelection()?.selectAllChildren($("value")); // in case the browser denies access to the clipboard
  await navigator.clipboard.writeText($("value").innerText);
  $("copy").textContent = "Copied";
};

created.onclose = () => $("value").replaceChildren();
$("retry").onclick = refresh;
$("canceled").hidden = new URLSearchParams(location.search).get("login") !== "failed"; // see login.ts
void refresh();
