import { eachFrame, h } from "./dom.ts";

export interface RowsOptions<T> {
  label: string;
  /** The height of each row in pixels. */
  height: number;
  /** Creates the row of an item. The row is reused until it scrolls out of view. */
  row(item: T): HTMLElement;
  open(item: T): void;
  /** Is called when the end of the list is in view, so that the next page can be loaded. */
  more?(): void;
}

let listsCreated = 0;

function nextListId(): string {
  listsCreated++;
  return `rows-${listsCreated}`;
}

/**
 * Rows is a virtual list: only the rows in view are in the DOM. The list takes the focus as a whole, and the arrow
 * keys select among its rows.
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

  /** Shows a list. `added` counts the items that were inserted at the top, so that a scrolled view does not move. */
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

  /** Highlights the row of an item, or none. */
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

  /** Opens the row on which the mouse button went down, because another may be there when it is released. */
  private click(event: MouseEvent) {
    const item = this.pressed ?? this.itemUnder(event);
    this.pressed = undefined;
    if (!item) return;
    this.select(item);
    this.options.open(item);
  }

  /** Handles a key as if the list had the focus, and reports whether the key had an effect. */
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

  /** Moves the selection by `step` rows. Without a selection, a short move selects the first row in view. */
  private move(step: number) {
    const { height } = this.options;
    let i = -1;
    for (let n = 0; this.active && n < this.count && i < 0; n++) {
      if (this.itemAtIndex(n) === this.active) i = n;
    }

    const startAtVisible = i < 0 && Math.abs(step) < this.count;
    i = startAtVisible ? Math.ceil(this.element.scrollTop / height) : i + step;
    i = Math.min(Math.max(i, 0), this.count - 1);

    // Scroll the row into view.
    const top = i * height;
    if (top < this.element.scrollTop) this.element.scrollTop = top;
    const minScrollTop = top + height - this.element.clientHeight;
    if (minScrollTop > this.element.scrollTop) this.element.scrollTop = minScrollTop;

    this.draw();
    this.select(this.itemAtIndex(i));
  }
}
