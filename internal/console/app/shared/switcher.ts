import { fill, h } from "./dom.ts";
import { scope, setScope } from "./scope.ts";
import { list } from "./store.ts";

/** Selects the namespace that pages are limited to. `switched` is called after each change. */
export function switcher(switched: () => void): { element: HTMLElement; refresh(): void } {
  const select = (namespace: string) => {
    setScope(namespace);
    switched();
  };

  const element = h("select", {
    class: "switcher",
    "aria-label": "Namespace to show",
    on: { change: () => select(element.value) },
  });

  let shown: string | undefined;
  const draw = (names: string[]) => {
    if (names.join() !== shown)
      fill(
        element,
        h("option", { value: "" }, "All namespaces"),
        ...names.map((name) => h("option", { value: name }, name)),
      );

    shown = names.join();
    element.value = scope();
  };

  draw(scope() ? [scope()] : []);
  const refresh = () =>
    list("namespace").then(
      (all) => {
        const names = all.map((namespace) => String(namespace.name));
        if (scope() && !names.includes(scope())) select(""); // it was deleted, or belongs to another token
        draw(names);
      },
      () => undefined, // the shell reports a lost server, and refreshes when it returns
    );
  return { element, refresh: () => void refresh() };
}
