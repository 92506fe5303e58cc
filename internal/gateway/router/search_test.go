package router

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// testConditions evaluates header('Name'), method('NAME'), {path}.startsWith('/prefix'), {path.id}.contains('value'),
// a {vars.zone} that is unset, their negations with !, and fails for anything else.
type testConditions struct{}

func (testConditions) Holds(route *Route, r *http.Request, as Reading) (holds bool, repeats int, _ error) {
	when, negated := strings.CutPrefix(route.Resource.When, "!")
	name, arg, _ := strings.Cut(strings.TrimSuffix(when, "')"), "('")
	switch name {
	case "header":
		holds = r.Header.Get(arg) != ""
	case "method":
		holds = cmp.Or(as.Method, r.Method) == arg
	case "{path}.startsWith":
		holds = strings.HasPrefix(cmp.Or(as.Path, r.URL.Path), arg)
	case "{vars.zone}.contains":
		holds = false
	case "{path.id}.contains":
		holds = strings.Contains(as.Params[0].Value, arg)
	default:
		return false, 0, errors.New("broken")
	}

	return holds != negated, 0, nil
}

// routesOf compiles the routes of parseChanges.
func routesOf(t *testing.T, text string) *Router {
	t.Helper()
	var routes []*resource.Route
	for _, c := range gatewaytest.ParseChanges(text) {
		routes = append(routes, c.Object.(*resource.Route))
	}
	return testRouter(t, routes...)
}

// send matches a request such as "GET a.io/path Name=value".
func send(t *testing.T, n *Router, request string) (Match, *http.Request, string) {
	t.Helper()
	words := strings.Fields(request)
	host, path, _ := strings.Cut(words[1], "/")
	r := gatewaytest.Request(t, words[0], "/"+path)
	r.Host = host
	for _, header := range words[2:] {
		name, value, _ := strings.Cut(header, "=")
		r.Header.Set(name, cmp.Or(value, "1"))
	}

	m, err := n.Match(r, testConditions{})
	if se, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		return m, r, strings.TrimSpace(fmt.Sprint(se.Status, " ", strings.Join(se.Allow, ",")))
	}
	return m, r, m.Route.Resource.Name
}

func TestHostsAndConditions(t *testing.T) {
	const preflight = " Origin Access-Control-Request-Method=POST"
	for name, tt := range map[string]struct {
		routes string
		want   map[string]string
	}{
		"the host comes before the path": {
			routes: "route exact GET /* @a.b.io,[::1]; route long * /l/* @*.b.io; route short * /*  @*.io; route any * /l/x; route post POST /p @p.test",
			want: map[string]string{
				"GET a.b.io/l/x": "exact", "GET A.B.IO.:80/l/x": "exact", "GET [0::1]:80/": "exact",
				"PUT a.b.io/l/x": "long", "PUT a.b.io/x": "short",
				"GET x.y.b.io/l/x": "long", "GET b.io/l/x": "short", "GET xb.io/l/x": "short", "GET io/l/x": "any",
				"GET /l/x":     "any",
				"GET p.test/p": "405 POST", "GET q.test/p": "404",
				"GET " + strings.Repeat("a.", 1000) + "b.io/l/x": "long",
			},
		},
		"names, then no condition, then wider patterns": {
			routes: "route z * /s/* ?header('Z'); route b * /s/* ?header('B'); route a GET /s/*; route wide * /* ?header('W'); route narrow * /s/n",
			want: map[string]string{
				"GET /s/x B Z": "b", "GET /s/x Z W": "z", "GET /s/x W": "a", "PUT /s/x W": "wide",
				"PUT /s/x": "405 GET,HEAD", "GET /x": "404", "GET /s/n B": "narrow",
			},
		},
		"a condition fails only where it is reached": {
			routes: "route a GET /a ?header('A'); route b GET /a ?broken; route c * /a; route d GET /d ?broken",
			want:   map[string]string{"GET /a A": "a", "GET /a": "500", "PUT /a": "c", "PUT /d": "405 GET,HEAD"},
		},
		"conditions see the method and the parameters in question": {
			routes: "route get * /a ?method('GET') login; route me GET /u/{id} ?{path.id}.contains('me'); route open * /*",
			want:   map[string]string{"HEAD /a": "get", "PUT /a": "open", "GET /u/m%65": "me", "GET /u/you": "open"},
		},
		"preflights": {
			routes: "route beta * /s ?header('B'); route plain * /s; route y * /only ?header('Y'); route x * /only ?header('X'); route rest * /*;" +
				"route admin * /* ?{path}.startsWith('/admin') login; route post POST /p @a.io ?header('B') compress",
			want: map[string]string{
				"OPTIONS /s" + preflight: "plain", "OPTIONS /only" + preflight: "x", "OPTIONS /only": "rest",
				"OPTIONS /admin" + preflight: "admin", "OPTIONS /other" + preflight: "rest",
			},
		},
		"a preflight does not pass a condition on something else": {
			routes: "route office * /s ?{vars.zone}.contains('office')",
			want:   map[string]string{"OPTIONS /s" + preflight: "404"},
		},
		"a preflight for another method": {
			routes: "route post POST /p @a.io ?header('B') compress",
			want:   map[string]string{"OPTIONS a.io/p" + preflight: "post", "OPTIONS b.io/p" + preflight: "404"},
		},
		"ambiguous paths": {
			routes: "route open * /*; route host * /h/* @a.io login; route beta * /b/* ?header('B') login; route path * /* ?{path}.startsWith('/p/') login",
			want: map[string]string{
				"GET a.io//h/x": "400", "GET b.io//h/x": "open", "GET //b/x B": "400", "GET //b/x": "open",
				"GET //p/x": "400", "GET /x/../p/x": "400",
				"GET /x/..%2Fp/x": "400",
			},
		},
		"loose spellings": {
			routes: "route open * /*; route host * /h/* @a.io login; route beta * /b/* ?header('B') login; route path * /* ?{path}.startsWith('/p/') login",
			want: map[string]string{
				"GET a.io/H/x": "400", "GET b.io/H/x": "open", "GET /B/x B": "400", "GET /b B": "302",
				"GET /B/x": "open", "GET /P/x": "400", "GET /p": "400", "GET /x/": "open",
			},
		},
		"a public route with a negated condition": {
			routes: "route open * /* ?!{path}.startsWith('/admin/'); route closed * /* login",
			want: map[string]string{
				"GET /Admin/x": "400", "GET /admin%2Fx": "closed", "GET /x/..%2Fadmin/x": "400", "GET /Other/": "open",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := routesOf(t, tt.routes)
			for request, want := range tt.want {
				if _, _, got := send(t, n, request); got != want {
					t.Errorf("%.60s: got %s, want %s", request, got, want)
				}
			}
		})
	}
}

// BenchmarkHosts matches requests for 1,000 of 10,000 routes that differ only in their hosts.
func BenchmarkHosts(b *testing.B) {
	for name, format := range map[string]string{"exact": "t%d.example.com", "wildcard": "*.t%d.example.com"} {
		var routes []*resource.Route
		var requests []*http.Request
		for i := range 10_000 {
			host := fmt.Sprintf(format, i)
			routes = append(routes, &resource.Route{Hosts: []string{host}, Paths: []string{"/api/{id}"}})
			if i%10 == 0 {
				r := gatewaytest.Request(b, "GET", "/api/42")
				r.Host, requests = strings.Replace(host, "*", "www", 1), append(requests, r)
			}
		}

		rt := testRouter(b, routes...)
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if _, err := rt.Match(requests[i%len(requests)], nil); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
