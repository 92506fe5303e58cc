package requests

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestHeadersPolicy(t *testing.T) {
	t.Parallel()
	const literal = `a{host}b \{ "{http.request.host}" {path.id}`
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)

	edit := fixture.With("headers", fields{
		"request_set": fields{"x-set": literal}, "request_add": fields{"X-Add": 2}, "request_remove": "x-gone",
		"response_set": fields{"x-set": literal}, "response_add": fields{"X-Add": "2"},
		"response_remove": []string{"x-gone", "Server", "Content-Type"},
	})

	cache := fixture.With("cache", fields{"ttl": "1h"})
	for name, steps := range map[string][]any{"plain": {edit}, "outer": {edit, cache}, "inner": {cache, edit}} {
		g.Route(name, "up", "", fields{"use": steps})
		req := harness.Request{
			URL:    "/" + name + "?header=X-Set:1&header=X-Add:1&header=X-Gone:1",
			Header: http.Header{"X-Set": {"0", "1"}, "X-Add": {"1"}, "X-Gone": {"1"}, "Connection": {"X-Set"}},
		}

		sent := g.Echo(req).Headers
		if sent["X-Set"] != literal {
			t.Errorf("%s: the upstream got X-Set: %q, want %q", name, sent["X-Set"], literal)
		}
		if sent["X-Add"] != "1, 2" {
			t.Errorf(`%s: the upstream got X-Add: %q, want "1, 2"`, name, sent["X-Add"])
		}
		if sent["X-Gone"] != "" {
			t.Errorf("%s: the upstream got X-Gone: %q, want it removed", name, sent["X-Gone"])
		}

		h := g.Do(req).Header
		edited := map[string]string{"X-Set": literal, "X-Add": "1,2", "X-Gone": "", "Content-Type": ""}
		for header, want := range edited {
			if got := strings.Join(h[header], ","); got != want {
				t.Errorf("%s: the client got %s: %q, want %q", name, header, got, want)
			}
		}
	}

	g.Route("closed", "up", "", fields{"use": []any{edit, fixture.With("key-auth", fields{})}})
	got := g.Do(harness.Request{URL: "/closed"})
	if got.Status != 401 {
		t.Errorf("GET without a key: want 401, got %s", got)
	}
	if len(got.Header["X-Add"]) != 1 {
		t.Errorf("GET without a key: want X-Add added once, got %s", got)
	}
	if got.Header["Server"] != nil {
		t.Errorf("GET without a key: want the Server header removed, got %s", got)
	}
	if out := g.CLI("route", "set", "plain", "tags=a"); strings.Contains(out, "ignores {path.id}") {
		t.Errorf("a literal was taken for a placeholder: %s", out)
	}
}

func TestRedirectPolicy(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	for _, tt := range []struct {
		options, path string
		status        int
		want          string
	}{
		{`"path": "/a{host} b", "status": 308`, "/old/x?q=%20", 308, "/a%7Bhost%7D%20b?q=%20"},
		{`"prefix": "/new"`, "/old/a%2Fb%20c/", 302, "/new/a%2Fb%20c/"},
		{`"prefix": "/new/"`, "/old", 302, "/new"},
		{`"prefix": "/new"`, "/old/", 302, "/new/"},
		{`"prefix": "/"`, "/old", 302, "/"},
		{`"prefix": "/"`, "/old//other.test", 302, "/.//other.test"},
		{`"host": "new.test", "status": 301`, "/old/a", 301, "http://new.test:8080/old/a"},
		{`"host": "2001:db8::80", "port": 80`, "/old", 302, "http://[2001:db8::80]/old"},
		{`"scheme": "https"`, "/old", 302, "https://shop.test/old"},
		{`"scheme": "https", "port": 80`, "/old", 302, "https://shop.test:80/old"},
	} {
		g.Route("old", "", "", fields{"use": json.RawMessage(`[{"redirect": {` + tt.options + `}}]`)})
		got := g.Do(harness.Request{
			URL: tt.path, Header: http.Header{"Host": {"shop.test:8080"}, "X-Forwarded-Host": {"untrusted.test"}},
		})
		if got.Status != tt.status || got.Header.Get("Location") != tt.want {
			t.Errorf("%s with %s: want %d to %s, got %s", tt.path, tt.options, tt.status, tt.want, got)
		}
	}
}

func TestLiteralStepsRejectBadOptions(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	for step, want := range map[string]string{
		`"headers": {}`: "at least one header",
		`"headers": {"request_set": {"Host": "a"}}`:          "proxy.headers.request",
		`"headers": {"request_set": {"a": "1", "A": "2"}}`:   "request_set has A twice",
		`"headers": {"response_add": {"A": "1\r\nB: 2"}}`:    "line breaks",
		`"headers": {"response_remove": "X-*"}`:              "wildcards",
		`"headers": {"response_set": {"content-length": 1}}`: "the server manages it",
		`"redirect": {"status": 301}`:                        "is required",
		`"redirect": {"scheme": "ftp"}`:                      "scheme must be",
		`"redirect": {"host": "https://a.test"}`:             "host must be",
		`"redirect": {"port": 65536}`:                        "port must be",
		`"redirect": {"path": "/a?b"}`:                       "path must be",
		`"redirect": {"path": "/a", "prefix": "/b"}`:         "prefix cannot be combined",
		`"redirect": {"path": "/a", "status": 200}`:          "status must be",
	} {
		err := g.TryPut("route", "r", fields{"paths": []string{"/"}, "use": json.RawMessage("[{" + step + "}]")})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", step, err, want)
		}
	}
}
