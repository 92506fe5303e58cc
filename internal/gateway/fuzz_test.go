package gateway

import (
	"net/url"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Whatever a client asks for, the upstream's path stays below that of the service, and has nothing
// in it that would lead out again.
func FuzzUpstreamPath(f *testing.F) {
	for _, path := range []string{
		"/w/", "/w/a/../b", "/w/../..", "/w/%2e%2E/x", "/w//..//", "/w/%2F..%2f..", "/w/..;/x", "/w/é/%", "/w/.%2e/",
		"/w/%252e",
	} {
		f.Add(path)
	}

	f.Fuzz(func(t *testing.T, path string) {
		if _, err := url.ParseRequestURI(path); err != nil || strings.ContainsAny(path, "?#") {
			t.Skip()
		}
		for _, strip := range []bool{false, true} {
			route := &resource.Route{Paths: []string{"/w/*"}, Methods: []string{"GET"}, StripPath: strip}
			uri := upstreamURL(t, route, resource.Service{URLs: []string{"http://up/v1/x"}}, path)
			if uri == "400" || uri == "404" {
				continue
			}

			got, err := url.ParseRequestURI(uri)
			if err != nil {
				t.Fatalf("%q leads to %q: %v", path, uri, err)
			}
			escaped := got.EscapedPath()
			if escaped != "/v1/x" && !strings.HasPrefix(escaped, "/v1/x/") {
				t.Errorf("%q leads to %q", path, escaped)
			}
			if urlpath.HasDotSegments(escaped) {
				t.Errorf("%q leads to %q, which has dots", path, escaped)
			}
		}
	})
}
