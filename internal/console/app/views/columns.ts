import { cell } from "../forms/values.ts";
import { ago } from "../shared/format.ts";
import { type Kind, labelOf, type Resource } from "../shared/registry.ts";
import { policyOf, sharesOf, stepsOf } from "../shared/use.ts";

/** A column of a table of resources. */
export interface Column {
  label: string;
  /** Its share of the table's width, as a number of characters. The default fits its texts. */
  width?: number;
  /** The least width in pixels, for figures and badges that would mislead if they were cut off. */
  minWidth?: number;
  /** The smallest window size that shows the column. Without one, it is always shown. */
  from?: "medium" | "wide";
  /** Whether a small window shows it below the name. */
  subtitle?: boolean;
  numeric?: boolean;
  /** What the filter searches, and what is shown unless there is `render`. */
  text(resource: Resource): string;
  render?(resource: Resource): HTMLElement | undefined;
}

/** The columns of a kind. A string names a field. */
interface Layout {
  /** What tells most about a resource. It follows the name. */
  summary?: Column | string;
  /** These follow the live status, and are left out if they are empty in all rows. */
  details: (Column | string)[];
}

const joined = (list: unknown): string => ((list ?? []) as string[]).join(", ");

const policies: Column = {
  label: "Policies",
  text: (resource) => {
    const steps = stepsOf(resource).map((step) => step.module ?? policyOf(step));
    const entryModule = ((resource.modules ?? []) as string[]).slice(0, 1);
    return joined([...steps, ...entryModule]);
  },
};

const matches: Column = {
  label: "Matches",
  text: ({ methods, hosts, paths, when }) =>
    [joined(methods) !== "*" && joined(methods), joined(hosts), joined(paths), when && `when ${when}`]
      .filter(Boolean)
      .join(" "),
};

const services: Column = {
  label: "Service",
  text: (route) => joined(sharesOf(route).map((share) => `${share.service ?? ""} ${share.percent}`.trim())),
};

const safetySettings: Column = {
  label: "Safety settings",
  text: ({ denyByDefault }) => (denyByDefault ? "deny by default" : ""),
};

const certificate: Column = { label: "TLS", text: ({ cert, tls }) => (cert ? "own certificate" : `${tls ?? "auto"}`) };
const schema: Column = { label: "Schema", text: (collection) => (collection.schema ? "yes" : "no") };
const plan: Column = {
  label: "Plan",
  text: ({ plan, suspended }) => `${plan ?? ""}${suspended ? " (suspended)" : ""}`,
};
const project: Column = { label: "Project", text: (resource) => resource.project ?? "" };
const changed: Column = { label: "Changed", width: 17, text: ({ updatedAt }) => (updatedAt ? ago(updatedAt) : "") };

const layouts: Record<string, Layout> = {
  namespace: { summary: safetySettings, details: [policies, "tags", changed] },
  service: { summary: "urls", details: [policies] },
  module: { details: ["schedule", changed] },
  route: { summary: matches, details: [services, policies] },
  domain: { summary: "patterns", details: [certificate, "ports", "priority", "tags", changed] },
  collection: { summary: "visibility", details: [schema, "tags", changed] },
  document: { summary: "data", details: ["expiresAt", changed] },
  secret: { summary: changed, details: ["tags"] },
  consumer: { summary: plan, details: ["tags", changed] },
  key: { summary: "consumer", details: ["expiresAt", "tags"] },
  token: { summary: "role", details: ["namespaces", "expiresAt", "tags", changed] },
};

/** Longer texts do not widen their column, so that one resource cannot squeeze the other columns. */
const maxWidth = { summary: 56, other: 24 };

/** The columns of a list: the name, the summary, those of `status`, the details, and where a resource belongs. */
export function columnsOf(kind: Kind, all: Resource[], status: Column[]): Column[] {
  const { summary, details } = layouts[kind.name] ?? { details: [changed] };
  const resolve = (column: Column | string) => (typeof column === "string" ? fieldColumn(kind, column) : column);

  const columns = kind.keys.slice(-1).map(resolve);
  if (summary) columns.push({ ...resolve(summary), subtitle: true });
  columns.push(...status);

  for (const column of [...details, project].map(resolve)) {
    if (all.some(column.text)) columns.push({ ...column, from: status.length ? "wide" : "medium" });
  }

  const namespaces = new Set(all.map((resource) => resource.namespace));
  if (namespaces.size > 1) columns.push({ ...resolve("namespace"), from: "medium" });

  return columns.map((column) => ({ ...column, width: column.width ?? widthOf(column, all) }));
}

function widthOf(column: Column, all: Resource[]): number {
  // A text may take two lines, but no word should be broken.
  let longest = column.label.length;
  for (const text of all.map(column.text)) {
    longest = text.split(" ").reduce((most, word) => Math.max(most, word.length), Math.max(longest, text.length / 2));
  }

  const slack = 3; // for short texts of wide letters
  return slack + Math.min(longest, column.subtitle ? maxWidth.summary : maxWidth.other);
}

function fieldColumn(kind: Kind, name: string): Column {
  const field = kind.fields.find((field) => field.name === name);
  if (!field) throw new Error(`${kind.name} has no field ${name}`);

  const isUnset = (value: unknown) => field.type === "int" && !value;
  return { label: labelOf(field), text: (resource) => (isUnset(resource[name]) ? "" : cell(field, resource[name])) };
}
