package change_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// tickets is a store with the project shop, whose files list a counter that starts at 100.
type tickets struct{ *fleet }

func counterAt(n int) *resource.Document { return document("c", "ticket", fmt.Sprintf(`{"n":%d}`, n)) }

func ticketFiles(start int) []resource.Object {
	return []resource.Object{
		resource.InProject(&resource.Collection{Name: "c", Namespace: "default"}, "shop"),
		resource.InProject(counterAt(start), "shop"),
	}
}

func newTickets(t *testing.T) tickets {
	t.Helper()
	return tickets{newFleet(t)}
}

// deployWithoutBaseline stores the files as old releases did.
func (s tickets) deployWithoutBaseline(start int) {
	s.Helper()
	var ops []state.Op
	for _, obj := range ticketFiles(start) {
		s.must(nil, obj.Validate())
		op, err := state.Put(obj, state.Condition{})
		s.must(nil, err)
		ops = append(ops, op)
	}
	s.propose(state.Command{Ops: ops, Origin: &state.Origin{Source: "file"}})
}

func (s tickets) from(source string, ignore ...string) context.Context {
	ctx := change.WithStrictness(s.adminContext(), lint.Options{Ignore: ignore})
	return state.WithOrigin(ctx, state.Origin{Source: source})
}

func putAll(objs ...resource.Object) (changes []change.Change) {
	for _, obj := range objs {
		changes = append(changes, change.Change{Object: obj})
	}
	return changes
}

func (s tickets) deploy(start int, ignore ...string) (change.Results, error) {
	return s.Apply(s.from("file", ignore...), putAll(ticketFiles(start)...)...)
}

func (s tickets) increment() {
	s.Helper()
	s.must(s.Apply(s.Context(), change.Change{Object: counterAt(0), Increment: resource.Increment{"n": 1}}))
}

func (s tickets) forgetHistory() {
	s.store.PassTime(100 * 24 * time.Hour)
	s.must(s.Apply(s.from("command"), putAll(service("later", "http://a"))...))
}

func (s tickets) want(when string, n int) {
	s.Helper()
	doc, _, err := state.Load[*resource.Document](s.store.DB(), counterAt(0).Key())
	if want := counterAt(n).Data; err != nil || doc == nil || string(doc.Data) != string(want) {
		s.Fatalf("%s, the document is %+v, %v; want the data %s", when, doc, err, want)
	}
}

func TestFilesKeepWrittenDocuments(t *testing.T) {
	for name, write := range map[string]func(tickets){
		"increment": tickets.increment,
		"module":    func(s tickets) { s.must(s.Apply(s.Context(), putAll(counterAt(101))...)) },
		"plain API": func(s tickets) { s.must(s.Apply(s.from(""), putAll(counterAt(101))...)) },
		"increment, then a command": func(s tickets) {
			s.increment()
			s.increment()
			s.must(s.Apply(s.from("command"), putAll(counterAt(101))...))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTickets(t)
			s.must(s.deploy(100))
			write(s)
			s.forgetHistory()

			s.must(s.deploy(100, "overwritten-edit"))
			s.want("after deploying the same entry", 101)

			removals, _, err := change.UnlistedRemovals(s.store.DB(), []string{"shop"}, nil, nil)
			if len(removals) != 0 || err != nil {
				t.Errorf("pruning deletes %v, %v; want nothing", removals, err)
			}

			if _, err := s.deploy(500); resource.CodeOf(err) != resource.Conflict {
				t.Errorf("deploying an edited entry: %v, want a conflict", err)
			}
			s.want("after the refusal", 101)

			s.must(s.deploy(500, "overwritten-edit"))
			s.want("after an accepted overwrite", 500)
		})
	}
}

func TestFilesChangeUnwrittenDocuments(t *testing.T) {
	for _, hasBaseline := range []bool{false, true} {
		s := newTickets(t)
		if hasBaseline {
			s.must(s.deploy(100))
		} else {
			s.deployWithoutBaseline(100)
		}

		s.must(s.Apply(s.from("command"), putAll(counterAt(7))...))
		s.must(s.deploy(200))
		s.want("after an edit of the files", 200)

		s.forgetHistory()
		s.must(s.deploy(300))
		s.want("after a much later edit", 300)
	}
}

func TestFilesRecordMissingBaseline(t *testing.T) {
	s := newTickets(t)
	s.deployWithoutBaseline(100)
	s.must(s.deploy(100))

	s.forgetHistory()
	s.must(s.deploy(300))
	s.want("after a much later edit", 300)
}

func TestFilesKeepCounterWithoutBaseline(t *testing.T) {
	s := newTickets(t)
	s.deployWithoutBaseline(100)
	s.increment()
	s.must(s.deploy(100))
	s.want("after deploying the same entry", 101)

	s.must(s.deploy(100, "overwritten-edit"))
	s.want("after accepting the warning for all documents", 101)

	s.must(s.deploy(100, "overwritten-edit:document/default/c/ticket"))
	s.want("after naming the document", 100)
}

func TestLoadKeepsWrittenDocuments(t *testing.T) {
	s := newTickets(t)
	load := func(objs []resource.Object, mode change.LoadMode) change.Loaded {
		t.Helper()
		loaded, err := s.LoadFiles(state.WithOrigin(t.Context(), state.Origin{Source: "file"}), "A",
			filesOf("shop", objs), mode)
		s.must(nil, err)
		return loaded
	}
	load(ticketFiles(50), change.LoadEdits)
	load(ticketFiles(100), change.LoadAndRestore)
	s.increment()

	for _, mode := range []change.LoadMode{change.LoadEdits, change.LoadAndRestore} {
		if loaded := load(ticketFiles(100), mode); len(loaded.Skipped) != 0 {
			t.Errorf("the load advises applying %v, want nothing", loaded.Skipped)
		}
		s.want("after loading the same entry", 101)
	}

	for i, objs := range [][]resource.Object{ticketFiles(500), ticketFiles(0)[:1]} {
		what := []string{"edited", "removed"}[i]
		warnings := load(objs, change.LoadEdits).Warnings
		if len(warnings) != 1 || warnings[0].Rule != lint.FileEditSkipped {
			t.Errorf("the %s entry gives the warnings %v, want file-edit-skipped", what, warnings)
		}
		s.want("after loading the "+what+" entry", 101)
	}
}

func TestCounterOutdatesNoCanary(t *testing.T) {
	s := newTickets(t)
	s.must(s.deploy(100))

	// The counter is first written during the first canary.
	for i, url := range []string{"http://a", "http://b"} {
		canary := &candidate.Record{Mode: candidate.Canary}
		files := append(ticketFiles(100), resource.InProject(service("app", url), "shop"))
		s.must(s.StartCandidate(s.from("file"), canary, putAll(files...)...))
		s.increment()

		_, _, err := s.Promote(s.from("command"), canary.ID)
		s.must(nil, err)
		s.want("after the promotion", 101+i)
	}
}

func TestLoadKeepsIssuedKeysAndMovedResources(t *testing.T) {
	s := newTickets(t)
	ada := &resource.Consumer{Name: "ada", Namespace: "default"}
	key := func(value string) resource.Object {
		return &resource.APIKey{Name: "k", Namespace: "default", Consumer: "ada", Value: "long-enough-value-" + value}
	}
	s.must(s.Apply(s.from("command"), putAll(ada, key("issued"))...))
	issued, _ := readStoredRecord(t, s.store, key("").Key())

	moved := resource.InProject(service("moved", "http://a"), "shop")
	for _, objs := range [][]resource.Object{{moved, resource.InProject(key("listed"), "shop")}, nil} {
		files := filesOf("shop", objs)
		files.FindUnread = func(k resource.Key) string { return map[resource.Key]string{moved.Key(): "a/b.yaml"}[k] }
		for _, mode := range []change.LoadMode{change.LoadEdits, change.LoadAndRestore} {
			s.must(s.LoadFiles(state.WithOrigin(t.Context(), state.Origin{Source: "file"}), "A", files, mode))
		}
	}

	if got, _ := readStoredRecord(t, s.store, issued.Key); got.Version != issued.Version {
		t.Errorf("the issued key is %s, want %s", got.Data, issued.Data)
	}
	if !isStored(t, s.store, moved.Key()) {
		t.Error("the service of an unread file is deleted, want it kept")
	}
}
