package check

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

const tieError = "with the same priority"

func inProduction(patterns ...string) change.Change {
	return gatewaytest.Domain("production", "api", 0, patterns...)
}

func inStaging(patterns ...string) change.Change {
	return gatewaytest.Domain("staging", "api", 0, patterns...)
}

func wantTie(t *testing.T, what string, err error, want bool) {
	t.Helper()
	if (err != nil) != want || (want && !strings.Contains(err.Error(), tieError)) {
		t.Errorf("%s: got the error %v, want one about a tie: %t", what, err, want)
	}
}

func TestTieIsRefused(t *testing.T) {
	_, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.InNamespaces("dev", "production", "staging")...)

	for _, tt := range []struct {
		stored    string
		change    change.Change
		isRefused bool
	}{
		{"api.shop.test", inStaging("staging.shop.test", "API.Shop.test."), true},
		{"api.shop.test", inStaging("*.shop.test"), true},
		{"api.shop.test", inStaging("*shop.test"), true},
		{"api.shop.test", inStaging("api.*"), true},
		{"api.shop.test", inStaging("*shop*"), true},
		{"api.shop.test", inStaging("/^api[.]/"), true},
		{"api.shop.test", inStaging("*"), true},
		{"api.shop.test", gatewaytest.Domain("dev", "api", 0, "api.shop.test"), true}, // although it would lose
		{"*.shop.test", inStaging("api.shop.test"), true},
		{"*.shop.test", inStaging("*.eu.shop.test"), true},
		{"*.shop.test", inStaging("*"), true},
		{"/^api[.]/", inStaging("/^api[.]/"), true},
		{"*", inStaging("*"), true},

		{"api.shop.test", inStaging("staging.shop.test", "*.api.shop.test", "staging.*"), false},
		{"*.shop.test", inStaging("shop.test", "*.blog.test"), false},
		{"*", inStaging("staging.shop.test"), false},
		{"api.shop.test", gatewaytest.Domain("dev", "api", 0, "*"), false},
		{"api.shop.test", gatewaytest.Domain("staging", "api", 1, "api.shop.test"), false},
		{"api.shop.test", gatewaytest.Domain("production", "other", 0, "*.shop.test"), false},
	} {
		gatewaytest.Apply(t, w, inProduction(tt.stored))
		_, err := w.Plan(t.Context(), tt.change)
		patterns := tt.change.Object.(*resource.Domain).Patterns
		wantTie(t, fmt.Sprint(tt.change.TargetKey(), patterns, " beside ", tt.stored), err, tt.isRefused)
	}
}

func TestStoredTieKeepsItsWinner(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.InNamespaces("production", "staging")...)

	_, err := w.Apply(t.Context(), inProduction("a.test"), inStaging("a.test"))
	wantTie(t, "creating both domains at once", err, true)
	_, err = w.Apply(change.WithDefectsAccepted(t.Context()), inProduction("a.test", "b.test"), inStaging("a.test"))
	wantTie(t, "the first load of files that have a tie", err, false)

	_, err = w.Apply(t.Context(), inProduction("c.test", "a.test", "b.test"))
	wantTie(t, "another edit", err, false)
	if got := g.Table().NamespaceOf("a.test", false).Resource.Name; got != "staging" {
		t.Errorf("the stored tie goes to %s, want staging", got)
	}

	_, err = w.Apply(t.Context(), inStaging("a.test", "b.test"))
	wantTie(t, "a second tie", err, true)
	_, err = w.Apply(t.Context(), inStaging("b.test"), inProduction("a.test"))
	wantTie(t, "moving a host in one transaction", err, false)
}

func TestNoWayToTakeAHost(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, append(gatewaytest.InNamespaces("production", "staging"), inProduction("a.test"))...)

	files := change.Files{Listed: []change.Listed{{Object: inStaging("a.test").Object, File: "staging.yaml"}}}
	_, err := w.LoadFiles(t.Context(), "new-node", files, change.LoadEdits)
	wantTie(t, "the files of a new node", err, true)

	for _, mode := range []string{candidate.Rehearsal, candidate.Canary} {
		_, err := w.StartCandidate(t.Context(), &candidate.Record{Mode: mode}, inStaging("a.test"))
		wantTie(t, fmt.Sprint("a ", mode), err, true)
	}

	confined := inStaging("*.test")
	confined.Confined = true
	_, err = w.Apply(t.Context(), confined)
	if err == nil || strings.Contains(err.Error(), "production") || strings.Contains(err.Error(), "a.test") {
		t.Errorf("a confined caller gets the error %v, want one that names nothing of production", err)
	}

	// Production gets the host only after the canary has begun.
	canary := &candidate.Record{Mode: candidate.Canary}
	if _, err := w.StartCandidate(t.Context(), canary, inStaging("b.test")); err != nil {
		t.Fatal(err)
	}
	gatewaytest.Apply(t, w, inProduction("a.test", "b.test"))
	if g.Table().Candidate(canary.ID).GetsRequests() {
		t.Error("the canary still gets requests, want it stopped")
	}
	_, _, err = w.Promote(t.Context(), canary.ID)
	wantTie(t, "the promotion", err, true)
}
