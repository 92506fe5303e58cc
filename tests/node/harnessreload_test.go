package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// After the harness has reloaded Caddy, the next request reaches the new server. Without its wait, Caddy drops some
// such requests on a busy machine. This configuration has nothing of DGate.
func TestFirstRequestAfterReload(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	const config = `{
		admin {$ADMIN_ADDR}
		default_bind 127.0.0.1
		persist_config off
	}
	http://:{$SITE_PORT} {
		respond "round %d"
	}`
	g := fixture.Start(t, fmt.Sprintf(config, -1))

	for round := range mark.Sample(t, 20, 200) {
		if err := g.LoadConfig(fmt.Sprintf(config, round)); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}

		// net/http does not repeat a POST, so this also fails on an idle connection to the previous server.
		got := g.Do(harness.Request{Method: http.MethodPost, URL: "/", Body: strings.NewReader("x")})
		if want := fmt.Sprint("round ", round); got.Body != want {
			t.Fatalf("got %v, want the body %q", got, want)
		}
	}
}
