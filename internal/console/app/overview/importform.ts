import type { Result } from "../forms/difference.ts";
import { api, type ApiError, withWarnings } from "../shared/api.ts";
import { button, fill, h } from "../shared/dom.ts";
import { pathOf } from "../shared/registry.ts";
import { type Created, summary, warningList } from "./firstrequest.ts";
import { labelled } from "./input.ts";

/** The limit of `POST /dgate/api/v1/import`, in bytes. */
const maxSize = 4 << 20;

const formats = { resources: "Resource file", openapi: "OpenAPI document", kong: "Kong file" };

interface Imported {
  format: keyof typeof formats;
  results: Result[];
}

/** A form that shows what a file would create, and then imports it. */
export function importForm(namespace: string, done: (created: Created) => void): HTMLElement {
  const fileInput = h("input", { type: "file", on: { change: () => choose(fileInput.files?.[0]) } });
  const upstream = h("input", { name: "upstream", inputmode: "url", on: { input: () => void preview() } });
  const security = h("input", { type: "checkbox", on: { change: () => void preview() } });
  const options = h(
    "div",
    { class: "options", hidden: true },
    labelled("Upstream URL", upstream, "Replaces the server that the document names."),
    h("label", { class: "check" }, security, "Enforce its security schemes (--security)"),
  );
  const plan = h("div", { class: "plan", "aria-live": "polite" });

  let file: File | undefined;
  let checking = new AbortController();

  const fail = (e: Error) => fill(plan, h("p", { class: "bad problem" }, e.message));
  const choose = (chosen: File | undefined) => {
    if (!chosen) return;
    file = chosen;
    fileInput.value = ""; // so that the same file can be chosen again after an edit
    upstream.value = "";
    security.checked = false;
    options.hidden = true;
    void preview();
  };

  const preview = async () => {
    checking.abort();
    checking = new AbortController();
    const { signal } = checking;

    fill(plan, h("p", { class: "muted" }, `Checking ${file!.name} …`));
    try {
      const body = {
        name: file!.name,
        namespace,
        upstream: upstream.value.trim(),
        security: security.checked,
        content: await base64(file!),
      };
      const imported = await withWarnings<Imported>(`${api("import")}?dryRun=true`, { method: "POST", body, signal });
      options.hidden = imported.format !== "openapi";

      const confirm = () => {
        submit.disabled = true;
        withWarnings<Imported>(api("import"), { method: "POST", body }).then(done, fail);
      };
      const submit = button("Import", confirm, { class: "primary" });
      fill(
        plan,
        h("p", {}, h("b", {}, body.name), ` (${formats[imported.format]}) has ${summary(imported.results)}.`),
        resultList(imported.results),
        ...notesOf(imported.results).map((note) => h("p", { class: "warn" }, note)),
        warningList(imported.warnings),
        submit,
      );
    } catch (e) {
      if (signal.aborted) return;
      if ((e as ApiError).fields?.some((f) => f.field === "upstream")) options.hidden = false;
      fail(e as Error);
    }
  };

  const drop = (e: DragEvent) => {
    e.preventDefault();
    choose(e.dataTransfer?.files[0]);
  };
  return h(
    "section",
    { class: "card tile from-file", on: { dragover: (e) => e.preventDefault(), drop } },
    h("h2", {}, "Import a file"),
    h("p", { class: "muted" }, "You see a preview before anything is stored."),
    h(
      "label",
      { class: "drop" },
      fileInput,
      h("b", {}, "Choose a file or drop it here"),
      h("small", {}, "OpenAPI document, Kong file or resource file"),
    ),
    options,
    plan,
  );
}

/** The notes of all results. Several may have the same one. */
function notesOf(results: Result[]): string[] {
  return [...new Set(results.flatMap((result) => result.notes ?? []))];
}

function resultList(results: Result[]): HTMLElement {
  const symbols = { created: "+", changed: "~", unchanged: "=", deleted: "-" };
  const lines = results.map((r) => `${symbols[r.action]} ${r.kind} ${pathOf(r.kind, r.key).join("/")}`);
  return h(
    "pre",
    { class: "listing", tabindex: 0, role: "group", "aria-label": "Resources of the file" },
    lines.join("\n"),
  );
}

/** The bytes of a file in base64. The server detects their encoding. */
async function base64(file: File): Promise<string> {
  if (file.size > maxSize) {
    throw new Error(`${file.name} is larger than 4 MiB; use dgate-cli import or dgate-cli apply`);
  }

  const reader = new FileReader();
  reader.readAsDataURL(file.slice()); // a slice has no media type, which could contain a comma
  await new Promise((resolve) => {
    reader.onloadend = resolve;
  });
  if (reader.error) throw new Error(`${file.name} cannot be read; choose it again.`);
  return (reader.result as string).split(",")[1] ?? "";
}
