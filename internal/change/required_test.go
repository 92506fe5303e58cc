package change_test

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/manifest/required"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// A step is "node start|reload files result", or "off" for a command that turns the settings off. The files have the
// edition's line, the five settings, or neither.
func TestLoadMeetsRequirements(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string][]string{
		"only the line is added":   {"a start neither open", "a start line safe", "a reload neither safe"},
		"it replaces the settings": {"a start five safe", "a start line safe", "a reload neither safe"},
		"a node lags":              {"a start five safe", "a reload line safe", "b start five safe", "a reload neither safe"},
		"only a reload undoes a command": {
			"a start line safe", "off", "a start line open", "b start line open", "a reload line safe",
		},
		"the line returns": {"a start line safe", "a start neither safe", "off", "a start line safe"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t)
			for _, step := range steps {
				if step == "off" {
					f.must(f.Apply(f.adminContext(), change.Change{Object: resource.InitialNamespace()}))
					continue
				}
				words := strings.Fields(step)
				mode := map[string]change.LoadMode{"start": change.LoadEdits, "reload": change.LoadAndRestore}[words[1]]
				f.must(f.LoadFiles(t.Context(), words[0], shopFiles(words[2]), mode))

				got, _, err := state.Load[*resource.Namespace](f.store.DB(), resource.InitialNamespace().Key())
				if err != nil {
					t.Fatalf("reading the namespace after %q: %v", step, err)
				}
				if want := words[3] == "safe"; got.DenyByDefault != want {
					t.Fatalf("namespace after %q = %+v, want denyByDefault %t", step, got, want)
				}
			}
		})
	}
}

func TestLoadLeavesOtherRoutesAlone(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.command("s=1", "r=1")
	_, err := f.LoadFiles(t.Context(), "a", shopFiles("line"), change.LoadEdits)
	if resource.CodeOf(err) != resource.Conflict {
		t.Errorf("want a conflict, got %v", err)
	}
}

func shopFiles(form string) change.Files {
	files := change.Files{Projects: []string{"shop"}}
	list := func(obj resource.Object) {
		files.Listed = append(files.Listed, change.Listed{Object: resource.InProject(obj, "shop"), File: "f.yaml"})
	}

	switch form {
	case "five":
		list(resource.SafeNamespace("default"))
	case "line":
		files.RequiredNamespaces = required.Namespaces{{Name: "default", Projects: files.Projects}}
	}

	list(fleetObject("s=1"))
	return files
}
