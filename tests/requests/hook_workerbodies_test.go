package requests

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestWorkerBodyIsNullWithoutBody(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, strings.NewReplacer(
		"grace_period 5s", "http_port {$HTTP_PORT}\n\thttps_port {$HTTPS_PORT}\n\tskip_install_trust",
		"http://:{$SITE_PORT} {", "https://127.0.0.1 {\n\ttls internal",
	).Replace(fixture.Caddyfile))
	address := "127.0.0.1:" + g.Env()["HTTPS_PORT"]
	if err := harness.AwaitCertificate(address); err != nil {
		t.Fatal(err)
	}

	const worker = `export default {
		fetch: async (request) => new Response(request.body === null ? "null" : await request.text()),
	};`
	g.Route("plain", "", worker, nil)
	g.Route("limited", "", worker, fixture.Use(fields{"caddy": "request_body {\nmax_size 1KB\n}"}))

	overTCP := func(http2 bool) http.RoundTripper {
		//nolint:gosec // of the local CA
		transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: http2}
		t.Cleanup(transport.CloseIdleConnections)
		return transport
	}

	for major, transport := range map[int]http.RoundTripper{1: overTCP(false), 2: overTCP(true), 3: newHTTP3(t)} {
		for _, tt := range []struct{ method, path, body, want string }{
			{"GET", "/plain", "", "null"},
			{"GET", "/limited", "", "null"},
			{"DELETE", "/plain", "", "null"},
			{"OPTIONS", "/plain", "", "null"},
			{"POST", "/plain", "", "null"},
			{"POST", "/plain", "tea", "tea"},
			{"DELETE", "/limited", "tea", "tea"},
		} {
			var body io.Reader
			if tt.body != "" {
				body = io.MultiReader(strings.NewReader(tt.body)) // it has no length
			}
			req, err := http.NewRequestWithContext(t.Context(), tt.method, "https://"+address+tt.path, body)
			if err != nil {
				t.Fatal(err)
			}

			resp, err := transport.RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil || string(got) != tt.want || resp.ProtoMajor != major {
				t.Errorf("%+v: got %q over %s, %v; want HTTP/%d", tt, got, resp.Proto, err, major)
			}
		}
	}
}

func TestWorkerPassesTrailersOn(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g.Service("up", nil, up.URL)

	for name, tt := range map[string]struct{ code, want string }{
		"unchanged":   {`return fetch(request)`, "7"},
		"by-url":      {`return fetch("` + up.URL + `/?trailer=7")`, "7"},
		"new-headers": {`const res = await fetch(request); return new Response(res.body, res)`, "7"},
		"cloned":      {`const res = await fetch(request); await res.clone().text(); return res`, "7"},
		"new-body":    {`const res = await fetch(request); return new Response(await res.text() + "!", res)`, ""},
	} {
		g.Route(name, "up", `export default { async fetch(request) {`+tt.code+`} }`, nil)
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			got := g.Send(method + " /" + name + "?trailer=7")
			if trailer := got.Trailer.Get("X-Trailer"); got.Status != http.StatusOK || trailer != tt.want {
				t.Errorf("%s /%s: got %d and trailer %q, want 200 and %q", method, name, got.Status, trailer, tt.want)
			}
		}
	}
}
