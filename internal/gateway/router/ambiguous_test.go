package router

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// guardedRoutes makes routes from lines of the form "name method pattern [strip] [key] [admin] [identify]
// [check] [body] [module] [public] [>service]". If one is public, all are under denyByDefault.
func guardedRoutes(t *testing.T, lines ...string) map[string]*Route {
	t.Helper()
	var routes []*resource.Route
	deny := false
	for _, line := range lines {
		words := strings.Fields(line)
		r := &resource.Route{Name: words[0], Methods: words[1:2], Paths: words[2:3], Service: "s"}
		for _, word := range words[3:] {
			switch word {
			case "strip":
				r.StripPath = true
			case "key":
				r.Use = []byte(`[{"key-auth":{}}]`)
			case "identify":
				r.Use = []byte(`[{"identify":{}}]`)
			case "body":
				r.Use = []byte(`[{"caddy":"request_body"}]`)
			case "module":
				r.Modules = []string{"m"}
			case "check":
				r.Use = []byte(`[{"check":{}}]`)
			case "public":
				r.Public, deny = true, true
			case ">t", ">":
				r.Service = word[1:]
			case "admin":
				r.Use = []byte(`[{"key-auth":{"tags":["admin"]}}]`)
			}
		}

		routes = append(routes, r)
	}

	all := map[string]*Route{}
	for _, r := range routes {
		var err error
		if all[r.Name], err = NewRoute(r, r.Steps(), deny); err != nil {
			t.Fatal(err)
		}
	}

	return all
}

// routeOrStatus matches a request such as "/path" or "HEAD/path".
func routeOrStatus(t *testing.T, n *Router, request string) string {
	t.Helper()
	method, path, _ := strings.Cut(request, "/")
	m, err := n.Match(gatewaytest.Request(t, cmp.Or(method, "GET"), "/"+path), nil)
	if se, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		return fmt.Sprint(se.Status)
	}
	if m.Ambiguity != nil {
		return fmt.Sprint(m.Ambiguity.Err.Status) // for a guest
	}
	return m.Route.Resource.Name
}

func TestAmbiguousPaths(t *testing.T) {
	const tangled = "/a//b%2F..%2F/c%5C..%5C/d/..;/e/..%3B//f%2F%2F..%5C%5C../g"
	tests := map[string]struct {
		literal bool
		routes  []string
		want    map[string]string // result -> requests
	}{
		"guarded part of a public site": {
			routes: []string{"open * /*", "admin GET /admin/* key", "login GET /admin/login"},
			want: map[string]string{
				"400": `//admin/x ///admin//x /admin%2Fx /%2fadmin/x /a/..%2Fadmin/x /a%2F%2e%2E%2Fadmin/x /.%2Fadmin/x /admin\x
					/a/..%5cadmin/x /a/..;/admin/x /a/%2e.;v=1/admin;w/x /a/..%3B/admin/x /a//..%2Fadmin/x /a%2Fb/..%5Cadmin/x
					/admin/..%2Fx /a/..%2Fb /a/..%2FAdmin //host/admin/x /a/..//admin/x HEAD//admin/x get/admin/x ` +
					tangled + " /Admin/x /ADM%C4%B0N/x /Admin /admin;v=1/x /;/admin/x //ADMIN;x HEAD/Admin/x /ADMIN/LOGIN",
				"302":   "/admin HEAD/admin",
				"open":  "/ /a//b /a%2Fb /a/...%2F..b /a;.. /a;b /A/ /administrator /a/admin/x /admin%252Fx POST//admin/x //admin/login HEAD/admin/login",
				"admin": "/admin/x /admin//x /%61dmin/X/ HEAD/admin/x",
				"login": "/admin/login",
			},
		},
		"public part of a guarded site": {
			routes: []string{"site * /* key", "health GET /health", "files GET /Files/*"},
			want: map[string]string{
				"health": "/health",
				"files":  "/Files/ /Files/A/ /Files//a /Files/a%2Fb /Files/a;b",
				"site":   "/health/ /HEALTH //health HEAD/health",
				"400":    `/Files/..%2Fx /Files/..\x /Files/..;/x`,
			},
		},
		"letter case and slashes of patterns": {
			routes: []string{
				"open * /*", "a * /Users/{id}/Keys key", "b * /dir/ key", "c * /r/{n}.pdf key",
				"d * /o/{id:[A-F]+} key", "e * /über key",
			},
			want: map[string]string{
				"400":  "/users/7/keys /Users/7/Keys/ /dir /r/a.b.PDF /r/a.pdf/ /r/a.pdf;.png /r/a.pdf;/x /o/ab /%C3%9Cber",
				"open": "/users/7 /dir/x /r/a.png /o/xy",
			},
		},
		"list beside its items": {
			routes: []string{"list * /a", "item * /a/* key", "closed * /b key", "below * /b/*"},
			want:   map[string]string{"list": "/a", "400": "/b/", "below": "/b/c"},
		},
		"twins": {
			routes: []string{
				"a * /a/{id} check", "a2 * /A/{n}/", "b * /b key", "b2 * /b/", "c * /c/* check", "c2 * /C/*",
			},
			want: map[string]string{"a": "/a/1", "a2": "/A/1/", "400": "/b/ /C/x"},
		},
		"public part of a service": {
			routes: []string{
				"user * /users/{id} public", "posts * /users/{id}/posts public", "keys * /users/{id}/keys public >t",
				"bio * /users/{id}/bio/* public strip", "local * /local/{id} public >",
			},
			want: map[string]string{
				"user":  "/users/1 /users/1%2Fposts",
				"400":   "/users/1%2Fsecret /users/1%2Fkeys /users/1%2Fbio%2Fx",
				"local": "/local/a%2Fb",
			},
		},
		"options of guards": {
			routes: []string{"site * /* key", "same * /same/* key", "admin * /admin/* admin"},
			want:   map[string]string{"site": "//same/x /SAME/x", "400": "//admin/x"},
		},
		"identity headers without a guard": {
			routes: []string{"open * /*", "shop GET /shop/* identify", "cart GET /shop/cart identify"},
			want: map[string]string{
				"400": "//shop/x /Shop/x", "shop": "HEAD/shop/x /shop//cart",
			},
		},
		"HEAD on the same pattern": {
			routes: []string{"head HEAD /a/*", "get GET /a/* key"},
			want:   map[string]string{"head": "HEAD/a/x HEAD/a//X/"},
		},
		"stripPath": {
			routes: []string{"api * /api/* strip", "a * /api/admin/* key", "v * /v* strip", "b * /v/admin/* key"},
			want: map[string]string{
				"400": "/api//admin/x /api/..%2Fadmin/x /api/..%2F..%2Fadmin/x /vadmin/x /v../admin/x /v..%2Fx",
				"api": "/api/a//b", "v": "/v /vx /v/x",
			},
		},
		"no/guards": {
			routes: []string{"open * /*", "admin GET /admin/*"},
			want: map[string]string{
				"open": "//admin/x /Admin/x HEAD/admin/x", "400": "/..%2Fx /a/.;/b /a%5c%2E%2e " + tangled,
			},
		},
		"literalPaths": {
			literal: true, routes: []string{"open * /*", "admin GET /admin/* key"},
			want: map[string]string{
				"open": "//admin/x /Admin/x /admin " + tangled, "400": "get/admin/x /a/../admin/x",
			},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			routes := guardedRoutes(t, tt.routes...)
			for _, r := range routes {
				r.LiteralPaths = tt.literal
			}

			rt := New(routes, nil, nil)
			for want, requests := range tt.want {
				for request := range strings.FieldsSeq(requests) {
					if got := routeOrStatus(t, rt, request); got != want {
						t.Errorf("%s: %s, want %s", request, got, want)
					}
				}
			}
		})
	}
}

// Guards that a route gains or loses apply at once, and leave the previous table as it was.
func TestAmbiguityFollowsChanges(t *testing.T) {
	var versions []*Router
	var n *Router
	var before map[string]*Route
	for _, guard := range []string{"", "key", ""} {
		routes := guardedRoutes(t, "open * /*", "admin * /admin/* "+guard)
		n, before = New(routes, before, n), routes
		versions = append(versions, n)
	}

	for i, want := range []string{"open", "400", "open"} {
		if got := routeOrStatus(t, versions[i], "//Admin/x"); got != want {
			t.Errorf("version %d: %s, want %s", i, got, want)
		}
	}
	if len(n.guards) > 0 {
		t.Errorf("got the guards %v, want none", n.guards)
	}
}

func TestOrdinaryPathsAllocateNothing(t *testing.T) {
	rt := New(guardedRoutes(t, "open * /*", "admin * /admin/* key", "pdf * /r/{name}.pdf key"), nil, nil)
	b := rt.searchForProbe(Probe{}) // the race detector empties pools at random
	for _, path := range []string{"/", "/Users/AbC/", "/admin/x", "/r/a.b.pdf", "/r/A.b.png"} {
		if allocs := testing.AllocsPerRun(100, func() {
			c := b.lookup("GET", path)
			if err := b.checkAmbiguity(&Match{Route: c.Route, Path: path}, c, "GET", path); err != nil {
				t.Fatal(err)
			}
		}); allocs > 0 {
			t.Errorf("%s: %v allocations", path, allocs)
		}
	}
}
