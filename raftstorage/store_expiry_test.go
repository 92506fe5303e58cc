package raftstorage

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// TestExpiredAreRemoved: what nobody reads any more leaves the disks, too, without another change.
func TestExpiredAreRemoved(t *testing.T) {
	t.Parallel()
	n := start(t, withoutLogs(Config{Memory: true, timing: quickTiming()}))
	collection, err := state.Put(&resource.Collection{Name: "c", Namespace: "default"}, state.Condition{})
	if err != nil {
		t.Fatal(err)
	}

	ops := []state.Op{collection}
	for i := range 1200 {
		op, err := state.Put(&resource.Document{
			ID: fmt.Sprint(i), Collection: "c", Namespace: "default", Data: []byte(`1`),
			ExpiresAt: resource.Time{Time: time.Now().Add(-time.Second)},
		}, state.Condition{})
		if err != nil {
			t.Fatal(err)
		}
		ops = append(ops, op)
	}

	write(t, n, ops...)
	s := mustStore(t, n)
	count := func() (count int) {
		if err := s.db.View(func(r *state.Reader) error {
			count = r.Count("document", "default", "")
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return count
	}
	if count() != len(ops)-1 {
		t.Fatalf("%d are stored, want %d", count(), len(ops)-1)
	}

	if err := s.removeExpired(t.Context()); err != nil {
		t.Fatal(err)
	}
	if count() != 0 {
		t.Errorf("%d are left", count())
	}
}

// TestRestoreNeedsLevel: a backup is not restored while a member of the cluster could not read what is in it.
func TestRestoreNeedsLevel(t *testing.T) {
	t.Parallel()
	n := start(t, withoutLogs(Config{Memory: true, timing: quickTiming()}))
	write(t, n, withNewPolicy(t, "a"))
	data := backup(t, n)
	older := start(t, withoutLogs(Config{Memory: true, timing: quickTiming(), level: state.BaseLevel}))
	hash := older.Status().Hash
	if err := older.Restore(t.Context(), bytes.NewReader(data)); resource.CodeOf(err) != resource.Conflict ||
		older.Status().Hash != hash {
		t.Errorf("restored: %v", err)
	}
	if err := n.Restore(t.Context(), bytes.NewReader(data)); err != nil {
		t.Error(err)
	}
}
