package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// newPage serves an empty page from an origin of its own. Who opens it gets a cookie, which is for all ports.
func newPage(t *testing.T) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		w.Header().Set("Set-Cookie", "theme=dark")
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestCORS(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	shop, stranger := newPage(t), newPage(t)
	c := harness.Start(t, "")
	put(t, c, "service/default/up", fmt.Sprintf(`{"urls": [%q]}`, harness.NewUpstream(t, "up", harness.HTTP).URL))

	for name, use := range map[string]string{
		"open":    `{"cors": {"origins": %q, "headers": "X-Order"}}`,
		"private": `{"cors": {"origins": %q, "credentials": true}}`,
		"refused": `{"cors": {"origins": %q}}, {"ip": {"deny": "127.0.0.1"}}`,
		"late":    `{"ip": {"deny": "127.0.0.1"}}, {"cors": {"origins": %q}}`,
	} {
		put(
			t, c, "route/default/"+name,
			fmt.Sprintf(`{"paths": ["/%s"], "methods": ["GET", "PUT"], "service": "up", "use": [`+use+`]}`, name, shop),
		)
	}

	const unreadable = "TypeError: Failed to fetch"
	for _, tt := range []struct{ name, page, path, options, status, text string }{
		{"simple request", shop, "/open", `{}`, "200 ", `"Origin": "` + shop + `"`},
		{"another origin", stranger, "/open", `{}`, unreadable, ""},
		{"preflight", shop, "/open", `{method: "PUT", headers: {"X-Order": "7"}}`, "200 ", `"X-Order": "7"`},
		{"preflight, another header", shop, "/open", `{headers: {"X-Other": "7"}}`, unreadable, ""},
		{"credentials", shop, "/private", `{credentials: "include"}`, "200 ", `"Cookie": "theme=dark"`},
		{"credentials, not allowed", shop, "/open", `{credentials: "include"}`, unreadable, ""},
		{"refused by another policy", shop, "/refused", `{}`, "403 ", ""},
		{"refused before cors", shop, "/late", `{}`, unreadable, ""},
	} {
		b.open(tt.page)
		if got := b.fetch(c.Site+tt.path, tt.options); !strings.HasPrefix(got, tt.status) ||
			!strings.Contains(got, tt.text) {
			t.Errorf("%s: got %s\nwant %s%s", tt.name, got, tt.status, tt.text)
		}
	}
}
