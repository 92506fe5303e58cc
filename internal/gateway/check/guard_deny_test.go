package check

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// TestPlanReportsGuardFindings stores the changes of before one by one, separated by |, and plans another.
// Each line of want is part of one warning, or of the error.
func TestPlanReportsGuardFindings(t *testing.T) {
	const (
		deny    = "namespace default deny|"
		marked  = `{"module":"app","guard":true} `
		a       = "route a GET /a >s "
		closed  = a + "|" + deny
		modules = "module check requestModifier; module respond requestHandler; module tag responseModifier|"
		app     = "module app authenticate=()=>{},requestHandler"
		when    = `{"login":{},"when":"x"}`
		office  = `{"login":{},"when":"client_ip('10.0.0.0/8','::1')"} `
		outside = `{"login":{},"when":"!(client_ip('::1','10.0.0.0/8'))"} `
		site    = "route b * /* >s"
		below   = "route a: its guard covers only /a, and paths below it, such as /a/users, go to route b: add /a/*"
		noGuard = "it has no guard: add one to use, such as key-auth, or set public: true"
		mirror  = `route a GET /a >s {"compress":{"service":"t"}} `
	)

	for name, tt := range map[string]struct{ before, change, want string }{
		"unguarded": {
			deny,
			a,
			"error: use: denyByDefault of namespace default would reject every request to this route, because " +
				noGuard,
		},
		"in the same change":     {"", "namespace n deny; service n/s; route n/a GET /a >s", "error: " + noGuard},
		"guarded":                {deny, a + "login", ""},
		"guarded by the service": {deny + "service s login", a, ""},
		"public":                 {deny, a + "public", ""},
		"deny list":              {deny, a + "blocklist", "error: " + noGuard},
		"optional":               {deny, a + `{"login":{"optional":true}}`, "error: " + noGuard},
		"entry module": {
			modules + deny, a + "+check", "error: a module counts only as a step in use with guard: true",
		},
		"undeclared module": {
			modules + deny, a + `{"module":"check"}`, "error: if module check is a guard, set guard: true on its step",
		},
		"declared module": {modules + deny, a + `{"module":"check","guard":true}`, ""},
		"declared without a hook": {
			modules, a + `{"module":"tag","guard":true}`, "error: use[0].guard needs a hook that can stop a request",
		},
		"declared module loses it": {
			modules + `service s {"module":"check","guard":true}`,
			"module check responseModifier",
			"error: breaks service s: use[0].guard needs a hook",
		},
		"conditional": {
			deny,
			a + when,
			"route a: denyByDefault of namespace default responds to some of its requests with 403, because each of its guards has a condition",
		},
		"exempts other paths": {deny, a + `{"login":{},"when":"!path('/catalog/*','/health')"}`, ""},
		"exempts paths below its own": {
			deny, `route a GET / >s {"login":{},"when":"!path('/catalog/*','/health')"}`, "",
		},
		"exempts the start of its path": {
			deny, `route a GET /health-plans/* >s {"login":{},"when":"!path('/health')"}`, "",
		},
		"exempts its only path": {deny, a + `{"login":{},"when":"!path('/a')"}`, "to some of its requests"},
		"exempts a tree with its path": {
			deny, `route a GET /docs/a >s {"login":{},"when":"!path('/docs/*')"}`, "to some of its requests",
		},
		"exempts its own path": {
			deny, `route a GET /a/* >s {"login":{},"when":"!path('/health','/A/open')"}`, "to some of its requests",
		},
		"exempts a method too": {
			deny, a + `{"login":{},"when":"!(path('/health')||method('GET'))"}`, "to some of its requests",
		},
		"becomes conditional": {deny + a + "login", a + when, "to some of its requests"},
		"opaque step first":   {deny, a + "opaque login", "error: opaque can serve requests before a guard"},
		"copy before the guard": {
			deny,
			a + "copy login",
			"route a: denyByDefault of namespace default skips copy, because it comes before the first guard",
		},
		"copy begins to be skipped": {a + "copy login", "namespace default deny", "skips copy"},
		"copy after the guard":      {deny, a + "login copy", ""},
		"literalPaths": {
			site + ";" + a + "login",
			"service s literal",
			"service s: with literalPaths",
		},
		"literalPaths without effect": {a + "login", "service s literal", ""},
		"opaque step last":            {deny, a + "login opaque", ""},
		"conditional opaque step": {
			deny, a + `{"opaque":{},"when":"x"} login`, "to some of its requests with 403, because opaque can serve",
		},
		"handler first": {
			modules + deny, a + `{"module":"respond"} login`, "error: module respond can serve requests before a guard",
		},
		"module becomes a handler": {
			modules + deny + a + `{"module":"tag"} login`,
			"module tag requestHandler",
			"to all of its requests with 403, because module tag can serve",
		},
		"turned on": {
			a + "; route b GET /b >s public",
			"namespace default deny",
			"route a: denyByDefault of namespace default responds to all of its requests with 403, because " + noGuard,
		},
		"service loses its guard":   {deny + "service s login;" + a, "service s", "to all of its requests"},
		"closed already":            {closed, "service s compress", ""},
		"closed route gets a guard": {closed, a + "login", ""},
		"closed route made public":  {closed, a + "public", ""},
		"closed route deleted": {
			closed + "route b * /* >s public",
			"-route a",
			"GET /a no longer gets 403 from denyByDefault (route b now takes it from route a)",
		},
		"turned off": {
			closed,
			"namespace default",
			"namespace default: denyByDefault is turned off\n" +
				"namespace default no longer gets 403 from denyByDefault (route a)",
		},
		"turned off without effect": {deny + a + "login", "namespace default", "denyByDefault is turned off"},

		"guard with an open subtree":  {site, a + "login", below},
		"subtree opened later":        {a + "login", "route b * /* >s public", below},
		"subtree by another name":     {"service t; route b * /* >t", a + "login", below},
		"subtree that was open":       {site + ";" + a + "login", "route b * /*,/b >s", ""},
		"subtree without an upstream": {modules + "route b * /* +respond", a + "login", ""},
		"subtree of a closed route":   {site + "|" + deny, a + "login", ""},
		"subtree guarded too":         {site, "route a GET /a,/a/* >s login", ""},
		"subtree open on purpose":     {site + "; route c * /a/* >s public", a + "login", ""},
		"subtree of a parameter":      {site, "route a GET /a/{id} >s login", "add /a/{id}/* to its paths"},
		"subtree of a directory":      {site, "route a GET /a/ >s login", "add /a/* to its paths"},
		"subtree of another method":   {"route b GET /* >s", "route a POST /a >s login", ""},

		"login that never runs":    {app, "route a GET /a +app", "add authenticate: { module: app } to use"},
		"login added to a module":  {"module app requestHandler; route a GET /a +app", app, "no step runs the hook"},
		"login of a public route":  {app, "route a GET /a +app public", "no step runs the hook"},
		"login of a guarded route": {app, "route a GET /a +app login", "no step runs the hook"},
		"login without a guard":    {deny + app, a + `{"module":"app"}`, "error: no guard: add authenticate: {"},
		"login marked as a guard":  {app, a + "address " + marked, "error: no step runs the hook"},
		"that in a stored route":   {app + ";" + a + marked, "namespace default compress", ""},
		"login added to a guard": {
			"module app requestHandler;" + a + marked, app, "error: no step runs the hook",
		},

		"guard after a handler":       {modules, a + `{"module":"respond"} login`, "error: login never runs"},
		"guard before a handler":      {modules, a + `login {"module":"respond"}`, ""},
		"guard after a modifier":      {modules, a + `{"module":"check"} login`, ""},
		"guard after a response hook": {modules, a + `{"module":"tag"} login`, ""},
		"public modifier":             {modules, a + `{"module":"check","public":true} login`, ""},
		"public handler":              {modules + deny, a + `{"module":"respond","public":true,"when":"x"} login`, ""},
		"handler of a public route":   {modules + deny, a + `{"module":"respond"} login public`, "error: login never"},
		"module becomes a handler before a guard": {
			modules + a + `{"module":"tag"} login`, "module tag requestHandler", "its responses become 403",
		},
		"stored handler before a guard": {
			modules + a + `{"module":"tag"} login|module tag requestHandler`,
			a + `{"module":"tag"} login`,
			"its responses become 403",
		},

		"second guard after a handler": {
			modules + deny, a + `login {"module":"respond"} {"module":"check","guard":true}`, "error: module check never runs",
		},
		"handler before the service's address list": {
			modules + "service s address", a + `{"module":"respond"}`, "error: address never runs",
		},
		"handler waits for the service's login": {
			modules + "service s login", a + `{"module":"respond"}`, "",
		},

		"address or login": {deny, a + office + outside, ""},
		"address twice":    {deny, a + office + office, "each of its guards has a condition"},
		"address that no guard accepts": {
			deny, a + outside, `{ ip: { allow: ['10.0.0.0/8', '::1'] }, when: "client_ip('10.0.0.0/8', '::1')" }`,
		},
		"other addresses": {deny, a + outside + `{"login":{},"when":"client_ip('::1')"}`, "some of its requests"},
		"address on a deny list": {
			deny, a + strings.Replace(office, "login", "blocklist", 1) + outside, "some of its requests",
		},

		"copy to a guarded service": {"service t login", mirror, "requests reach service t without its step login"},
		"copy with the guard":       {"service t login", a + `login {"compress":{"service":"t"}}`, ""},
		"guard on the copy's target": {
			"service t;" + mirror,
			"service t login",
			"route a: use[0].compress.service: requests reach service t without its step login",
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := newFollowingGateway(t, 0)
			for part := range strings.FieldsFuncSeq(tt.before, func(r rune) bool { return r == '|' }) {
				// These stand for stored resources, which may have defects.
				_, err := w.Apply(change.WithDefectsAccepted(t.Context()), gatewaytest.ParseChanges(part)...)
				if err != nil {
					t.Fatal(err)
				}
			}

			plan, err := w.Plan(t.Context(), gatewaytest.ParseChanges(tt.change)...)
			got := plan.Warnings.Messages()
			want, rejected := strings.CutPrefix(tt.want, "error: ")
			if (err != nil) != rejected {
				t.Fatalf("error %v, warnings %q", err, got)
			}
			if rejected {
				got = []string{err.Error()}
			}

			lines := strings.FieldsFunc(want, func(r rune) bool { return r == '\n' })
			if len(got) != len(lines) {
				t.Fatalf("got %q, want %q", got, lines)
			}
			for i, line := range lines {
				if !strings.Contains(got[i], line) {
					t.Errorf("got %q, want %q", got[i], line)
				}
			}
		})
	}
}

func TestAuditClassification(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges(`module m requestModifier; module h requestModifier;
		route open GET /1; route public GET /2 public; route list GET /3 blocklist; route module GET /4 {"module":"m"};
		route site GET /10 public {"module":"m"};
		route office GET /8 {"login":{},"when":"!client_ip('::1')"}; route all GET /9 {"login":{},"when":"!client_ip('::/0')"};
		route declared GET /5 {"module":"m","guard":true}; route when GET /6 {"login":{},"when":"x"}; route early GET /7 {"module":"h"} login`)...)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges("module h requestHandler")...)

	compare := func(want map[string]string) {
		t.Helper()
		got := map[string]string{}
		for _, e := range Audit(g, func(string) bool { return true }).Endpoints {
			got[e.Route] = e.Access
			if e.Denial != nil {
				got[e.Route] += map[bool]string{true: " all", false: " some"}[e.Denial.All]
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}

	want := map[string]string{
		"open": "public all", "public": "public", "list": "public all", "module": "unknown all",
		"declared": "guarded", "when": "conditional some", "early": "denied all",
		"office": "guarded some", "all": "conditional some", "site": "public",
	}

	compare(want)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges("namespace default deny")...)
	for _, name := range []string{"open", "list", "module"} {
		want[name] = audit.Denied + " all"
	}

	compare(want)
}

func TestChangeThatOpensACanary(t *testing.T) {
	_, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges("route api * /api/*; route own GET /own login")...)
	_, err := w.StartCandidate(
		t.Context(),
		&candidate.Record{Mode: candidate.Canary, Share: 1},
		gatewaytest.ParseChanges("route orders GET /api/orders; route own GET /own")...,
	)
	if err != nil {
		t.Fatal(err)
	}

	for text, want := range map[string]string{
		"route api * /api/* login":    "in the running canary, GET /api/orders no longer requires login (route orders now takes it from route api)",
		"route api * /api/* compress": "",
		"namespace default login":     "",
	} {
		if got := strings.Join(plannedExposure(t, w, text), "\n"); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestWarningsOfConfinedChanges(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(
		t,
		w,
		gatewaytest.ParseChanges(
			"namespace shop; namespace bank; domain bank/portal a.io; route bank/vault * /* login; route shop/r * /*",
		)...,
	)

	for _, ch := range append(
		gatewaytest.ParseChanges("route shop/h GET / @a.io"), gatewaytest.Domain("shop", "a", 1, "a.io"),
	) {
		for _, confined := range []bool{false, true} {
			ch.Confined = confined
			warnings, err := Changes{g}.Check(t.Context(), w.Store.DB(), []change.Change{ch})
			if err != nil {
				t.Errorf("checking %s, confined %t: %v", ch.TargetKey(), confined, err)
				continue
			}

			all := strings.Join(warnings.Messages(), "\n")
			if all == "" {
				t.Errorf("checking %s, confined %t: no warning, want at least one", ch.TargetKey(), confined)
			}

			named := strings.Contains(all, "bank") || strings.Contains(all, "portal") || strings.Contains(all, "vault")
			if named == confined {
				t.Errorf(
					"checking %s, confined %t: warnings %q, want bank's resources named exactly when not confined",
					ch.TargetKey(), confined, all,
				)
			}
		}
	}
}
