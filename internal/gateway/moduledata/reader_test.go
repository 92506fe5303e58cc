package moduledata_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/moduledata"
	hoststate "github.com/dgate-io/caddy-dgate/internal/js/host/state"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// A canary and a replay list the documents that they add, and not those that they delete.
func TestListingByIDSeesUnstoredChanges(t *testing.T) {
	document := func(id string) *resource.Document {
		return &resource.Document{Namespace: "default", Collection: "c", ID: id, Data: []byte(`1`)}
	}
	key := func(id string) hoststate.Key { return hoststate.Key{Namespace: "default", Collection: "c", ID: id} }

	store := changetest.New(t)
	w := &change.Writer{Trusted: true, Store: store}
	data := moduledata.New(alreadyOpen(w), nil)
	for _, obj := range []resource.Object{
		&resource.Collection{Namespace: "default", Name: "c"},
		document("a1"), document("b2"), document("b4"), document("c1"),
	} {
		if _, err := w.Put(t.Context(), obj, state.Condition{}); err != nil {
			t.Fatal(err)
		}
	}

	deleted, _, err := store.DB().Get(document("b4").Key())
	if err != nil {
		t.Fatal(err)
	}

	ops := []state.Op{state.Delete(deleted.Key, state.IfVersion(deleted.Version))}
	writes := []hoststate.Change{{Key: key("b4"), Delete: true}}
	for _, id := range []string{"a2", "b1", "b3", "b5", "c2"} {
		op, err := state.Put(document(id), state.Condition{})
		if err != nil {
			t.Fatal(err)
		}
		ops = append(ops, op)
		writes = append(writes, hoststate.Change{Key: key(id), Data: []byte(`1`)})
	}

	candidate, err := overlay.New(ops, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	canary := candidate.View(overlay.InCanary).AttachTo(t.Context())

	store.DB().AllowRewindUntil(time.Now().Add(time.Hour))
	start := &rehearsal.Start{Index: store.DB().AppliedIndex(), Time: time.Now()}
	replay := rehearsal.NewRun(nil, start).AttachTo(t.Context())
	if _, err := data.ChangeDocuments(replay, writes); err != nil {
		t.Fatal(err)
	}

	for name, ctx := range map[string]context.Context{"canary": canary, "replay": replay} {
		if err := data.CatchUp(ctx); err != nil {
			t.Errorf("%s: CatchUp = %v, want success", name, err)
		}

		for _, tt := range []struct{ prefix, after, want string }{
			{prefix: "b", want: "b1 b2 b3 b5"},
			{prefix: "b", after: "a", want: "b1 b2 b3 b5"},
			{prefix: "b", after: "b1", want: "b2 b3 b5"},
			{after: "b3", want: "b5 c1 c2"},
		} {
			docs, err := data.Documents(ctx, "default", hoststate.Page{
				Namespace: "default", Collection: "c", Prefix: tt.prefix, After: tt.after, Limit: 10, MaxBytes: 1 << 20,
			})

			var ids []string
			for _, doc := range docs {
				ids = append(ids, doc.ID)
			}
			if got := strings.Join(ids, " "); err != nil || got != tt.want {
				t.Errorf("%s, prefix %q, after %q: got %q, %v; want %q", name, tt.prefix, tt.after, got, err, tt.want)
			}
		}
	}
}
