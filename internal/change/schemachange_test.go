package change_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

const smallCounts = `{"properties":{"n":{"type":"integer","maximum":9}}}`

// newFleetWithDocument returns a store with the collection c, which has no schema, and its document d.
func newFleetWithDocument(t *testing.T) *fleet {
	t.Helper()
	f := newFleet(t)
	f.must(f.Apply(t.Context(), put(collection("c", "")), put(document("c", "d", `{"n":1}`))))
	return f
}

func put(obj resource.Object) change.Change { return change.Change{Object: obj} }

func increment(id string, by int64) change.Change {
	return change.Change{Object: document("c", id, `{}`), Increment: resource.Increment{"n": by}}
}

// wantSchema checks the schema of the collection c, that all documents match it, and that none is pending.
func (f *fleet) wantSchema(want string) {
	f.Helper()
	db, key := f.store.DB(), collection("c", "").Key()
	if c, _, err := state.Load[*resource.Collection](db, key); err != nil || string(c.Schema) != want {
		f.Errorf("the collection is %+v, %v, want the schema %s", c, err, want)
	}
	if err := validateAllDocuments(db); err != nil {
		f.Error(err)
	}
	if _, found, err := db.Get(state.PendingSchemaKey(key)); found || err != nil {
		f.Errorf("a schema is still pending: %v", err)
	}
}

func wantError(t *testing.T, err error, code resource.Code, text string) {
	t.Helper()
	switch {
	case err == nil:
		t.Errorf("the change succeeded, want the error %q (%s)", text, code)
	case resource.CodeOf(err) != code:
		t.Errorf("the change failed with %q (%s), want the code %s", err, resource.CodeOf(err), code)
	case !strings.Contains(err.Error(), text):
		t.Errorf("the change failed with %q, want an error with %q", err, text)
	}
}

// busy is a store in which something happens before each proposal. They are numbered from 1.
type busy struct {
	change.Store
	happens   func(proposal int)
	proposals int
}

func (b *busy) Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error) {
	b.proposals++
	b.happens(b.proposals)
	return b.Store.Propose(ctx, ops...)
}

func TestSchemaChange(t *testing.T) {
	next, large := put(collection("c", smallCounts)), put(document("c", "large", `{"n":10}`))
	expired := document("c", "expired", `{"n":10}`)
	expired.ExpiresAt.Time = time.Now().Add(-time.Hour)
	var many []change.Change
	for i := range 2500 { // more than two pages
		many = append(many, put(document("c", fmt.Sprintf("%04d", i), fmt.Sprintf(`{"n":%d}`, i%500/499*10))))
	}

	for name, tt := range map[string]struct {
		stored, changes []change.Change
		code            resource.Code
		want            string
	}{
		"all match": {changes: []change.Change{next}},
		"one does not": {
			[]change.Change{large},
			[]change.Change{next},
			resource.InUse,
			`collection default/c: schema rejects the stored document "large" (data.n must be at most 9); ` +
				"update or delete that document first, or relax the schema",
		},
		"several do not": {
			many, []change.Change{next}, resource.InUse, `"1499" (data.n must be at most 9) and 2 more; update`,
		},
		"one of another collection": {
			stored:  []change.Change{put(collection("c2", "")), put(document("c2", "large", `{"n":10}`))},
			changes: []change.Change{next},
		},
		"one that has expired": {stored: []change.Change{put(expired)}, changes: []change.Change{next}},
		"one that is replaced": {
			stored: []change.Change{large}, changes: []change.Change{next, put(document("c", "large", `{"n":9}`))},
		},
		"one that is decremented": {
			stored: []change.Change{large}, changes: []change.Change{increment("large", -1), next},
		},
		"one that is deleted": {
			stored: []change.Change{large}, changes: []change.Change{next, {Key: large.TargetKey()}},
		},
		"one that is listed unchanged": {
			[]change.Change{large}, []change.Change{next, large}, resource.ValidationFailed, "data.n must be at most 9",
		},
		"the later of two schemas": {
			[]change.Change{large}, []change.Change{put(collection("c", "true")), next}, resource.InUse, `"large"`,
		},
		"a collection that is created again": {
			[]change.Change{large}, []change.Change{{Key: next.TargetKey()}, next}, resource.InUse, `"large"`,
		},
		"another type": {
			nil,
			[]change.Change{put(&resource.Collection{Name: "c", Namespace: "default", Type: resource.TypeFetcher})},
			resource.InUse,
			"type cannot change while it holds documents",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleetWithDocument(t)
			f.must(f.Apply(t.Context(), tt.stored...))
			before := f.store.DB().AppliedIndex()
			_, planned := f.Plan(t.Context(), tt.changes...)
			if f.store.DB().AppliedIndex() != before {
				t.Error("the plan reached the log")
			}

			_, err := f.Apply(t.Context(), tt.changes...)
			if diff := cmp.Diff(fmt.Sprint(planned), fmt.Sprint(err)); diff != "" {
				t.Errorf("(-plan +apply):\n%s", diff)
			}
			if tt.code == "" {
				f.must(nil, err)
				f.wantSchema(smallCounts)
				return
			}

			wantError(t, err, tt.code, tt.want)
			f.wantSchema("")
		})
	}
}

func TestOmittedSchema(t *testing.T) {
	for origin, want := range map[state.Origin]string{
		{}: smallCounts, {Source: "command"}: smallCounts, {Source: "file"}: "", {Reverts: 1}: "", {Rollback: true}: "",
	} {
		f := newFleetWithDocument(t)
		f.must(f.Apply(t.Context(), put(collection("c", smallCounts))))
		_, err := f.Apply(state.WithOrigin(t.Context(), origin), put(collection("c", "")))
		f.wantSchema(want)
		if want != "" {
			wantError(t, err, resource.InUse, "schema cannot be omitted")
		}
	}
}

// The collection is never quiet: a write precedes every step of the change.
func TestSchemaChangeNeedsNoPause(t *testing.T) {
	f := newFleetWithDocument(t)
	store := &busy{Store: f.store, happens: func(n int) {
		f.must(f.Apply(t.Context(), put(document("c", fmt.Sprint(n), `{"n":2}`)), increment("d", 1)))
	}}
	f.must((&change.Writer{Trusted: true, Store: store}).Apply(t.Context(), put(collection("c", smallCounts))))
	if store.proposals != 2 {
		t.Errorf("the change took %d commands, want 2", store.proposals)
	}
	f.wantSchema(smallCounts)
}

// A write that matches the stored schema succeeds, and the change fails because of it.
func TestSchemaChangeYieldsToWriter(t *testing.T) {
	for _, write := range []change.Change{put(document("c", "d", `{"n":10}`)), increment("d", 9)} {
		for step := 1; step <= 2; step++ {
			f := newFleetWithDocument(t)
			w := change.Writer{Trusted: true, Store: &busy{Store: f.store, happens: func(n int) {
				if n == step {
					f.must(f.Apply(t.Context(), write))
				}
			}}}
			_, err := w.Apply(t.Context(), put(collection("c", smallCounts)))
			wantError(t, err, resource.InUse, `document "d" (data.n`)
			f.wantSchema("")
		}
	}
}

// A document that was validated before the change began arrives after the change has read all documents.
func TestSchemaChangeWithWriteInFlight(t *testing.T) {
	f := newFleetWithDocument(t)
	late, err := state.Put(document("c", "late", `{"n":10}`), state.Condition{})
	f.must(nil, err)
	rec, _, err := f.store.DB().Get(collection("c", "").Key())
	f.must(nil, err)

	late.Against = map[resource.Key]string{rec.Key: rec.Fingerprint}
	w := change.Writer{Trusted: true, Store: &busy{Store: f.store, happens: func(n int) {
		if n == 2 {
			wantError(t, f.store.Apply(state.Command{Ops: []state.Op{late}}).Err, resource.Conflict, "try again")
		}
	}}}

	f.must(w.Apply(t.Context(), put(collection("c", smallCounts))))
	f.wantSchema(smallCounts)
}

// lagging is a follower that gets the state of its leader only at a barrier.
type lagging struct {
	change.Store
	own *state.DB
}

func (l *lagging) DB() *state.DB { return l.own }
func (l *lagging) Leads() bool   { return false }

func (l *lagging) Barrier(context.Context) error {
	l.own = l.Store.DB()
	return nil
}

func TestWriteOnNodeThatLacksTheNewSchema(t *testing.T) {
	leader, follower := newFleetWithDocument(t), newFleetWithDocument(t)
	leader.must(leader.Apply(t.Context(), put(collection("c", smallCounts))))
	w := change.Writer{Trusted: true, Store: &lagging{leader.store, follower.store.DB()}}
	leader.must(w.Apply(t.Context(), put(document("c", "d", `{"n":2}`))))
}

// A node has crashed after the first step.
func TestAbandonedSchemaChange(t *testing.T) {
	f := newFleetWithDocument(t)
	f.must(f.Apply(t.Context(), put(collection("c", objects))))
	f.propose(state.Command{Ops: []state.Op{
		{Key: state.PendingSchemaKey(collection("c", "").Key()), Data: []byte(`{"schema":` + smallCounts + `}`)},
	}})

	for data, want := range map[string]string{`{"n":2}`: "<nil>", `[]`: "data must be an object"} {
		if _, err := f.Apply(t.Context(), put(document("c", "d", data))); fmt.Sprint(err) != want {
			t.Errorf("%s: got %v, want %s", data, err, want)
		}
	}

	f.must(f.Apply(t.Context(), put(document("c", "d", `{"n":10}`))))
	f.wantSchema(objects)
}

// Two nodes change the schema at once, as when they load resource files.
func TestCompetingSchemaChanges(t *testing.T) {
	for _, other := range []string{smallCounts, objects} {
		f := newFleetWithDocument(t)
		w := change.Writer{Trusted: true, Store: &busy{Store: f.store, happens: func(n int) {
			if n == 2 {
				f.must(f.Apply(t.Context(), put(collection("c", other))))
			}
		}}}
		f.must(w.Apply(t.Context(), put(collection("c", smallCounts))))
		f.wantSchema(smallCounts)
	}
}

func TestSchemaChangeIsCheckedAgainAtPromotion(t *testing.T) {
	f, rec := newFleetWithDocument(t), &candidate.Record{Mode: candidate.Canary}
	f.must(f.StartCandidate(t.Context(), rec, put(collection("c", smallCounts))))
	f.must(f.Apply(t.Context(), put(document("c", "d", `{"n":10}`))))
	_, _, err := f.Promote(t.Context(), rec.ID)
	wantError(t, err, resource.Conflict, `document "d" (data.n`)
	f.wantSchema("")

	f.must(f.Apply(t.Context(), put(document("c", "d", `{"n":9}`))))
	_, _, err = f.Promote(t.Context(), rec.ID)
	f.must(nil, err)
	f.wantSchema(smallCounts)
}

// The schema alternates while some clients write what both schemas accept, and one what only the wider one does.
func TestSchemaChangesUnderLoad(t *testing.T) {
	f := newFleetWithDocument(t)
	var (
		writers sync.WaitGroup
		stop    atomic.Bool
	)
	defer writers.Wait()
	defer stop.Store(true)

	for i := range 3 {
		writers.Go(func() {
			for n := 0; !stop.Load(); n++ {
				id := fmt.Sprint(i)
				write := []change.Change{put(document("c", id, `{"n":1}`)), increment(id, 1)}[n%2]
				if _, err := f.Apply(t.Context(), write); err != nil {
					t.Errorf("a write that matches both schemas: %v", err)
				}
			}
		})
	}

	narrow, wide := put(collection("c", smallCounts)), put(collection("c", "{}"))
	for range 20 {
		f.must(f.Apply(t.Context(), narrow))
		f.must(f.Apply(t.Context(), wide))

		var changed, written error
		var both sync.WaitGroup
		both.Go(func() { _, changed = f.Apply(t.Context(), narrow) })
		both.Go(func() { _, written = f.Apply(t.Context(), put(document("c", "d", `{"n":10}`))) })
		both.Wait()
		if (changed == nil) == (written == nil) {
			t.Fatalf("exactly one must succeed, but the change got %v, and the write %v", changed, written)
		}

		f.must(nil, validateAllDocuments(f.store.DB()))
		f.must(f.Apply(t.Context(), wide, put(document("c", "d", `{"n":1}`))))
	}
}
