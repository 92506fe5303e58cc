package adminext_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
)

// A browser gets what asks for the token without one, and nothing else. Nothing runs here, so that what gets
// through is answered with 503.
func TestConsoleNeedsNoToken(t *testing.T) {
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	site := &adminext.Site{Tokens: []string{"abc"}}
	if err := site.Provision(ctx); err != nil {
		t.Fatal(err)
	}

	const through, refused = http.StatusServiceUnavailable, http.StatusUnauthorized
	for _, tt := range []struct {
		method, path, accept string
		want                 int
	}{
		{"GET", "/dgate/", "text/html,*/*", through},
		{"GET", "/dgate/", "*/*", refused},
		{"POST", "/dgate/", "text/html", refused},
		{"GET", "/dgate/console/app.js", "*/*", through},
		{"GET", "/dgate/console/app.css", "*/*", through},
		{"GET", "/dgate/console/other", "text/html", refused},
		{"GET", "/dgate/api/v1/route", "text/html", refused},
	} {
		r := httptest.NewRequestWithContext(t.Context(), tt.method, tt.path, nil)
		r.Header.Set("Accept", tt.accept)
		w := httptest.NewRecorder()
		if err := site.ServeHTTP(w, r, nil); err != nil || w.Code != tt.want {
			t.Errorf("%s %s for %s: %d, want %d, %v", tt.method, tt.path, tt.accept, w.Code, tt.want, err)
		}
	}
}

// Programs go on to get the banner.
func TestRootServesConsoleOrBanner(t *testing.T) {
	app := admintest.NewNode(t)
	for accept, want := range map[string]string{
		"*/*": "text/plain; charset=utf-8", "text/html,*/*;q=0.8": "text/html; charset=utf-8",
	} {
		r := httptest.NewRequestWithContext(t.Context(), "GET", "/dgate/", nil)
		r.Header.Set("Accept", accept)
		w := httptest.NewRecorder()
		app.Handler().ServeHTTP(w, r)
		if got := w.Header().Get("Content-Type"); w.Code != 200 || got != want {
			t.Errorf("%s: %d %s, want %s", accept, w.Code, got, want)
		}
	}
}
