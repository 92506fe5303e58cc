package caddymodule

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// A running node encrypts its record again after a restore, so that the next edit of a secret is detected.
func TestSecretEditAfterRestore(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n := node.New(node.Key{Memory: true})
	t.Cleanup(func() { _ = n.Destruct() })
	if err := n.Start(ctx); err != nil {
		t.Fatal(err)
	}

	var backup bytes.Buffer // without a data key
	if _, err := n.Store.Backup(ctx, &backup); err != nil {
		t.Fatal(err)
	}
	db, secret := n.Store.DB(), resource.Key{Kind: "secret", Namespace: "default", Name: "s"}

	load := func(value string) *App {
		a := &App{
			ctx: caddy.Context{Context: ctx}, logger: zap.NewNop(), node: n,
			fileResources: manifest.Resources{
				{Object: &resource.Secret{Name: "s", Namespace: "default", Data: value}, Place: "f.yaml:1"},
			},
		}
		if err := a.applyResourceFiles(ctx); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = a.Stop() })
		return a
	}

	record := func() string {
		rec, _, err := db.Get(resource.Key{Kind: state.Listed, Namespace: "resource", Name: "secret/default/s"})
		return fmt.Sprint(string(rec.Data), err)
	}
	first := load("one")
	before := record()
	if err := n.Store.Restore(ctx, &backup); err != nil {
		t.Fatal(err)
	}
	if err := db.WaitUntil(ctx, func() bool { return record() != before }); err != nil {
		t.Fatal(err)
	}

	if _, found, err := db.Get(secret); found || err != nil {
		t.Fatalf("the file was applied over the restore: %v", err)
	}
	_ = first.Stop()
	load("two")
	if _, found, err := db.Get(secret); !found || err != nil {
		t.Errorf("the edited secret was not applied: %v", err)
	}
}
