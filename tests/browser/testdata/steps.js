// What the steps of a test use in the console's page. It runs before the console's own scripts.
{
  // The console changes its view on "hashchange", and removes a dialog on "close". The browser dispatches both some
  // time after the click, and until then a selector would find the elements of the previous view or dialog.
  let destination;
  navigation.addEventListener("navigate", (e) => e.hashChange && (destination = e.destination.url));
  addEventListener("hashchange", (e) => e.newURL === destination && (destination = undefined));
  // Dialogs with an id are the developer portal's, which stay in the page.
  const settled = () => !destination && !document.querySelector("dialog:not([open], [id])");

  /** Resolves once the page has settled and `condition` is true. An exception, as for a missing element, is "not yet". */
  const until = (condition, { atEachMutation }) =>
    new Promise((resolve) => {
      const check = () => {
        try {
          steps.obstacle = settled() ? "" : "the previous view or dialog is still there";
          if (steps.obstacle || !condition()) return;
        } catch (error) {
          steps.obstacle = String(error);
          return;
        }
        observer.disconnect();
        clearInterval(timer);
        resolve("");
      };
      const observer = new MutationObserver(check);
      const timer = setInterval(check, 20); // focus, layout and the values of fields change without a mutation
      if (atEachMutation) observer.observe(document, { childList: true, subtree: true, attributes: true });
      check();
    });

  /** The first match that a person could use: while a modal dialog is open, the rest of the page is inert. */
  const find = (selector, text) => {
    const modal = [...document.querySelectorAll("dialog:modal")].at(-1);
    return [...document.querySelectorAll(selector)].find(
      (e) => (!modal || modal.contains(e)) && e.textContent.includes(text),
    );
  };

  globalThis.steps = {
    /** Why the last condition could not be evaluated, if it could not. */
    obstacle: "",
    wait: (condition) => until(condition, { atEachMutation: true }),
    /**
     * Calls `action` with an enabled element until it returns true. Finding and acting are one task, because the page
     * redraws itself. Like a person's input, that task never interrupts one of the page.
     */
    act: (selector, text, action) =>
      until(
        () => {
          const e = find(selector, text);
          return e && !e.disabled && action(e);
        },
        { atEachMutation: false },
      ),
  };
}
