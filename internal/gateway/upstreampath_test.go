package gateway

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// testNamespace compiles a namespace whose routes all use one service.
func testNamespace(t testing.TB, svc resource.Service, routes ...*resource.Route) *Namespace {
	t.Helper()
	svc.Name, svc.Namespace = "s", "default"
	objs := &namespaceObjects{
		namespace: &resource.Namespace{Name: "default"}, services: map[string]*resource.Service{"s": &svc},
		routes: map[string]*resource.Route{},
	}

	for i, r := range routes {
		r.Name, r.Namespace, r.Service = fmt.Sprintf("r%d", i), "default", "s"
		if err := r.Validate(); err != nil {
			t.Fatalf("route %s: %v", r.Name, err)
		}
		objs.routes[r.Name] = r
	}

	n, err := compile(objs, nil, script.Bundles{})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// namespaceOf compiles the routes of [gatewaytest.ParseChanges].
func namespaceOf(t *testing.T, text string) *Namespace {
	t.Helper()
	var routes []*resource.Route
	for _, c := range gatewaytest.ParseChanges(text) {
		routes = append(routes, c.Object.(*resource.Route))
	}
	return testNamespace(t, resource.Service{URLs: []string{"http://up"}}, routes...)
}

// firstAttempt is a forwarder that keeps the URL of the request that it would send.
type firstAttempt struct{ url *url.URL }

func (f *firstAttempt) Forward(_ http.ResponseWriter, r *http.Request) error {
	//nolint:bodyclose // it has none
	_, err := upstream.ExchangeFrom(r.Context()).Replay(r, func(out *http.Request) (*http.Response, error) {
		f.url = out.URL
		return &http.Response{StatusCode: http.StatusOK}, nil
	})
	return err
}

// upstreamURI returns what the first upstream gets for a GET request, or the status of the error.
func upstreamURI(t *testing.T, n *Namespace, target string) string {
	t.Helper()
	g, r, sent := newGateway(), gatewaytest.Request(t, "GET", target), new(firstAttempt)
	table := &Table{Namespaces: map[string]*Namespace{"default": n}, Domains: router.NoDomains()}
	m, err := g.MatchIn(table, "default", r)
	if err == nil {
		err = g.Serve(httptest.NewRecorder(), r, m, "", new(Trace), sent, nil)
	}
	if err != nil {
		return fmt.Sprint(asStatusError(err).Status)
	}
	return sent.url.RequestURI()
}

// What upstreams get for a pattern and a request, by the path of the service and by stripPath. A
// column that is empty is equal to the one on its left.
func TestUpstreamURL(t *testing.T) {
	services := []string{"", "/v1", "/v1/", "", "/", "/v1", "/v1/"} // the last four are stripped
	tests := []struct {
		pattern, request string
		want             string // one URL per service
	}{
		{"/", "/", "/ /v1 /v1/ / / /v1 /v1/"},
		{"/", "/?a=1", "/?a=1 /v1?a=1 /v1/?a=1 /?a=1 /?a=1 /v1?a=1 /v1/?a=1"},
		{"/p", "/p", "/p /v1/p /v1/p / / /v1 /v1/"},
		{"/q/", "/q/", "/q/ /v1/q/ /v1/q/ / / /v1 /v1/"},
		{"/w/*", "/w/", "/w/ /v1/w/ /v1/w/ / / /v1 /v1/"},
		{"/w/*", "/w/abc", "/w/abc /v1/w/abc /v1/w/abc /abc /abc /v1/abc /v1/abc"},
		{"/w/*", "/w/abc/", "/w/abc/ /v1/w/abc/ /v1/w/abc/ /abc/ /abc/ /v1/abc/ /v1/abc/"},
		{
			"/w/*",
			"/w/a/b/c?k=v",
			"/w/a/b/c?k=v /v1/w/a/b/c?k=v /v1/w/a/b/c?k=v /a/b/c?k=v /a/b/c?k=v /v1/a/b/c?k=v /v1/a/b/c?k=v",
		},
		{"/w/*", "/w/a//b", "/w/a//b /v1/w/a//b /v1/w/a//b /a//b /a//b /v1/a//b /v1/a//b"},
		{"/w/*", "/w//a?", "/w//a? /v1/w//a? /v1/w//a? //a? //a? /v1//a? /v1//a?"},
		{
			"/w/*",
			"/w/f('a')!*",
			"/w/f('a')!* /v1/w/f('a')!* /v1/w/f('a')!* /f('a')!* /f('a')!* /v1/f('a')!* /v1/f('a')!*",
		},
		{
			"/w/*",
			"/w/%28%c3%a9%2f",
			"/w/%28%c3%a9%2f /v1/w/%28%c3%a9%2f /v1/w/%28%c3%a9%2f /%28%c3%a9%2f /%28%c3%a9%2f /v1/%28%c3%a9%2f /v1/%28%c3%a9%2f",
		},
		{"/w/*", "/w/a/../b", "/w/b /v1/w/b /v1/w/b /b /b /v1/b /v1/b"},
		{"/w/*", "/w/a/../../w/b", "/w/b /v1/w/b /v1/w/b /b /b /v1/b /v1/b"},
		{
			"/w/*",
			"/w/%2Fa%20b",
			"/w/%2Fa%20b /v1/w/%2Fa%20b /v1/w/%2Fa%20b /%2Fa%20b /%2Fa%20b /v1/%2Fa%20b /v1/%2Fa%20b",
		},
		{"/w/*", "/w/a%3Fb", "/w/a%3Fb /v1/w/a%3Fb /v1/w/a%3Fb /a%3Fb /a%3Fb /v1/a%3Fb /v1/a%3Fb"},
		{
			"/w/*",
			"/w/%252e%252e/b",
			"/w/%252e%252e/b /v1/w/%252e%252e/b /v1/w/%252e%252e/b /%252e%252e/b /%252e%252e/b /v1/%252e%252e/b /v1/%252e%252e/b",
		},
		{"/w/*", "/w/%2e%2e/w/b", "/w/b /v1/w/b /v1/w/b /b /b /v1/b /v1/b"},
		{"/w/*", "/w/%C3%A9", "/w/%C3%A9 /v1/w/%C3%A9 /v1/w/%C3%A9 /%C3%A9 /%C3%A9 /v1/%C3%A9 /v1/%C3%A9"},
		{"/i/{id}", "/i/42", "/i/42 /v1/i/42 /v1/i/42 / / /v1 /v1/"},
		{"/i/{id}", "/i/a%2Fb", "/i/a%2Fb /v1/i/a%2Fb /v1/i/a%2Fb / / /v1 /v1/"},
		{"/i/{id}/x", "/i/42/x", "/i/42/x /v1/i/42/x /v1/i/42/x / / /v1 /v1/"},
		{"/n/{id:[0-9]+}", "/n/12", "/n/12 /v1/n/12 /v1/n/12 / / /v1 /v1/"},
		{"/d/{a}-{b}", "/d/10-2020", "/d/10-2020 /v1/d/10-2020 /v1/d/10-2020 / / /v1 /v1/"},
		{
			"/m/{id}/*",
			"/m/7/rest/of",
			"/m/7/rest/of /v1/m/7/rest/of /v1/m/7/rest/of /rest/of /rest/of /v1/rest/of /v1/rest/of",
		},
		{"/m/{id}/*", "/m/7/", "/m/7/ /v1/m/7/ /v1/m/7/ / / /v1 /v1/"},
		{"/deep/a/b/*", "/deep/a/b/c/d", "/deep/a/b/c/d /v1/deep/a/b/c/d /v1/deep/a/b/c/d /c/d /c/d /v1/c/d /v1/c/d"},
	}

	for _, tt := range tests {
		t.Run(tt.pattern+" "+tt.request, func(t *testing.T) {
			var got []string
			for i, path := range services {
				got = append(got, upstreamURL(t, &resource.Route{
					Paths: []string{tt.pattern}, Methods: []string{"GET"}, StripPath: i >= 3,
				}, resource.Service{URLs: []string{"http://up" + path}}, tt.request))
			}
			if diff := cmp.Diff(strings.Fields(tt.want), got); diff != "" {
				t.Errorf("URLs (-want +got):\n%s", diff)
			}
		})
	}
}

// upstreamURL is upstreamURI for one route and its service.
func upstreamURL(t *testing.T, route *resource.Route, svc resource.Service, request string) string {
	t.Helper()
	return upstreamURI(t, testNamespace(t, svc, route), request)
}

func TestUpstreamQuery(t *testing.T) {
	tests := map[string]struct {
		service string
		drop    bool
		request string
		want    string
	}{
		"the client's":            {service: "http://up/v1", request: "/p?a=1;b&c=%zz", want: "/v1/p?a=1;b&c=%zz"},
		"the service's":           {service: "http://up/v1?x=1", request: "/p", want: "/v1/p?x=1"},
		"both":                    {service: "http://up/v1?x=1", request: "/p?a=2", want: "/v1/p?x=1&a=2"},
		"the client's is dropped": {service: "http://up/v1?x=1", drop: true, request: "/p?a=2", want: "/v1/p?x=1"},
		"an empty one":            {service: "http://up/v1", request: "/p?", want: "/v1/p?"},
		"an empty one is dropped": {service: "http://up/v1", drop: true, request: "/p?", want: "/v1/p"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			route := &resource.Route{Paths: []string{"/p"}, Methods: []string{"GET"}}
			got := upstreamURL(
				t, route, resource.Service{URLs: []string{tt.service}, DisableQueryParams: tt.drop}, tt.request,
			)
			if got != tt.want {
				t.Errorf("URL = %s, want %s", got, tt.want)
			}
		})
	}
}

func TestRewrite(t *testing.T) {
	n := namespaceOf(
		t,
		"route u * /u/{id}/*,/ü/x/{other}/{id}/* =/v2/{id}/{*}; route f * /f/{name}.pdf =/é/{name}; route a * /a* =/x/{*}; route j * /j* =/x{*};"+
			"route fixed * /fixed =/; route s * /s* strip; route guarded * /a/secret login",
	)

	for target, want := range map[string]string{
		"/u/7/a/b?q=%20&r": "/v2/7/a/b?q=%20&r", "/u/%37%2f/%41%2F%25": "/v2/%37%2f/%41%2F%25", "/u/7/": "/v2/7/",
		"/u/7//a":             "/v2/7//a",
		"/%C3%BC/x/%2525/7/a": "/v2/7/a", "/u/7/a/../b": "/v2/7/b", "/f/a.b.pdf": "/%C3%A9/a.b", "/fixed?a": "/?a",
		"/a": "/x/", "/a/b": "/x/b", "/ab": "/x/b", "/j/b": "/x/b", "/jb": "/xb", "/s/b": "/b", "/sb": "/b", "/s": "/",
		"/s//b":     "//b",
		"/f/...pdf": "400", "/a../x": "400", "/u/..%2F/x": "400", "/u/7/..%5Cx": "400", "/u/..;/x": "400",
		"/asecret": "400",
	} {
		if got := upstreamURI(t, n, target); got != want {
			t.Errorf("%s: got %s, want %s", target, got, want)
		}
	}
}

// A template that repeats its pattern changes no byte, and no value leads out of the template's prefix.
func TestRewriteKeepsBytes(t *testing.T) {
	n := namespaceOf(t, "route r * /p/{a}-{b}/* =/p/{a}-{b}/{*}")
	rnd, parts := seedtest.Rand(1, 2), strings.Fields("a - . .. / ; %2F %2f %25 %252F %2D %41 %C3%BC %FF %5C %2e")
	passed := 0
	for range 3000 {
		target := "/p/"
		for _, separator := range []string{"-", "/", ""} {
			for range 1 + rnd.IntN(3) {
				target += parts[rnd.IntN(len(parts))]
			}
			target += separator
		}

		got := upstreamURI(t, n, target)
		if got[0] != '/' {
			continue
		}
		passed++
		decoded, _ := url.PathUnescape(got)

		// The hyphen between the parameters is the template's, however the client has written it.
		plain := strings.NewReplacer("%2D", "-").Replace
		if plain(got) != plain(urlpath.Clean(target)) ||
			strings.Contains(strings.ReplaceAll(decoded, `\`, "/")+"/", "/../") {
			t.Fatalf("%s becomes %s", target, got)
		}
	}
	if passed < 1000 {
		t.Errorf("only %d paths were accepted", passed)
	}
}

// The guards and literalPaths of a service count for its routes, also after only the service has changed.
func TestServiceAffectsMatching(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges("service t; route open * /* >s; route admin * /admin/* >t")...)
	literal := change.Change{
		Object: &resource.Service{Name: "s", Namespace: "default", URLs: []string{"http://a"}, LiteralPaths: true},
	}

	for _, step := range []struct {
		change []change.Change
		path   string
		want   string
	}{
		{nil, "//admin/x", "//admin/x"},
		{gatewaytest.ParseChanges("service t login"), "//admin/x", "400"},
		{[]change.Change{literal}, "//admin/x", "//admin/x"},
		{gatewaytest.ParseChanges("service s"), "//admin/x", "400"},
		{gatewaytest.ParseChanges("service t"), "//admin/x", "//admin/x"},
	} {
		if step.change != nil {
			gatewaytest.Apply(t, w, step.change...)
		}
		if got := upstreamURI(t, g.Table().Namespaces["default"], step.path); got != step.want {
			t.Errorf("%s: got %s, want %s", step.path, got, step.want)
		}
	}
}
