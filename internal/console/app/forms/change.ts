import { type ApiError, api, type FieldError, type Finding, withWarnings } from "../shared/api.ts";
import { fill, h } from "../shared/dom.ts";
import { warningLines } from "../shared/notice.ts";
import { type Kind, type Resource } from "../shared/registry.ts";
import { choice } from "../shared/view.ts";
import { copyButton } from "./bearer.ts";
import { saveCommand } from "./command.ts";
import { differences, type Result, withDetails } from "./difference.ts";
import { codeFile, redacted, written } from "./values.ts";
import { resourceFile } from "./yaml.ts";

/** One operation of a change: see `POST /dgate/api/v1/apply`. */
export interface Operation {
  kind: string;
  put?: Resource;
  delete?: Record<string, string>;
  ifVersion?: number;
}

interface Applied {
  index: number;
  results: Result[];
  warnings: Finding[];
}

/** Applies operations atomically. A dry run only reports what they would do. */
export function apply(operations: Operation[], dryRun = false, signal?: AbortSignal): Promise<Applied> {
  return withWarnings<Applied>(api("apply") + (dryRun ? "?dryRun=true" : ""), {
    method: "POST",
    body: { operations },
    ...(signal && { signal }),
  });
}

/** The field errors of a failed change, with their paths made relative to the resource of its first operation. */
export function fieldsOf(error: ApiError): FieldError[] {
  return (error.fields ?? []).map((fieldError) => ({
    ...fieldError,
    field: fieldError.field.replace(/^operations\[0\]\.?(put\.?)?/, ""),
  }));
}

const formats = [
  ["difference", "Diff"],
  ["file", "Resource file"],
  ["command", "Command"],
] as const;

/** Preview shows a change before it is made: as a diff, as a resource file, or as the equivalent command. */
export class Preview {
  readonly element: HTMLElement;
  private readonly body = h("div", {
    class: "preview-body",
    tabindex: 0,
    role: "group",
    "aria-label": "Preview",
  });
  private readonly warnings = h("div", { "aria-live": "polite" });
  private readonly copy = copyButton(() => this.body.textContent ?? "");
  private format: (typeof formats)[number][0];
  private texts: Record<"file" | "command", string> = { file: "", command: "" };
  private difference: HTMLElement = h("p", { class: "muted" }, "Nothing has changed yet.");

  /** Only an editable resource is offered a diff. */
  constructor(editable: boolean) {
    this.format = editable ? "difference" : "file";
    this.copy.hidden = true;

    this.element = h(
      "section",
      { class: "preview", "aria-label": "Change" },
      h(
        "div",
        { class: "bar" },
        choice("Show as", editable ? formats : formats.slice(1), this.format, (format) => {
          this.format = format;
          this.draw();
        }),
        this.copy,
      ),
      this.warnings,
      this.body,
    );
  }

  show(
    kind: Kind,
    after: Resource,
    before: Resource | undefined,
    result: Result | undefined,
    warnings: Finding[] = [],
  ) {
    const { payload, ...fields } = written(kind, after);
    for (const { name, secret } of kind.fields) {
      if (secret && name in fields) fields[name] = redacted; // as in an export
    }

    this.texts = {
      file: resourceFile(kind.plural, payload ? { ...fields, payloadFile: codeFile(after) } : fields),
      command: saveCommand(kind, after, result?.action === "changed" ? before : undefined),
    };

    if (result) {
      const detailed = before ? withDetails(result, before, after) : result;
      const notes = (result.notes ?? []).map((text) => h("p", { class: "warn" }, text));
      this.difference = h("div", {}, differences(detailed, { unsaved: true }), ...notes);
    }

    fill(this.warnings, ...warningLines(warnings));
    this.draw();
  }

  /** Shows a message in place of the diff. */
  say(text: string, bad = false) {
    fill(this.warnings);
    this.difference = h("p", { class: bad ? "bad" : "muted" }, text);
    this.draw();
  }

  private draw() {
    fill(
      this.body,
      this.format === "difference" ? this.difference : h("pre", { class: this.format }, this.texts[this.format]),
    );
    this.copy.hidden = this.format === "difference";
  }
}
