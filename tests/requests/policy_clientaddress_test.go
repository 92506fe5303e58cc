package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// behindProxies is a Caddyfile that trusts the test's client and 10.0.0.0/8, and has more options for its servers.
func behindProxies(options string) string {
	servers := "servers {\ntrusted_proxies static 127.0.0.1 10.0.0.0/8\n" + options + "\n}\n"
	return harness.Replace(fixture.Caddyfile, "\tdgate {\n", servers+"\tdgate {\n")
}

// Whatever a client writes before its own address, and however many proxies follow, that address is the client's.
func TestClientDoesNotChooseItsAddress(t *testing.T) {
	t.Parallel()
	for header, options := range map[string]string{
		"X-Forwarded-For": "",
		"X-Client":        "client_ip_headers X-Unsent X-Client",
	} {
		g := fixture.StartWithKey(t, behindProxies(options))
		g.On("/address", fixture.Use(fields{"caddy": "respond {client_ip}"}))

		random := seedtest.Rand(4, 5)
		madeUp := []string{"198.51.100.7", "10.0.0.1", "2001:db8::1", "unknown", ""}
		proxies := []string{"10.0.0.2", "10.0.0.3:443", "::ffff:10.0.0.4", "127.0.0.1"}
		clients := []struct{ sent, want string }{
			{"203.0.113.9", "203.0.113.9"},
			{"203.0.113.9:50123", "203.0.113.9"},
			{"2001:db8::9", "2001:db8::9"},
			{"[2001:db8::9]:50123", "2001:db8::9"},
		}
		separators := []string{",", ", ", "\n"} // the last begins another line of the header

		for range 100 {
			var forwarded strings.Builder
			for range random.IntN(3) {
				forwarded.WriteString(madeUp[random.IntN(len(madeUp))] + separators[random.IntN(len(separators))])
			}
			client := clients[random.IntN(len(clients))]
			forwarded.WriteString(client.sent)
			for range random.IntN(3) {
				forwarded.WriteString(separators[random.IntN(len(separators))] + proxies[random.IntN(len(proxies))])
			}

			lines := strings.Split(forwarded.String(), "\n")
			got := g.Do(harness.Request{URL: g.Site + "/address", Header: http.Header{header: lines}})
			if got.Body != client.want {
				t.Errorf("%s: %q: the client is %q, want %s", header, lines, got.Body, client.want)
			}
		}
	}
}

func TestMadeUpAddressPassesNoGuard(t *testing.T) {
	t.Parallel()
	const office, outsider = "198.51.100.7", "203.0.113.9"
	directives := fmt.Sprintf(`
		dgate_ip /site-list {
			allow %s
		}
		dgate_rate_limit /site-limit {
			limit 1
			window 1h
		}
		dgate
	}`, office)
	text := behindProxies("")
	g := fixture.StartWithKey(t, text[:strings.LastIndex(text, "\tdgate\n")]+directives)
	g.On("/site-list", nil)
	g.On("/site-limit", nil)
	g.On("/list", fixture.Use(fields{"ip": fields{"allow": office}}))
	g.On("/internal", fixture.Use(fields{"ip": fields{"allow": "10.0.0.5"}}))
	g.On("/limit", fixture.Use(fields{"rate-limit": fields{"limit": 1, "window": "1h"}}))
	g.On("/condition", fields{"when": "client_ip('" + office + "')"})

	g.Expect(strings.NewReplacer("OFFICE", office, "OUTSIDER", outsider).Replace(`
		200 GET /list X-Forwarded-For=OFFICE,10.0.0.2
		403 GET /list X-Forwarded-For=OFFICE,OUTSIDER
		200 GET /site-list X-Forwarded-For=OFFICE
		403 GET /site-list X-Forwarded-For=OFFICE,OUTSIDER
		200 GET /condition X-Forwarded-For=OFFICE
		404 GET /condition X-Forwarded-For=OFFICE,OUTSIDER
		200 GET /limit X-Forwarded-For=192.0.2.1,OUTSIDER
		429 GET /limit X-Forwarded-For=192.0.2.2,OUTSIDER
		200 GET /site-limit X-Forwarded-For=192.0.2.1,OUTSIDER
		429 GET /site-limit X-Forwarded-For=192.0.2.2,OUTSIDER`))

	// A client in the proxies' own network keeps its address.
	g.Expect(`
		200 GET /internal X-Forwarded-For=10.0.0.5,10.0.0.2
		403 GET /internal X-Forwarded-For=10.0.0.6,10.0.0.2`)
}

func TestMirrorGetsNoMadeUpHeaders(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		caddyfile string
		want      []string
	}{
		"from a client":        {fixture.Caddyfile, []string{"127.0.0.1", "http", ""}},
		"from a trusted proxy": {behindProxies(""), []string{"198.51.100.7, 127.0.0.1", "https", ""}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			copies := make(chan http.Header, 1)
			mirror := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				copies <- r.Header
			}))
			t.Cleanup(mirror.Close)

			g := fixture.StartWithKey(t, tt.caddyfile)
			g.On("/search", fixture.Use(fields{"mirror": fields{"to": mirror.URL}}))
			g.Expect("200 GET /search X-Forwarded-For=198.51.100.7 X-Forwarded-Proto=https X-DGate-Route=admin")

			header := <-copies
			got := []string{header.Get("X-Forwarded-For"), header.Get("X-Forwarded-Proto"), header.Get("X-DGate-Route")}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("the copy's X-Forwarded-For, X-Forwarded-Proto and X-DGate-Route (-want +got):\n%s", diff)
			}
		})
	}
}
