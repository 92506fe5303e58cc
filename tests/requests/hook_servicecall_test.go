package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// An answer of a service that a module does not read holds nothing when the request is over.
func TestUnreadResponsesLeakNoGoroutines(t *testing.T) {
	t.Parallel()
	large := make([]byte, 8<<20)
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(large) }))
	t.Cleanup(up.Close)
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, up.URL)
	g.Route("r", "", `import { service } from "dgate"
		export const requestHandler = async (ctx) => { const { status } = await service("up").fetch("/"); ctx.response().json({ status }) }`, nil)

	ask := func() {
		t.Helper()
		if got := g.Do(harness.Request{URL: "/r"}); got.Body != `{"status":200}` {
			t.Fatalf(`GET of a handler that reads only the upstream's status = %s, want {"status":200}`, got)
		}
	}

	ask()
	before := g.Footprint().Goroutines
	for range 40 {
		ask()
	}

	if err := harness.Await(func() error {
		if after := g.Footprint().Goroutines; after > before+10 {
			return fmt.Errorf("%d goroutines after 40 unread responses, want at most 10 more than %d", after, before)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}
