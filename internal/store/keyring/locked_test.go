package keyring_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// propose applies ops that must succeed.
func propose(t *testing.T, store *changetest.Store, ops ...state.Op) {
	t.Helper()
	out, err := store.Propose(t.Context(), ops...)
	if err != nil {
		t.Fatalf("Propose: %v", err)
	}
	if out.Err != nil {
		t.Fatalf("Propose was refused with %v, want it applied", out.Err)
	}
}

// A node with the wrong key, or with none, says so, encrypts nothing that the others cannot read,
// and deletes nothing. Once what it cannot read is deleted, it begins anew.
func TestAnotherKEK(t *testing.T) {
	store := changetest.New(t)
	right := keyring.New(store, sourceOf(keyring.NewKEK()))
	text := seal(t, right, plain)
	op, err := state.Put(&resource.Secret{Name: "k", Namespace: "default", Data: text}, state.Condition{})
	if err != nil {
		t.Fatal(err)
	}

	propose(t, store, op)
	passphrase, err := keyring.ParseKEK("correct horse battery staple")
	if err != nil {
		t.Fatal(err)
	}

	before := dataKeys(t, store)
	for name, source := range map[string]keyring.Source{
		"another key":  sourceOf(keyring.NewKEK()),
		"a passphrase": sourceOf(passphrase),
		"none":         sourceOf(),
	} {
		t.Run(name, func(t *testing.T) {
			k := keyring.New(store, source)
			_, err := k.Open(secret, "data", text)
			want := "secret default/k cannot be read: it was encrypted with another encryption_key, or cluster secret or name, or its key file is missing: list that key after the new one in encryption_key, or put that secret in the cluster's secret_previous"
			if err == nil || err.Error() != want {
				t.Errorf("Open = %v, want %s", err, want)
			}
			if !keyring.IsMissingKEK(err) {
				t.Errorf("Open = %v, want it to report a missing KEK", err)
			}
			if _, err := k.Unlock(t.Context()); !keyring.IsMissingKEK(err) {
				t.Errorf("Unlock = %v, want it to report a missing KEK", err)
			}

			_, err = k.Seal(t.Context(), resource.Key{Kind: "secret", Namespace: "default", Name: "new"}, "data", plain)
			if resource.CodeOf(err) != resource.Conflict {
				t.Fatalf("Seal = %v, want Conflict", err)
			}
			if !keyring.IsMissingKEK(err) {
				t.Errorf("Seal = %v, want it to report a missing KEK", err)
			}
			if !strings.Contains(err.Error(), want) {
				t.Errorf("Seal = %v, want %q in it", err, want)
			}
		})
	}

	if now := dataKeys(t, store); len(now) != 1 || now[0] != before[0] {
		t.Errorf("data keys changed from %v to %v", before, now)
	}
	expectDecrypts(t, right, text)

	propose(t, store, state.Delete(secret, state.Condition{}))
	k := keyring.New(store, sourceOf(keyring.NewKEK()))
	expectDecrypts(t, k, seal(t, k, plain))
	expectDecrypts(t, right, text) // the older key is still there
	if _, err := k.Unlock(t.Context()); err != nil {
		t.Errorf("Unlock: %v, although nothing is encrypted with the older key any more", err)
	}
}

// However many data keys are locked, stored secrets are looked through once for each state: it
// happens whenever a configuration is loaded, and for status pages.
func TestManyLockedKeys(t *testing.T) {
	store := changetest.New(t)
	var ops []state.Op
	for i := range 200 {
		op, err := state.Put(
			&resource.Secret{Name: fmt.Sprint("s", i), Namespace: "default", Data: "dg1.AQ"}, state.Condition{},
		)
		if err != nil {
			t.Fatal(err)
		}
		ops = append(ops, op)
	}

	propose(t, store, ops...)
	k := keyring.New(store, sourceOf(keyring.NewKEK()))
	for _, name := range "abcdefghij" {
		propose(t, store, state.Op{
			Key: resource.Key{Kind: state.DataKey, Name: string(name)}, Data: []byte(`{"version":1}`),
		})
	}

	allocs := testing.AllocsPerRun(5, func() {
		if _, err := k.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
	if allocs > 200 {
		t.Errorf("10 locked keys among 200 secrets take %g allocations", allocs)
	}
}
