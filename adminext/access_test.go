package adminext

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Who makes a change is known by what has authenticated the request, and by nothing that it says itself.
func TestAuthorComesFromAuthentication(t *testing.T) {
	subject := &x509.Certificate{Subject: pkix.Name{CommonName: "ci", Organization: []string{"Shop"}}}
	for name, tt := range map[string]struct {
		change func(*http.Request) *http.Request
		want   state.Origin
	}{
		"nobody has to say": {func(r *http.Request) *http.Request { return r }, state.Origin{}},
		"a user": {func(r *http.Request) *http.Request {
			repl := caddy.NewReplacer()
			repl.Set("http.auth.user.id", "ada")
			return withSiteCredentials(r.WithContext(contextWithReplacer(r, repl)), siteCredentials{})
		}, state.Origin{Author: "ada"}},
		"nobody, on a site": {func(r *http.Request) *http.Request {
			return withSiteCredentials(r.WithContext(contextWithReplacer(r, caddy.NewReplacer())), siteCredentials{})
		}, state.Origin{}},
		"a certificate": {func(r *http.Request) *http.Request {
			r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{subject}}}
			return r
		}, state.Origin{Author: "CN=ci,O=Shop"}},
		"a certificate that nobody has checked": {func(r *http.Request) *http.Request {
			r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{subject}}
			return r
		}, state.Origin{}},
		"a token of the configuration": {WithToken, state.Origin{Author: "token"}},
		"a command": {func(r *http.Request) *http.Request {
			r.Header.Set("X-DGate-Source", "command")
			return r
		}, state.Origin{Source: "command"}},
		"some other source": {func(r *http.Request) *http.Request {
			r.Header.Set("X-DGate-Source", "<b>")
			return r
		}, state.Origin{}},
	} {
		t.Run(name, func(t *testing.T) {
			c := &call{
				r: tt.change(
					httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/dgate/api/v1/namespace", http.NoBody),
				),
			}
			if err := c.identifyCaller(); err != nil {
				t.Fatal(err)
			}
			if got := c.origin(); got != tt.want {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}
