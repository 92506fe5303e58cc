/** How many seconds a series remembers. */
export const span = 180;

/** A value for each second that is remembered before one, oldest first. */
export function eachSecond(second: number, value: (second: number) => number): number[] {
  return Array.from({ length: span - 1 }, (_, i) => value(second - span + 2 + i));
}

/** Four classes of latencies for each doubling, from a microsecond to three hours. */
const classes = 134;

function classOf(ns: number): number {
  return Math.min(classes - 1, Math.max(0, Math.round(4 * Math.log2(ns / 1000))));
}

/** Series counts requests, failures and latencies by the second. It has the same size all the time. */
export class Series {
  private readonly counts = new Uint32Array(span);
  private readonly failures = new Uint32Array(span);
  private readonly latencies = new Uint16Array(span * classes);
  private readonly halves = new Float64Array(span);
  private readonly highs = new Float64Array(span);
  private newest = 0;

  add(second: number, ns: number, failed: boolean) {
    this.advance(second);
    const at = second % span;
    this.counts[at]!++;
    if (failed) this.failures[at]!++;
    this.latencies[at * classes + classOf(ns)]!++;
  }

  /** Forgets what is too old at a second. */
  advance(second: number) {
    if (second > this.newest) {
      this.halves[this.newest % span] = this.quantile(0.5, this.newest + 1);
      this.highs[this.newest % span] = this.quantile(0.95, this.newest + 1);
    }
    for (let s = Math.max(this.newest + 1, second - span + 1); s <= second; s++) {
      const at = s % span;
      this.counts[at] = this.failures[at] = this.halves[at] = this.highs[at] = 0;
      this.latencies.fill(0, at * classes, (at + 1) * classes);
    }
    this.newest = Math.max(this.newest, second);
  }

  get lastSeen(): number {
    return this.newest;
  }

  /** Requests of some seconds before `second`, which has not ended yet. */
  requests(second: number, seconds = 1): number {
    return this.sum(this.counts, second, seconds);
  }

  failed(second: number, seconds = 1): number {
    return this.sum(this.failures, second, seconds);
  }

  /** The latency that half of the requests of the second before stayed below, and 95 % of them. */
  half(second: number): number {
    return this.halves[(second - 1) % span]!;
  }

  high(second: number): number {
    return this.highs[(second - 1) % span]!;
  }

  /** The latency that a share of the requests stay below, in nanoseconds; 0 without requests. */
  quantile(share: number, second: number, seconds = 1): number {
    const all = new Uint32Array(classes);
    let count = 0;
    for (let s = second - seconds; s < second; s++) {
      for (let c = 0, at = (s % span) * classes; c < classes; c++) {
        all[c]! += this.latencies[at + c]!;
        count += this.latencies[at + c]!;
      }
    }
    let left = count * share;
    for (let c = 0; c < classes && count; c++) {
      left -= all[c]!;
      if (left <= 0) return 1000 * 2 ** (c / 4);
    }
    return 0;
  }

  private sum(of: Uint32Array, second: number, seconds: number): number {
    let sum = 0;
    for (let s = second - seconds; s < second; s++) sum += of[s % span]!;
    return sum;
  }
}

/** SeriesMap has a series for each name, for the names that were seen last. */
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
      this.series.set(name, (found = new Series()));
    }
    return found;
  }

  entries(): [string, Series][] {
    return [...this.series];
  }

  private forgetOldest() {
    let oldest = "",
      seen = Infinity;
    for (const [name, series] of this.series)
      if (series.lastSeen < seen) [oldest, seen] = [name, series.lastSeen];
    this.series.delete(oldest);
  }
}
