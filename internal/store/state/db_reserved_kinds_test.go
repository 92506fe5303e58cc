package state

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// TestLocks shows how the store's own kinds and conditions make sessions, locks and fences.
func TestLocks(t *testing.T) {
	t.Parallel()
	session := func(name string) Op { return Op{Key: resource.Key{Kind: Session, Name: name}, Data: []byte("1")} }
	key := resource.Key{Kind: Lock, Name: "cert"}
	acquire := func(by string) Op {
		return Op{Key: key, Data: []byte(by), If: Condition{Mode: Absent}, Needs: []resource.Key{session(by).Key}}
	}

	s := open(t)
	s.mustApply(session("a"), session("b"))
	token := s.mustApply(acquire("a")).Results[0].Version
	work := Op{Key: resource.Key{Kind: File, Name: "certificates/a"}, Data: []byte("x")}

	refused := []struct {
		what string
		ops  []Op
		code resource.Code
	}{
		{"a second holder", []Op{acquire("b")}, resource.PreconditionFailed},
		{"the end of a session that holds it", []Op{Delete(session("a").Key, Condition{})}, resource.InUse},
		{
			"a lock of a session that has ended",
			[]Op{{Key: resource.Key{Kind: Lock, Name: "other"}, Needs: []resource.Key{session("gone").Key}}},
			resource.ValidationFailed,
		},
		{
			"work under an older token",
			[]Op{Require(key, Condition{Mode: AtVersion, Version: token - 1}), work},
			resource.PreconditionFailed,
		},
		{
			"work under a lock that nobody has",
			[]Op{Require(resource.Key{Kind: Lock, Name: "none"}, Condition{Mode: Present}), work},
			resource.PreconditionFailed,
		},
	}

	for _, tt := range refused {
		if o := s.apply(tt.ops...); resource.CodeOf(o.Err) != tt.code {
			t.Errorf("%s: %v, want %s", tt.what, o.Err, tt.code)
		}
	}

	held := s.mustApply(Require(key, Condition{Mode: AtVersion, Version: token}), work)
	fence := held.Results[0]
	if fence.Changed {
		t.Errorf("the fence's result = %+v, want the lock unchanged", fence)
	}
	if fence.Version != token {
		t.Errorf("the fence's version = %d, want the token %d", fence.Version, token)
	}
	if string(fence.Data) != "a" {
		t.Errorf(`the fence's data = %q, want the holder "a"`, fence.Data)
	}

	s.mustApply(Delete(key, Condition{Mode: AtVersion, Version: token}), Delete(session("a").Key, Condition{}))
	if next := s.mustApply(acquire("b")).Results[0].Version; next <= token {
		t.Errorf("the next holder's token = %d, want more than %d", next, token)
	}
}

// TestInternalOpsRoundTrip decodes what was encoded.
func TestInternalOpsRoundTrip(t *testing.T) {
	t.Parallel()
	lock := resource.Key{Kind: Lock, Name: "l"}
	cmd := Command{Ops: []Op{
		{Key: lock, Data: []byte("d"), Needs: []resource.Key{{Kind: Session, Name: "s"}}},
		Require(lock, Condition{Mode: Present}),
	}}

	data, err := cmd.Encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := Decode(data)
	if err != nil {
		t.Fatal(err)
	}

	if len(got.Ops) != 2 {
		t.Fatalf("Decode gave the operations %+v, want 2", got.Ops)
	}
	if needs := got.Ops[0].Needs; len(needs) != 1 || needs[0].Name != "s" {
		t.Errorf("the decoded lock needs %v, want only session s", needs)
	}
	if !got.Ops[1].OnlyPrecondition {
		t.Errorf("the decoded Require = %+v, want Only set", got.Ops[1])
	}
	if got.Ops[1].If.Mode != Present {
		t.Errorf("the decoded Require has mode %v, want Present", got.Ops[1].If.Mode)
	}
}
