/** The class of a status, for its colour. */
export function statusClass(status: number): string {
  if (status >= 500) return "bad";
  if (status >= 400) return "warn";
  return "";
}
