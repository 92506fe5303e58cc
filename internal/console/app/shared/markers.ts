import { h } from "./dom.ts";
import type { Period } from "./filter.ts";
import { refill } from "./focus.ts";
import { clock, count } from "./format.ts";

/** A point on the time axis: a change, a stage of a canary, or an event of a node. */
export interface Marker {
  key: string;
  time: number;
  text: string;
  canary: boolean;
  problem: boolean;
}

/** The least distance between two buttons, in pixels. Closer markers share one. */
const minSpacing = 28;

/** Groups markers, which are sorted newest first, so that their buttons do not overlap. */
function groupNearby(markers: Marker[], distance: number): Marker[][] {
  const groups: Marker[][] = [];
  for (const marker of markers) {
    const last = groups.at(-1);
    if (last && last[0]!.time - marker.time < distance) last.push(marker);
    else groups.push([marker]);
  }

  return groups;
}

/** MarkerLane is a row of buttons above a chart. It is one tab stop, and the arrow keys move within it. */
export class MarkerLane {
  readonly element = h("div", { class: "markers", role: "group", on: { keydown: (event) => this.onKeyDown(event) } });
  private readonly open: (markers: Marker[]) => void;
  private readonly describe: (share: number, lines: HTMLElement[]) => void;

  /** `describe` shows a tooltip at a fraction of the width, or hides it if there are no lines. */
  constructor(label: string, open: MarkerLane["open"], describe: MarkerLane["describe"]) {
    this.element.setAttribute("aria-label", label);
    this.open = open;
    this.describe = describe;
  }

  draw(markers: Marker[], { from, to }: Period) {
    const distance = ((to - from) * minSpacing) / Math.max(1, this.element.clientWidth);
    const buttons = groupNearby(markers, distance).map((group, i) =>
      this.button(group, (group[0]!.time - from) / (to - from), i === 0),
    );
    refill(this.element, ...buttons.reverse());
  }

  private button(group: Marker[], share: number, newest: boolean): HTMLElement {
    const first = group[0]!;
    const line = (marker: Marker) => `${clock(new Date(marker.time))} ${marker.text}`;

    const show = () =>
      this.describe(share, [
        ...group.slice(0, 4).map((marker) => h("p", {}, line(marker))),
        h(
          "p",
          { class: "muted" },
          group.length > 4 ? `and ${count(group.length - 4, "more", "more")}` : "Select for details",
        ),
      ]);

    const hide = () => this.describe(share, []);

    const capped = group.length > 99;
    const size = capped ? "99+" : group.length > 1 && group.length;
    const exactSize = capped ? ` (${group.length})` : "";
    const label = size ? `${size} changes and events${exactSize}, the last at ${line(first)}` : `At ${line(first)}`;
    const kinds = (["canary", "problem"] as const).filter((kind) => group.some((marker) => marker[kind]));

    const button = h(
      "button",
      {
        type: "button",
        class: ["marker", ...kinds].join(" "),
        tabindex: newest ? 0 : -1,
        "data-key": first.key,
        "aria-label": label,
        on: { click: () => this.open(group), pointerenter: show, focus: show, pointerleave: hide, blur: hide },
      },
      h("span", {}, size),
    );

    button.style.left = `${share * 100}%`;
    return button;
  }

  private onKeyDown(event: KeyboardEvent) {
    const focused = event.target as Element;
    const next = { ArrowLeft: focused.previousElementSibling, ArrowRight: focused.nextElementSibling }[event.key];
    if (!(next instanceof HTMLElement)) return;
    event.preventDefault();
    next.focus();
  }
}
