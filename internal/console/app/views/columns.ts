import { cell } from "../forms/values.ts";
import { ago } from "../shared/format.ts";
import { type Field, type Kind, labelOf, type Resource } from "../shared/registry.ts";
import { policyOf, sharesOf, stepsOf } from "../shared/use.ts";

/** A column of a table of resources. */
export interface Column {
  label: string;
  /** Its share of the table's width. */
  width: number;
  /** The pixels that its content needs, because a cut figure or badge misleads. */
  minWidth?: number;
  /** The smallest window that shows it. Without one, all do. */
  from?: "medium" | "wide";
  numeric?: boolean;
  /** What the filter searches, and what is shown unless there is `render`. */
  text(resource: Resource): string;
  render?(resource: Resource): HTMLElement | undefined;
}

const maxFields = 5;

/**
 * The name, then the fields that say something about these resources, then the namespace if they differ in it.
 * The columns of `status` follow the first field, and replace the fields in a small window.
 */
export function columnsOf(kind: Kind, all: Resource[], status: Column[]): Column[] {
  const name = kind.keys.at(-1)!;
  const says = (f: Field) => all.some((r) => !["", "no", "0", f.default].includes(columnOf(f).text(r)));
  const rank = (f: Field) => (f.required ? 0 : f.refers || f.name === "use" || f.default ? 1 : 2);
  const fields = kind.fields
    .filter((f) => !kind.keys.includes(f.name) && f.name !== "hash")
    .filter(
      (f) => (f.name === "use" || !f.quiet || (f.required && f.type === "json")) && (f.required || says(f)),
    )
    .sort((a, b) => rank(a) - rank(b))
    .slice(0, maxFields)
    .map(columnOf);
  const several = all.some((r) => r.namespace !== all[0]!.namespace);
  const others = [...fields, ...kind.fields.filter((f) => f.name === "namespace" && several).map(columnOf)];
  if (all.some((r) => r.project)) others.push({ label: "Project", width: 1, text: (r) => r.project ?? "" });
  if (1 + others.length + status.length < 5) others.push({ label: "Changed", width: 0.5, minWidth: 104, text: (r) => ago(r.updatedAt!) });
  others.forEach((column, i) => {
    if (status.length) column.from = i > 0 && fields.includes(column) ? "wide" : "medium";
    else if (i > 1) column.from = "medium";
  });
  const lead = Math.min(1, fields.length);
  return [
    ...kind.fields.filter((f) => f.name === name).map((f) => ({ ...columnOf(f), width: 1.5 })),
    ...others.slice(0, lead),
    ...status,
    ...others.slice(lead),
  ];
}

function columnOf(field: Field): Column {
  const label = labelOf(field);
  if (field.name === "use")
    return {
      label,
      width: 2,
      text: (r) =>
        stepsOf(r)
          .map((step) => step.module ?? policyOf(step))
          .join(", "),
    };
  if (field.name === "service")
    return { label, width: 1, text: (r) => sharesOf(r).map((share) => `${share.service ?? ""} ${share.percent}`.trim()).join(", ") };
  const width = field.type === "json" ? 5 : field.type === "strings" && field.required ? 2 : 1;
  return { label, width, text: (r) => cell(field, r[field.name]) };
}
