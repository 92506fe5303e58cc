package change_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// loadProjects loads a text such as "a: s=1 b: r=1", and returns the stored members as project:name.
func (f *fleet) loadProjects(node string, mode change.LoadMode, text string) string {
	f.Helper()
	var files change.Files
	for word := range strings.FieldsSeq(text) {
		if project, ok := strings.CutSuffix(word, ":"); ok {
			files.Projects = append(files.Projects, project)
			continue
		}
		obj := fleetObject(word)
		if word == "default" {
			obj = resource.SafeNamespace(word)
		}
		obj.Metadata().Project = files.Projects[len(files.Projects)-1]
		files.Listed = append(files.Listed, change.Listed{Object: obj, File: "f.yaml"})
	}

	f.must(f.LoadFiles(state.WithOrigin(f.Context(), state.Origin{Source: "file"}), node, files, mode))
	var members []string
	for key, data := range changetest.Contents(f, f.store.DB()) {
		if project := resource.ProjectOf([]byte(data)); project != "" {
			members = append(members, project+":"+key.Name)
		}
	}

	slices.Sort(members)
	return strings.Join(members, " ")
}

// The route r refers to the service s.
func TestSeveralProjects(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string][]string{
		"each prunes its own":  {"a: s s2 b: r -> a:s a:s2 b:r", "a: s b: r -> a:s b:r", "a: s b: -> a:s"},
		"deleted together":     {"a: s b: r -> a:s b:r", "a: b: -> "},
		"a resource moves":     {"a: s r b: -> a:r a:s", "a: s b: r -> a:s b:r", "a: s r=2 b: -> a:r a:s"},
		"it moves by a rename": {"a: s r -> a:r a:s", "a: s b: r2 -> a:s b:r2"},
		"a project is missing": {"a: s b: r -> a:s b:r", "a: s -> a:s b:r", "a: s b: r -> a:s b:r"},
		"a canary holds back only its project": {
			"a: s s2 b: s3 -> a:s a:s2 b:s3", "canary s=2", "a: s=2 b: -> a:s a:s2",
		},
		"an older gateway skips only the package's project": {"cli s=1 r=1", "dgate-package: default a: s2 -> a:s2"},
		"the package gets its namespace back": {
			"dgate-package: a: default s r -> a:default a:r a:s",
			"dgate-package: default a: s r -> a:r a:s dgate-package:default",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t)
			for _, step := range steps {
				text, want, isLoad := strings.Cut(step, " -> ")
				switch words := strings.Fields(text); {
				case isLoad:
					if got := f.loadProjects("A", change.LoadEdits, text); got != want {
						t.Fatalf("%s: got %s", step, got)
					}
				case words[0] == "canary":
					f.must(
						f.StartCandidate(
							f.adminContext(),
							&candidate.Record{Mode: candidate.Canary},
							fleetChanges(words[1:])...),
					)
				default:
					f.command(words[1:]...)
				}
			}
		})
	}
}

// Teams deploy independently, so a node can have the newest files of one and old files of another.
func TestProjectsHaveTheirOwnAges(t *testing.T) {
	t.Parallel()
	rnd := seedtest.Rand(1, 85)
	f := newFleet(t)
	var has [3][2]int // by node and team
	var latest [2]int
	f.loadProjects("0", change.LoadEdits, "a: sa0 b: sb0")

	for step := range 60 {
		node, team := rnd.IntN(3), rnd.IntN(2)
		if rnd.IntN(2) == 0 {
			latest[team]++
			has[node][team] = latest[team]
		} else {
			has[node][team] += rnd.IntN(latest[team] - has[node][team] + 1)
		}

		mode := []change.LoadMode{change.LoadEdits, change.LoadAndRestore}[rnd.IntN(2)]
		got := f.loadProjects(fmt.Sprint(node), mode, fmt.Sprintf("a: sa%d b: sb%d", has[node][0], has[node][1]))
		if want := fmt.Sprintf("a:sa%d b:sb%d", latest[0], latest[1]); got != want {
			t.Fatalf("step %d: got %s, want %s", step, got, want)
		}
	}
}
