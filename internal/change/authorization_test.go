package change_test

import (
	"context"
	"errors"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Whoever guards a context judges all that is done with it, whichever way, and before anything else is said.
func TestGuarded(t *testing.T) {
	w := change.Writer{Store: changetest.New(t)}
	if _, err := w.Apply(t.Context(), aService("a", "http://a")); err != nil {
		t.Fatal(err)
	}

	rec := &candidate.Record{Mode: candidate.Canary}
	if _, err := w.Try(t.Context(), rec, aService("a", "http://b")); err != nil {
		t.Fatal(err)
	}
	errForbidden := errors.New("forbidden")

	ctx := change.Guarded(t.Context(), func(c *change.Change) error {
		if c.Target().Name == "a" {
			return errForbidden
		}
		return nil
	})

	mistaken := aService("b", "no URL")
	for name, do := range map[string]func(context.Context) error{
		"apply": func(ctx context.Context) error {
			_, err := w.Apply(ctx, mistaken, aService("a", "http://b"))
			return err
		},
		"plan": func(ctx context.Context) error {
			_, err := w.Plan(ctx, mistaken, aService("a", "http://b"))
			return err
		},
		"put": func(ctx context.Context) error {
			_, err := w.Put(ctx, aService("a", "").Object, state.Condition{})
			return err
		},
		"delete": func(ctx context.Context) error {
			_, err := w.Delete(ctx, aService("a", "").Target(), state.Condition{})
			return err
		},
		"try": func(ctx context.Context) error {
			_, err := w.Try(ctx, new(candidate.Record), aService("a", "http://b"))
			return err
		},
		"promote": func(ctx context.Context) error { _, _, err := w.Promote(ctx, rec.ID); return err },
	} {
		if err := do(ctx); !errors.Is(err, errForbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if !isStored(t, w.Store, resource.Key{Kind: "service", Namespace: "default", Name: "a"}) {
		t.Error("it was deleted")
	}
}
