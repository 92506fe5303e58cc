package change_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func filesOf(project string, objs []resource.Object) change.Files {
	files := change.Files{Projects: strings.Fields(project)}
	for _, obj := range objs {
		files.Listed = append(files.Listed, change.Listed{Object: resource.InProject(obj, project), File: "f.yaml"})
	}
	return files
}

func newFleetWithOutsiders(t *testing.T) *fleet {
	t.Helper()
	f := newFleet(t)
	for _, obj := range changetest.Outsiders() {
		f.must(f.Put(t.Context(), obj, state.Condition{}))
	}
	return f
}

func (f *fleet) wantContents(when string, objs []resource.Object) {
	f.Helper()
	if diff := cmp.Diff(changetest.ContentsOf(f, objs), changetest.Contents(f, f.store.DB())); diff != "" {
		f.Fatalf("%s (-want +got):\n%s", when, diff)
	}
}

// Nodes get new versions, skip some, restart with old ones and are replaced. The store always has the last version.
func TestProjectAcrossNodes(t *testing.T) {
	rnd := seedtest.Rand(1, 2)
	f := newFleetWithOutsiders(t)
	var versions [][]resource.Object
	has := map[string]int{}

	for step := range mark.Sample(t, 50, 120) {
		node := fmt.Sprint(step/10 + rnd.IntN(3))
		if step == 0 || rnd.IntN(2) == 0 {
			// Two versions that are equal by chance would be one to the cluster.
			label := &resource.Consumer{Name: "version", Namespace: "default", Tags: []string{fmt.Sprint(step)}}
			versions = append(versions, append(changetest.RandomProject(rnd), resource.InProject(label, "shop")))
			has[node] = len(versions) - 1
		} else {
			has[node] += rnd.IntN(len(versions) - has[node])
		}

		mode := []change.LoadMode{change.LoadEdits, change.LoadAndRestore}[rnd.IntN(2)]
		f.must(f.LoadFiles(t.Context(), node, filesOf("shop", versions[has[node]]), mode))
		f.wantContents(fmt.Sprintf("step %d, node %s", step, node), versions[len(versions)-1])
	}
}

func TestProjectRollbacksInBatches(t *testing.T) {
	rnd := seedtest.Rand(1, 2)
	f := newFleetWithOutsiders(t)
	f.Limits.Operations = 12
	var versions [][]resource.Object
	for step := range 30 {
		versions = append(versions, changetest.RandomProject(rnd))
		objs := versions[rnd.IntN(len(versions))]
		f.must(f.LoadFiles(t.Context(), "A", filesOf("shop", objs), change.LoadEdits))
		f.wantContents(fmt.Sprint("step ", step), objs)
	}
}

// Each step is "action resources -> names of the stored resources, and rules of the findings". All routes conflict.
// shop, other and none start node A with that project.
func TestProjectLoads(t *testing.T) {
	for name, steps := range map[string][]string{
		"adoption keeps a revoked key revoked": {"none s=1 k=1", "cli k", "shop s=1 k=1 -> s", "shop ->"},
		"adoption of a changed resource":       {"none s=1", "cli s=2", "shop s=1", "shop ->"},
		"a command keeps the project":          {"shop s=1", "cli s=2", "shop ->"},
		"renamed project":                      {"shop s=1 r=1 k=1", "other s=2 r2=1 k=1", "other s=2 -> s"},
		"another project":                      {"shop s=1", "other k=1 -> k s still-in-effect"},
		"no more project":                      {"shop s=1", "none s=2", "shop -> s still-in-effect"},
		"missing files":                        {"shop s=1", "incomplete -> s still-in-effect", "shop ->"},
		"a rename while files are missing":     {"shop s=1 r=1 k=1", "incomplete s=1 r2=1 -> k r2 s still-in-effect"},
		"rename of a changed route without a project": {
			"none s=1 r=1", "cli r=2", "none s=1 r2=1 -> r2 s replaced-leftover",
		},
		"a restart undoes no revert": {
			"shop s=1", "shop", "member s=1", "shop -> s still-in-effect", "reload -> overwritten-edit",
		},
		"an edit conflicts with a reverted rename": {
			"shop s=1 r=1", "shop s=1 r2=1", "member r2 r=1",
			"shop s=1 r2=2 -> r2 s overwritten-edit overwritten-edit", //nolint:dupword // one for each resource
		},
		"used by an outsider": {"shop s=1", "cli r=1", "shop -> r s still-needed", "cli r", "reload ->"},
		"a canary's deletion": {"shop s=1 r=1", "canary r", "shop s=1 -> r s still-in-effect"},
		"a canary's rename": {
			"shop s=1 r=1 k=1", "canary r r2=1", "shop s=1 r2=1 -> r s file-edit-skipped still-in-effect",
			"shop s=1 r2=2 -> r2 s",
		},
		"only revocations":          {"shop s=1 k=1", "revoke s2=1 -> s"},
		"rename without a project":  {"none s=1 r=1", "none s=1 r2=1 -> r2 s replaced-leftover"},
		"removal without a project": {"none s=1 k=1", "none s=1 -> k s still-in-effect", "cli k", "none s=1 -> s"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t)
			for _, step := range steps {
				line, want, checked := strings.Cut(step, "->")
				words := strings.Fields(line)
				found := f.projectStep(words[0], fleetChanges(words[1:]))
				var got []string

				for key := range changetest.Contents(t, f.store.DB()) {
					if key.Kind != "namespace" {
						got = append(got, key.Name)
					}
				}

				slices.Sort(got)
				for _, finding := range found {
					got = append(got, string(finding.Rule))
				}
				if checked && !slices.Equal(got, strings.Fields(want)) {
					t.Fatalf("%s: got %v", step, got)
				}
			}
		})
	}
}

func (f *fleet) projectStep(action string, changes []change.Change) lint.Findings {
	f.Helper()
	var objs []resource.Object
	for _, c := range changes {
		if c.Object != nil && action != "cli" {
			c.Object.Metadata().Project = "shop"
			objs = append(objs, c.Object)
		}
	}

	files, mode := filesOf("shop", objs), change.LoadEdits
	switch action {
	case "cli", "member":
		f.must(f.Apply(f.adminContext(), changes...))
		return nil
	case "canary":
		f.must(f.StartCandidate(f.Context(), &candidate.Record{Mode: candidate.Canary}, changes...))
		return nil

	case "none":
		files = filesOf("", objs)
	case "other":
		files = filesOf("other", objs)
	case "incomplete":
		files.MayBeIncomplete = true
	case "reload":
		mode = change.LoadAndRestore
	case "revoke":
		mode = change.LoadRevocationsOnly
	}

	loaded, err := f.LoadFiles(state.WithOrigin(f.Context(), state.Origin{Source: "file"}), "A", files, mode)
	f.must(nil, err)
	return loaded.Warnings
}

func TestProjectKeepsDocumentsOfModules(t *testing.T) {
	f := newFleet(t)
	doc := &resource.Document{ID: "d", Collection: "c", Namespace: "default", Data: []byte("1")}
	collection := resource.MustKind("collection").New()
	collection.SetKey(doc.References()[0].Target)
	f.must(f.LoadFiles(t.Context(), "A", filesOf("shop", []resource.Object{collection, doc}), change.LoadEdits))
	doc.Data = []byte("2")
	f.must(f.Put(t.Context(), doc, state.Condition{}))
	f.projectStep("shop", nil)
	if !isStored(t, f.store, doc.Key()) {
		t.Error("the project has deleted what a module wrote")
	}
}
