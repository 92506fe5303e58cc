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

// Patterns match as in chi, which the original DGate used.
func TestMatch(t *testing.T) {
	rt := testRouter(
		t,
		&resource.Route{Name: "root", Paths: []string{"/"}, Methods: []string{"GET"}},
		&resource.Route{Name: "plain", Paths: []string{"/p", "/q/"}, Methods: []string{"GET", "POST"}},
		&resource.Route{Name: "wild", Paths: []string{"/w/*"}, Methods: []string{"*"}},
		&resource.Route{Name: "param", Paths: []string{"/i/{id}", "/i/{id}/x"}, Methods: []string{"GET"}},
		&resource.Route{Name: "digits", Paths: []string{"/n/{id:[0-9]+}"}, Methods: []string{"GET"}},
		&resource.Route{Name: "two", Paths: []string{"/d/{a}-{b}"}, Methods: []string{"GET"}},
		&resource.Route{Name: "rest", Paths: []string{"/m/{id}/*"}, Methods: []string{"GET"}},
		&resource.Route{Name: "any", Paths: []string{"/o/{id}"}, Methods: []string{"GET"}},
		&resource.Route{Name: "static", Paths: []string{"/o/static"}, Methods: []string{"GET"}},
		&resource.Route{Name: "regexp", Paths: []string{"/o/{id:[0-9]+}"}, Methods: []string{"GET"}},
		&resource.Route{Name: "below", Paths: []string{"/o/*"}, Methods: []string{"GET"}},
		&resource.Route{Name: "span", Paths: []string{"/f/{id:.+}"}, Methods: []string{"GET"}},
		&resource.Route{Name: "post", Paths: []string{"/a/b"}, Methods: []string{"POST"}},
		&resource.Route{Name: "put", Paths: []string{"/*"}, Methods: []string{"PUT"}},
	)

	tests := map[string]struct {
		method, path string
		want         string // route, or status with the methods allowed
	}{
		"the root":                          {path: "/", want: "root"},
		"exact":                             {path: "/p", want: "plain"},
		"a slash more":                      {path: "/p/", want: "405 PUT"},
		"deeper":                            {path: "/p/extra", want: "405 PUT"},
		"two slashes first":                 {path: "//p", want: "405 PUT"},
		"a slash missing":                   {path: "/q", want: "405 PUT"},
		"with its slash":                    {path: "/q/", want: "plain"},
		"wildcard of nothing":               {path: "/w/", want: "wild"},
		"wildcard of much":                  {path: "/w/a/b/c", want: "wild"},
		"wildcard needs its slash":          {path: "/w", want: "405 PUT"},
		"dots inside of the wildcard":       {path: "/w/a/../b", want: "wild"},
		"dots out of the wildcard":          {path: "/w/../p", want: "400"},
		"escaped dots out of the wildcard":  {path: "/w/%2e%2E/p", want: "400"},
		"dots that were escaped twice":      {path: "/w/%252e%252e/p", want: "wild"},
		"dots within a name":                {path: "/w/..a/b..", want: "wild"},
		"parameter":                         {path: "/i/42", want: "param"},
		"parameter needs a character":       {path: "/i/", want: "405 PUT"},
		"parameter without slash":           {path: "/i/42/", want: "405 PUT"},
		"parameter with more":               {path: "/i/42/x", want: "param"},
		"parameter with an escaped slash":   {path: "/i/a%2Fb", want: "param"},
		"digits":                            {path: "/n/12", want: "digits"},
		"no digits":                         {path: "/n/ab", want: "405 PUT"},
		"two parameters":                    {path: "/d/10-20-20", want: "two"},
		"rest needs a slash":                {path: "/m/7", want: "405 PUT"},
		"rest":                              {path: "/m/7/", want: "rest"},
		"static before regexp":              {path: "/o/static", want: "static"},
		"regexp before parameter":           {path: "/o/77", want: "regexp"},
		"parameter before wildcard":         {path: "/o/other", want: "any"},
		"wildcard last":                     {path: "/o/other/more", want: "below"},
		"regexp does not span a slash":      {path: "/f/a/b", want: "405 PUT"},
		"case counts":                       {path: "/P", want: "405 PUT"},
		"HEAD is answered by GET":           {method: "HEAD", path: "/p", want: "plain"},
		"HEAD is not answered by POST":      {method: "HEAD", path: "/a/b", want: "405 POST PUT"},
		"OPTIONS is not implied":            {method: "OPTIONS", path: "/p", want: "405 GET HEAD POST PUT"},
		"star is every method":              {method: "TRACE", path: "/w/x", want: "wild"},
		"an unknown method":                 {method: "FOO", path: "/p", want: "405 GET HEAD POST PUT"},
		"an unknown method on a star":       {method: "FOO", path: "/w/x", want: "wild"},
		"the method is part of the tree":    {method: "PUT", path: "/a/b", want: "put"},
		"the star of OPTIONS is not a path": {method: "OPTIONS", path: "*", want: "404"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got := ""
			m, err := rt.Match(gatewaytest.Request(t, cmp.Or(tt.method, "GET"), tt.path), nil)
			var se *httpmsg.StatusError
			switch {
			case err == nil:
				got = m.Route.Resource.Name
			case errors.As(err, &se):
				got = strings.TrimSpace(fmt.Sprint(se.Status, " ", strings.Join(se.Allow, " ")))
			default:
				t.Fatal(err)
			}
			if got != tt.want {
				t.Errorf("%s: %s, want %s (%v)", tt.path, got, tt.want, err)
			}
		})
	}
}

// However patterns and requests are written, they are compared in one form.
func TestMatchSpellings(t *testing.T) {
	patterns := []string{
		"/über/{id}", "/my files/*", "/%61%62", "/caf%c3%a9", "/x%2Fy", "/x/{a}/50%25/{b}", "/sum(%2A)", "/a%7Bb%7D",
		"/{id:[0-9]+%}",
	}

	var routes []*resource.Route
	for _, pattern := range patterns {
		routes = append(routes, &resource.Route{Paths: []string{pattern}, Methods: []string{"GET"}})
	}
	rt := testRouter(t, routes...)

	for target, want := range map[string]string{
		"/über/1": "/über/{id}", "/%C3%BCber/1": "/über/{id}", "/%c3%bcber/a(1)": "/über/{id}",
		"/my%20files/report(1).pdf": "/my files/*", "/my%20file%73/": "/my files/*",
		"/ab": "/%61%62", "/a%62": "/%61%62", "/caf%C3%A9": "/caf%c3%a9",
		"/x%2fy": "/x%2Fy", "/x/y": "", "/x%252Fy": "",
		"/x/1/50%25/2": "/x/{a}/50%25/{b}", "/sum(*)": "/sum(%2A)", "/sum%28%2a%29": "/sum(%2A)",
		"/a%7bb}": "/a%7Bb%7D",
		"/50%25":  "/{id:[0-9]+%}",
	} {
		got := ""
		if m, err := rt.Match(gatewaytest.Request(t, "GET", target), nil); err == nil {
			got = m.Route.Resource.Paths[0]
		}
		if got != want {
			t.Errorf("%s matches %q, want %q", target, got, want)
		}
	}
}

// testRoutes prepares routes, which get names if they have none.
func testRoutes(t testing.TB, routes ...*resource.Route) map[string]*Route {
	t.Helper()
	all := map[string]*Route{}
	for i, r := range routes {
		r.Name, r.Namespace = cmp.Or(r.Name, fmt.Sprintf("r%d", i)), "default"
		var err error
		if all[r.Name], err = NewRoute(r, r.Steps(), false); errors.Join(err, r.Validate()) != nil {
			t.Fatalf("route %s: %v", r.Name, errors.Join(err, r.Validate()))
		}
	}
	return all
}

func testRouter(t testing.TB, routes ...*resource.Route) *Router {
	t.Helper()
	return New(testRoutes(t, routes...), nil, nil)
}
