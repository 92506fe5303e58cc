/** The CSS class that colors an HTTP status. */
export function statusClass(status: number): string {
  if (status >= 500) return "bad";
  if (status >= 400) return "warn";
  return "";
}
