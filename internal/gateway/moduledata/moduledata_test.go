package moduledata_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/gateway/moduledata"
	hoststate "github.com/dgate-io/caddy-dgate/internal/js/host/state"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// What scripts see of documents and collections is tested by the host module, on this package and
// a real store. Here is what it does not see.

// alreadyOpen is a writer that needs no opening.
func alreadyOpen(w *change.Writer) func(context.Context) (*change.Writer, error) {
	return func(context.Context) (*change.Writer, error) { return w, nil }
}

// newKeyring returns a keyring with a KEK that nobody else has.
func newKeyring(store keyring.Store) *keyring.Keyring {
	kek := keyring.NewKEK()
	return keyring.New(store, keyring.Source{Keys: func() []*keyring.KEK { return []*keyring.KEK{kek} }})
}

func TestSecret(t *testing.T) {
	store := changetest.New(t)
	ring := newKeyring(store)
	put := func(namespace, value string) {
		t.Helper()
		s := &resource.Secret{Name: "key", Namespace: namespace}
		sealed, err := ring.Seal(t.Context(), s.Key(), "data", value)
		if err != nil {
			t.Fatal(err)
		}

		s.Data = sealed
		var ops []state.Op
		for _, obj := range []resource.Object{&resource.Namespace{Name: namespace}, s} {
			op, err := state.Put(obj, state.Condition{})
			if err != nil {
				t.Fatal(err)
			}
			ops = append(ops, op)
		}

		if out, err := store.Propose(t.Context(), ops...); err != nil || out.Err != nil {
			t.Fatalf("storing the secret of %s: error %v, outcome %v; want success", namespace, err, out.Err)
		}
	}

	data := moduledata.New(alreadyOpen(&change.Writer{Trusted: true, Store: store}), ring)
	expect := func(namespace, name, want string) {
		t.Helper()
		got, ok, err := data.Secret(t.Context(), namespace, name)
		if err != nil {
			t.Errorf("reading secret %s/%s: %v", namespace, name, err)
		}
		if got != want || ok != (want != "") {
			t.Errorf("Secret(%s, %s) = %q, %t; want %q, %t", namespace, name, got, ok, want, want != "")
		}
	}

	put("a", "hunter2")
	put("b", "of b")
	expect("a", "key", "hunter2")
	expect("b", "key", "of b")
	expect("a", "none", "")
	expect("a", "../b/key", "")
	expect("nowhere", "key", "")
	put("a", "hunter3")
	expect("a", "key", "hunter3")

	locked := moduledata.New(alreadyOpen(&change.Writer{Trusted: true, Store: store}), newKeyring(store))
	_, ok, err := locked.Secret(t.Context(), "a", "key")
	if resource.CodeOf(err) != resource.Conflict {
		t.Fatalf("Secret with another key = %v, want Conflict", err)
	}
	if ok {
		t.Error("Secret with another key reports a value, want none")
	}
	if !strings.HasPrefix(err.Error(), "secret a/key cannot be read: ") {
		t.Errorf("Secret with another key = %v, want it to say that secret a/key cannot be read", err)
	}
	if strings.Contains(err.Error(), "hunter") {
		t.Errorf("Secret with another key = %v, want an error without the secret's value", err)
	}
}

// closed is a store that is not open.
type closed struct{ change.Store }

func (closed) DB() *state.DB { return nil }

// TestCallsFailWithoutStore asks for everything while there is no store.
func TestCallsFailWithoutStore(t *testing.T) {
	failed := errors.New("the disk is gone")
	for name, tt := range map[string]struct {
		writer func(context.Context) (*change.Writer, error)
		want   string
	}{
		"not open yet":     {alreadyOpen(&change.Writer{Trusted: true, Store: closed{}}), "the store is not open yet"},
		"cannot be opened": {func(context.Context) (*change.Writer, error) { return nil, failed }, failed.Error()},
		"the time has ended": {
			func(ctx context.Context) (*change.Writer, error) { return nil, context.Cause(ctx) }, "context canceled",
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			data := moduledata.New(tt.writer, nil)
			doc := hoststate.Change{Namespace: "a", Collection: "c", ID: "1", Data: []byte(`1`)}

			calls := map[string]func() error{
				"Document": func() error { _, _, err := data.Document(ctx, "a", doc.Key); return err },
				"Documents": func() error {
					_, err := data.Documents(ctx, "a", hoststate.Page{Namespace: "a", Collection: "c"})
					return err
				},
				"ChangeDocuments": func() error {
					_, err := data.ChangeDocuments(ctx, []hoststate.Change{doc})
					return err
				},
				"DeleteDocument": func() error { return data.DeleteDocument(ctx, doc.Key, nil) },
				"Collection":     func() error { _, err := data.Collection(ctx, "a", "a", "c"); return err },
				"PutCollection": func() error {
					_, err := data.PutCollection(ctx, &resource.Collection{Namespace: "a", Name: "c"})
					return err
				},
				"DeleteCollection": func() error { return data.DeleteCollection(ctx, "a", "c") },
				"Secret":           func() error { _, _, err := data.Secret(ctx, "a", "key"); return err },
			}

			for name, call := range calls {
				if err := call(); err == nil || err.Error() != tt.want {
					t.Errorf("%s: error %v, want %s", name, err, tt.want)
				}
			}
		})
	}
}
