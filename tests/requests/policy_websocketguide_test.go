package requests

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// guideModule returns the code of a file in the guide to WebSockets.
func guideModule(t *testing.T, file string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/websockets.md")
	_, rest, found := strings.Cut(string(page), "```ts "+file+"\n")
	if !found {
		t.Fatalf("the guide has no %s: %v", file, err)
	}

	code, _, _ := strings.Cut(rest, "```")
	return code
}

func (g *socketGateway) auditsAsInGuide(t *testing.T) {
	hung := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil && string(body) != "hello" {
			t.Errorf("the audit service got %q, want hello", body)
		}
		<-r.Context().Done()
	}))
	defer hung.Close()

	g.Service("audit", nil, hung.URL)
	g.Module("audit", guideModule(t, "audit.ts"))
	g.Route("audited", "up", "", fixture.Use(socketStep("audit", fields{})))
	client, upstream := g.open(t, "/audited")

	client.send("hello")
	upstream.expect("hello")
	if err := g.AwaitLog(`waitUntil promise was rejected.*"audited".*TimeoutError`); err != nil {
		t.Error(err)
	}

	hung.Close()
	client.send("down")
	upstream.expect("down")
}

func (g *socketGateway) budgetsAsInGuide(t *testing.T) {
	path := "/realtime?key=" + g.Consumer("eve")
	guard := fixture.With("key-auth", fields{"key_query": "key"})
	g.Module("budget", guideModule(t, "budget.ts"))
	g.Route("realtime", "up", "", fixture.Use(guard, socketStep("budget", fields{})))
	const done = `{"type":"response.done","response":{"usage":{"total_tokens":60000}}}`

	client, _ := g.open(t, path)
	client.send("without the collection")
	client.expect("close 1011")

	g.Put("collection", "tokens", fields{})
	client, upstream := g.open(t, path)
	for range 2 {
		client.send("ask")
		upstream.expect("ask")
		upstream.send(done)
		client.expect(done)
	}
	client.send("ask")
	client.expect("close 4429")

	client, _ = g.open(t, path)
	client.send("ask")
	client.expect("close 4429")
}

func (g *socketGateway) refreshesAsInGuide(t *testing.T) {
	encode := base64.RawURLEncoding.EncodeToString
	public, private, _ := ed25519.GenerateKey(nil)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// It is both the discovery document and the key set.
		fmt.Fprintf(w, `{"issuer":"http://%s","jwks_uri":"http://%[1]s/keys",
			"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, r.Host, encode(public))
	}))
	defer provider.Close()
	down := httptest.NewServer(http.NotFoundHandler())
	defer down.Close()

	login := func(issuer, user string, expiry time.Time) string {
		claims := fmt.Appendf(nil, `{"iss":%q,"aud":"chat","sub":%q,"exp":%d}`, issuer, user, expiry.Unix())
		signed := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(claims)
		return fmt.Sprintf(`{"token":"%s.%s"}`, signed, encode(ed25519.Sign(private, []byte(signed))))
	}
	open := func(issuer string) (client, upstream *socketPeer) {
		g.Module("refresh", harness.Replace(guideModule(t, "refresh.ts"), "https://id.example.com", issuer))
		g.Route("refresh", "up", "", fixture.Use(socketStep("refresh", fields{})))
		return g.open(t, "/refresh")
	}
	later := time.Now().Add(time.Hour)

	client, upstream := open(down.URL)
	client.send(login(down.URL, "ada", later), `{"text":"unseen"}`)
	client.expect(`{"ready":false}`, `{"ready":false}`)
	client.Close()
	upstream.expect("EOF")

	client, upstream = open(provider.URL)
	client.send(login(provider.URL, "ada", later), login(provider.URL, "eve", later), `{"text":"hi"}`)
	client.expect(`{"ready":true}`, `{"ready":false}`)
	upstream.expect(`{"text":"hi"}`)

	// The deadline follows the last token, which is still within the leeway.
	client.send(login(provider.URL, "ada", time.Now()))
	client.expect(`{"ready":true}`, "close 1008")
}
