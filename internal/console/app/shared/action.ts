import { type Attributes, h } from "./dom.ts";
import { fail } from "./notice.ts";

/** A button that sends a request. It runs once for a double click, ignores clicks meanwhile, and reports a failure. */
export function actionButton(text: string, run: () => Promise<unknown>, attributes: Attributes = {}) {
  let running = false;

  const click = async (event: MouseEvent) => {
    // The server may respond between the two clicks of a double click.
    const isSecondClick = event.detail > 1;
    if (running || isSecondClick) return;

    running = true;
    await run().catch(fail);
    running = false;
  };

  return h("button", { type: "button", on: { click }, ...attributes }, text);
}
