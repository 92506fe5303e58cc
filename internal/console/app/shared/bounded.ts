/** A buffer that keeps the newest items of an endless stream: at least `max`, and up to a quarter more. */
export class Bounded<T> {
  private readonly max: number;
  private items: T[] = [];

  constructor(max: number) {
    this.max = max;
  }

  get length(): number {
    return this.items.length;
  }

  add(item: T) {
    this.items.push(item);

    // Trimming copies the array, so it is done in batches.
    if (this.items.length > this.max * 1.25) this.items = this.items.slice(-this.max);
  }

  /** The i-th newest item. */
  newest(i: number): T {
    return this.items[this.items.length - 1 - i]!;
  }

  /** Returns the items that match, oldest first. */
  filter(matches: (item: T) => boolean): T[] {
    return this.items.filter(matches);
  }

  clear() {
    this.items = [];
  }
}
