package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// The vendor accepts only its newest token. So a module that forgot its token at every 401 would keep replacing the one
// that other requests are using.
func TestTokenRecipeReplacesRevokedTokenOnce(t *testing.T) {
	t.Parallel()
	var issued, valid, accepted atomic.Int64
	vendor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/id/token":
			number := issued.Add(1)
			valid.Store(number)
			fmt.Fprintf(w, `{"access_token": "t%d"}`, number) // expires_in is optional
		case r.Header.Get("Authorization") == fmt.Sprint("Bearer t", valid.Load()):
			accepted.Add(1)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	t.Cleanup(vendor.Close)

	page, err := os.ReadFile("../../docs/recipes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, code, _ := strings.Cut(string(page), "```ts token.ts\n")
	code, _, _ = strings.Cut(code, "```")
	code = harness.Replace(code, "http://localhost:8080", vendor.URL)

	g := fixture.Start(t, fixture.WithLimits("cpu 5s,timeout 5m"))
	g.Put("secret", "client", fields{"data": "a secret"})
	g.Put("module", "token", fields{"edition": 2027, "moduleType": "typescript", "payload": []byte(code)})
	g.Service("shop", nil, vendor.URL)
	g.Route("stock", "shop", "", fixture.Use(fields{"module": "token"}))

	load := fixture.StartClients(g, 32, func(client *http.Client) error {
		res, err := client.Get(g.Site + "/stock")
		if err != nil {
			return err
		}
		return res.Body.Close()
	})
	defer load.End()

	awaitAccepted := func(more int64) {
		want := accepted.Load() + more
		g.Eventually(func() error {
			if got := accepted.Load(); got < want {
				return fmt.Errorf("the vendor has accepted %d requests, want %d", got, want)
			}
			return nil
		})
	}
	awaitAccepted(100)
	valid.Store(0)
	awaitAccepted(500)

	// Two requests can find the same rejected token before either deletes it.
	if got := issued.Load(); got < 2 || got > 10 {
		t.Errorf("the vendor has issued %d tokens, want about two", got)
	}
}
