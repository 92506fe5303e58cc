package state

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// applyAs applies ops as the change of a person.
func (s *store) applyAs(author string, ops ...Op) Outcome {
	s.Helper()
	o := s.command(Command{Time: testTime, Ops: ops, Origin: &Origin{Author: author, Source: "command"}})
	if o.Err != nil {
		s.Fatalf("apply: %v", o.Err)
	}
	return o
}

// history lists all of it, the newest transaction first, with what was before and after.
func (s *store) history() (all []string) {
	s.Helper()
	err := s.View(func(r *Reader) error {
		for t, err := range r.History(0) {
			if err != nil {
				return err
			}
			line := fmt.Sprintf("%d %s", t.Index, t.Author)
			for _, c := range t.Changes {
				line += fmt.Sprintf(
					" %s: %s → %s",
					c.Key.Name,
					s.formerURL(r, c.Key, c.Before),
					s.formerURL(r, c.Key, c.After),
				)
			}
			all = append(all, line)
		}
		return nil
	})
	if err != nil {
		s.Fatal(err)
	}

	return all
}

// formerURL gives the first URL that a service had.
func (s *store) formerURL(r *Reader, key resource.Key, c Content) string {
	if !c.Exists() {
		return "-"
	}
	rec, found, err := r.Content(key, c)
	if err != nil || !found {
		return fmt.Sprintf("? %v", err)
	}

	obj, err := rec.Object()
	if err != nil {
		return err.Error()
	}
	return obj.(*resource.Service).URLs[0]
}

// TestHistory: it has what people change, and nothing else; snapshots and backups have it, too.
func TestHistory(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.command(Command{ClusterID: "c"})
	s.mustApply(put(t, service("a", "http://1")))
	s.applyAs("ada", put(t, service("a", "http://2")), put(t, service("b", "http://1")))
	s.applyAs("bob", put(t, service("a", "http://2"))) // no change
	s.mustApply(put(t, service("b", "http://other")))
	s.applyAs("bob", del("service", "a"), put(t, service("b", "http://2")))
	s.applyAs("ada", put(t, service("a", "http://1")))

	want := []string{
		"8 ada a: - → http://1",
		"7 bob a: http://2 → - b: http://other → http://2",
		"4 ada a: http://1 → http://2 b: - → ?",
	}

	check := func(t *testing.T, s *store) {
		t.Helper()
		got := s.history()
		for i := range got { // what nobody has replaced knowingly is not kept
			got[i] = string(bytes.ReplaceAll([]byte(got[i]), []byte("? <nil>"), []byte("?")))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}

	check(t, s)
	var snapshot bytes.Buffer
	if _, err := s.Snapshot(&snapshot); err != nil {
		t.Fatal(err)
	}

	backup := s.backup()
	s.reopen()
	check(t, s)

	restored := open(t)
	if err := restored.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}

	check(t, restored)
	if a, b := s.currentMeta(), restored.currentMeta(); a != b {
		t.Errorf("restored: %+v, want %+v", b, a)
	}

	// The history of a backup goes on with its restoration, in another cluster whose log is shorter.
	other := open(t)
	other.applyAs("eve", put(t, service("gone", "http://1")))
	cmds := restoreCommands("r", backup, 1<<20)
	last := &cmds[len(cmds)-1]
	last.Anew, last.Origin = true, &Origin{Author: "ada"}
	if o := other.restore(cmds); o.Err != nil {
		t.Fatal(o.Err)
	}

	m := other.currentMeta()
	at := m.version(other.index)
	want = append([]string{fmt.Sprintf("%d ada", at)}, want...)
	check(t, other)
}

// TestHistoryIsBounded: by bytes, by age and by count, the same whenever the log is applied.
func TestHistoryIsBounded(t *testing.T) {
	t.Parallel()
	t.Run("bytes", func(t *testing.T) {
		t.Parallel()
		s := openWithHistoryLimits(t, historyLimits{100, 64 << 10})
		for i := range 18 {
			m := &resource.Module{Name: "m", Namespace: "default", Payload: bytes.Repeat([]byte{byte('a' + i)}, 4<<10)}
			s.applyAs("ada", put(t, m))
		}

		m := s.currentMeta()
		if m.historyCount < 5 || m.historyCount > 14 {
			t.Errorf("the history keeps %d of 18 transactions, want 5 to 14", m.historyCount)
		}
		if m.historyBytes > 64<<10 {
			t.Errorf("the history keeps %d bytes, want at most 64 KiB", m.historyBytes)
		}

		again := m
		if err := again.recountHistory(mustBegin(t, s)); err != nil || again != m {
			t.Errorf("recountHistory = %+v, %v, want the running counts %+v", again, err, m)
		}
	})

	t.Run("age", func(t *testing.T) {
		t.Parallel()
		s := open(t)
		s.applyAs("ada", put(t, service("a", "http://1")))
		s.applyAs("ada", put(t, service("a", "http://2")))

		o := s.command(Command{
			Time:   testTime.Add(maxHistoryAge + time.Hour),
			Ops:    []Op{put(t, service("a", "http://3"))},
			Origin: &Origin{Author: "bob"},
		})
		if diff := cmp.Diff([]string{fmt.Sprintf("%d bob a: http://2 → http://3", o.Index)}, s.history()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})

	t.Run("count", func(t *testing.T) {
		t.Parallel()
		s := openWithHistoryLimits(t, historyLimits{3, 64 << 10})
		for i := range 7 {
			s.applyAs("ada", put(t, service("a", fmt.Sprint("http://", i%2)))) // the same contents again and again
		}
		if got := s.history(); len(got) != 3 || !strings.HasSuffix(got[2], "http://1 → http://0") {
			t.Errorf("history after 7 changes = %q, want 3, the oldest from http://1 to http://0", got)
		}
	})

	t.Run("one that is too large", func(t *testing.T) {
		t.Parallel()
		s := openWithHistoryLimits(t, historyLimits{100, 64 << 10})
		var drop []Op
		for i := range 9 {
			m := &resource.Module{
				Name: fmt.Sprint("m", i), Namespace: "default", Payload: bytes.Repeat([]byte{byte('a' + i)}, 4<<10),
			}
			s.mustApply(put(t, m))
			drop = append(drop, del("module", m.Name))
		}

		s.applyAs("ada", put(t, service("a", "http://1")))
		s.applyAs("ada", drop...)
		if m := s.currentMeta(); m.historyCount != 2 || m.historyBytes > 4<<10 {
			t.Errorf(
				"the history keeps %d transactions in %d bytes, want 2 in at most 4 KiB",
				m.historyCount,
				m.historyBytes,
			)
		}
	})
}

// openWithHistoryLimits is a store with another size of the history.
func openWithHistoryLimits(t *testing.T, b historyLimits) *store {
	s := open(t)
	s.historyLimits = b
	return s
}

func mustBegin(t *testing.T, s *store) *bolt.Tx {
	t.Helper()
	tx, err := s.handle.bolt.Begin(false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

func TestHistoryBefore(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.command(Command{ClusterID: "c"})
	a, b := s.applyAs(
		"ada",
		put(t, service("a", "http://1")),
	).Index, s.applyAs(
		"ada",
		put(t, service("b", "http://1")),
	).Index

	for before, want := range map[uint64][]uint64{0: {b, a}, a: nil, b: {a}, b + 1: {b, a}} {
		var got []uint64
		err := s.View(func(r *Reader) error {
			for tx, err := range r.History(before) {
				if err != nil {
					return err
				}
				got = append(got, tx.Index)
			}
			return nil
		})
		if err != nil || !cmp.Equal(got, want) {
			t.Errorf("before %d: got %v, %v; want %v", before, got, err, want)
		}
	}
}
