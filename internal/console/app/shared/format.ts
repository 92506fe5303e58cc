const units: [string, number][] = [
  ["h", 3600e9],
  ["m", 60e9],
  ["s", 1e9],
  ["ms", 1e6],
  ["µs", 1e3],
  ["ns", 1],
];

/** A duration as Go writes it and the API reads it: 1500000000 is "1.5s". */
export function duration(ns: number): string {
  if (!ns) return "0s";

  if (ns < 1e9) {
    const [unit, size] = units.find(([, size]) => ns >= size)!;
    return formatDecimal(ns / size) + unit;
  }

  let text = "";
  for (const [unit, size] of units.slice(0, 3)) {
    const n = unit === "s" ? ns / size : Math.floor(ns / size);
    if (n) text += formatDecimal(n) + unit;
    ns -= n * size;
  }

  return text;
}

function formatDecimal(n: number): string {
  return String(Number(n.toFixed(9)));
}

/** Formats nanoseconds with about three significant digits: "1.50 ms". */
export function took(ns: number): string {
  const [unit, size] = units.find(([unit, size]) => ns >= size && unit !== "m" && unit !== "h") ?? units[5]!;
  const n = ns / size;
  if (n >= 99.95 || unit === "ns") return Math.round(n) + " " + unit;
  return n.toFixed(n < 9.995 ? 2 : 1) + " " + unit;
}

/** Formats a number with one decimal, or with none if it is an integer or rounds to 100 or more. */
export function amount(n: number): string {
  if (n >= 99.95 || Number.isInteger(n)) return Math.round(n).toLocaleString("en");
  return n.toFixed(1);
}

export function percent(part: number, whole: number): string {
  if (!whole || !part) return "0 %";
  const share = (part / whole) * 100;
  if (share < 0.1) return "<0.1 %";
  return (share < 9.95 ? share.toFixed(1) : Math.round(share)) + " %";
}

const clockFormat = new Intl.DateTimeFormat("en-GB", {
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
});
const dateFormat = new Intl.DateTimeFormat("en-GB", {
  year: "numeric",
  month: "short",
  day: "numeric",
  hour: "2-digit",
  minute: "2-digit",
});

/** Formats the time of day: "14:05:09". */
export function clock(time: string | Date): string {
  return clockFormat.format(new Date(time));
}

export function date(time: string): string {
  return dateFormat.format(new Date(time));
}

/** Formats the time since a moment in its largest unit: "3 hours ago". */
export function ago(time: string): string {
  const seconds = Math.max(0, (Date.now() - Date.parse(time)) / 1000);
  for (const [unit, size] of [
    ["day", 86400],
    ["hour", 3600],
    ["minute", 60],
  ] as const) {
    const n = Math.floor(seconds / size);
    if (n) return `${n} ${unit}${n > 1 ? "s" : ""} ago`;
  }

  return "just now";
}

/** Formats a count with its noun: "1 route", "7 routes". */
export function count(n: number, singular: string, plural = singular + "s"): string {
  return `${n.toLocaleString("en")} ${n === 1 ? singular : plural}`;
}

/** The token counts of a language model. The input includes the cached ones. */
export function tokens({ input, cached, output }: { input: number; cached: number; output: number }): string {
  return `${amount(input)} input${cached ? ` (${amount(cached)} cached)` : ""}, ${amount(output)} output`;
}

/** The use of a cost budget. The API has millionths of a currency that it does not know. */
export function spent({ used, limit }: { used: number; limit?: number }): string {
  const money = (n: number) =>
    (n / 1e6).toLocaleString("en", { minimumFractionDigits: 2, maximumFractionDigits: n < 1e4 ? 6 : 2 });
  return limit === undefined ? `${money(used)} spent` : `${money(used)} spent of ${money(limit)}`;
}
