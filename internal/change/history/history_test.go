package history_test

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/change/history"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// world is a store that people change.
type world struct {
	*testing.T
	*change.Writer
}

func newWorld(t *testing.T) *world {
	t.Helper()
	store, kek := changetest.New(t), keyring.NewKEK()
	return &world{
		t,
		&change.Writer{
			Trusted: true,
			Store:   store,
			Sealer:  keyring.New(store, keyring.Source{Keys: func() []*keyring.KEK { return []*keyring.KEK{kek} }}),
		},
	}
}

// applyAs makes changes of a person, and gives their transaction.
func (w *world) applyAs(author string, changes ...change.Change) (uint64, error) {
	results, err := w.Apply(state.WithOrigin(w.Context(), state.Origin{Author: author, Source: "command"}), changes...)
	return results.Index, err
}

func (w *world) mustApplyAs(author string, changes ...change.Change) uint64 {
	w.Helper()
	index, err := w.applyAs(author, changes...)
	if err != nil {
		w.Fatal(err)
	}
	return index
}

// undo does what undoes something.
func (w *world) undo(u *history.Undo, err error) error {
	if err != nil {
		return err
	}
	changes, err := u.Changes(w.Writer)
	if err == nil && len(changes) > 0 {
		_, err = w.applyAs("undo", changes...)
	}
	return err
}

func (w *world) db() *state.DB { return w.Store.DB() }

// contents has the hash of everything that people can change.
func (w *world) contents() map[string]string {
	w.Helper()
	all := map[string]string{}
	err := w.db().View(func(r *state.Reader) error {
		for _, kind := range resource.AllKinds {
			for rec, err := range r.List(kind.Name, "") {
				if err != nil {
					return err
				}
				all[rec.Key.String()] = fmt.Sprintf("%x", sha256.Sum256(rec.Data))[:8]
			}
		}
		return nil
	})
	if err != nil {
		w.Fatal(err)
	}

	return all
}

func put(obj resource.Object) change.Change { return change.Change{Object: obj} }

func del(kind, name string) change.Change {
	return change.Change{Key: resource.MustKind(kind).Key("default", name)}
}

func service(name string, url int) change.Change {
	return put(&resource.Service{Name: name, Namespace: "default", URLs: []string{fmt.Sprint("http://", url)}})
}

func route(name, service string) change.Change {
	return put(&resource.Route{
		Name: name, Namespace: "default", Paths: []string{"/" + name}, Methods: []string{"GET"}, Service: service,
	})
}

func secret(name, value string) change.Change {
	return put(&resource.Secret{Name: name, Namespace: "default", Data: value})
}

// randomChange is a change at random, which may be a mistake.
func randomChange(rnd *rand.Rand) change.Change {
	name := func() string { return string(rune('a' + rnd.IntN(5))) }
	document := func() resource.Key { return resource.MustKind("document").KeyOf("default", name(), name()) }
	switch rnd.IntN(20) {
	case 0:
		return change.Change{Key: document()}
	case 1, 2, 3, 4:
		return del([]string{"service", "route", "module", "collection", "consumer"}[rnd.IntN(5)], name())
	}

	switch rnd.IntN(6) {
	case 0:
		return service(name(), rnd.IntN(3))
	case 1:
		return route(name(), name())
	case 2:
		return put(&resource.Module{Name: name(), Namespace: "default", Payload: []byte(name())})
	case 3:
		return put(&resource.Collection{Name: name(), Namespace: "default", Tags: []string{name()}})

	case 4:
		doc, err := resource.NewDocument(document(), fmt.Appendf(nil, `{"n":%d}`, rnd.IntN(3)))
		if err != nil {
			panic(err)
		}
		return put(doc)
	}

	return put(&resource.Consumer{Name: name(), Namespace: "default", Tags: []string{name()}})
}

// TestRevertAll: changes at random, each reverted from the last one on, leave everything as it was after each.
func TestRevertAll(t *testing.T) {
	t.Parallel()
	for round := range 5 {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			t.Parallel()
			w, rnd := newWorld(t), seedtest.Rand(uint64(round), 5)
			type moment struct {
				index  uint64
				before map[string]string
			}

			var past []moment
			for range 150 {
				var changes []change.Change
				for range 1 + rnd.IntN(4) {
					c := randomChange(rnd)
					if !slices.ContainsFunc(
						changes,
						func(o change.Change) bool { return o.TargetKey() == c.TargetKey() },
					) {
						changes = append(changes, c)
					}
				}
				before := w.contents()
				if index, err := w.applyAs("ada", changes...); err == nil && !maps.Equal(before, w.contents()) {
					past = append(past, moment{index, before})
				}
			}
			if len(past) < 30 {
				t.Fatalf("only %d changes were accepted", len(past))
			}

			for _, m := range slices.Backward(past) {
				if err := w.undo(history.Revert(w.db(), m.index, "")); err != nil {
					t.Fatalf("revert %d: %v", m.index, err)
				}
				if diff := cmp.Diff(m.before, w.contents()); diff != "" {
					t.Fatalf("revert %d (-before +now):\n%s", m.index, diff)
				}
			}
		})
	}
}

// wantRefusal compares what an error says; {n} stands for the transaction n of some.
func wantRefusal(t *testing.T, err error, want string, some ...uint64) {
	t.Helper()
	for i, index := range some {
		want = strings.ReplaceAll(want, fmt.Sprintf("{%d}", i), fmt.Sprint(index))
	}
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

// A revert that is not possible says what is in the way, and what to do.
func TestRevertRefuses(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.mustApplyAs("ada", service("s", 1))
	second := w.mustApplyAs("bob", route("r", "s"))
	third := w.mustApplyAs("", service("s", 2))
	revert := func(index uint64) error { return w.undo(history.Revert(w.db(), index, "")) }

	wantRefusal(
		t,
		revert(first),
		"transaction {0} cannot be reverted: service default/s has changed again, in transaction {2}: revert that first, or roll back individual resources",
		first,
		second,
		third,
	)

	if err := revert(third); err != nil {
		t.Fatal(err)
	}
	wantRefusal(
		t,
		revert(first),
		"transaction {0} cannot be reverted: route default/r needs service default/s, in transaction {1} by bob: revert that first, or delete the dependent resource",
		first,
		second,
	)

	fourth := w.mustApplyAs("bob", del("route", "r"))
	fifth := w.mustApplyAs("eve", del("service", "s"))
	wantRefusal(
		t,
		revert(fourth),
		"transaction {0} cannot be reverted: route default/r needs service default/s, which was deleted, in transaction {1} by eve: revert that first, or create it",
		fourth,
		fifth,
	)

	wantRefusal(t, revert(999), "the history has no transaction 999")
}

// A secret comes back only if somebody names it.
func TestCredentialsComeBackOnlyByName(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	made := w.mustApplyAs("ada", secret("s", "old value"), service("a", 1))
	leaked := w.mustApplyAs("ada", secret("s", "new value"), service("a", 2))
	gone := w.mustApplyAs("ada", del("secret", "s"))
	_, err := history.Revert(w.db(), gone, history.Keep)

	wantRefusal(
		t,
		err,
		"nothing to revert: secret default/s stays deleted, because credentials are kept",
	)

	u, err := history.Revert(w.db(), leaked, history.Keep)
	if err := w.undo(u, err); err != nil {
		t.Fatal(err)
	}
	diff := cmp.Diff(
		[]string{"secret default/s stays deleted, because credentials are kept"},
		u.Warnings.Messages(),
	)
	if diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	value := func() string {
		var rec state.Record
		err := w.db().View(func(r *state.Reader) (err error) {
			rec, _, err = r.Get(resource.MustKind("secret").Key("default", "s"))
			return err
		})
		if err != nil || rec.Data == nil {
			return ""
		}

		c, err := w.ChangeToRestore(rec, state.Condition{})
		if err != nil {
			t.Fatal(err)
		}
		return c.Object.(*resource.Secret).Data
	}

	key := resource.MustKind("secret").Key("default", "s")
	for _, tt := range []struct {
		version uint64
		want    string
	}{{0, "new value"}, {made, "old value"}, {0, "new value"}} {
		if err := w.undo(history.Rollback(w.db(), key, tt.version)); err != nil {
			t.Fatal(err)
		}
		if got := value(); got != tt.want {
			t.Errorf("rolled back to %d: %q, want %q", tt.version, got, tt.want)
		}
	}

	for _, kind := range []string{"secret", "key", "token"} {
		if !resource.MustKind(kind).IsCredential {
			t.Errorf("%s is no credential", kind)
		}
	}

	// One that the transaction has made goes with it.
	made = w.mustApplyAs("ada", secret("other", "some value"))
	if err := w.undo(history.Revert(w.db(), made, "")); err != nil {
		t.Fatal(err)
	}
	if w.contents()["secret default/other"] != "" {
		t.Error("a secret stays that its transaction had made")
	}
}

func TestRollback(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	key := resource.MustKind("service").Key("default", "a")
	_, err := history.Rollback(w.db(), key, 0)
	wantRefusal(t, err, "the history does not have service default/a")

	one := w.mustApplyAs("ada", service("a", 1))
	_, err = history.Rollback(w.db(), key, 0)
	wantRefusal(t, err, "the history has no other version of service default/a")
	two := w.mustApplyAs("ada", service("a", 2))
	three := w.mustApplyAs("ada", service("a", 3))

	url := func() string {
		for k, v := range w.contents() {
			if k == key.String() {
				return v
			}
		}
		return ""
	}

	last := url()
	rollback := func(version uint64) {
		t.Helper()
		if err := w.undo(history.Rollback(w.db(), key, version)); err != nil {
			t.Fatal(err)
		}
	}

	rollback(two)
	second := url()
	rollback(0) // the last that was different
	if url() != last || second == last {
		t.Error("it is not the version before")
	}

	gone := w.mustApplyAs("ada", del("service", "a"))
	_, err = history.Rollback(w.db(), key, gone)
	if err == nil ||
		!strings.HasPrefix(err.Error(), fmt.Sprintf(
			"service default/a was deleted in transaction %d, so there is no such version; the history has ", gone,
		)) {
		t.Errorf("got %v", err)
	}

	_, err = history.Rollback(w.db(), key, 999)
	if err == nil || !strings.HasSuffix(err.Error(), fmt.Sprintf("%d, %d, %d", three, two, one)) {
		t.Errorf("got %v", err)
	}
	rollback(two)
	if url() != second {
		t.Error("a deleted one does not come back")
	}
}

// The private key of a domain is stored as it was, so that a revert leaves just what was there before.
func TestDomainComesBackWithItsKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	cert, key := resourcetest.Certificate(t, "shop.example")
	domain := func(priority int) change.Change {
		return put(&resource.Domain{
			Name:       "d",
			Namespace:  "default",
			Patterns:   []string{"shop.example"},
			Priority:   priority,
			Cert:       cert,
			PrivateKey: key,
			TLS:        "auto",
		})
	}

	w.mustApplyAs("ada", domain(1))
	first := w.contents()
	second := w.mustApplyAs("ada", domain(2))
	third := w.mustApplyAs("ada", del("domain", "d"))
	for _, index := range []uint64{third, second} {
		if err := w.undo(history.Revert(w.db(), index, "")); err != nil {
			t.Fatal(err)
		}
	}

	if diff := cmp.Diff(first, w.contents()); diff != "" {
		t.Errorf("(-before +now):\n%s", diff)
	}
}
