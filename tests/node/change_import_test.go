package node

import (
	"context"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient/original/originaltest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// TestImport takes over an original DGate, after which the gateway routes as that one did: by
// host, with stripped paths, and with the first module in the alphabet as the entry. A module that
// does not compile is left out.
func TestImport(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	from := originaltest.Start(t)
	shop := from.Resources["shop"]
	for _, service := range shop["service"] {
		service["urls"] = []string{up.URL}
	}

	shop["module"] = []originaltest.Resource{
		{
			"name": "a-entry",
			"payload": []byte(
				`import { name } from "./lib"; export const requestModifier = (ctx) => ctx.request().headers.set("X-Entry", name);`,
			),
		},
		{"name": "broken", "payload": []byte("export const = 1;")},
		{"name": "lib", "payload": []byte(`exports.name = "a-entry"`)},
	}

	for _, route := range shop["route"] {
		if route["name"] == "users" {
			route["modules"] = []string{"lib", "a-entry"}
		}
	}

	g := fixture.Start(t, fixture.Caddyfile)
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	out, err := g.Command(ctx, "dgate-cli", "import", "--from", from.URL()).CombinedOutput()
	if exit, ok := err.(*exec.ExitError); !ok || exit.ExitCode() != 2 { //nolint:errorlint // it is never wrapped
		t.Fatalf("import with a broken module = %v, want exit code 2:\n%s", err, out)
	}
	if !strings.Contains(string(out), "  module shop/broken: payload: broken.ts:1:14:") {
		t.Errorf("import printed:\n%s\nwant the error of shop/broken at broken.ts:1:14", out)
	}

	echo := g.Echo(harness.Request{URL: "/users/7", Header: http.Header{"Host": {"shop.example.com"}}})
	if echo.Path != "/7" || echo.Headers["X-Entry"] != "a-entry" {
		t.Errorf("the imported route forwarded %+v, want the path /7 and the module's X-Entry: a-entry", echo)
	}
	if answer := g.Do(harness.Request{
		URL: "/users/7", Header: http.Header{"Host": {"elsewhere.example.com"}},
	}); answer.Status != http.StatusNotFound {
		t.Errorf("GET of the imported route on another host = %d, want 404", answer.Status)
	}
}
