/** Matches where a panel covers the whole page: see panel.css. */
const phone = matchMedia("(max-width: 760px)");

/** The states of the two history entries that a panel has on a phone, where Back closes it. */
const onPanel = "panel";
const belowPanel = "below-panel";

/** Panel opens and closes a side panel. It gives the focus back, and on a phone it lets Back close the panel. */
export class Panel {
  private readonly element: HTMLElement;
  private readonly closed: () => void;
  private opener: Element | undefined;
  /** The tile of the opener, which may be redrawn while the panel is open. */
  private openerTile: Element | null = null;

  /** `closed` is called after the panel has closed, possibly twice. */
  constructor(element: HTMLElement, closed: () => void) {
    this.element = element;
    this.closed = closed;
  }

  /** Shows the panel. `opener` gets the focus when it closes. */
  open(opener = document.activeElement) {
    if (opener && opener !== document.body && !this.element.contains(opener)) {
      this.opener = opener;
      this.openerTile = opener.closest("section");
    }
    this.element.hidden = false;
    if (!phone.matches) return;

    if (history.state !== onPanel) {
      history.replaceState(belowPanel, "");
      history.pushState(onPanel, "");
    }
    addEventListener("popstate", this.onPopState, { once: true });
  }

  close() {
    if (this.element.hidden) return;
    this.hide();
    if (history.state === onPanel) history.back();
  }

  /** A link to another view also causes this event, and must not change the address again. */
  private readonly onPopState = () => {
    if (history.state === belowPanel) this.hide();
  };

  private hide() {
    this.element.hidden = true;
    this.closed();

    const target = this.currentOpener() ?? document.querySelector("main");
    if (target instanceof HTMLElement) target.focus({ preventScroll: true });
  }

  /** The opener, or the element with the same `data-key` that has replaced it. */
  private currentOpener(): Element | null | undefined {
    if (this.opener?.isConnected) return this.opener;

    const key = this.opener?.getAttribute("data-key");
    return key ? this.openerTile?.querySelector(`[data-key="${CSS.escape(key)}"]`) : undefined;
  }
}
