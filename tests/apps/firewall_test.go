//go:build apps

package apps

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// attack is a request that the OWASP Core Rule Set rejects.
const attack = "GET /api/books?id=1%27%20OR%20%271%27=%271"

// The firewall of docs/your-caddy.md rejects attacks on routes, and lets all ordinary traffic through.
func TestFirewallOfGuide(t *testing.T) {
	t.Parallel()
	g := startFirewall(t, "order coraza_waf first")

	g.Expect(`200 GET /api/books Host=shop.test
		200 PUT /api/books Host=shop.test
		200 DELETE /api/books Host=shop.test
		401 GET /api/orders Host=shop.test
		403 ` + attack + ` Host=shop.test`)
	if strings.Contains(g.Log(), "rule-after-dgate") {
		t.Error("the guide's Caddyfile gets a warning")
	}

	// The upstream sends each event only after the client has got the one before.
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, g.Site+"/api/books?events=3", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}

	req.Host = "shop.test"
	stream, err := harness.Client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()
	if n, err := harness.Events(harness.Client, stream.Body, func(string) {}); n != 3 || err != nil {
		t.Errorf("got %d events, %v", n, err)
	}

	options := &websocket.DialOptions{Host: "shop.test"}
	socket, _, err := websocket.Dial(t.Context(), g.Site+"/api/books", options) //nolint:bodyclose // Dial has read it
	if err != nil {
		t.Fatal(err)
	}
	defer socket.CloseNow()
	if err := socket.Write(t.Context(), websocket.MessageText, []byte("hello")); err != nil {
		t.Fatal(err)
	}
	if _, echo, err := socket.Read(t.Context()); string(echo) != "hello" {
		t.Errorf("the WebSocket returns %q, %v", echo, err)
	}
}

// The order line that many Caddyfiles have puts the firewall after dgate.
func TestFirewallAfterDGate(t *testing.T) {
	t.Parallel()
	g := startFirewall(t, "order coraza_waf before reverse_proxy")

	g.Expect("200 " + attack + " Host=shop.test")
	g.WantText("audit", g.CLI("audit"), "dgate runs before the plugin waf", "rule-after-dgate")
}

var firewallExample = regexp.MustCompile("(?s)```caddyfile\n(\\{\n\torder coraza_waf first\n.*?)```")

// startFirewall runs the guide's Caddyfile with an order line.
func startFirewall(t *testing.T, order string) *fixture.Gateway {
	program := os.Getenv("DGATE_FIREWALL_CADDY")
	if program == "" {
		t.Skip("DGATE_FIREWALL_CADDY is not set: run bash .ci/run firewall")
	}

	guide, err := os.ReadFile("../../docs/your-caddy.md")
	if err != nil {
		t.Fatal(err)
	}

	example := firewallExample.FindSubmatch(guide)
	if example == nil {
		t.Fatal("the guide has no Caddyfile with coraza_waf")
	}

	c := harness.New(t, strings.NewReplacer(
		"order coraza_waf first", order+"\nadmin {$ADMIN_ADDR}\ndefault_bind 127.0.0.1",
		"shop.example.com {", "http://shop.test:{$SITE_PORT} {",
	).Replace(string(example[1])))

	c.Program = program
	fixture.WriteFile(t, c, "resources.yaml", `
project: shop
edition: 2027
services: [{name: shop, urls: ["`+harness.NewUpstream(t, "shop", harness.HTTP).URL+`"]}]
routes:
  - {name: books, paths: [/api/books], service: shop, public: true}
  - {name: api, paths: [/api/*], service: shop, use: [key-auth: {}]}
`)

	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return &fixture.Gateway{Caddy: c, T: t}
}
