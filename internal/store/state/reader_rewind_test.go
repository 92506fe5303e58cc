package state_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Rewind returns the value at an index, or says that it no longer knows it.
func TestRewind(t *testing.T) {
	mark.Bulky(t)
	store := changetest.New(t)
	db := store.DB()
	put := func(obj resource.Object) (index uint64) {
		t.Helper()
		op, err := state.Put(obj, state.Condition{})
		if err != nil {
			t.Fatal(err)
		}
		outcome := store.Apply(state.Command{Ops: []state.Op{op}})
		if outcome.Err != nil {
			t.Fatal(outcome.Err)
		}
		return outcome.Index
	}

	doc := func(data string) *resource.Document {
		return &resource.Document{ID: "d", Collection: "c", Namespace: "default", Data: fmt.Appendf(nil, "%q", data)}
	}
	at := func(index uint64) string {
		values, ok := db.Rewind(index, func(key resource.Key) bool { return key.Kind == "document" })
		switch rec, changed := values[doc("").Key()]; {
		case !ok:
			return "unknown"
		case !changed:
			return "current"
		case rec == nil:
			return "absent"
		default:
			return string(rec.Data)
		}
	}

	created := put(&resource.Collection{Name: "c", Namespace: "default"})
	if got := at(created); got != "unknown" {
		t.Errorf("without a rehearsal: %s", got)
	}
	db.AllowRewindUntil(time.Now().Add(time.Hour))
	first, second, third := put(doc("one")), put(doc("two")), put(doc("three"))

	for index, want := range map[uint64]string{
		created - 1: "unknown", created: "absent", first: "one", second: "two", third: "current",
	} {
		if got := at(index); !strings.Contains(got, want) {
			t.Errorf("at %d: %s, want %s", index, got, want)
		}
	}

	var snapshot bytes.Buffer
	if _, err := db.Snapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	if err := db.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}

	put(doc("four"))
	if at(second) != "unknown" || !strings.Contains(at(third), "three") {
		t.Errorf("before a restore: %s, want unknown; at the restore: %s, want three", at(second), at(third))
	}
	var last uint64
	for i := range 80 { // more than it keeps
		last = put(doc(fmt.Sprint(i, strings.Repeat("x", 500_000))))
	}
	if at(third) != "unknown" || at(last) != "current" {
		t.Error("the log is not bounded")
	}

	db.AllowRewindUntil(time.Now().Add(-time.Second))
	put(doc("late"))
	if at(last) != "unknown" {
		t.Error("the log outlives the rehearsal")
	}
}
