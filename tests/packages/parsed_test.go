package packages

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// TestParsedBodies gives lazily parsed JSON to validators and other libraries that look at values closely.
func TestParsedBodies(t *testing.T) {
	if testing.Short() {
		t.Skip("bundles several npm packages")
	}
	if _, err := os.Stat("node_modules"); err != nil {
		t.Skip("the packages are not installed: run `npm ci` in tests/packages")
	}

	client := fetch.New(fetch.Options{})
	t.Cleanup(client.Close)
	deps := host.Deps{Fetch: client}
	engine := js.NewEngine(js.Options{
		Hooks: []string{"test"}, Modules: host.Modules(deps), Globals: host.Globals(deps),
	})

	got, err := run(t, engine, "testdata/parsed.ts")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(got[1], got[0]); diff != "" {
		t.Errorf("(-JSON.parse +lazy):\n%s", diff)
	}
}
