package caddymodule

import (
	"fmt"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// More resources than fit in one transaction are checked, also against those of earlier batches.
func TestCheckResourcesInBatches(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	if testing.Short() {
		t.Skip("checks a large set of resources")
	}

	t.Setenv("XDG_DATA_HOME", t.TempDir())
	t.Cleanup(func() { _ = caddy.Stop() })
	if err := caddy.Load(
		[]byte(`{"admin": {"disabled": true, "config": {"persist": false}}, "apps": {"dgate": {"storage": "memory"}}}`),
		true,
	); err != nil {
		t.Fatal(err)
	}

	app, err := caddy.ActiveContext().App("dgate")
	if err != nil {
		t.Fatal(err)
	}
	var all manifest.Resources
	add := func(obj resource.Object) {
		all = append(all, manifest.Resource{Object: obj, Place: fmt.Sprint("f.yaml:", len(all)+1)})
	}

	key := func(name string, n int) resource.Object {
		return &resource.APIKey{Name: name, Namespace: "default", Consumer: "c", Hash: fmt.Sprintf("%064x", n)}
	}
	add(&resource.Secret{Name: "s", Namespace: "default", Data: resource.Redacted})
	add(&resource.Consumer{Name: "c", Namespace: "default"})
	for i := range 10_000 {
		add(key(fmt.Sprint("k", i), i))
	}

	if warnings, err := app.(*App).CheckResources(t.Context(), all); err != nil || len(warnings) > 0 {
		t.Errorf("CheckResources with 10,000 distinct keys = %v, %v, want no warnings and no error", warnings, err)
	}
	add(key("again", 0))
	if _, err := app.(*App).CheckResources(t.Context(), all); err == nil ||
		!strings.HasPrefix(err.Error(), "f.yaml:10003: key default/again: ") {
		t.Errorf("CheckResources with a repeated hash = %v, want an error for key default/again at f.yaml:10003", err)
	}
}

func TestValidationSkipsDependents(t *testing.T) {
	a := &App{
		logger:  zap.NewNop(),
		cluster: &raftstorage.Cluster{Join: []string{"peer:7373"}},
		fileResources: manifest.Resources{
			{Object: &resource.Route{Name: "r", Namespace: "default", Service: "s"}},
			{Object: &resource.Service{Name: "s", Namespace: "default", Use: []byte(`[{"module": "stored"}]`)}},
			{Object: &resource.Consumer{Name: "c", Namespace: "default"}},
		},
	}
	if got := a.checkableChanges(a.fileResources); len(got) != 1 || got[0].Object.Key().Name != "c" {
		t.Errorf("checked %v, want only the consumer", got)
	}
}
