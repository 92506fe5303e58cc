package state

import (
	"bytes"
	"strconv"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// incrementOp is an operation that adds one to a document.
func incrementOp(t *testing.T, id string, cond ...Condition) Op {
	op := put(t, counter(id, time.Time{}), cond...)
	op.Increment = resource.Increment{"n": 1}
	return op
}

func counter(id string, expires time.Time) *resource.Document {
	return &resource.Document{
		ID: id, Collection: "c", Namespace: "default", Data: []byte(`{}`), ExpiresAt: resource.Time{Time: expires},
	}
}

// TestExpiry: the time in a command decides what exists, whatever the clock of the node says.
func TestExpiry(t *testing.T) {
	s := open(t)
	s.mustApply(put(t, &resource.Collection{Name: "c", Namespace: "default"}))
	end := time.Now().Add(time.Hour).UTC()
	at := func(when time.Time, ops ...Op) Outcome {
		t.Helper()
		s.ids++
		return s.command(Command{ID: [16]byte{2, byte(s.ids)}, Time: when, Ops: ops})
	}

	data := func(o Outcome) string {
		t.Helper()
		if o.Err != nil {
			t.Fatal(o.Err)
		}
		doc, err := o.Results[0].Object()
		if err != nil {
			t.Fatal(err)
		}
		return string(doc.(*resource.Document).Data)
	}

	first := incrementOp(t, "a")
	first.Expires = end
	if got := data(at(end.Add(-2), first)); got != `{"n":1}` {
		t.Errorf("a first count is %s", got)
	}
	if o := at(
		end.Add(-time.Second), incrementOp(t, "a", Condition{Mode: Absent}),
	); resource.CodeOf(o.Err) != resource.PreconditionFailed {
		t.Errorf("before its end it is absent: %v", o.Err)
	}
	if got := data(at(end.Add(-time.Second), incrementOp(t, "a"))); got != `{"n":2}` {
		t.Errorf("a second count is %s", got)
	}

	// The end stays when it counts; a copy knows it, too.
	var snapshot bytes.Buffer
	if _, err := s.Snapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	if err := s.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
	if found, err := s.HasExpired(end); !found || err != nil {
		t.Errorf("nothing has expired: %v", err)
	}

	if got := data(at(end, incrementOp(t, "a", Condition{Mode: Absent}))); got != `{"n":1}` {
		t.Errorf("at its end it counts on: %s", got)
	}
	if found, err := s.HasExpired(end.Add(time.Hour)); found || err != nil {
		t.Errorf("the new one has the end of the old one: %v", err)
	}

	// Any command removes what has expired, and a collection is empty then.
	at(end, put(t, counter("b", end.Add(time.Minute))), Delete(key("document", "c/a"), Condition{}))
	o := at(end.Add(time.Minute), Delete(key("collection", "c"), Condition{}))
	if o.Err != nil || len(o.Results) != 1 {
		t.Errorf("%d results, %v", len(o.Results), o.Err)
	}
	if found, err := s.HasExpired(end.Add(time.Hour)); found || err != nil {
		t.Errorf("what has expired was not removed: %v", err)
	}
}

// TestExpiredIsNotRead: readers pass over what nobody has removed yet.
func TestExpiredIsNotRead(t *testing.T) {
	s := open(t)
	s.mustApply(put(t, &resource.Collection{Name: "c", Namespace: "default"}))
	past, future := time.Now().Add(-time.Second), time.Now().Add(time.Hour)
	for id, end := range map[string]time.Time{"a": past, "b": {}, "c": past, "d": future} {
		s.mustApply(put(t, counter(id, end)))
	}

	if _, found := s.get(key("document", "c/a")); found {
		t.Error("a was read")
	}
	for offset, want := range []string{"bd", "d", ""} {
		got := ""
		err := s.View(func(r *Reader) error {
			for rec, err := range r.ListFromOffset(t.Context(), "document", "default", resource.DocumentNamePrefix("c"), offset) {
				if err != nil {
					return err
				}
				got += rec.Key.Name[2:]
			}
			return nil
		})
		if got != want || err != nil {
			t.Errorf("from %d: %s, want %s; %v", offset, got, want, err)
		}
	}
}

// TestRetriedIncrementReturnsFirstResult: who asks again for what became of a count gets the number that it had, or
// an error.
func TestRetriedIncrementReturnsFirstResult(t *testing.T) {
	s := open(t)
	s.mustApply(put(t, &resource.Collection{Name: "c", Namespace: "default"}))
	cmd := Command{ID: [16]byte{3}, Time: testTime, Ops: []Op{incrementOp(t, "a")}}
	first := s.command(cmd)
	again := s.command(cmd)
	if first.Err != nil {
		t.Fatalf("the first increment: %v", first.Err)
	}
	if again.Err != nil {
		t.Fatalf("the retried increment: %v", again.Err)
	}
	if !bytes.Equal(first.Results[0].Data, again.Results[0].Data) {
		t.Errorf("the retried increment = %s, want %s as at first", again.Results[0].Data, first.Results[0].Data)
	}

	s.mustApply(incrementOp(t, "a"))
	if o := s.command(cmd); resource.CodeOf(o.Err) != resource.OutcomeUnknown {
		t.Errorf("a retry after another increment = %+v, want OutcomeUnknown", o)
	}
}

// TestExpiredDocumentsDoNotBlockDeletion: a collection can be deleted with any number of documents whose time is over.
func TestExpiredDocumentsDoNotBlockDeletion(t *testing.T) {
	s := open(t)
	end := time.Now().Add(time.Hour)
	ops := []Op{put(t, &resource.Collection{Name: "c", Namespace: "default"})}
	for i := range maxExpired + 1 {
		ops = append(ops, put(t, counter(strconv.Itoa(i), end)))
	}

	s.mustApply(ops...)
	remove := Delete(key("collection", "c"), Condition{})
	if o := s.command(Command{
		ID: [16]byte{3}, Time: end.Add(-time.Second), Ops: []Op{remove},
	}); resource.CodeOf(o.Err) != resource.InUse {
		t.Errorf("deleted with its documents: %v", o.Err)
	}
	if o := s.command(Command{ID: [16]byte{4}, Time: end, Ops: []Op{remove}}); o.Err != nil {
		t.Error(o.Err)
	}
	if found, err := s.HasExpired(end); found || err != nil {
		t.Errorf("documents are left: %v", err)
	}
}
