package change_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Whoever guards a context judges all that is done with it, whichever way, and before anything else is said.
func TestAuthorizerJudgesEveryOperation(t *testing.T) {
	w := change.Writer{Trusted: true, Store: changetest.New(t)}
	if _, err := w.Apply(t.Context(), serviceChange("a", "http://a")); err != nil {
		t.Fatal(err)
	}

	rec := &candidate.Record{Mode: candidate.Canary}
	if _, err := w.StartCandidate(t.Context(), rec, serviceChange("a", "http://b")); err != nil {
		t.Fatal(err)
	}
	errForbidden := errors.New("forbidden")

	ctx := change.WithAuthorizer(t.Context(), func(c *change.Change) error {
		if c.TargetKey().Name == "a" {
			return errForbidden
		}
		return nil
	})

	mistaken := serviceChange("b", "no URL")
	for name, do := range map[string]func(context.Context) error{
		"apply": func(ctx context.Context) error {
			_, err := w.Apply(ctx, mistaken, serviceChange("a", "http://b"))
			return err
		},
		"plan": func(ctx context.Context) error {
			_, err := w.Plan(ctx, mistaken, serviceChange("a", "http://b"))
			return err
		},
		"put": func(ctx context.Context) error {
			_, err := w.Put(ctx, serviceChange("a", "").Object, state.Condition{})
			return err
		},
		"delete": func(ctx context.Context) error {
			_, err := w.Delete(ctx, serviceChange("a", "").TargetKey(), state.Condition{})
			return err
		},
		"try": func(ctx context.Context) error {
			_, err := w.StartCandidate(ctx, new(candidate.Record), serviceChange("a", "http://b"))
			return err
		},
		"promote": func(ctx context.Context) error { _, _, err := w.Promote(ctx, rec.ID); return err },
	} {
		if err := do(ctx); !errors.Is(err, errForbidden) {
			t.Errorf("%s of the forbidden service = %v, want the authorizer's error", name, err)
		}
	}
	if !isStored(t, w.Store, resource.Key{Kind: "service", Namespace: "default", Name: "a"}) {
		t.Error("the service is gone after its forbidden deletion, want it kept")
	}
}

func TestChangeWithoutAuthorizerIsRefused(t *testing.T) {
	w := change.Writer{Store: changetest.New(t)}
	c := serviceChange("a", "http://a")

	for name, do := range map[string]func(context.Context) error{
		"apply":   func(ctx context.Context) error { _, err := w.Apply(ctx, c); return err },
		"plan":    func(ctx context.Context) error { _, err := w.Plan(ctx, c); return err },
		"preview": func(ctx context.Context) error { _, err := w.Preview(ctx, c); return err },
		"compare": func(ctx context.Context) error { _, err := w.Compare(ctx, false, c); return err },
		"try":     func(ctx context.Context) error { _, err := w.StartCandidate(ctx, new(candidate.Record), c); return err },
		"delete": func(ctx context.Context) error {
			_, err := w.Delete(ctx, c.TargetKey(), state.Condition{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			if err := do(t.Context()); err == nil || !strings.Contains(err.Error(), "no authorizer") {
				t.Errorf("got %v", err)
			}
		})
	}

	if isStored(t, w.Store, c.TargetKey()) {
		t.Error("the service was stored")
	}
	if _, err := w.Apply(asAdmin(t.Context()), c); err != nil {
		t.Errorf("with an authorizer: %v", err)
	}
}

func asAdmin(ctx context.Context) context.Context {
	return change.WithAuthorizer(ctx, func(*change.Change) error { return nil })
}

// An administrator's document stays in its project. What a module writes leaves the project. Neither gets a warning.
func TestCallersOfProjectDocument(t *testing.T) {
	for name, tt := range map[string]struct {
		ctx         context.Context
		wantProject string
	}{
		"administrator":   {ctx: asAdmin(t.Context()), wantProject: "shop"},
		"module":          {ctx: t.Context()},
		"temporary store": {ctx: change.ForTemporaryStore(asAdmin(t.Context()))},
	} {
		t.Run(name, func(t *testing.T) {
			store := changetest.New(t)
			w := change.Writer{Store: store, Trusted: true}
			member := resource.InProject(document("c", "d", `{"n": 1}`), "shop")
			if _, err := w.Apply(t.Context(), put(collection("c", `{}`)), put(member)); err != nil {
				t.Fatal(err)
			}

			results, err := w.Apply(tt.ctx, put(document("c", "d", `{"n": 2}`)))
			if err != nil {
				t.Fatal(err)
			}

			stored, _ := readStoredRecord(t, store, member.Key())
			if got := resource.ProjectOf(stored.Data); got != tt.wantProject {
				t.Errorf("the project is %q, want %q", got, tt.wantProject)
			}
			if len(results.Warnings) > 0 {
				t.Errorf("the warnings are %v, want none", results.Warnings)
			}
		})
	}
}
