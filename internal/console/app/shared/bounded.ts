/** The newest items of something that does not end. */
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
    if (this.items.length > this.max * 1.25) this.items = this.items.slice(-this.max); // seldom, as it copies
  }

  /** The i-th newest item. */
  newest(i: number): T {
    return this.items[this.items.length - 1 - i]!;
  }

  /** All that fit, oldest first. */
  filter(matches: (item: T) => boolean): T[] {
    return this.items.filter(matches);
  }

  clear() {
    this.items = [];
  }
}
