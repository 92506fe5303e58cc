package change_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// fleet is a store into which several nodes load their files.
type fleet struct {
	*testing.T
	*change.Writer
	store *changetest.Store
}

func newFleet(t *testing.T) *fleet {
	t.Helper()
	store, kek := changetest.New(t), keyring.NewKEK()
	keys := keyring.New(store, keyring.Source{Keys: func() []*keyring.KEK { return []*keyring.KEK{kek} }})
	return &fleet{t, &change.Writer{Trusted: true, Store: store, Sealer: keys}, store}
}

func (f *fleet) propose(cmd state.Command) {
	f.Helper()
	if err := f.store.Apply(cmd).Err; err != nil {
		f.Fatal(err)
	}
}

// fleetObject makes the resource of a word: s=1 is a service, r=1 a route to it, k=1 a key and x=1 a secret.
func fleetObject(word string) resource.Object {
	name, value, _ := strings.Cut(word, "=")
	tags := []string{"v" + value}
	switch name[0] {
	case 's':
		return &resource.Service{Name: name, Namespace: "default", URLs: []string{"http://a"}, Tags: tags}
	case 'r':
		return &resource.Route{
			Name: name, Namespace: "default", Paths: []string{"/"}, Methods: []string{"GET"}, Service: "s", Tags: tags,
		}
	case 'k':
		return &resource.Token{
			Name: name, Role: "read", Namespaces: []string{"*"}, Value: "a-token-that-is-long-enough", Tags: tags,
		}
	}

	return &resource.Secret{Name: name, Namespace: "default", Data: value}
}

func (f *fleet) load(node string, mode change.LoadMode, words ...string) change.Loaded {
	f.Helper()
	var listed []change.Listed
	for _, word := range words {
		listed = append(listed, change.Listed{Object: fleetObject(word), File: "f.yaml"})
	}
	loaded, err := f.LoadFiles(f.Context(), node, change.Files{Listed: listed}, mode)
	if err != nil {
		f.Fatal(err)
	}
	return loaded
}

// command stores or, for a word without a value, deletes resources as the admin API does.
func (f *fleet) command(words ...string) (warnings []string) {
	f.Helper()
	results, err := f.Apply(f.adminContext(), fleetChanges(words)...)
	if err != nil {
		f.Fatal(err)
	}
	return results.Warnings.Messages()
}

func (f *fleet) adminContext() context.Context {
	return change.WithAuthorizer(f.Context(), func(*change.Change) error { return nil })
}

func fleetChanges(words []string) (changes []change.Change) {
	for _, word := range words {
		c := change.Change{Object: fleetObject(word)}
		if !strings.Contains(word, "=") {
			c = change.Change{Key: c.Object.Key()}
		}
		changes = append(changes, c)
	}
	return changes
}

// stored lists the resources as words.
func (f *fleet) stored() string {
	f.Helper()
	var words []string
	for _, name := range []string{"s", "r", "k", "x"} {
		obj, _, err := state.Load[resource.Object](f.store.DB(), fleetObject(name).Key())
		var value string
		switch o := obj.(type) {
		case *resource.Service:
			value = o.Tags[0][1:]
		case *resource.Route:
			value = o.Tags[0][1:]
		case *resource.Token:
			value = o.Tags[0][1:]
		case *resource.Secret:
			value, err = f.Sealer.Open(o.Key(), "data", o.Data)
		}
		if err != nil {
			f.Fatal(err)
		}

		if obj != nil {
			words = append(words, name+"="+value)
		}
	}

	return strings.Join(words, " ")
}

// restoreEmpty restores the backup of another cluster, which replaces the data keys.
func (f *fleet) restoreEmpty() {
	f.Helper()
	var backup bytes.Buffer
	if _, err := changetest.New(f).DB().Backup(&backup, time.Now()); err != nil {
		f.Fatal(err)
	}
	restore := &state.Restore{ID: "id", Sum: sha256.Sum256(backup.Bytes())}
	f.propose(state.Command{Ops: []state.Op{restore.PutPart(0, backup.Bytes())}})
	f.propose(state.Command{Restore: restore, Anew: true})
}

// Each step is "who resources -> stored". A, B and C load files; cli is a command; record only records files.
func TestLoad(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string][]string{
		"restart": {
			"A s=1 k=1 x=1 -> s=1 k=1 x=1", "cli s=2 k x=2 -> s=2 x=2", "A s=1 k=1 x=1 -> s=2 x=2",
		},
		"unrelated edit": {
			"A s=1 k=1 -> s=1 k=1", "cli k -> s=1", "A s=2 k=1 -> s=2", "A s=1 k=1 -> s=1", "A s=1 k=2 -> s=1",
		},
		"older node": {"A s=1 -> s=1", "B s=1 -> s=1", "A s=2 -> s=2", "B s=1 -> s=2", "B s=1 -> s=2"},
		"replaced node": {
			"A s=1 x=1 -> s=1 x=1", "A s=2 x=2 -> s=2 x=2", "C s=1 x=1 -> s=2 x=2", "C s=1 x=1 -> s=2 x=2",
		},
		"revert during rollout": {
			"A s=1 -> s=1", "B s=1 -> s=1", "A s=2 -> s=2", "cli s=1 -> s=1", "B s=1 -> s=1", "B s=2 -> s=1",
		},
		"slow rollout": {"A s=1 -> s=1", "B s=1 -> s=1", "A s=2 -> s=2", "A s=3 -> s=3", "B s=2 -> s=3"},
		"rollback": {
			"A s=1 x=1 -> s=1 x=1", "A s=2 x=2 -> s=2 x=2", "B s=2 x=2 -> s=2 x=2", "B s=1 x=1 -> s=1 x=1",
			"A s=2 x=2 -> s=1 x=1", "B s=2 x=2 -> s=2 x=2",
		},
		"rollback, then a fix": {
			"A s=1 -> s=1", "A s=2 -> s=2", "B s=2 -> s=2", "A s=1 -> s=1", "A s=3 -> s=3", "B s=1 -> s=3",
		},
		"listed again": {
			"A k=1 -> k=1", "B k=1 -> k=1", "A -> k=1", "cli k -> ", "B k=1 -> ", "A -> ", "A k=1 -> ",
		},
		"added late": {
			"B s=1 -> s=1", "A s=1 k=1 -> s=1 k=1", "A s=1 -> s=1 k=1", "cli k -> s=1", "B s=1 k=1 -> s=1",
		},
		"missing dependency": {
			"A s=1 r=1 k=1 -> s=1 r=1 k=1", "cli r s k -> ", "A s=1 r=1 k=1 -> ", "A s=1 r=2 k=1 -> s=1 r=2",
		},
		"changed dependency":    {"A s=1 r=1 -> s=1 r=1", "cli s=2 -> s=2 r=1", "A s=1 r=2 -> s=2 r=2"},
		"restart after restore": {"A s=1 x=1 -> s=1 x=1", "restore -> ", "A s=1 x=1 -> ", "A s=1 x=2 -> x=2"},
		"edit after restore":    {"A x=1 -> x=1", "restore -> ", "record x=1 -> ", "A x=2 -> x=2"},
		"older secret after restore": {
			"B x=1 -> x=1", "A x=2 -> x=2", "restore -> ", "C x=1 -> ", "C x=1 -> ", "A x=2 -> ", "A x=3 -> x=3",
			"B x=1 -> x=3", "C x=1 -> x=3",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t)
			for i, step := range steps {
				action, want, _ := strings.Cut(step, " -> ")
				switch words := strings.Fields(action); words[0] {
				case "cli":
					f.command(words[1:]...)
				case "restore":
					f.restoreEmpty()
				case "record":
					f.load("A", change.LoadRecordOnly, words[1:]...)
				default:
					f.load(words[0], change.LoadEdits, words[1:]...)
				}

				if got := f.stored(); got != want {
					t.Fatalf("step %d, %s: the store has %q", i, step, got)
				}
			}
		})
	}
}

func TestLoadReportsSkipped(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.load("A", change.LoadEdits, "s=1", "k=1", "x=1")
	f.command("s")
	skipped := f.load("A", change.LoadEdits, "s=1", "k=1", "x=1").Skipped
	if len(skipped) != 1 || skipped[0].Object.Key().String() != "service default/s" {
		t.Errorf("skipped %v, want only the deleted service", skipped)
	}
}

// Recording applies nothing, not even at the next start.
func TestLoadRecordOnly(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.command("s=1")
	f.load("A", change.LoadRecordOnly, "s=1", "k=1")
	f.load("B", change.LoadRecordOnly, "s=0", "k=1")
	f.load("A", change.LoadEdits, "s=1", "k=1")
	f.load("B", change.LoadEdits, "s=0", "k=1")
	if got := f.stored(); got != "s=1" {
		t.Errorf("after recording and loading the same files, the store has %q, want s=1", got)
	}
}

func (f *fleet) records() (all []byte) {
	f.Helper()
	err := f.store.DB().View(func(r *state.Reader) error {
		for rec, err := range r.List(state.Listed, "") {
			if err != nil {
				return err
			}
			all = append(all, rec.Data...)
		}
		return nil
	})
	if err != nil {
		f.Fatal(err)
	}

	return all
}

// Apart from ciphertext, the records do not depend on the value of a secret.
func TestRecordsHideSecrets(t *testing.T) {
	t.Parallel()
	var plain []string
	for _, word := range []string{"x=one", "x=two"} {
		f := newFleet(t)
		f.load("A", change.LoadEdits, word)
		before, sealed, found := strings.Cut(string(f.records()), `"dg1.`)
		_, after, _ := strings.Cut(sealed, `"`)
		if !found {
			t.Fatalf("no ciphertext in %s", before)
		}
		plain = append(plain, before+after)
	}
	if plain[0] != plain[1] {
		t.Errorf("the records differ:\n%s\n%s", plain[0], plain[1])
	}
}

// The records do not count for the limit of a transaction.
func TestLoadAtLimit(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	if testing.Short() {
		t.Skip("takes seconds")
	}

	t.Parallel()
	f := newFleet(t)
	words := make([]string, state.MaxOps)
	for i := range words {
		words[i] = fmt.Sprintf("s%d=1", i)
	}

	f.load("A", change.LoadEdits, words...)
	f.command("s7")
	if skipped := f.load("A", change.LoadEdits, words...).Skipped; len(skipped) != 1 {
		t.Errorf("%d resources were skipped, want 1", len(skipped))
	}
}

func TestFileWarnings(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.load("A", change.LoadEdits, "s=1", "k=1", "x=1", "s2=1")
	f.load("A", change.LoadEdits, "s=1", "k=1", "x=1")
	_, err := f.Plan(
		change.WithStrictness(f.adminContext(), lint.Options{Strict: true}), fleetChanges([]string{"s"})...,
	)
	if err == nil || !strings.Contains(err.Error(), "f.yaml") {
		t.Errorf("a strict plan returns %v", err)
	}

	for _, tt := range []struct{ command, named string }{
		{"s=1 k=1 x=1", ""}, // unchanged
		{"s2=2 s3=1", ""},   // no longer listed, and never listed
		{"s=2 k=2", "service default/s, token k"},
		{"k x=2", ""}, // no file undoes a revocation
		{"s=2 x=2", ""},
		{"s=1 k=1", ""}, // back to the file
		{"x=1", ""},     // no oracle for the file's secret
	} {
		var want []string
		if tt.named != "" {
			want = []string{
				"the resource file f.yaml defines " + tt.named +
					"; change the file too, or a later reload of Caddy can undo this change",
			}
		}
		if diff := cmp.Diff(want, f.command(strings.Fields(tt.command)...)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.command, diff)
		}
	}
}

// A reload restores what commands have changed, but no credential, and nothing from an outdated file.
func TestReload(t *testing.T) {
	f, file := newFleet(t), []string{"s=1", "r=1", "k=1", "x=1"}
	f.load("a", change.LoadEdits, file...)
	f.load("b", change.LoadEdits, file...)
	f.command("s=2", "r", "k", "x=2")
	f.load("a", change.LoadAndRestore, file...)
	if f.stored() != "s=1 r=1 x=2" {
		t.Errorf("after a reload: %s", f.stored())
	}

	f.load("b", change.LoadAndRestore, "s=3", "r=1", "k=1", "x=1")
	f.load("a", change.LoadAndRestore, file...)
	if f.stored() != "s=3 r=1 x=2" {
		t.Errorf("after a reload of an outdated file: %s", f.stored())
	}
}

func TestEditedEntryRevivesNoCredential(t *testing.T) {
	f := newFleet(t)
	f.load("a", change.LoadEdits, "k=1")
	f.command("k")

	for _, load := range []string{"the edit", "the next start"} {
		loaded := f.load("a", change.LoadEdits, "k=2")
		if got := fmt.Sprint(loaded.Revoked, loaded.Skipped, loaded.Warnings); got != "[token k] [] []" {
			t.Errorf("%s: got the revoked and skipped resources and warnings %s, want only the token k", load, got)
		}
		if got := f.stored(); got != "" {
			t.Errorf("%s has stored %s, want nothing", load, got)
		}
	}
}

// Loads with a cache store the same resources and records as loads without one.
func TestModuleCache(t *testing.T) {
	plain, cached := newFleet(t), newFleet(t)
	cached.ModuleCache = new(change.ModuleCache)
	for i, step := range []string{
		"load a", "load a", "load b", "load b tag", "apply c", "load b tag", "delete c", "load b tag", "load a",
		"apply d", "load d",
	} {
		var got []string
		for _, f := range []*fleet{plain, cached} {
			words := strings.Fields(step)
			m := &resource.Module{
				Name: "m", Namespace: "default", Type: resource.TypeScript, Payload: []byte(words[1]), Tags: words[2:],
			}

			var err error
			switch words[0] {
			case "load":
				_, err = f.LoadFiles(
					t.Context(), "A", change.Files{Listed: []change.Listed{{Object: m}}}, change.LoadAndRestore,
				)
			case "apply":
				_, err = f.Apply(t.Context(), change.Change{Object: m})
			case "delete":
				_, err = f.Apply(t.Context(), change.Change{Key: m.Key()})
			}

			rec, _, _ := f.store.DB().Get(m.Key())
			listing, found, _ := f.store.DB().Get(resource.Key{
				Kind: state.Listed, Namespace: "resource", Name: "module/default/m",
			})
			if err != nil || !found {
				t.Fatalf("step %d: listed: %t, error: %v", i, found, err)
			}

			got = append(got, fmt.Sprintf("%d %s %s", f.store.DB().AppliedIndex(), rec.Data, listing.Data))
		}
		if got[0] != got[1] {
			t.Fatalf("step %d: got %s, want %s", i, got[1], got[0])
		}
	}
}
