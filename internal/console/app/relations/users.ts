import { type Card, card, note } from "../shared/card.ts";
import { type Child, h, href } from "../shared/dom.ts";
import { amount } from "../shared/format.ts";
import { type Kind, keyOf, kindOf, type Resource } from "../shared/registry.ts";
import { Rows } from "../shared/rows.ts";
import { type Dependent, referrers } from "../shared/store.ts";

interface Options {
  title: string;
  /** The kinds to search. */
  among: string[];
  /** What to say if there are none. */
  none: string;
  describe(user: Dependent): Child;
  /** Loads details for `describe`. If that fails, the list is shown without them. */
  prepare?(): Promise<unknown>;
  action?: Child;
}

const rowHeight = 28;
const visibleRows = 5.5; // half a row shows that the list scrolls

/** Lists the resources that refer to a resource. There may be many thousands. */
export function usersCard(
  kind: Kind,
  target: Resource,
  { title, among, none, describe, prepare, action }: Options,
): Card {
  const total = h("span", { class: "muted" });
  const rows = new Rows<Dependent>({
    label: title,
    height: rowHeight,
    row: (user) =>
      h(
        "div",
        { class: "user-row" },
        h("span", {}, String(user.resource.name)),
        h("span", {}, describe(user)),
      ),
    open: (user) => {
      location.hash = href(user.kind.name, ...keyOf(user.kind, user.resource));
    },
  });

  const usersOfKind = async (name: string): Promise<Dependent[]> => {
    const all = await referrers(kindOf(name)!, String(target.namespace));
    return all.filter(({ targets }) => targets.includes(`${kind.name}/${target.name}`));
  };

  let users: Dependent[] = [];
  const { element, close } = card({
    title,
    action: h("span", { class: "card-actions" }, total, action),
    async load() {
      const [found] = await Promise.all([Promise.all(among.map(usersOfKind)), prepare?.().catch(() => undefined)]);
      users = found.flat();
      return users.length;
    },
    render(userCount) {
      if (!userCount) return [note(none)];

      total.textContent = amount(userCount);
      rows.element.style.height = `${Math.min(userCount, visibleRows) * rowHeight}px`;
      rows.setList(users);
      return [rows.element];
    },
  });

  return {
    element,
    close: () => {
      close();
      rows.close();
    },
  };
}
