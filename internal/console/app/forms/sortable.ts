/** A dragged item takes the place of another this many pixels before the pointer reaches that one's middle. */
const slack = 8;

/** Lets the user reorder a list by dragging the handles of its items, or with the arrow keys on a handle. */
export function sortable(list: HTMLElement, moved: (from: number, to: number) => void) {
  const itemOfHandle = (target: EventTarget | null) =>
    target instanceof Element && target.closest(".handle")?.parentElement?.parentElement === list
      ? (target.closest(".handle")!.parentElement as HTMLElement)
      : null;

  const indexOf = (element: Element) => [...list.children].indexOf(element);

  const moveTo = (element: HTMLElement, to: number) => {
    const others = [...list.children].filter((other) => other !== element);
    list.insertBefore(element, others[to] ?? null);
  };

  list.addEventListener("keydown", (event) => {
    const element = itemOfHandle(event.target);
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (!element || !step) return;

    event.preventDefault();
    const from = indexOf(element);
    const to = from + step;
    if (to < 0 || to >= list.children.length) return;

    moveTo(element, to);
    (event.target as HTMLElement).focus();
    moved(from, to);
  });

  list.addEventListener("pointerdown", (event) => {
    const element = itemOfHandle(event.target);
    if (!element || event.button !== 0) return;

    event.preventDefault();
    const from = indexOf(element);
    element.classList.add("dragged");
    let lastY = event.clientY;

    const drag = (event: PointerEvent) => {
      const reach = event.clientY + Math.sign(event.clientY - lastY) * slack;
      const others = [...list.children].filter((other) => other !== element);

      const to = others.filter((other) => {
        const box = other.getBoundingClientRect();
        return reach > box.top + box.height / 2;
      }).length;

      lastY = event.clientY;
      if (to !== indexOf(element)) moveTo(element, to);
    };

    const listeners = new AbortController();
    const drop = () => {
      listeners.abort();
      element.classList.remove("dragged");
      if (indexOf(element) !== from) moved(from, indexOf(element));
    };

    addEventListener("pointermove", drag, { signal: listeners.signal });
    addEventListener("pointerup", drop, { signal: listeners.signal });
    addEventListener("pointercancel", drop, { signal: listeners.signal });
  });
}
