package host_test

import (
	"context"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestStateListsByID(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"orders", "orders2"} {
		w.put(t, &resource.Collection{Namespace: "a", Name: name})
		for _, id := range []string{"ada/1", "bob", "bob/1", "bob/2", "eve/1"} {
			w.put(t, &resource.Document{Namespace: "a", Collection: name, ID: id, Data: []byte(`1`)})
		}
	}

	host := w.host("a")
	host.Prelude += `import { listDocuments } from "dgate/state";
		const ids = async (q) => (await listDocuments({ collection: "orders", ...q })).map((d) => d.id).join(" ");`
	host.Run(t, map[string]hosttest.Case{
		"all":               {Code: `return ids({ after: undefined })`, Want: `"ada/1 bob bob/1 bob/2 eve/1"`},
		"prefix":            {Code: `return ids({ prefix: "bob" })`, Want: `"bob bob/1 bob/2"`},
		"after":             {Code: `return ids({ after: "bob", limit: 2 })`, Want: `"bob/1 bob/2"`},
		"after a gap":       {Code: `return ids({ after: "c" })`, Want: `"eve/1"`},
		"within the prefix": {Code: `return ids({ prefix: "bob/", after: "bob/1" })`, Want: `"bob/2"`},
		"before the prefix": {Code: `return ids({ prefix: "bob", after: "a" })`, Want: `"bob bob/1 bob/2"`},
		"behind the prefix": {Code: `return ids({ prefix: "bob", after: "c" })`, Want: `""`},
		"deleting meanwhile": {
			Code: `const seen = [];
				for (;;) {
					const [d] = await listDocuments({ collection: "orders2", limit: 1, after: seen.at(-1) });
					if (!d) return seen.join(" ");
					seen.push(d.id);
					await deleteDocument(d);
				}`,
			Want: `"ada/1 bob bob/1 bob/2 eve/1"`,
		},
		"as getDocuments": {
			Code: `const q = { collection: "shared", namespace: "b" };
				return JSON.stringify(await listDocuments(q)) === JSON.stringify(await getDocuments(q))`,
			Want: `true`,
		},
		"private": {
			Code: `return (await refused(ids({ collection: "people", namespace: "b" })))[0]`, Want: `true`,
		},
		"a number as prefix": {
			Code: `await ids({ prefix: 7 })`,
			Err:  `TypeError: listDocuments: expected prefix to be a string, got number`,
		},
	})
}

// follower is a store that gets the state of its leader only at a barrier, which fails if it has none.
type follower struct {
	change.Store
	leader change.Store
}

func (f *follower) Leads() bool { return false }

func (f *follower) Barrier(context.Context) error {
	if f.leader == nil {
		return resource.Errorf(resource.NoLeader, "there is no leader")
	}
	f.Store = f.leader
	return nil
}

func TestStateLatestDocument(t *testing.T) {
	leader := newWorld(t)
	leader.put(t, &resource.Document{Namespace: "a", Collection: "shared", ID: "new", Data: []byte(`7`)})

	for name, tt := range map[string]struct {
		leader     change.Store
		code, want string
	}{
		"sees what getDocument misses": {
			leader.writer.Store,
			`return [await getDocument("new", "shared"), (await getLatestDocument("new", "shared")).data]`, `[null,7]`,
		},
		"absent": {leader.writer.Store, `return getLatestDocument("none", "shared")`, `null`},
		"private": {
			leader.writer.Store,
			`return (await refused(getLatestDocument("1", "people", { namespace: "b" })))[0]`, `true`,
		},
		"no leader": {nil, `return (await refused(getLatestDocument("1", "shared")))[1]`, `"no_leader"`},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.writer.Store = &follower{Store: w.writer.Store, leader: tt.leader}
			host := w.host("a")
			host.Prelude += `import { getLatestDocument } from "dgate/state";`

			got, err := host.Eval(t, tt.code)
			if err != nil || got != tt.want {
				t.Errorf("got %s and the error %v, want %s", got, err, tt.want)
			}
		})
	}
}
