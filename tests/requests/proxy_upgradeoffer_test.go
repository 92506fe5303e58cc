package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/web/http1/http1test"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// An upstream that accepted an upgrade to HTTP/2 would serve the client's later requests without the gateway's guards.
func TestUpgradeToHTTPIsNotForwarded(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["Upgrade"] != nil)
	}))
	defer up.Close()

	for name, service := range map[string]fields{"plain": nil, "proxied": {"proxy": fields{"flush_interval": -1}}} {
		g.Service(name, service, up.URL)
		g.Route(name, name, "", nil)
		for offer, forwarded := range map[string]bool{
			"h2c": false, "H2C": false, "websocket, h2c": false, "HTTP/2.0": false, "TLS/1.2": false, "websocket": true,
			"tcp": true,
		} {
			_, responses := sendRaw(
				g, "GET /%s HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", name, offer,
			)
			res, err := http.ReadResponse(responses, nil) //nolint:bodyclose // with the connection
			if err != nil {
				t.Fatal(err)
			}
			if got, want := http1test.Outcome(res), fmt.Sprint("200 ", forwarded); got != want {
				t.Errorf("%s, %s: got %q, want %q", name, offer, got, want)
			}
		}
	}
}
