import type { Period } from "./filter.ts";

const minute = 60_000,
  hour = 60 * minute;

/** Round values from zero to at least `max`, in up to four steps of at least 1. */
export function valueTicks(max: number): number[] {
  const rough = Math.max(1, max / 4),
    power = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((n) => n * power).find((n) => n >= rough)!;
  return Array.from({ length: Math.max(1, Math.ceil(max / step)) + 1 }, (_, i) => i * step);
}

const timeSteps = [
  10_000,
  30_000,
  ...[1, 2, 5, 10, 15, 30].map((n) => n * minute),
  ...[1, 2, 3, 6, 12].map((n) => n * hour),
];

/** At most `limit` round local times within a period, with their labels. */
export function timeTicks({ from, to }: Period, limit: number): { time: number; label: string }[] {
  const step = timeSteps.find((step) => (to - from) / step <= limit) ?? 24 * hour,
    offset = new Date(from).getTimezoneOffset() * minute,
    ticks = [];
  for (let time = Math.ceil((from - offset) / step) * step + offset; time <= to; time += step) {
    const label = timeOfDay(time, step < minute);
    ticks.push({ time, label: label === "00:00" ? day(time) : label });
  }
  return ticks;
}

function timeOfDay(time: number, seconds: boolean): string {
  return new Date(time).toTimeString().slice(0, seconds ? 8 : 5);
}

function day(time: number): string {
  return new Date(time).toLocaleDateString("en-GB", { day: "numeric", month: "short" });
}

/** A period in local time: "14:05–14:06", with the day unless that is today. */
export function periodText({ from, to }: Period): string {
  const seconds = from % minute !== 0 || to % minute !== 0;
  return `${day(from) === day(Date.now()) ? "" : day(from) + ", "}${timeOfDay(from, seconds)}–${timeOfDay(to, seconds)}`;
}
