package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func exposureOnly(warnings []string) []string {
	return slices.DeleteFunc(warnings, func(w string) bool {
		return strings.HasPrefix(w, "route ") || strings.HasPrefix(w, "domain ")
	})
}

func plannedExposure(t *testing.T, w *change.Writer, changes string) []string {
	t.Helper()
	plan, err := w.Plan(t.Context(), gatewaytest.ParseChanges(changes)...)
	if err != nil {
		t.Fatal(err)
	}
	return exposureOnly(plan.Warnings.Messages())
}

func TestExposure(t *testing.T) {
	const (
		a       = "route a GET /a "
		lost    = "GET /a no longer requires login (route a)"
		taken   = " no longer requires login (route b now takes it from route a)"
		weaker  = "GET /a may admit more clients: "
		when    = `{"login":{},"when":"x"}`
		shared  = "route g GET /g login >s;"
		leads   = " may admit more clients: its rewritten path can lead to what route g guards with login (route a)"
		checker = "module m requestModifier;"
		handler = "module m requestHandler;"
		tenants = "namespace n; route n/b * /*;" + a + "login"
		moved   = " no longer requires login (route n/b now takes it from route default/a)"
	)

	for name, tt := range map[string]struct{ before, change, want string }{
		"a host takes it": {a + "login", "route b * /* @*.a.io", "GET /a on *.a.io" + taken},
		"a host is dropped": {
			a + "login @a.io,b.io; route b * /*", a + "login @a.io", "GET /a on b.io" + taken,
		},
		"a route strips, but the guard of a condition applies": {
			`route a * /files/* >s; route g * /* >s {"login":{},"when":"path('/admin/*')"}`,
			"route a * /files/* strip >s", "",
		},
		"a host takes it, but the guard applies": {a + "login >s", "route b * /* >s @*.a.io", ""},
		"a host is dropped, but the guard applies": {
			a + "login >s @a.io,b.io; route b * /* >s", a + "login >s @a.io", "",
		},
		"a host is dropped, and both routes have hosts": {
			a + "login >s @a.io,b.io; route b * /* >s @b.io", a + "login >s @a.io", "GET /a on b.io" + taken,
		},
		"a host takes it with another guard": {
			a + "login >s", "route b * /* address >s @a.io", "GET /a on a.io" + taken,
		},
		"a host takes it, and lists the path": {a + "login >s", "route b * /a >s @a.io", "GET /a on a.io" + taken},
		"a host takes it, and the guard goes": {
			a + "login >s", a + ">s; route b * /* >s @a.io", lost + "\nGET /a on a.io" + taken,
		},
		"other hosts": {a + "login @a.io", "route b * /* @b.io,*.a.io,*.io", ""},
		"a condition takes it": {
			a + "login",
			"route b GET /a ?x",
			"GET /a no longer requires login (route b now takes it from route a if its condition holds)",
		},
		"a route gets a condition": {a + "login; route b * /*", a + "login ?x", "GET /a" + taken},
		"a later condition":        {a + "login ?x", "route b * /a* ?x", ""},
		"a condition on the client": {
			a + "?client_ip('::1')", a, weaker + "the route's condition on the client has changed (route a)",
		},
		"a rewrite": {shared + a + ">s", a + ">s =/g", "GET /a" + leads},
		"a parameter is renamed": {
			`route a GET /{x} {"login":{},"when":"{path.x}"}`,
			`route a GET /{y} {"login":{},"when":"{path.x}"}`,
			"GET /{y} may admit more clients: the condition of login depends on the route (route a)",
		},
		"the hosts of a route stay": {
			"namespace n; route n/b * /*; domain n/d *.b.io;" + a + "login @*.b.io", "domain n/d *.io", "",
		},
		"HEAD passes a shadowed GET": {
			"route b HEAD /*; route c GET /a; route d GET /{p} login; route a HEAD /{p} login",
			"-route a",
			"HEAD /{p}" + taken,
		},
		"HEAD leaves a route for *": {
			"route b HEAD /*; route c GET /a.c; route d GET /{p} login; route a * /{p}.c login",
			"-route a",
			"HEAD /{p}.c" + taken,
		},
		"HEAD falls to a wider route": {
			"route b HEAD /*; route c GET /a/; route a GET /a/* login", "-route a", "HEAD /a/*" + taken,
		},
		"a host of no route moves": {"namespace n; route n/b * /*;" + a + "login @a.io", "domain n/d b.io", ""},
		"the host of a route moves": {
			"namespace n; route n/b * /*;" + a + "login @a.io", "domain n/d *.io", "GET /a on a.io" + moved,
		},
		"a namespace's module stops": {
			checker + `namespace default {"module":"m"};` + a,
			"module m responseModifier",
			"GET /a is no longer checked by module m, which may be a guard (route a)",
		},
		"a service's module stops": {
			checker + `service s {"module":"m"};` + a + ">s",
			"module m responseModifier",
			"GET /a is no longer checked by module m, which may be a guard (route a)",
		},
		"a module moves up":        {checker + a + `{"module":"m"}`, `namespace default {"module":"m"};` + a, ""},
		"removed from the route":   {a + "login", a, lost},
		"removed from the service": {"service s login;" + a + ">s", "service s", lost},
		"removed from the namespace": {
			"namespace default login;" + a, "namespace default", "namespace default no longer requires login (route a)",
		},
		"another service":            {"service t login;" + a + ">t", a + ">s", lost},
		"made optional":              {a + "login", a + `{"login":{"optional":true}}`, lost},
		"one of two removed":         {a + "address login", a + "address", lost},
		"moved to the namespace":     {a + "login", a + ";namespace default login", ""},
		"guards added and reordered": {a + "login compress", a + "address login", ""},
		"condition added":            {a + "login", a + when, weaker + "login now has a condition (route a)"},
		"condition changed": {
			a + when, a + `{"login":{},"when":"y"}`, weaker + "login has a different condition (route a)",
		},
		"a new route with a condition on the proxy": {
			`route a * /* {"login":{},"when":"{vars.trusted_proxy}"}`,
			`route b GET /a {"login":{},"when":"{vars.trusted_proxy}"}`,
			"",
		},
		"a new route with a condition on another variable": {
			`route a * /* {"login":{},"when":"{vars.trusted_proxy}=={vars.x}"}`,
			`route b GET /a {"login":{},"when":"{vars.trusted_proxy}=={vars.x}"}`,
			weaker + "the condition of login depends on the route (route b now takes it from route a)",
		},
		"a new route with a condition on an unknown function": {
			`route a * /* {"login":{},"when":"{vars.trusted_proxy}==file('/a')"}`,
			`route b GET /a {"login":{},"when":"{vars.trusted_proxy}==file('/a')"}`,
			weaker + "the condition of login depends on the route (route b now takes it from route a)",
		},
		"condition removed": {a + when, a + "login", ""},
		"rewrite before a condition": {
			a + when, a + "rewrite " + when, weaker + "the request may be rewritten differently before login (route a)",
		},
		"harmless steps around it": {a + when, a + "compress address " + when + " rewrite", ""},
		"unchanged module before it": {
			"module m responseModifier;" + a + `{"module":"m"} ` + when, "namespace default compress", "",
		},
		"step moved before a guard": {
			a + "login other",
			a + "other login",
			weaker +
				"other now runs before login, and may admit more clients: authentication differs before other, which may depend on it (route a)",
		},
		"list widened": {
			a + `{"address":{"allow":"a"}}`,
			a + `{"address":{"allow":["a","b"]}}`,
			weaker + "address differs in allow (route a)",
		},
		"list narrowed": {a + `{"address":{"allow":["a","b"]}}`, a + `{"address":{"allow":"a"}}`, ""},

		"specific route added":      {"route a * /api/* login", "route b GET /api/orders", "GET /api/orders" + taken},
		"guarded route added":       {"route a * /api/* login", "route b GET /api/orders login", ""},
		"wider route added":         {"route a * /api/* login", "route b * /*", ""},
		"method added":              {"route a * /* login; route b GET /b", "route b GET,PUT /b", "PUT /b" + taken},
		"unusual method":            {"route a * /a login", "route b PURGE /a", "PURGE /a" + taken},
		"deleted above a wider one": {"route a * /a/* login; route b * /*", "-route a", "* /a/*" + taken},
		"deleted above nothing":     {a + "login", "-route a", ""},
		"deleted above a guard":     {"route a * /a/b/* login; route c * /a/* login; route b * /*", "-route a", ""},
		"renamed":                   {"route a * /a/* login; route b * /*", "-route a; route c * /a/* login", ""},
		"narrowed": {
			"route a GET /a/{id} login; route b GET /*", "route a GET /a/{id:[0-9]+} login", "GET /a/{id}" + taken,
		},
		"widened": {
			"route a GET /a/{id:[0-9]+} login; route b GET /*", "route a GET /a/{id:[0-9a-f]+} login", "",
		},
		"already public": {"route a * /* login; route c * /c/*", "route b GET /c/{id}", ""},
		"partial overlap": {
			"route a GET /{t}/admin login", "route b GET /b/{page}", `GET /b/{page}, for example "/b/admin",` + taken,
		},
		"disjoint constraints": {"route a GET /{id:[0-9]+} login", "route b GET /{name:[a-z]+}", ""},

		"fixed rewrite elsewhere":      {shared, a + ">s =/status", ""},
		"rewrite below a prefix":       {"route g * /admin/* login >s", "route a GET /a/* >s =/manual/{*}", ""},
		"rewrite beside a parameter":   {"route g * /{t}/admin login >s", a + ">s =/status", ""},
		"rewrite in another case":      {shared, a + ">s =/G/", "GET /a" + leads},
		"rewrite with escaped slashes": {"route g * /u/{id}/keys login >s", "route a GET /a/{id} >s =/u/{id}", ""},
		"rewrite of a wildcard":        {shared, "route a GET /a/* >s =/{*}", ""},
		"rewrite around a wildcard": {
			"route g * /u/* login >s", "route a GET /a/* >s =/u/{*}/keys", "GET /a/*" + leads,
		},
		"both routes rewrite":        {"route g GET /g login >s =/inner", a + ">s =/inner", "GET /a" + leads},
		"rewrite in the same change": {"service t", shared + "route a GET /a/* rewrite >s", "GET /a/*" + leads},
		"guard after the rewrite":    {"route a GET /a/* rewrite >s", shared, "GET /a/*" + leads},
		"guard after stripPath":      {"route a GET /a/* strip >s", shared, ""},
		"rewrite in a new namespace": {
			"service t",
			"namespace n; service n/s; route n/g GET /g login >s; route n/a GET /a/* rewrite >s",
			"GET /a/*" + strings.Replace(leads, "route a", "route n/a", 1),
		},
		"a known rewrite": {
			shared + "route a GET /a/* rewrite >s", "route a GET /a/* rewrite compress >s; route h GET /h login", "",
		},

		"made public":        {a + "login", a + "public", ""},
		"public route added": {"route a * /api/* login", "route b GET /api/orders public", ""},
		"public route gets a path": {
			a + "login; route c * /c/* login; route b GET /b public", "route b GET /b,/c/x public", "",
		},
		"renamed and made public":   {a + "login", "-route a; route b GET /a public", ""},
		"public, condition removed": {a + "?client_ip('::1')", a + "public", ""},
		"public, fixed rewrite":     {shared, a + "public >s =/g", ""},
		"public, open rewrite": {
			shared + "route a GET /a/* login rewrite >s", "route a GET /a/* public rewrite >s", "GET /a/*" + leads,
		},
		"public before": {a + "login public", a + "public", lost},
		"public, but only weakened": {
			a + "login", a + "public " + when, weaker + "login now has a condition (route a)",
		},
		"falls to a public route":     {a + "login; route b * /* public", "-route a", "GET /a" + taken},
		"falls to a new public route": {a + "login", "-route a; route b * /* public", "GET /a" + taken},
		"host moves to a public route": {
			"namespace n; route n/b * /* public;" + a + "login", "domain n/d a.io", "GET /a on a.io" + moved,
		},
		"public beside an identity header": {"route a * /* login identify >s", "route b GET /b public >s", ""},

		"authentication moves behind a condition": {
			`namespace default login;` + a + `{"address":{},"when":"{http.auth.user.plan}=='free'"} >s`,
			"namespace default;" + a + `{"address":{},"when":"{http.auth.user.plan}=='free'"} login >s`,
			weaker + "authentication differs before address, which may depend on it (route a)",
		},
		"authentication moves to the service": {
			checker + a + `login {"module":"m"} >s`, a + `{"module":"m"} >s; service s login`, "",
		},
		"authentication moves behind a module": {
			checker + a + `login {"module":"m"} >s`, a + `{"module":"m"} login >s`,
			weaker +
				"module m now runs before login, and may admit more clients: authentication differs before module m, which may depend on it (route a)",
		},
		"authentication moves behind a path condition": {
			a + `login {"address":{},"when":"path('/a')"}`, a + `{"address":{},"when":"path('/a')"} login`, "",
		},
		"authentication added before a module": {checker + a + "+m", a + "login +m", ""},
		"optional authentication widened": {
			a + `{"login":{"optional":true,"issuer":"a"}}`, a + `{"login":{"optional":true,"issuer":"b"}}`,
			weaker + "login differs in issuer (route a)",
		},

		"blocking handler deleted": {
			handler + a + "+m; route b * /* >s",
			"-route a",
			"GET /a is no longer checked by module m, which may be a guard (route b now takes it from route a)",
		},
		"handler gets a service": {
			handler + a + "+m", a + "+m >s", "GET /a is no longer checked by module m, which may be a guard (route a)",
		},
		"handler's route is renamed": {handler + a + "+m", "-route a; route b GET /a +m", ""},
		"handler beside a handler":   {handler + "module n requestHandler; route a * /* +m", "route b GET /b +n", ""},
		"options of a public handler": {
			handler + a + `public {"module":"m"}`, a + `public {"module":"m","options":{"x":1}}`, "",
		},
		"options of a handler that may check access": {
			handler + a + `{"module":"m"}`, a + `{"module":"m","options":{"x":1}}`,
			weaker + "module m differs in x (route a)",
		},
		"guarded handler is renamed": {
			handler + a + `login {"module":"m"}`, "module n requestHandler;" + a + `login {"module":"n"}`, "",
		},
		"handler loses its guard": {handler + a + `login {"module":"m"}`, a + `{"module":"m"}`, lost},
		"handler step gives way to a service": {
			handler + a + `login {"module":"m"}`, a + "login >s",
			"GET /a is no longer checked by module m, which may be a guard (route a)",
		},
		"declared guard removed": {
			checker + a + `{"module":"m","guard":true}`, a, "GET /a no longer requires module m (route a)",
		},

		"rewrite added":                {shared + a + ">s", a + "rewrite >s", "GET /a" + leads},
		"new route with stripPath":     {shared, "route a GET /a/* strip >s", ""},
		"stripPath with another guard": {shared, "route a GET /a/* address strip >s", "GET /a/*" + leads},
		"stripPath with a guard of the namespace": {
			"namespace default address;" + shared, "route a GET /a/* strip >s", "",
		},
		"stripPath on both routes": {"route g * /g/* login strip >s", "route a GET /a/* strip >s", "GET /a/*" + leads},
		"stripPath on another host": {
			"route g GET /g login >s @a.io", "route a GET /a/* strip >s @b.io", "GET /a/* on b.io" + leads,
		},
		"rewrite moves to the service":  {shared + "service t;" + a + "rewrite >t", a + "rewrite >s", "GET /a" + leads},
		"rewrite with the guard":        {shared, a + "login rewrite >s", ""},
		"rewrite to another service":    {shared + "service t", a + "rewrite >t", ""},
		"stripPath that strips nothing": {shared, "route a GET /* strip >s", ""},

		"identity header removed": {
			a + "identify >s", a + ">s", "GET /a no longer requires a verified X-User (route a)",
		},
		"identity header taken over": {"route a * /* identify >s", "route b GET /b >s", ""},
		"identity header stays on another route": {
			a + "identify >s; route b GET /b identify >s", a + ">s", "",
		},
		"identity header goes with its route": {
			a + "identify >s; route b GET /b >s", "-route a", "GET /b no longer requires a verified X-User (route b)",
		},
		"identity header elsewhere": {"service t; route a * /* identify >s", "route b GET /b >t", ""},

		"module removed": {
			checker + a + `{"module":"m"}`,
			a,
			"GET /a is no longer checked by module m, which may be a guard (route a)",
		},
		"module loses its hook": {
			checker + a + "+m",
			"module m responseModifier",
			"GET /a is no longer checked by module m, which may be a guard (route a)",
		},
		"module options": {
			checker + a + `{"module":"m"}`,
			a + `{"module":"m","options":{"x":1}}`,
			weaker + "module m differs in x (route a)",
		},
		"module edited":           {checker + a + "+m", "module m requestModifier v2", ""},
		"module moved into use":   {checker + a + "+m", a + `{"module":"m"}`, ""},
		"response module removed": {"module m responseModifier;" + a + "+m", a, ""},

		"domain added":     {tenants, "domain n/d a.example", "GET /a on a.example" + moved},
		"wildcard domain":  {tenants, "domain n/d *.example", "GET /a on x.example" + moved},
		"domain deleted":   {tenants + ";domain z api.*; domain n/d *.io", "-domain z", "GET /a on api.io" + moved},
		"another spelling": {"route b * /* >s", "route a * /a/* login >s", ""},
		"exponential patterns": {
			"route a GET /{x:[ab]*a[ab]{30}} login; route b GET /*", "route a GET /{x:[ab]*[ab]{31}} login",
			"this change may admit more clients: its patterns are too complex to compare completely; run audit afterwards",
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := newFollowingGateway(t, 0)
			gatewaytest.Apply(t, w, gatewaytest.ParseChanges(tt.before)...)
			if got := plannedExposure(t, w, tt.before); len(got) > 0 {
				t.Errorf("without a change: %q", got)
			}
			if diff := cmp.Diff(tt.want, strings.Join(plannedExposure(t, w, tt.change), "\n")); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestExposureListsKnownGuardsFirst(t *testing.T) {
	_, w := newFollowingGateway(t, 100)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges("service s other; route z GET /z login")...)
	got := plannedExposure(t, w, "service s; route z GET /z")
	if len(got) != maxListedWarnings+1 {
		t.Fatalf("the plan has %d warnings, want %d and a summary: %q", len(got), maxListedWarnings, got)
	}
	if !strings.HasPrefix(got[0], "GET /z ") {
		t.Errorf("first warning = %q, want the one about GET /z", got[0])
	}
	if !strings.HasPrefix(got[maxListedWarnings], "and 81 more ") {
		t.Errorf("last warning = %q, want a summary of 81 more", got[maxListedWarnings])
	}
}

// The budget is linear, so a change that stays within it took linear time.
func TestExposureOfManyRoutes(t *testing.T) {
	mark.Bulky(t)
	mark.Long(t)
	count := 5000
	if testing.Short() {
		count = 500
	}

	routes := func(tail string) string {
		var b strings.Builder
		for i := range count {
			fmt.Fprintf(&b, "route r%d GET,POST /api/v1/customers/{id}/r%d/%s login;", i, i, tail)
		}
		return b.String()
	}

	_, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges(routes("{x}")+"route all * /*")...)
	if got := plannedExposure(t, w, routes("*")); len(got) > 0 {
		t.Errorf("widened: %q", got)
	}
}

// So did one of routes that differ only in their hosts.
func TestExposureOfManyHosts(t *testing.T) {
	mark.Bulky(t)
	routes := func(pattern string) string {
		var b strings.Builder
		for i := range 2000 {
			fmt.Fprintf(&b, "route r%d * %s @t%d.example.com login;", i, pattern, i)
		}
		return b.String()
	}

	_, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges(routes("/api/*")+"route all * /*")...)
	if got := plannedExposure(t, w, routes("/*")); len(got) > 0 {
		t.Errorf("widened: %q", got)
	}
}

// A guard that is stored, but not yet compiled, counts.
func TestExposureWaitsForTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, g := changetest.New(t), newGateway()
		follower, err := g.CompileStored(store.DB())
		if err != nil {
			t.Fatal(err)
		}

		gatewaytest.Apply(
			t,
			&change.Writer{Trusted: true, Store: store},
			gatewaytest.ParseChanges("route a GET /a login")...)
		go func() {
			synctest.Wait()
			follower.Follow(t.Context())
		}()

		w := &change.Writer{Trusted: true, Store: store, Code: Changes{g}}
		if got := plannedExposure(t, w, "route a GET /a"); len(got) != 1 {
			t.Errorf("warnings for removing a guard that is not yet compiled = %q, want one", got)
		}
	})
}
