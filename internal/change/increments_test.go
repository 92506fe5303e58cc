package change_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// newCounters returns a store whose collection c has the given schema.
func newCounters(t *testing.T, schema string) *changetest.Store {
	t.Helper()
	store := changetest.New(t)
	applyDirectly(t, store, put(collection("c", schema)))
	return store
}

// applyDirectly makes changes as another node would, without a turn.
func applyDirectly(t *testing.T, store change.Store, changes ...change.Change) {
	t.Helper()
	w := change.Writer{Trusted: true, Store: store}
	if _, err := w.Apply(t.Context(), changes...); err != nil {
		t.Fatal(err)
	}
}

// wantData checks the data of a document in the collection c.
func wantData(t *testing.T, db *state.DB, id, want string) {
	t.Helper()
	doc, _, err := state.Load[*resource.Document](db, document("c", id, "").Key())
	if doc == nil {
		t.Fatalf("document %s is missing (error %v), want the data %s", id, err, want)
	}
	if string(doc.Data) != want {
		t.Errorf("document %s has the data %s, want %s", id, doc.Data, want)
	}
}

// booking returns a transaction that creates a seat and counts it, in that order.
func booking(seat string) []change.Change {
	return []change.Change{{Object: document("c", seat, `{}`), If: state.IfVersion(0)}, increment("sold", 1)}
}

func TestIncrementsWasteNoLogEntries(t *testing.T) {
	const clients, each = 60, 5

	for name, changesOf := range map[string]func(n int) []change.Change{
		"alone":            func(int) []change.Change { return []change.Change{increment("sold", 1)} },
		"in a transaction": func(n int) []change.Change { return booking(fmt.Sprint(n)) },
		"in opposite orders": func(n int) []change.Change {
			changes := []change.Change{increment("sold", 1), increment("other", 1)}
			if n%2 == 0 {
				slices.Reverse(changes)
			}
			return changes
		},
	} {
		t.Run(name, func(t *testing.T) {
			store := newCounters(t, objects)
			before := store.DB().AppliedIndex()

			// In the bubble, a slow machine does not use up the time that increments may wait.
			synctest.Test(t, func(t *testing.T) {
				w := change.Writer{Trusted: true, Store: store, Turns: new(change.Turns)}
				var wg sync.WaitGroup
				for client := range clients {
					wg.Go(func() {
						for i := range each {
							if _, err := w.Apply(t.Context(), changesOf(client*each+i)...); err != nil {
								t.Errorf("Apply = %v, want success", err)
							}
						}
					})
				}
				wg.Wait()
			})

			wantData(t, store.DB(), "sold", `{"n":300}`)
			if got := store.DB().AppliedIndex() - before; got != clients*each {
				t.Errorf("the increments wrote %d log entries, want %d", got, clients*each)
			}
		})
	}
}

func TestIncrementThatLosesToOtherNodes(t *testing.T) {
	for name, tt := range map[string]struct {
		losses int
		want   resource.Code // "" for success
	}{
		"often":  {losses: 150},
		"always": {losses: 1 << 30, want: resource.Overloaded},
	} {
		t.Run(name, func(t *testing.T) {
			store := newCounters(t, objects)
			synctest.Test(t, func(t *testing.T) {
				losses := 0
				w := change.Writer{Trusted: true, Store: &busy{Store: store, happens: func(int) {
					if losses < tt.losses {
						losses++
						applyDirectly(t, store, increment("sold", 1))
					}
				}}}

				_, err := w.Apply(t.Context(), booking("7a")...)
				if tt.want != "" {
					wantError(t, err, tt.want, "too many writes of document default/c/sold")
					wantData(t, store.DB(), "sold", fmt.Sprintf(`{"n":%d}`, losses))
					return
				}
				if err != nil {
					t.Fatalf("Apply = %v, want success", err)
				}
				wantData(t, store.DB(), "sold", fmt.Sprintf(`{"n":%d}`, losses+1))
			})
		})
	}
}

// Another node books the same seat first, so both the caller's condition and that of the increment fail.
func TestTransactionReportsCallersCondition(t *testing.T) {
	for _, incrementFirst := range []bool{false, true} {
		store := newCounters(t, objects)
		w := change.Writer{Trusted: true, Store: &meanwhile{store, func() {
			applyDirectly(t, store, booking("7a")...)
		}}}

		changes := booking("7a")
		if incrementFirst {
			slices.Reverse(changes)
		}
		_, err := w.Apply(t.Context(), changes...)
		wantError(t, err, resource.PreconditionFailed, "already exists: c/7a")
		wantData(t, store.DB(), "sold", `{"n":1}`)
	}
}

func TestIncrementBehindStalledOne(t *testing.T) {
	for name, tt := range map[string]struct {
		schema, id string
		waits      bool
	}{
		"of the same document": {schema: objects, id: "sold", waits: true},
		"of another document":  {schema: objects, id: "other"},
		"without a schema":     {id: "sold"},
	} {
		t.Run(name, func(t *testing.T) {
			store := newCounters(t, tt.schema)
			synctest.Test(t, func(t *testing.T) {
				turns := new(change.Turns)
				resume := make(chan struct{})
				stalled := change.Writer{Trusted: true, Turns: turns, Store: &meanwhile{store, func() { <-resume }}}
				go func() {
					if _, err := stalled.Apply(t.Context(), increment("sold", 1)); err != nil {
						t.Errorf("the stalled increment = %v, want success", err)
					}
				}()
				synctest.Wait()

				// The transaction has its turn at "a" while it waits.
				w := change.Writer{Trusted: true, Turns: turns, Store: store}
				changes := []change.Change{increment("a", 1), increment(tt.id, 1)}
				_, err := w.Apply(t.Context(), changes...)
				if tt.waits {
					wantError(t, err, resource.Overloaded, "too many writes of document default/c/sold")
				} else if err != nil {
					t.Errorf("Apply = %v, want success", err)
				}

				close(resume)
				synctest.Wait()
				if _, err := w.Apply(t.Context(), changes...); err != nil {
					t.Errorf("Apply after the stall = %v, want success", err)
				}
			})
		})
	}
}

// cutOff is a follower whose writes reach the leader, but which never catches up.
type cutOff struct{ *lagging }

func (cutOff) Barrier(ctx context.Context) error {
	<-ctx.Done()
	return errors.New("cut off")
}

func TestFollowerAfterLostPrecondition(t *testing.T) {
	// newFollower returns a follower that lacks the booking of seat 7a.
	newFollower := func(t *testing.T) *lagging {
		leader := newCounters(t, objects)
		applyDirectly(t, leader, booking("7a")...)
		return &lagging{leader, newCounters(t, objects).DB()}
	}

	for name, changes := range map[string][]change.Change{
		"alone":            booking("7a")[:1],
		"in a transaction": booking("7a"),
	} {
		t.Run("reads the winner, "+name, func(t *testing.T) {
			w := change.Writer{Trusted: true, Store: newFollower(t)}
			_, err := w.Apply(t.Context(), changes...)
			wantError(t, err, resource.PreconditionFailed, "already exists: c/7a")
			wantData(t, w.Store.DB(), "7a", `{}`)
		})

		t.Run("cannot catch up, "+name, func(t *testing.T) {
			w := change.Writer{Trusted: true, Store: cutOff{newFollower(t)}}
			synctest.Test(t, func(t *testing.T) {
				_, err := w.Apply(t.Context(), changes...)
				wantError(t, err, resource.PreconditionFailed, "already exists: c/7a")
			})
		})
	}
}

// distant is a follower that has all changes, but needs a round trip to the leader to know that.
type distant struct{ *changetest.Store }

func (distant) Leads() bool { return false }

func (distant) Barrier(context.Context) error {
	time.Sleep(50 * time.Millisecond)
	return nil
}

func TestRejectedChangesDoNotHoldTheTurn(t *testing.T) {
	store := newCounters(t, objects)
	applyDirectly(t, store, booking("7a")...)

	synctest.Test(t, func(t *testing.T) {
		w := change.Writer{Trusted: true, Store: distant{store}, Turns: new(change.Turns)}
		var wg sync.WaitGroup
		for range 500 {
			wg.Go(func() {
				_, err := w.Apply(t.Context(), booking("7a")...)
				if got := resource.CodeOf(err); got != resource.PreconditionFailed {
					t.Errorf("booking of a taken seat = %v, want the code %s", err, resource.PreconditionFailed)
				}
			})
		}
		synctest.Wait()

		if _, err := w.Apply(t.Context(), booking("7b")...); err != nil {
			t.Errorf("booking of a free seat = %v, want success", err)
		}
		wg.Wait()
	})
	wantData(t, store.DB(), "sold", `{"n":2}`)
}
