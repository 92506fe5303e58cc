package router

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// applicationRoutes compiles the routes of [gatewaytest.ParseChanges]. The name of a service is that of an application,
// followed by its base path with hyphens for slashes. The default is the service app.
func applicationRoutes(t testing.TB, text string) map[string]*Route {
	t.Helper()
	var resources []*resource.Route
	for _, c := range gatewaytest.ParseChanges(text) {
		route := c.Object.(*resource.Route)
		if route.Service == "" {
			route.Service = "app"
		}
		resources = append(resources, route)
	}

	routes := testRoutes(t, resources...)
	for _, route := range routes {
		application, basePath, hasBasePath := strings.Cut(route.Resource.Service, "-")
		if hasBasePath {
			basePath = "/" + strings.ReplaceAll(basePath, "-", "/")
		}
		route.Destinations = []resource.Destination{{Application: application, BasePath: basePath}}
	}
	return routes
}

// bypassesOf lists the routes whose guards a request must pass, each with its path there, or returns "open".
func bypassesOf(t *testing.T, rt *Router, request string) string {
	t.Helper()
	m, _, result := send(t, rt, request)
	if m.Route == nil {
		return result
	}
	if m.Ambiguity == nil {
		return "open"
	}

	var found []string
	for _, bypass := range m.Ambiguity.Bypasses {
		found = append(found, bypass.Route.Resource.Name+" "+bypass.Path)
	}
	return strings.Join(found, ", ")
}

func TestBypasses(t *testing.T) {
	const admin = "route admin * /admin/* login; "
	tests := map[string]struct {
		routes string
		want   map[string]string // by request
	}{
		"the open route has hosts": {
			routes: admin + "route site * /* @www.io",
			want: map[string]string{
				"GET www.io/admin/x": "admin /admin/x", "GET www.io/Admin/x": "admin /admin/x",
				"GET www.io/admin": "admin /admin/", "GET www.io/admin%2Fx": "admin /admin/x",
				"GET www.io//admin/x": "admin /admin/x", "GET www.io/admin;v=1/x": "admin /admin/x",
				"GET www.io/a/../admin/x": "admin /admin/x", "GET www.io/a/..%2Fadmin/x": "400",
				"GET www.io/": "open", "GET www.io/administrator": "open", "GET www.io/a/admin/x": "open",
			},
		},
		"the guarded route has hosts": {
			routes: "route a * /admin/* @a.io login; route b * /admin/* @b.io address; route site * /*; " +
				"route files * /files/* strip",
			want: map[string]string{
				"GET c.io/admin/x": "a /admin/x", "GET b.io/files/admin/x": "b /admin/x", "GET c.io/x": "open",
			},
		},
		"both have hosts": {
			routes: "route admin * /admin/* @*.a.io login; route site * /* @www.a.io,b.io",
			want:   map[string]string{"GET www.a.io/admin/x": "admin /admin/x", "GET b.io/admin/x": "open"},
		},
		"the open route changes the path": {
			routes: admin + "route files * /files/* strip; route v * /v/{a}/* =/{a}/{*}; " +
				"route ops * /ops/* >app-admin strip; route health * /health =/admin/health; " +
				"route docs * /docs/* >app-docs strip; route user * /u/{id} =/admin/users/{id}",
			want: map[string]string{
				"GET /files/admin/x": "admin /admin/x", "GET /files/x": "open", "GET /files//admin/x": "admin /admin/x",
				"GET /v/admin/x": "admin /admin/x", "GET /v/a/x": "open", "GET /docs/admin/x": "open",
				"GET /ops/x": "open", "GET /health": "open", "GET /u/7": "open", // these name the guarded paths
			},
		},
		"the guarded route changes the path": {
			routes: "route ops * /ops/* >app-admin strip login; route keys * /k/{id:[0-9]+} =/users/{id}/keys login; " +
				"route edit * /e/* =/wiki/{*}/edit login; route api * /api/* strip login; route site * /*",
			want: map[string]string{
				"GET /admin/x": "ops /ops/x", "GET /admin": "ops /ops/", "GET /users/7/keys": "keys /k/7",
				"GET /users/x/keys": "open", "GET /wiki/a/b/edit": "edit /e/a/b/", "GET /wiki/a": "open",
				"GET /x": "open",
			},
		},
		"another application": {
			routes: admin + "route site * /* @www.io >blog",
			want:   map[string]string{"GET www.io/admin/x": "open"},
		},
		"the open route lists the path": {
			routes: admin + "route site * /*,/admin/* @www.io; route part * /*,/admin/help @help.io",
			want: map[string]string{
				"GET www.io/admin/x": "open", "GET www.io/Admin": "open",
				"GET help.io/admin/help": "open", "GET help.io/admin/x": "admin /admin/x",
			},
		},
		"a reading leaves the listed path": {
			routes: "route user * /users/{id} login; route avatar * /a/{id} =/users/{id}/avatar",
			want:   map[string]string{"GET /a/7": "open", "GET /a/7;": "user /users/7"},
		},
		"exceptions": {
			routes: admin + "route site * /* @www.io; route login * /admin/login; route ops * /admin/ops @ops.io; " +
				"route moved * /admin/blog >blog; route assets * /admin/assets/* strip",
			want: map[string]string{
				"GET www.io/admin/login": "open", "GET www.io/admin/ops": "admin /admin/ops",
				"GET www.io/admin/blog": "admin /admin/blog", "GET www.io/admin/assets/x": "admin /admin/assets/x",
			},
		},
		"methods and conditions": {
			routes: "route read GET /r/* login; route beta * /b/* ?header('B') login; " +
				"route deep * /p/* ?{path}.startsWith('/p/deep/') login; route files * /files/* strip",
			want: map[string]string{
				"GET /files/r/x": "read /r/x", "HEAD /files/r/x": "read /r/x", "get /files/r/x": "read /r/x",
				"POST /files/r/x": "open", "GET /files/b/x B": "beta /b/x", "GET /files/b/x": "open",
				"GET /files/p/deep/x": "deep /p/deep/x", "GET /files/p/Deep/x": "deep /p/Deep/x",
				"GET /files/p/x": "open",
			},
		},
		"the guards of the open route": {
			routes: admin + "route office * /* @office.io address; route partly * /* @www.io blocklist; " +
				"route hooked * /* @app.io +m",
			want: map[string]string{
				"GET office.io/admin/x": "open", "GET www.io/admin/x": "admin /admin/x",
				"GET app.io/admin/x": "admin /admin/x",
			},
		},
		"nested guards": {
			routes: admin + "route root * /admin/root/* address; route weak * /admin/weak/* blocklist; " +
				"route site * /* @www.io",
			want: map[string]string{
				"GET www.io/admin/root/x": "root /admin/root/x",
				"GET www.io/admin/Root/x": "root /admin/root/x, admin /admin/Root/x",
				"GET www.io/admin/weak/x": "weak /admin/weak/x, admin /admin/weak/x",
			},
		},
		"a condition singles out paths": {
			routes: `route all * /* {"login":{},"when":"path('/admin/*','*.php','/u/*/keys','*/git/*')"}; ` +
				"route site * /* @www.io; route files * /files/* strip; route ops * /*,/admin/* @ops.io; " +
				"route login * /admin/login",
			want: map[string]string{
				"GET www.io/admin/x": "all /admin/x", "GET /files/Admin": "all /admin/",
				"GET /files/a/b.php": "all /a/b.php", "GET /files/u/7/keys": "all /u/7/keys",
				"GET /files/git/x": "all /git/x", "GET /files/a/b/git/x": "all /a/b/git/x",
				"GET www.io/x": "open", "GET ops.io/admin/x": "open", "GET www.io/admin/login": "open",
			},
		},
		"a condition on a route that strips": {
			routes: `route api * /api/* strip {"login":{},"when":"{path}.startsWith('/api/admin/')"}; route site * /*`,
			want:   map[string]string{"GET /admin/x": "api /api/admin/x", "GET /x": "open"},
		},
		"a condition exempts paths": {
			routes: `route all * /* {"login":{},"when":"!path('/public/*')&&{path}!='/up'"}; route site * /* @www.io`,
			want:   map[string]string{"GET www.io/public/x": "open", "GET www.io/up": "open", "GET www.io/x": "open"},
		},
		"guarded aliases of one page": {
			routes: "route admin * /admin,/admin/* strip login; route spa * /app/* =/index.html login; " +
				"route probe * /internal/health =/health login; route metrics * /metrics login; " +
				"route stats * /stats =/stats login; route site * /* @www.io",
			want: map[string]string{
				"GET www.io/": "open", "GET www.io/index.html": "open", "GET www.io/health": "open",
				"GET www.io/metrics": "metrics /metrics", "GET www.io/stats": "stats /stats",
			},
		},
		"steps that guard no path": {
			routes: `route hook * /hook +m; route step * /step {"module":"m"}; route other * /other opaque; ` +
				"route checked * /checked/* check; route site * /* @www.io",
			want: map[string]string{
				"GET www.io/hook": "open", "GET www.io/step": "open", "GET www.io/other": "open",
				"GET www.io/checked/x": "open",
			},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			rt := New(applicationRoutes(t, tt.routes), nil, nil)
			for request, want := range tt.want {
				if got := bypassesOf(t, rt, request); got != want {
					t.Errorf("%s: got %q, want %q", request, got, want)
				}
			}
		})
	}
}

// The index follows each change, and leaves the previous routers as they were.
func TestBypassesFollowChanges(t *testing.T) {
	versions := []struct{ admin, want string }{
		{"route admin * /admin/*", "open"},
		{"route admin * /admin/*,/other @a.io login", "admin /admin/x"},
		{"route admin * /admin/* >blog login", "open"},
		{"route admin * /ops/* >app-admin strip login", "admin /ops/x"},
		{"route admin * /admin/*", "open"},
	}

	var routers []*Router
	var rt *Router
	var before map[string]*Route
	files := applicationRoutes(t, "route files * /files/* strip")
	for _, version := range versions {
		routes := applicationRoutes(t, version.admin)
		maps.Copy(routes, files)
		rt = New(routes, before, rt)
		before = routes
		routers = append(routers, rt)
	}

	for i, version := range versions {
		if got := bypassesOf(t, routers[i], "GET /files/admin/x"); got != version.want {
			t.Errorf("with %s: got %q, want %q", version.admin, got, version.want)
		}
	}
	if len(rt.guardedPaths.byApplication) > 0 || rt.guardedPaths.indirect != 0 {
		t.Errorf("the index is %+v, want it empty", rt.guardedPaths)
	}
}

func TestOpenPathsOfGuardedApplicationsAllocateNothing(t *testing.T) {
	rt := New(applicationRoutes(t, "route admin * /admin/* login; route site * /* @www.io"), nil, nil)
	s := rt.searchForProbe(Probe{Host: "www.io"}) // the race detector empties pools at random
	m := Match{Route: s.lookup("GET", "/about").Route, Path: "/about"}
	if allocs := testing.AllocsPerRun(100, func() { _ = s.checkBypasses(&m, "GET") }); allocs > 0 {
		t.Errorf("got %v allocations, want none", allocs)
	}
}

// BenchmarkGuardedTenants indexes 10,000 guarded routes that differ only in their hosts, and changes one of them.
func BenchmarkGuardedTenants(b *testing.B) {
	var text strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&text, "route t%d * /admin/* @t%[1]d.io login;", i)
	}
	routes := applicationRoutes(b, text.String())
	changed := maps.Clone(routes)
	maps.Copy(changed, applicationRoutes(b, "route t0 * /ops/* @t0.io login"))

	b.Run("all", func(b *testing.B) {
		for b.Loop() {
			New(routes, nil, nil)
		}
	})
	b.Run("one", func(b *testing.B) {
		rt := New(routes, nil, nil)
		for b.Loop() {
			New(changed, routes, rt)
		}
	})
}
