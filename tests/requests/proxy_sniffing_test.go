package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// uploadedFile looks like HTML, and is long enough for encode.
var uploadedFile = "<html>" + strings.Repeat("a", 2000)

// serveUpload sends a file without a type. The query asks for a response that differs from that.
func serveUpload(w http.ResponseWriter, r *http.Request) {
	w.Header()["Content-Type"] = nil
	w.Header().Set("Cache-Control", "max-age=600")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	switch r.URL.RawQuery {
	case "sniff":
		w.Header().Del("X-Content-Type-Options")
	case "typed":
		w.Header().Set("Content-Type", "text/plain")
	case "streamed":
		_ = http.NewResponseController(w).Flush()
	case "unchanged":
		w.WriteHeader(http.StatusNotModified)
		return
	case "empty":
		return
	}
	fmt.Fprint(w, uploadedFile)
}

func TestEncodeGuessesNoTypeWithNosniff(t *testing.T) {
	t.Parallel()
	const opaque = "application/octet-stream"
	up := httptest.NewServer(http.HandlerFunc(serveUpload))
	t.Cleanup(up.Close)

	modules := map[string]string{
		"returned": `export const requestHandler = () => new Response(
			new TextEncoder().encode("` + uploadedFile + `"), { headers: { "X-Content-Type-Options": "nosniff" } })`,
		"written": `export const requestHandler = (ctx) => {
			ctx.response().headers.set("X-Content-Type-Options", "nosniff");
			ctx.response().end("` + uploadedFile + `");
		}`,
		"modified": `export const responseModifier = (ctx, upstream) => {
			upstream.headers.set("X-Content-Type-Options", "nosniff");
		}`,
		"worker": `export default { fetch: (request) => fetch(request) }`,
	}
	tests := []struct{ url, wantType string }{
		{url: "/proxied", wantType: opaque},
		{url: "/proxied?streamed", wantType: opaque},
		{url: "/buffered", wantType: opaque},
		{url: "/cached", wantType: opaque},
		{url: "/cached", wantType: opaque},
		{url: "/returned", wantType: opaque},
		{url: "/written", wantType: opaque},
		{url: "/modified?sniff", wantType: opaque},
		{url: "/worker", wantType: opaque},
		{url: "/hardened?sniff", wantType: opaque},
		{url: "/proxied?typed", wantType: "text/plain"},
		{url: "/proxied?sniff", wantType: "text/html; charset=utf-8"},
		{url: "/proxied?unchanged", wantType: ""},
		{url: "/proxied?empty", wantType: ""},
	}

	for name, place := range map[string]struct {
		site  string
		steps []any
	}{
		"on the site": {site: "encode gzip\ndgate"},
		"in a step":   {site: "dgate", steps: []any{fields{"caddy": "encode gzip"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := fixture.StartSite(t, place.site, nil)
			g.Service("up", nil, up.URL)
			g.Service("buffered", fields{"proxy": fields{"response_buffers": 4096}}, up.URL)
			g.Route("proxied", "up", "", fixture.Use(place.steps...))
			hardening := fields{"caddy": "header X-Content-Type-Options nosniff"}
			g.Route("hardened", "up", "", fixture.Use(append(slices.Clone(place.steps), hardening)...))
			g.Route("buffered", "buffered", "", fixture.Use(place.steps...))
			g.Route("cached", "up", "", fixture.Use(append(slices.Clone(place.steps), fields{"cache": fields{}})...))
			for name, code := range modules {
				g.Route(name, "up", code, fixture.Use(place.steps...))
			}

			for _, tt := range tests {
				got := g.Do(harness.Request{URL: tt.url, Header: http.Header{"Accept-Encoding": {"gzip"}}})
				if gotType := got.Header.Get("Content-Type"); gotType != tt.wantType || got.Status >= 400 {
					t.Errorf("GET %s = %d with the type %q, want %q", tt.url, got.Status, gotType, tt.wantType)
				}
			}
		})
	}
}
