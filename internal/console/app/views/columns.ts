import { cell } from "../forms/values.ts";
import { ago } from "../shared/format.ts";
import { type Field, type Kind, labelOf, type Resource } from "../shared/registry.ts";
import { policyOf, sharesOf, stepsOf } from "../shared/use.ts";

/** A column of a table of resources. */
export interface Column {
  label: string;
  /** Its share of the table's width. */
  width: number;
  /** The least width in pixels, for figures and badges that would mislead if they were cut off. */
  minWidth?: number;
  /** The smallest window size that shows the column. Without one, it is always shown. */
  from?: "medium" | "wide";
  numeric?: boolean;
  /** What the filter searches, and what is shown unless there is `render`. */
  text(resource: Resource): string;
  render?(resource: Resource): HTMLElement | undefined;
}

const maxFields = 5;

/**
 * Chooses the columns of a list: the name, the fields that have informative values, and the namespace if it varies.
 * The columns of `status` follow the first field, and replace the fields in a small window.
 */
export function columnsOf(kind: Kind, all: Resource[], status: Column[]): Column[] {
  const name = kind.keys.at(-1)!;
  const isInformative = (field: Field) =>
    all.some((resource) => !["", "no", "0", field.default].includes(columnOf(field).text(resource)));

  const suitsTable = (field: Field) =>
    field.name === "use" || !field.quiet || (field.required && field.type === "json");

  const rank = (field: Field) => {
    if (field.required) return 0;
    return field.refers || field.name === "use" || field.default ? 1 : 2;
  };

  const fields = kind.fields
    .filter((field) => !kind.keys.includes(field.name) && field.name !== "hash")
    .filter((field) => suitsTable(field) && (field.required || isInformative(field)))
    .sort((a, b) => rank(a) - rank(b))
    .slice(0, maxFields)
    .map(columnOf);

  const severalNamespaces = all.some((resource) => resource.namespace !== all[0]!.namespace);
  const namespaceFields = kind.fields.filter((field) => field.name === "namespace" && severalNamespaces);
  const others = [...fields, ...namespaceFields.map(columnOf)];
  if (all.some((resource) => resource.project)) {
    others.push({ label: "Project", width: 1, text: (resource) => resource.project ?? "" });
  }

  if (1 + others.length + status.length < 5) {
    others.push({ label: "Changed", width: 0.5, minWidth: 104, text: (resource) => ago(resource.updatedAt!) });
  }

  others.forEach((column, i) => {
    if (status.length) column.from = i > 0 && fields.includes(column) ? "wide" : "medium";
    else if (i > 1) column.from = "medium";
  });

  const beforeStatus = Math.min(1, fields.length);
  return [
    ...kind.fields.filter((field) => field.name === name).map((field) => ({ ...columnOf(field), width: 1.5 })),
    ...others.slice(0, beforeStatus),
    ...status,
    ...others.slice(beforeStatus),
  ];
}

function columnOf(field: Field): Column {
  const label = labelOf(field);
  if (field.name === "use")
    return {
      label,
      width: 2,
      text: (resource) =>
        stepsOf(resource)
          .map((step) => step.module ?? policyOf(step))
          .join(", "),
    };

  if (field.name === "service")
    return {
      label,
      width: 1,
      text: (resource) =>
        sharesOf(resource)
          .map((share) => `${share.service ?? ""} ${share.percent}`.trim())
          .join(", "),
    };

  let width = 1;
  if (field.type === "json") width = 5;
  else if (field.type === "strings" && field.required) width = 2;
  return { label, width, text: (resource) => cell(field, resource[field.name]) };
}
