import type { Period } from "./filter.ts";

const minute = 60_000;
const hour = 60 * minute;

/** Returns round values from zero to at least `max`, in up to four steps of at least 1. */
export function valueTicks(max: number): number[] {
  const minStep = Math.max(1, max / 4);
  const power = 10 ** Math.floor(Math.log10(minStep));
  const step = [1, 2, 5, 10].map((n) => n * power).find((n) => n >= minStep)!;
  return Array.from({ length: Math.max(1, Math.ceil(max / step)) + 1 }, (_, i) => i * step);
}

/** The round intervals between the ticks of a time axis, in milliseconds. */
const tickIntervals = [
  10_000,
  30_000,
  ...[1, 2, 5, 10, 15, 30].map((n) => n * minute),
  ...[1, 2, 3, 6, 12].map((n) => n * hour),
];

/** At most `limit` round local times within a period, with their labels. */
export function timeTicks({ from, to }: Period, limit: number): { time: number; label: string }[] {
  const interval = tickIntervals.find((interval) => (to - from) / interval <= limit) ?? 24 * hour;
  const offset = new Date(from).getTimezoneOffset() * minute;

  // The ticks are multiples of the interval in local time, not in UTC.
  const ticks = [];

  for (let time = Math.ceil((from - offset) / interval) * interval + offset; time <= to; time += interval) {
    const label = timeOfDay(time, interval < minute);
    ticks.push({ time, label: label === "00:00" ? day(time) : label });
  }
  return ticks;
}

function timeOfDay(time: number, withSeconds: boolean): string {
  return new Date(time).toTimeString().slice(0, withSeconds ? 8 : 5);
}

function day(time: number): string {
  return new Date(time).toLocaleDateString("en-GB", { day: "numeric", month: "short" });
}

/** A period in local time: "14:05–14:06", with the day unless that is today. */
export function periodText({ from, to }: Period): string {
  const withSeconds = from % minute !== 0 || to % minute !== 0;
  const dayPrefix = day(from) === day(Date.now()) ? "" : day(from) + ", ";
  return `${dayPrefix}${timeOfDay(from, withSeconds)}–${timeOfDay(to, withSeconds)}`;
}
