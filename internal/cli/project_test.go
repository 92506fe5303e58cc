package cli_test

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
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// applyText applies a file, and checks the exit code and that the output has some texts.
func (sh *shell) applyText(t *testing.T, file, flags string, code int, texts ...string) result {
	t.Helper()
	sh.stdin = file
	got := sh.run(t, "apply -f - "+flags)
	lacks := func(text string) bool { return !strings.Contains(got.Stdout+got.Stderr, text) }
	if got.Code != code || slices.ContainsFunc(texts, lacks) {
		t.Fatalf("apply %s of\n%.2000s\nwant %d and %q, got %+v", flags, file, code, texts, got)
	}
	return got
}

func TestProjectMatchesLastVersion(t *testing.T) {
	mark.Thorough(t)
	rnd := seedtest.Rand(1, 2)
	for _, limit := range []int{0, 5} {
		sh := newShell(t, nil)
		sh.limit = limit
		for _, obj := range changetest.Outsiders() {
			_, err := (&change.Writer{Trusted: true, Store: sh.store}).Put(
				t.Context(),
				obj,
				state.Condition{},
			)
			if err != nil {
				t.Fatal(err)
			}
		}

		for range 20 {
			objs := changetest.RandomProject(rnd)
			sh.applyText(t, changetest.ProjectFile(t, objs), "--prune", 0)
			if diff := cmp.Diff(changetest.ContentsOf(t, objs), changetest.Contents(t, sh.store.DB())); diff != "" {
				t.Fatalf("limit %d (-want +got):\n%s", limit, diff)
			}
			sh.mustRun(t, "diff -f - --prune --strict")
		}
	}
}

func TestUnchangedResourcesAlterNothing(t *testing.T) {
	rnd := seedtest.Rand(1, 2)
	const limit = 200

	// This service never changes, and always has a finding.
	const warned = "---\nservices: [{name: w, urls: ['http://w'], use: [jwt: {secret: missing}]}]\n"
	var padding strings.Builder
	for i := range limit {
		fmt.Fprintf(&padding, "---\nconsumers: [{name: padding%d}]\n", i)
	}

	plain, padded := newShell(t, nil), newShell(t, nil)
	padded.limit = limit
	padded.applyText(t, "project: shop\n"+padding.String(), "", 0)
	outcome := func(sh *shell, file string) []any {
		got := sh.applyText(t, file, "--prune", 0, "[missing-secret]")
		contents := changetest.Contents(t, sh.store.DB())
		for i := range limit {
			delete(contents, resource.Key{Kind: "consumer", Namespace: "default", Name: fmt.Sprint("padding", i)})
		}
		changes, _, _ := strings.Cut(got.Stdout, ";")
		return []any{contents, changes, slices.Sorted(strings.Lines(got.Stderr)), strings.Count(got.Stdout, "applied")}
	}

	for range 8 {
		file := changetest.ProjectFile(t, changetest.RandomProject(rnd)) + warned
		if diff := cmp.Diff(outcome(plain, file), outcome(padded, file+padding.String())); diff != "" {
			t.Fatalf("(-plain +padded):\n%s", diff)
		}
	}
}

func TestPruneBeyondOneTransaction(t *testing.T) {
	mark.Bulky(t)
	mark.Long(t)
	if testing.Short() {
		t.Skip("applies a large set of resources")
	}

	var file strings.Builder
	for i := range 5_100 {
		fmt.Fprintf(
			&file,
			"---\nconsumers: [{name: c%d}]\nkeys: [{name: k%[1]d, consumer: c%[1]d, hash: a%063[1]d}]\n",
			i,
		)
	}

	sh := newShell(t, nil)
	sh.applyText(t, file.String(), "", 0)
	sh.applyText(t, "consumers: []\nkeys: []", "--prune -n default", 0, "10200 to delete")
	if left := changetest.Contents(t, sh.store.DB()); len(left) != 1 {
		t.Errorf("%d resources are left, want only the namespace", len(left))
	}
}

func TestProjectOwnership(t *testing.T) {
	const ada = "\nconsumers: [{name: ada}]"
	sh := newShell(t, nil)
	sh.applyText(t, ada, "", 0)
	sh.applyText(t, "project: shop"+ada, "", 0, "project: (none) → shop")
	sh.applyText(t, "project: billing"+ada, "", 1, "belongs to the project shop", "--adopt")
	sh.applyText(t, "consumers: [{name: ada, tags: [x]}]", "", 1, "belongs to the project shop")
	sh.applyText(t, sh.run(t, "export").Stdout, "", 0, "nothing to change")
	sh.applyText(t, "consumers: []", "--prune -n default", 0, "nothing to change")
	sh.applyText(t, "project: billing"+ada, "--adopt", 0, "project: shop → billing")

	sh.mustRun(t, "key create issued consumer=ada", "namespace create prod")
	sh.applyText(t, "project: billing", "--prune", 0, "keeps its access through key default/issued", "[still-needed]")
	sh.mustRun(t, "key delete issued")
	sh.applyText(t, "project: billing", "", 0, "consumer default/ada is no longer listed")
	sh.applyText(t, "project: billing"+ada, "--prune -n prod", 0, "1 to create, 0 to change, 0 to delete")
	sh.applyText(t, "project: billing", "--prune --strict", 1, "[namespace-vacated]")
}

func TestAdoptionNamesWhatItLeaves(t *testing.T) {
	const project = "project: shop\nconsumers: [{name: ada}]"
	sh := newShell(t, nil)
	sh.applyText(t, "consumers: [{name: ada}, {name: removed}]", "", 0)
	sh.applyText(t, "namespaces: [{name: team}]\nconsumers: [{name: elsewhere, namespace: team}]", "", 0)
	sh.mustRun(t, "consumer create issued")
	sh.applyText(t, project, "--prune --strict", 1, "[still-in-effect]")
	got := sh.applyText(t, project, "--prune", 0, "consumer default/removed came from a file")
	if strings.Count(got.Stderr, "[still-in-effect]") != 1 {
		t.Errorf("want one warning, got %s", got.Stderr)
	}
	sh.applyText(t, project, "--prune --strict", 0, "nothing to change")
}

func TestProjectKeepsWhatOthersNeed(t *testing.T) {
	sh := newShell(t, nil)
	sh.applyText(t, `project: shop
namespaces: [{name: default, use: [jwt: {secret: a}]}]
secrets: [{name: a, data: x, literal: true}, {name: b, data: x, literal: true}]
collections: [{name: c}]`, "", 0)
	sh.applyText(t, `routes: [{name: r, paths: [/], use: [jwt: {secret: b}]}]
documents: [{id: d, collection: c, data: 1}]`, "", 0)
	sh.applyText(t, "project: shop", "--prune", 0, "nothing to change", "document default/c/d needs it")
}

func TestPruneWithoutProject(t *testing.T) {
	sh := newShell(t, nil)
	sh.applyText(t, "consumers: [{name: ada}, {name: bob}]\ncollections: [{name: c}]", "", 0)
	sh.mustRun(t, "consumer create customer", "namespace create prod", "consumer create ada -n prod")
	sh.applyText(t, sh.run(t, "export -n default").Stdout, "--prune -n prod", 1, "list nothing in prod")
	sh.applyText(t, "consumers: [{name: ada}]", "--prune --strict", 1, "collection default/c came from a file")
	sh.applyText(t, "consumers: [{name: ada}]", "--prune", 0, "- consumer default/bob", "1 to delete")
}
