package requests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// The upstream gets its own ETag back, whether a step or the site has appended a coding to it.
func TestIfMatchBehindEncode(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, strings.Replace(fixture.Caddyfile, "\n\tdgate\n", `
	handle /site/* {
		encode zstd gzip
		dgate
	}
	handle {
		dgate
	}
`, 1))
	g.Service("up", nil, up.URL)
	g.Route("step", "up", "", fields{"use": []any{fields{"caddy": "encode zstd gzip"}}})
	g.Route("site", "up", "", nil)
	g.Route("plain", "up", "", nil)

	received := func(path, tags string) map[string]string {
		header := http.Header{"If-Match": {tags}, "If-Range": {tags}}
		return g.Echo(harness.Request{Method: http.MethodPut, URL: path, Header: header}).Headers
	}

	for _, path := range []string{"/step/a", "/site/a"} {
		query := "?header=ETag:%22r7%22&body=" + strings.Repeat("a", 999)
		read := g.Send("GET " + path + query + " Accept-Encoding=zstd")
		if got := read.Header.Get("ETag"); got != `"r7-zstd"` {
			t.Errorf(`GET %s: got the ETag %s, want "r7-zstd"`, path, got)
		}

		for sent, want := range map[string]string{
			`"r7-zstd"`:          `"r7"`,
			`"r6-gzip", "r7"`:    `"r6", "r7"`,
			`"r7-gzip-zstd"`:     `"r7-gzip"`,
			`"jetty--gzip"`:      `"jetty--gzip", "jetty-"`,
			`"r7-br",W/"r-gzip"`: `"r7-br",W/"r-gzip"`,
			`*`:                  `*`,
		} {
			got := received(path, sent)
			if got["If-Match"] != want || got["If-Range"] != sent {
				t.Errorf(
					"%s: got If-Match %s and If-Range %s, want %s and %s",
					path, got["If-Match"], got["If-Range"], want, sent,
				)
			}
		}
	}
	if got := received("/plain/a", `"r7-gzip"`)["If-Match"]; got != `"r7-gzip"` {
		t.Errorf(`without encode, got If-Match %s, want "r7-gzip"`, got)
	}
}

func TestCORSKeepsExposedHeaders(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	for name, exposed := range map[string][]string{"unset": nil, "listed": {"X-Page"}, "empty": {}} {
		options := fields{"origins": "https://a.test"}
		if exposed != nil {
			options["expose_headers"] = exposed
		}
		g.Route(name, "up", "", fields{"use": []any{fields{"cors": options}}})
	}

	const name = "Access-Control-Expose-Headers"
	const query = "?header=" + name + ":Link&header=" + name + ":X-Total"
	for _, tt := range []struct{ path, origin, want string }{
		{"/unset", "https://a.test", "Link,X-Total"},
		{"/unset", "https://b.test", ""},
		{"/listed", "https://a.test", "X-Page"},
		{"/empty", "https://a.test", ""},
	} {
		response := g.Send("GET " + tt.path + query + " Origin=" + tt.origin)
		if got := strings.Join(response.Header[name], ","); got != tt.want {
			t.Errorf("%s from %s exposes %q, want %q", tt.path, tt.origin, got, tt.want)
		}
	}
}

// Go's parser rejects a boundary that lacks its quotes, and others cut it short.
func TestValidateQuotesBoundary(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	content := fields{"multipart/form-data": fields{"required": []string{"a"}}}
	g.Route("form", "up", "", fields{"use": []any{fields{"validate": fields{"content": content}}}})

	echo := g.Echo(harness.Request{
		Method: http.MethodPost,
		URL:    "/form",
		Header: http.Header{"Content-Type": {"multipart/form-data; boundary=x/y"}},
		Body:   strings.NewReader("--x/y\r\nContent-Disposition: form-data; name=a\r\n\r\n1\r\n--x/y--\r\n"),
	})
	if got, want := echo.Headers["Content-Type"], `multipart/form-data; boundary="x/y"`; got != want {
		t.Errorf("the upstream got %s, want %s", got, want)
	}
}
