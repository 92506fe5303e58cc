/** How many seconds of history a series keeps. */
export const span = 180;

/** Calls `value` for each second of the history up to `second`, and returns the results, oldest first. */
export function eachSecond(second: number, value: (second: number) => number): number[] {
  return Array.from({ length: span - 1 }, (_, i) => value(second - span + 2 + i));
}

/** The latency histogram has four buckets for each doubling, from a microsecond to three hours. */
const bucketCount = 134;

function bucketOf(ns: number): number {
  return Math.min(bucketCount - 1, Math.max(0, Math.round(4 * Math.log2(ns / 1000))));
}

/** Series counts requests, failures and latencies per second, in ring buffers of a fixed size. */
export class Series {
  private readonly counts = new Uint32Array(span);
  private readonly failures = new Uint32Array(span);
  private readonly latencies = new Uint16Array(span * bucketCount);
  private readonly medians = new Float64Array(span);
  private readonly p95s = new Float64Array(span);
  private newest = 0;

  add(second: number, ns: number, failed: boolean) {
    this.advance(second);
    const slot = second % span;
    this.counts[slot]!++;
    if (failed) this.failures[slot]!++;
    this.latencies[slot * bucketCount + bucketOf(ns)]!++;
  }

  /** Moves on to a second: it stores the quantiles of the previous newest one, and clears the slots to reuse. */
  advance(second: number) {
    if (second > this.newest) {
      this.medians[this.newest % span] = this.quantile(0.5, this.newest + 1);
      this.p95s[this.newest % span] = this.quantile(0.95, this.newest + 1);
    }

    for (let s = Math.max(this.newest + 1, second - span + 1); s <= second; s++) {
      const slot = s % span;
      this.counts[slot] = 0;
      this.failures[slot] = 0;
      this.medians[slot] = 0;
      this.p95s[slot] = 0;
      this.latencies.fill(0, slot * bucketCount, (slot + 1) * bucketCount);
    }

    this.newest = Math.max(this.newest, second);
  }

  get lastSeen(): number {
    return this.newest;
  }

  /** Counts the requests in the `seconds` before `second`, which has not ended yet. */
  requests(second: number, seconds = 1): number {
    return this.sum(this.counts, second, seconds);
  }

  failed(second: number, seconds = 1): number {
    return this.sum(this.failures, second, seconds);
  }

  /** The median latency in the second before `second`. */
  half(second: number): number {
    return this.medians[(second - 1) % span]!;
  }

  /** The 95th percentile of the latency in the second before `second`. */
  high(second: number): number {
    return this.p95s[(second - 1) % span]!;
  }

  /** The latency that a share of the requests stay below, in nanoseconds; 0 without requests. */
  quantile(share: number, second: number, seconds = 1): number {
    const histogram = new Uint32Array(bucketCount);
    let count = 0;

    for (let s = second - seconds; s < second; s++) {
      const offset = (s % span) * bucketCount;
      for (let bucket = 0; bucket < bucketCount; bucket++) {
        histogram[bucket]! += this.latencies[offset + bucket]!;
        count += this.latencies[offset + bucket]!;
      }
    }

    let remaining = count * share;
    for (let bucket = 0; bucket < bucketCount && count; bucket++) {
      remaining -= histogram[bucket]!;
      if (remaining <= 0) return 1000 * 2 ** (bucket / 4);
    }

    return 0;
  }

  private sum(values: Uint32Array, second: number, seconds: number): number {
    let sum = 0;
    for (let s = second - seconds; s < second; s++) sum += values[s % span]!;
    return sum;
  }
}

/** SeriesMap has a series for each name. When it is full, it drops the one that was seen least recently. */
export class SeriesMap {
  private readonly max: number;
  private readonly series = new Map<string, Series>();

  constructor(max: number) {
    this.max = max;
  }

  get(name: string): Series {
    let found = this.series.get(name);
    if (!found) {
      if (this.series.size >= this.max) this.forgetOldest();
      found = new Series();
      this.series.set(name, found);
    }

    return found;
  }

  entries(): [string, Series][] {
    return [...this.series];
  }

  private forgetOldest() {
    let oldestName = "";
    let oldestSeen = Infinity;

    for (const [name, series] of this.series) {
      if (series.lastSeen < oldestSeen) {
        oldestName = name;
        oldestSeen = series.lastSeen;
      }
    }

    this.series.delete(oldestName);
  }
}
