import { ApiError, api, type Finding, withWarnings } from "../shared/api.ts";
import { button, type Child, fill, h } from "../shared/dom.ts";
import { count, took } from "../shared/format.ts";
import { warningLines } from "../shared/notice.ts";
import type { Resource } from "../shared/registry.ts";
import { type Step, stepList } from "../shared/steps.ts";
import { list } from "../shared/store.ts";
import { stepModules } from "../shared/use.ts";
import type { Code } from "./code.ts";
import { problemElement } from "./mistakes.ts";

/** The result of a test request: see `POST /dgate/api/v1/module-test`. */
interface Answer {
  status: number;
  headers: string[];
  body: string;
  size: number;
  broken?: boolean;
  took: number;
  steps: Step[];
  lines: { level: string; module?: string; text: string }[];
  reason?: string;
  route?: string;
  ownRoute?: boolean;
  sent: string[];
  warnings: Finding[];
}

/** The fields of the last test request of each module, by its address. Saving a module creates a new Trial. */
const lastRequests = new Map<string, { values: string[]; skipGuards: boolean }>();

/** Trial sends a test request through the unsaved code of a module. Nothing is saved, and no request is sent out. */
export class Trial {
  readonly element: HTMLElement;
  private readonly code: Code;
  private readonly module: () => Resource;
  private readonly method = h("input", {
    "aria-label": "Method",
    value: "GET",
    class: "method",
  });
  private readonly url = h("input", {
    "aria-label": "URL",
    value: "/",
    spellcheck: "false",
    autocomplete: "off",
  });
  private readonly headers = textArea("Headers, one per line", "Accept: text/html");
  private readonly body = textArea("Body", "");
  private readonly upstream = textArea(
    "Mock response for upstreams and fetch",
    "Leave empty to echo the request as JSON",
  );
  private readonly skipGuards = h("input", { type: "checkbox" });
  private readonly answer = h("div", { class: "answer", role: "status" });
  private pendingRequest = new AbortController();

  /** `module` returns the module as the form has it now. */
  constructor(code: Code, module: () => Resource) {
    this.code = code;
    this.module = module;

    const run = button("Run", () => void this.run(), { title: "Ctrl+Enter" });
    this.element = h(
      "section",
      { class: "trial card", "aria-label": "Test request" },
      h("h2", {}, "Test request"),
      h("div", { class: "trial-line" }, this.method, this.url, run),
      h(
        "details",
        {},
        h("summary", { class: "muted" }, "Headers, body, upstreams"),
        ...[this.headers, this.body, this.upstream].map((area) => h("label", {}, area.title, area)),
      ),
      h("label", { class: "inline" }, this.skipGuards, "Skip authentication and IP policies"),
      h(
        "p",
        { class: "help" },
        "Runs the unsaved code in memory, against a copy of the namespace. Nothing is saved or sent; " +
          "each secret's value is its name, and a JWT's signature is not checked.",
      ),
      this.answer,
    );

    for (const element of [this.element, code.area]) element.addEventListener("keydown", (e) => this.onKeyDown(e));
    if (!this.restoreAndRemember()) void this.suggest();
  }

  /** Keeps what is typed for the next Trial on this page, and reports whether an earlier one left something. */
  private restoreAndRemember(): boolean {
    const fields = [this.method, this.url, this.headers, this.body, this.upstream];
    const page = location.hash;
    const last = lastRequests.get(page);
    this.element.addEventListener("input", () =>
      lastRequests.set(page, { values: fields.map((f) => f.value), skipGuards: this.skipGuards.checked }),
    );

    if (!last) return false;
    fields.forEach((field, i) => {
      field.value = last.values[i]!;
    });
    this.skipGuards.checked = last.skipGuards;
    return true;
  }

  private onKeyDown(e: KeyboardEvent) {
    const submits = e.key === "Enter" && (e.ctrlKey || e.metaKey || e.target === this.url);
    if (!submits) return;

    e.preventDefault();
    void this.run();
  }

  /** Fills in a request that matches a route of the module, unless the URL has been edited meanwhile. */
  private async suggest() {
    const { name, namespace } = this.module();
    if (!name) return;

    const routes = await list("route", String(namespace ?? "default")).catch(() => []);
    const route = routes.find(
      (r) =>
        r.namespace === namespace &&
        ((r.modules as string[] | undefined)?.includes(String(name)) ||
          stepModules(r).includes(String(name))),
    );
    if (!route || this.url.value !== "/") return;

    const host = (route.hosts as string[] | undefined)?.[0]?.replace("*", "www") ?? "";
    this.url.value = host + (route.paths as string[])[0]!.replaceAll(/\{[^/]*\}/g, "1").replaceAll("*", "");
    const method = (route.methods as string[])[0]!;
    if (method !== "*") this.method.value = method;
  }

  private async run() {
    this.pendingRequest.abort();
    this.pendingRequest = new AbortController();
    const { signal } = this.pendingRequest;
    this.answer.setAttribute("aria-busy", "true");

    try {
      const request = {
        method: this.method.value,
        url: this.url.value,
        headers: this.headers.value.split("\n").filter((line) => line.trim()),
        body: this.body.value,
      };
      const body = {
        module: { name: "untitled", ...this.module() },
        request,
        upstream: this.upstream.value,
        skipGuards: this.skipGuards.checked,
      };
      this.show(await withWarnings<Answer>(api("module-test"), { method: "POST", body, signal }));
    } catch (e) {
      if (signal.aborted) return;
      const problems =
        e instanceof ApiError && e.fields.length ? e.fields.map((f) => f.problem) : [(e as Error).message];
      fill(this.answer, ...problems.map((problem) => h("p", {}, this.problemLine(problem))));
    }
    this.answer.removeAttribute("aria-busy");
  }

  private show(answer: Answer) {
    // The reason is left out if a console line already includes it.
    const showReason = answer.reason && !answer.lines.some((line) => line.text.includes(answer.reason!));
    fill(
      this.answer,
      h(
        "p",
        { class: answer.status < 400 ? "verdict" : "verdict bad" },
        String(answer.status),
        h("span", {}, took(answer.took)),
      ),
      ...warningLines(answer.warnings),
      showReason && h("p", {}, this.problemLine(answer.reason!)),
      answer.broken && h("p", { class: "bad" }, "The response was aborted: a hook failed after it had started."),
      answer.ownRoute &&
        h("p", { class: "muted" }, "No route uses this module, so the test used a temporary one."),
      answer.sent.length > 0 &&
        h(
          "p",
          { class: "muted stand-in" },
          "A stand-in has responded in place of the upstream. It echoes the request, unless you set a mock response " +
            "under “Headers, body, upstreams”.",
        ),
      h(
        "pre",
        { class: "answer-body", tabindex: 0 },
        answer.body || (answer.size ? `${count(answer.size, "byte")} of binary data` : "No body"),
      ),
      optionalSection(
        "Console",
        answer.lines.length > 0 && h("ul", { class: "console" }, ...answer.lines.map((l) => this.consoleLine(l))),
      ),
      optionalSection("Steps", answer.steps.length > 0 && stepList(answer.steps, answer.took)),
      optionalSection(
        "Outgoing requests (not sent)",
        answer.sent.length > 0 && h("ul", { class: "console" }, ...answer.sent.map((url) => h("li", {}, url))),
      ),
      optionalSection(
        "Headers",
        answer.headers.length > 0 && h("ul", { class: "console" }, ...answer.headers.map((line) => h("li", {}, line))),
      ),
    );
  }

  private consoleLine({ level, text }: Answer["lines"][number]): HTMLElement {
    if (level === "error") return h("li", {}, this.problemLine(text));
    return h("li", { class: level === "warn" ? "warn" : "" }, text);
  }

  /** Shows a problem. If it names a position in the code, it leads there. */
  private problemLine(problem: string): HTMLElement {
    return problemElement(
      this.code,
      problem.replace(/^[^:]*: (?=[^\s:]+:\d+:\d+: )/, ""),
      String(this.module().name ?? ""),
    );
  }
}

function textArea(title: string, placeholder: string): HTMLTextAreaElement {
  return h("textarea", { title, placeholder, rows: 2, spellcheck: "false", autocomplete: "off" });
}

function optionalSection(title: string, content: Child): Child {
  return content && h("section", {}, h("h3", {}, title), content);
}
