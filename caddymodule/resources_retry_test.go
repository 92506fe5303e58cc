package caddymodule

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Resource files that the store cannot take yet do not fail the start: they are stored when it can.
func TestResourcesWaitForTheStore(t *testing.T) {
	mark.Long(t)
	n := node.New(node.Key{Memory: true})
	t.Cleanup(func() {
		if err := n.Destruct(); err != nil {
			t.Error(err)
		}
	})

	service := &resource.Service{Name: "s", Namespace: "default", URLs: []string{"http://a"}}
	a := &App{
		ctx: caddy.Context{Context: t.Context()}, logger: zap.NewNop(), node: n,
		fileResources: manifest.Resources{{Object: service, Place: "f.yaml:1"}},
	}
	if err := a.applyResourceFiles(t.Context()); err != nil { // the store is not open
		t.Fatalf("the start fails: %v", err)
	}
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}

	sub := n.Store.DB().Subscribe(0) // it may be stored already
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for stored := false; !stored; {
		changes, _, err := sub.Next(ctx)
		if err != nil {
			t.Fatalf("the service is not stored: %v", err)
		}
		stored = slices.ContainsFunc(changes, func(c state.Change) bool {
			return slices.Contains(c.Keys, service.Key())
		})
	}

	if err := a.Stop(); err != nil {
		t.Error(err)
	}
}

// One that has not got through when its configuration ends is given up.
func TestResourcesAreGivenUp(t *testing.T) {
	a := &App{
		ctx: caddy.Context{Context: t.Context()}, logger: zap.NewNop(), node: node.New(node.Key{Memory: true}),
		fileResources: manifest.Resources{{Object: &resource.Namespace{Name: "n"}, Place: "f.yaml:1"}},
	}
	if err := a.applyResourceFiles(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := a.Stop(); err != nil { // waits for the retries to end
		t.Error(err)
	}
}
