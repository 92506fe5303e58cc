package adminext

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

func TestLocalRequests(t *testing.T) {
	overSocket := func(r *http.Request) {
		*r = *r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.UnixAddr{Net: "unix"}))
		r.RemoteAddr, r.Host = "@", "admin"
	}

	for name, tt := range map[string]struct {
		edit     func(*http.Request)
		admitted bool
	}{
		"loopback":        {func(*http.Request) {}, true},
		"a socket":        {overSocket, true},
		"another machine": {func(r *http.Request) { r.RemoteAddr = "172.17.0.1:1" }, false},
		"a public name":   {func(r *http.Request) { r.Host = "admin.example.com" }, false},
		"a bare nginx":    {func(r *http.Request) { r.ProtoMinor = 0 }, false},
		"a proxy":         {func(r *http.Request) { r.Header.Set("X-Forwarded-Proto", "https") }, false},
		"a proxy before a socket": {func(r *http.Request) {
			overSocket(r)
			r.Header.Set("X-Forwarded-For", "203.0.113.9")
		}, false},
		"a proxy with a header of its own": {func(r *http.Request) {
			server := &caddyhttp.Server{ClientIPHeaders: []string{"X-Client"}}
			*r = *r.WithContext(context.WithValue(r.Context(), caddyhttp.ServerCtxKey, server))
			r.Header.Set("X-Client", "203.0.113.9")
		}, false},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/dgate/access", http.NoBody)
		r.RemoteAddr = "127.0.0.1:1"
		tt.edit(r)
		if _, err := new(Site).admit(r); (err == nil) != tt.admitted {
			t.Errorf("%s: got the error %v, want admitted: %t", name, err, tt.admitted)
		}
	}
}

func TestClientCertificatesOfSite(t *testing.T) {
	presented := &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}
	verified := &tls.ConnectionState{
		PeerCertificates: presented.PeerCertificates, VerifiedChains: [][]*x509.Certificate{{{}}},
	}

	const (
		pool = `{"client_authentication": {"ca": {}}}`
		leaf = `"client_authentication": {"mode": "require", "verifiers": [{}]}`
	)
	for name, tt := range map[string]struct {
		policies   string
		connection *tls.ConnectionState
		admitted   bool
	}{
		"a trust pool":          {pool, verified, true},
		"plain HTTP":            {pool, nil, false},
		"a known leaf":          {`{` + leaf + `}`, presented, true},
		"beside an open site":   {`{"match": {"sni": ["admin.test"]}, ` + leaf + `}, {}`, presented, true},
		"another site's leaves": {`{"match": {"sni": ["other.test"]}, ` + leaf + `}, {}`, presented, false},
		"optional, and given":   {`{"client_authentication": {"mode": "verify_if_given", "ca": {}}}`, verified, true},
		"optional, and absent": {
			`{"client_authentication": {"mode": "verify_if_given", "ca": {}}}`, new(tls.ConnectionState), false,
		},
		"an ignored trust pool": {`{"client_authentication": {"mode": "require", "ca": {}}}`, presented, false},
		"public CAs":            {`{"client_authentication": {"mode": "require_and_verify"}}`, verified, false},
	} {
		server := &caddyhttp.Server{StrictSNIHost: new(true), Routes: caddyhttp.RouteList{{
			MatcherSets: caddyhttp.MatcherSets{{&caddyhttp.MatchHost{"admin.test"}}},
			HandlersRaw: []json.RawMessage{nil},
		}}}
		if err := json.Unmarshal([]byte("["+tt.policies+"]"), &server.TLSConnPolicies); err != nil {
			t.Fatal(err)
		}

		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://admin.test/dgate/access", http.NoBody)
		r.TLS = tt.connection
		site := &Site{certificates: certificateRulesOf(server)}
		if _, err := site.admit(r); (err == nil) != tt.admitted {
			t.Errorf("%s: got the error %v, want admitted: %t", name, err, tt.admitted)
		}
	}
}
