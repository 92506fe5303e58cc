package cli_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

const (
	editionLine  = "edition: 2027\n"
	shopRoute    = "project: shop\nroutes: [{name: shop, paths: [/shop], public: true}]\n"
	safeSettings = "namespaces: [{denyByDefault: true, preserveHost: true, errors: json}]\n"
)

// safeNamespace returns a stored namespace, which must have the safe defaults.
func (sh *shell) safeNamespace(t *testing.T, name string) *resource.Namespace {
	t.Helper()
	want := resource.SafeNamespace(name)
	got, _, err := state.Load[*resource.Namespace](sh.store.DB(), want.Key())
	if err != nil || got == nil {
		t.Fatalf("no namespace %s: %v", name, err)
	}
	want.Meta, want.Use, want.Tags = got.Meta, got.Use, got.Tags
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("(-want +got):\n%s", diff)
	}
	return got
}

func TestRequiredNamespaceStaysSafe(t *testing.T) {
	for _, namespace := range []string{"default", "staging"} {
		for _, versions := range [][]string{{editionLine, ""}, {safeSettings, editionLine, ""}} {
			sh, flags := newShell(t, nil), "--prune -n "+namespace
			for _, version := range versions {
				sh.applyText(t, version+shopRoute, flags, 0)
				sh.safeNamespace(t, namespace)
				again := sh.applyText(t, version+shopRoute, flags, 0, "nothing to change")
				if version != "" && strings.Contains(again.Stderr, "namespace") {
					t.Errorf("applying %q again warned %q, want nothing about the namespace", version, again.Stderr)
				}
			}
		}
	}
}

func TestRequiredNamespaceOfAnotherOwner(t *testing.T) {
	const platform = "project: platform\nnamespaces: [{use: [key-auth: {}]}]\n"
	sh := newShell(t, nil)
	sh.applyText(t, platform+"routes: [{name: old, paths: [/old]}]", "", 0)
	sh.applyText(t, editionLine+shopRoute, "--adopt", 1, "stdin:1:", "old of project platform", "add {denyByDefault")
	sh.applyText(t, platform, "--prune", 0)
	sh.applyText(t, editionLine+shopRoute, "--prune", 0, "~ namespace default")
	if got := sh.safeNamespace(t, "default"); got.Project != "platform" || len(got.Steps()) != 1 {
		t.Errorf("the namespace has lost its owner or steps: %+v", got)
	}
}

func TestAdviceAboutRequiredNamespaceWorks(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "route create manual paths=/manual public=true")
	refusal := sh.applyText(t, editionLine+shopRoute, "", 1, "such as manual", "set default --safe-defaults").Stderr
	_, entry, _ := strings.Cut(refusal, "list this one with ")
	sh.applyText(t, editionLine+shopRoute+"namespaces:\n- "+entry, "", 0)
	sh.applyText(t, editionLine+shopRoute, "", 1, refusal)
	sh.mustRun(t, strings.TrimPrefix(strings.Split(refusal, `"`)[1], "dgate-cli "))
	sh.applyText(t, editionLine+shopRoute, "", 0)
}

func TestAdviceAboutRequiredNamespaceKeepsChosenSettings(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "namespace set default preserveHost=false", "route create manual paths=/manual public=true")
	sh.applyText(t, editionLine+shopRoute, "", 1, "set default denyByDefault=true errors=json\"")
}

func TestRemovedNamespaceEntryKeepsItsSteps(t *testing.T) {
	sh := newShell(t, nil)
	sh.applyText(t, editionLine+shopRoute+"namespaces: [{use: [key-auth: {}]}]", "", 0)
	sh.applyText(t, editionLine+shopRoute, "--prune", 0, "keeps its steps")
	if got := sh.safeNamespace(t, "default"); len(got.Steps()) != 1 {
		t.Errorf("steps: %s", got.Use)
	}
}
