import { eachFrame, h } from "./dom.ts";

export interface RowsOptions<T> {
  label: string;
  /** The height of each row in pixels. */
  height: number;
  /** Makes the row of an item, once for as long as it can be seen. */
  row(item: T): HTMLElement;
  open(item: T): void;
  /** Is called when the end of the list can be seen, for lists that come in parts. */
  more?(): void;
}

let listsCreated = 0;

function nextListId(): string {
  listsCreated++;
  return `rows-${listsCreated}`;
}

/**
 * Rows shows a long list: only what can be seen is in the page. It has the focus as a whole, and the arrow keys
 * choose among its rows.
 */
export class Rows<T extends object> {
  readonly element: HTMLElement;
  private readonly spacer = h("div", { class: "rows-space", role: "presentation" });
  private readonly options: RowsOptions<T>;
  private readonly id = nextListId();
  private readonly rows = new Map<T, HTMLElement>();
  private readonly resizeObserver = new ResizeObserver(() => this.draw());
  private count = 0;
  private itemAtIndex: (i: number) => T = () => {
    throw new RangeError();
  };
  private active: T | undefined;
  private pressed: T | undefined;
  private rowsCreated = 0;

  constructor(options: RowsOptions<T>) {
    this.options = options;
    this.element = h(
      "div",
      {
        class: "rows",
        role: "listbox",
        tabindex: 0,
        "aria-label": options.label,
        on: {
          scroll: eachFrame(() => this.draw()),
          keydown: (event) => {
            if (this.press(event.key)) event.preventDefault();
          },
          mousedown: (event) => {
            this.pressed = this.itemUnder(event);
          },
          click: (event) => this.click(event),
        },
      },
      this.spacer,
    );
    this.resizeObserver.observe(this.element);
  }

  /** Shows a list. `added` is how many came before the first one: what people look at stays where it is. */
  set(count: number, at: (i: number) => T, added = 0) {
    this.count = count;
    this.itemAtIndex = at;
    this.spacer.style.height = `${count * this.options.height}px`;
    if (added && this.element.scrollTop > 0) this.element.scrollTop += added * this.options.height;
    this.draw();
  }

  setList(items: T[]) {
    this.set(items.length, (i) => items[i]!);
  }

  /** The items that have a row now, with their rows. */
  get visible(): ReadonlyMap<T, HTMLElement> {
    return this.rows;
  }

  /** Marks the row that is shown elsewhere. */
  select(item: T | undefined) {
    this.mark(this.active, false);
    this.active = item;
    this.mark(item, true);
  }

  close() {
    this.resizeObserver.disconnect();
  }

  private mark(item: T | undefined, selected: boolean) {
    const row = item && this.rows.get(item);
    row?.setAttribute("aria-selected", String(selected));
    if (selected && row) this.element.setAttribute("aria-activedescendant", row.id);
  }

  private draw() {
    const { height } = this.options;
    const first = Math.max(0, Math.floor(this.element.scrollTop / height) - 4);
    const last = Math.min(
      this.count,
      Math.ceil((this.element.scrollTop + this.element.clientHeight) / height) + 4,
    );
    const outOfView = new Map(this.rows);
    for (let i = first; i < last; i++) {
      const item = this.itemAtIndex(i);
      let row = this.rows.get(item);
      if (!row) {
        row = this.createRow(item);
        this.spacer.append(row);
      }
      outOfView.delete(item);
      row.style.transform = `translateY(${i * height}px)`;
      row.setAttribute("aria-posinset", String(i + 1));
      row.setAttribute("aria-setsize", String(this.count));
    }
    if (last === this.count) this.options.more?.();
    for (const [item, row] of outOfView) {
      row.remove();
      this.rows.delete(item);
    }
  }

  private createRow(item: T): HTMLElement {
    const row = this.options.row(item);
    this.rowsCreated++;
    row.id = `${this.id}-${this.rowsCreated}`;
    row.classList.add("row");
    row.setAttribute("role", "option");
    row.setAttribute("aria-selected", String(item === this.active));
    this.rows.set(item, row);
    return row;
  }

  private itemUnder(event: MouseEvent): T | undefined {
    const row = (event.target as Element).closest(".row");
    return [...this.rows].find(([, element]) => element === row)?.[0];
  }

  /** Opens the row that the button was pressed on: another one may be there when it is let go. */
  private click(event: MouseEvent) {
    const item = this.pressed ?? this.itemUnder(event);
    this.pressed = undefined;
    if (!item) return;
    this.select(item);
    this.options.open(item);
  }

  /** Does what a key does while the list has the focus; reports whether there is such a key. */
  press(key: string): boolean {
    const page = Math.floor(this.element.clientHeight / this.options.height) - 1;
    const steps: Record<string, number> = {
      ArrowDown: 1,
      ArrowUp: -1,
      PageDown: page,
      PageUp: -page,
      Home: -this.count,
      End: this.count,
    };
    const step = steps[key];
    if (step !== undefined && this.count) this.move(step);
    else if (key === "Enter" && this.active) this.options.open(this.active);
    else return false;
    return true;
  }

  /** Goes some rows on from the active one, or to the first that can be seen. */
  private move(step: number) {
    const { height } = this.options;
    let i = -1;
    for (let n = 0; this.active && n < this.count && i < 0; n++) {
      if (this.itemAtIndex(n) === this.active) i = n;
    }
    const startAtVisible = i < 0 && Math.abs(step) < this.count;
    i = startAtVisible ? Math.ceil(this.element.scrollTop / height) : i + step;
    i = Math.min(Math.max(i, 0), this.count - 1);
    const top = i * height;
    if (top < this.element.scrollTop) this.element.scrollTop = top;
    const minScrollTop = top + height - this.element.clientHeight;
    if (minScrollTop > this.element.scrollTop) this.element.scrollTop = minScrollTop;
    this.draw();
    this.select(this.itemAtIndex(i));
  }
}
