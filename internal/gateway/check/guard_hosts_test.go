package check

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

func plannedHostWarnings(t *testing.T, w *change.Writer, changes ...change.Change) (messages []string) {
	t.Helper()
	plan, err := w.Plan(t.Context(), changes...)
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range plan.Warnings {
		if f.Rule == lint.UnguardedHost {
			messages = append(messages, f.Message)
		}
	}
	return messages
}

func serviceAt(name, url string) change.Change {
	return change.Change{Object: &resource.Service{Name: name, Namespace: "default", URLs: []string{url}}}
}

func TestUnguardedHost(t *testing.T) {
	const (
		admin = "route admin * /admin/* >s login "
		site  = "route site * /* >s public @a.io "
		opens = "route admin: on host a.io, requests such as GET /admin/ go to route site, " +
			"and reach the same application without login"
	)

	for name, tt := range map[string]struct{ before, change, want string }{
		"guard added":         {site, admin, opens},
		"host added":          {admin, site, opens},
		"both at once":        {"", admin + ";" + site, opens},
		"existed before":      {admin + ";" + site, site + "compress", ""},
		"one more host":       {admin + ";" + site, site + "@a.io,b.io", "on host b.io,"},
		"several hosts":       {admin, site + "@a.io,*.b.io", "on host *.b.io, a.io,"},
		"within a wildcard":   {admin + "@*.io", site, opens},
		"host on both":        {site, admin + "@a.io", ""},
		"one host forgotten":  {site + "@a.io,b.io", admin + "@b.io", opens},
		"host has a guard":    {admin + "; route own * /admin/* >s address @a.io", site, ""},
		"for one method only": {admin + "; route own GET /admin/* >s login @a.io", site, "such as POST /admin/"},
		"exception deleted":   {admin + ";" + site + "; route own * /admin/* >blog @a.io", "-route own", opens},
		"other methods":       {"route admin POST /admin/* >s login", "route site GET /* >s @a.io", ""},
		"other paths":         {admin, "route site * /shop/* >s @a.io", ""},
		"narrower path":       {admin, "route site * /admin/logo >s @a.io", ""},
		"no common path":      {"route admin * /{id:[0-9]+} >s login", "route site * /logo >s @a.io", ""},
		"same path":           {admin, "route site * /admin/* >s @a.io", opens},
		"declared public":     {admin, "route site * /*,/admin/* >s public @a.io", ""},
		"both for all paths":  {"route admin * /* >s login", site, "such as GET / go to route site"},
		"with a condition":    {admin, site + "?x", opens},
		"same guard":          {admin, site + "login", ""},
		"guard of namespace":  {"namespace default address;" + admin, site, opens},
		"only that guard":     {"namespace default login; route admin * /admin/* >s", site, ""},
		"guard of service":    {"service t login; route admin * /admin/* >t", site, opens},
		"another application": {admin, site + ">blog", ""},
		"another name":        {"service t;" + admin, site + ">t", opens},
		"rewritten":           {admin, site + "=/index.html", ""},
		"same module": {
			"module m requestHandler; route admin * /admin/* +m login", "route site * /* +m public @a.io", opens,
		},
		"denied by default": {"route site * /* >s @a.io", "namespace default deny;" + admin, ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := newFollowingGateway(t, 0)
			gatewaytest.Apply(t, w, append(gatewaytest.ParseChanges(tt.before), serviceAt("blog", "http://b"))...)

			got := plannedHostWarnings(t, w, gatewaytest.ParseChanges(tt.change)...)
			if len(got) != min(1, len(tt.want)) || !strings.Contains(strings.Join(got, ""), tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestUnguardedHostThroughServices(t *testing.T) {
	_, w := newFollowingGateway(t, 0)
	routes := gatewaytest.ParseChanges("route admin * /admin/* >s login; route site * /* >blog public @a.io")
	gatewaytest.Apply(t, w, append(routes, serviceAt("blog", "http://b"))...)

	split := &resource.Route{
		Name: "site", Namespace: "default", Hosts: []string{"a.io"}, Paths: []string{"/*"}, Methods: []string{"*"},
		Split: []byte(`[{"service":"blog","weight":9},{"service":"s","weight":1}]`),
	}
	for name, ch := range map[string]change.Change{"new URL": serviceAt("blog", "http://a/"), "split": {Object: split}} {
		if got := plannedHostWarnings(t, w, ch); len(got) != 1 {
			t.Errorf("%s: got %q, want one warning", name, got)
		}
	}
}

func TestUnguardedHostThroughOtherURL(t *testing.T) {
	for name, tt := range map[string]struct {
		guardedURL, openURL string
		want                int
	}{
		"localhost":               {"http://localhost:81/admin", "http://127.0.0.1:81/admin", 1},
		"URL restores the prefix": {"http://app/admin", "http://app", 1},
		"applications in folders": {"http://app/admin", "http://app/blog", 0},
		"another port":            {"http://localhost:81", "http://127.0.0.1:82", 0},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := newFollowingGateway(t, 0)
			admin := gatewaytest.ParseChanges("route admin * /admin/* >guarded login")[0]
			admin.Object.(*resource.Route).StripPath = true
			gatewaytest.Apply(t, w, admin, serviceAt("guarded", tt.guardedURL), serviceAt("open", tt.openURL))

			got := plannedHostWarnings(t, w, gatewaytest.ParseChanges("route site * /* >open public @a.io")...)
			if len(got) != tt.want {
				t.Errorf("got %q, want %d warnings", got, tt.want)
			}
		})
	}
}

func TestUnguardedHostAmongMany(t *testing.T) {
	_, w := newFollowingGateway(t, 0)
	changes := gatewaytest.ParseChanges("route forgotten * /* >s public @last.io")
	for i := range 500 {
		tenant := fmt.Sprintf("route s%d * /* >s public @t%[1]d.io; route a%[1]d * /admin/* >s login @t%[1]d.io", i)
		changes = append(changes, gatewaytest.ParseChanges(tenant)...)
	}

	if got := plannedHostWarnings(t, w, changes[1:]...); got != nil {
		t.Errorf("with a guard on each host, got %q, want no warning", got)
	}

	got := plannedHostWarnings(t, w, changes...)
	if len(got) != maxListedWarnings+1 || !strings.HasPrefix(got[maxListedWarnings], "and 480 more") {
		t.Errorf("got %q, want %d warnings and the number of the others", got, maxListedWarnings)
	}
}

func TestAuditNotesRouteWithoutHosts(t *testing.T) {
	const (
		admin  = "route shop/admin * /admin/* >s login @a.io; "
		site   = "route shop/site * /* >s public "
		opens  = "requests such as GET /admin/ go to route site, which has no hosts"
		onlyAB = "domain shop/d a.io b.io; "
		all    = "domain shop/d *; "
	)

	for name, tt := range map[string]struct{ resources, want string }{
		"any host":            {all + admin + site, "on other hosts, " + opens},
		"a second host":       {onlyAB + admin + site, "on other hosts such as b.io, " + opens},
		"a wildcard":          {"domain shop/d *.io; " + admin + site, "on other hosts such as *.io, " + opens},
		"a prefix":            {"domain shop/d a.*; " + admin + site, "on other hosts, " + opens},
		"only that host":      {"domain shop/d A.io; " + admin + site, ""},
		"each host guarded":   {onlyAB + admin + "route shop/b * /admin/* >s address @b.io; " + site, ""},
		"wildcard guarded":    {"domain shop/d *.io; route shop/admin * /admin/* >s login @*.io; " + site, ""},
		"guard without hosts": {all + "route shop/admin * /admin/* >s login; " + site, ""},
		"the same hosts":      {all + admin + site + "@a.io", ""},
		"the same guard":      {all + admin + site + "login", ""},
		"other paths":         {all + admin + "route shop/site * /blog/* >s public", ""},
		"a staging host":      {all + "route shop/admin * /* >s login @a.io; " + site, ""},
	} {
		t.Run(name, func(t *testing.T) {
			g, w := newFollowingGateway(t, 0)
			gatewaytest.Apply(t, w, gatewaytest.ParseChanges("namespace shop; service shop/s")...)

			changes := gatewaytest.ParseChanges(tt.resources)
			if got := plannedHostWarnings(t, w, changes...); got != nil {
				t.Errorf("got the warnings %q, want none", got)
			}
			gatewaytest.Apply(t, w, changes...)

			var got string
			for _, e := range Audit(g, func(string) bool { return true }).Endpoints {
				got += e.Caveat
			}
			if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
				t.Errorf("got the caveat %q, want %q", got, tt.want)
			}
		})
	}
}

func TestAuditNamesUnguardedHosts(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges(`route admin * /admin/*,/ops,/safe >s login;
		route site * /admin* >s public @a.io; route ops POST /ops >s public @b.io`)...)

	got := map[string]string{}
	for _, e := range Audit(g, func(string) bool { return true }).Endpoints {
		if e.Access == audit.Guarded {
			got[e.Path] = e.Caveat
		}
	}

	const consequence = ", and reach the same application without login"
	want := map[string]string{
		"/admin/*": "on host a.io, requests such as GET /admin/ go to route site" + consequence,
		"/ops":     "on host b.io, requests such as POST /ops go to route ops" + consequence,
		"/safe":    "",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("caveats (-want +got):\n%s", diff)
	}
}
