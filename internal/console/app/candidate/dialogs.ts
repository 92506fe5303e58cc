import { ApiError } from "../shared/api.ts";
import { button, type Child, fill, h } from "../shared/dom.ts";
import { duration } from "../shared/format.ts";
import { title } from "../shared/registry.ts";
import { type Report, servesOnlyToken, toPercent, type Verdict, verdictOf } from "./report.ts";

/** Opens a dialog, which stays open and shows the error if `run` fails. */
function openDialog(heading: string, action: string, tone: string, run: () => Promise<unknown>, ...body: Child[]) {
  const problem = h("p", { class: "bad", role: "alert" });
  const confirmButton = h("button", { class: tone }, action);

  const submit = (e: Event) => {
    e.preventDefault();
    confirmButton.disabled = true;
    dialog.querySelector("[aria-invalid]")?.removeAttribute("aria-invalid");
    void run()
      .then(
        () => dialog.close(),
        (error: Error) => {
          fill(problem, explain(error, dialog));
          problem.scrollIntoView({ block: "nearest" }); // on a phone, the dialog scrolls
        },
      )
      .finally(() => {
        confirmButton.disabled = false;
      });
  };

  const actions = h(
    "div",
    { class: "actions" },
    button("Cancel", () => dialog.close()),
    confirmButton,
  );
  const dialog: HTMLDialogElement = h(
    "dialog",
    { class: "ask", "aria-label": heading, on: { close: () => dialog.remove() } },
    h("form", { on: { submit } }, h("h2", {}, heading), ...body, problem, actions),
  );

  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** Words an error. If it is about an input of the dialog, it marks that input and calls it by its label. */
function explain(error: Error, dialog: HTMLElement): string {
  const [invalid] = error instanceof ApiError ? error.fields : [];
  const input = [...dialog.querySelectorAll("input")].find(({ name }) => name === invalid?.field);
  if (!invalid || !input) return error.message;

  input.ariaInvalid = "true";
  input.focus();
  return `“${input.labels![0]!.textContent}” ${invalid.problem}.`;
}

function evidence({ tone, text, detail }: Verdict): HTMLElement {
  return h("div", { class: `evidence is-${tone}` }, h("b", {}, text), detail && h("div", {}, title(detail)));
}

export function confirmPromotion(verdict: Verdict, promote: () => Promise<unknown>, note: Child) {
  const harmful = verdict.tone === "bad";
  openDialog(
    harmful ? "Promote a harmful change?" : "Promote this change?",
    harmful ? "Promote anyway" : "Promote",
    harmful ? "danger" : "primary",
    promote,
    evidence(verdict),
    note || h("p", {}, "All clients get the change at once, and it is not rolled back automatically."),
  );
}

/** Asks whether to take an action that ends a canary, and resolves to the choice. */
export function confirmEnding(action: string, canary: Child[]): Promise<boolean> {
  let confirmed = false;
  const confirm = async () => {
    confirmed = true;
  };

  const dialog = openDialog(
    "End the running canary?",
    `${action} anyway`,
    "danger",
    confirm,
    h("div", { class: "evidence is-warn" }, ...canary),
    h("p", {}, "Your change ends it, and none of its changes go live."),
  );
  return new Promise((resolve) => dialog.addEventListener("close", () => resolve(confirmed)));
}

/**
 * Asks for the settings of a canary, and passes them to `start` as a query. `from` is the candidate that it continues.
 */
export function askForCanary(start: (query: string) => Promise<unknown>, from?: Report) {
  const running = from?.mode === "canary" ? from : undefined;
  const share = running?.share ?? 0;
  const isHeld = running !== undefined && servesOnlyToken(running);
  const shares = running && !isHeld ? (running.schedule?.shares.filter((s) => s >= share) ?? [share]) : [0.05, 0.25, 1];

  const inputs: (HTMLInputElement | HTMLSelectElement)[] = [];
  const labeled = (input: HTMLInputElement | HTMLSelectElement, label: string, help: string) => {
    const id = `canary-${input.name}`;
    input.id = id;
    input.setAttribute("aria-describedby", `${id}-help`);
    inputs.push(input);
    return h("div", {}, h("label", { for: id }, label), input, h("div", { id: `${id}-help`, class: "note" }, help));
  };
  const field = (name: string, label: string, value: string | number, help: string) =>
    labeled(h("input", { name, value, required: name === "canary", autocomplete: "off" }), label, help);

  const assignBy = h("select", { name: "canaryBy" }, h("option", {}, "request"), h("option", {}, "address"));
  if (running) assignBy.value = running.by ?? "address";
  const stageDuration = running && !isHeld ? running.schedule && duration(running.schedule.step) : "5m";
  // A canary of 0.11.0 may have no limit on latency.
  const maxLatency = running ? (running.maxLatency ? duration(running.maxLatency) : "") : "200ms";

  const fields = h(
    "div",
    { class: "canary-fields" },
    field(
      "canary",
      "Stages, in % of traffic",
      shares.map(toPercent).join(", "),
      "In ascending order. The change is promoted after the last one.",
    ),
    labeled(assignBy, "Assign by", "By address, each client stays on one version. That needs many clients."),
    field("step", "Duration of each stage", stageDuration ?? "", "Empty: stay at one share until you promote."),
    field("minRequests", "Minimum requests", running?.schedule?.minRequests ?? 20, "Before the automatic promotion."),
    field(
      "maxErrors",
      "Allowed rise of server errors",
      running ? toPercent(running.maxErrors ?? 0) : 1,
      "In percentage points. More aborts the canary.",
    ),
    field(
      "max4xx",
      "Allowed rise of 4xx and redirects",
      running ? toPercent(running.max4xx ?? 1) : 5,
      "In percentage points. 100 allows any, as for a new guard.",
    ),
    field("maxLatency", "Allowed rise of latency", maxLatency, "Of the median and the 95th percentile."),
  );

  const query = () => {
    const entries = inputs.map((input) => [input.name, input.value.trim().replace(/\s+%/g, "%")]);
    const parameters = new URLSearchParams(entries.filter(([, value]) => value));
    if (!parameters.has("step")) parameters.delete("minRequests");
    return parameters.toString();
  };

  const verdict = from && verdictOf(from);
  const harmful = verdict?.tone === "bad";
  openDialog(
    running ? "Adjust the canary" : "Start a canary",
    running ? "Apply" : "Start canary",
    harmful ? "danger" : "primary",
    () => start(query()),
    (harmful || isHeld) && verdict && evidence(verdict),
    fields,
  );
}
