package requests

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func splitEntry(service string, weight int, steps ...fields) fields {
	return fields{"service": service, "weight": weight, "use": append([]fields{}, steps...)}
}

// wantShares sends 100 requests, and compares how many got each status, upstream and X-Share.
func wantShares(g *fixture.Gateway, path string, header http.Header, want map[string]int) {
	g.T.Helper()
	got := map[string]int{}
	for range 100 {
		answer := g.Do(harness.Request{URL: path, Header: header})
		name := fmt.Sprint(answer.Status)
		if _, rest, echoed := strings.Cut(answer.Body, `"upstream":`); echoed {
			name = strings.Split(rest, `"`)[1]
		}
		got[name+answer.Header.Get("X-Share")]++
	}

	if diff := cmp.Diff(want, got); diff != "" {
		g.T.Errorf("%s (-want +got):\n%s", path, diff)
	}
}

func TestSplit(t *testing.T) {
	t.Parallel()
	g, beta := fixture.StartWithKey(t, fixture.Caddyfile), harness.NewUpstream(t, "beta", harness.HTTP)
	g.Service("beta", nil, beta.URL)
	g.Service("locked", fixture.Use(fixture.With("key-auth", fields{})), beta.URL)
	g.Module("mark", `export const requestModifier = (ctx) => {
		ctx.response().headers.set("X-Share", " " + ctx.service().name + ctx.pathParam("id"));
	}`)

	g.Module(
		"pick",
		`import { service } from "dgate"; export const fetchUpstream = (ctx) => service(ctx.queryParam("to"))`,
	)
	on := func(path string, steps []fields, entries ...fields) {
		g.On(path, fields{"service": "", "use": steps, "split": entries})
	}

	mark, key := fields{"module": "mark"}, http.Header{"X-Api-Key": {fixture.AdaKey}}

	on("/steps/{id}", nil, splitEntry("up", 7), splitEntry("locked", 0), splitEntry("beta", 3, mark))
	wantShares(g, "/steps/1", nil, map[string]int{"up": 70, "betabeta1": 30})
	g.Module("mark", `export const requestModifier = (ctx) => { ctx.response().headers.set("X-Share", "+") }`)
	wantShares(g, "/steps/1", nil, map[string]int{"up": 70, "beta+": 30})

	on("/guard/*", nil, splitEntry("up", 3), splitEntry("locked", 1))
	wantShares(g, "/guard/a", nil, map[string]int{"up": 75, "401": 25})
	wantShares(g, "/guard/a", key, map[string]int{"up": 75, "beta": 25})
	g.On("/*", fields{"service": "beta"})
	g.Expect("400 GET /guard%2Fa\n200 GET /guard%2Fa key")
	g.On("/guard/admin/*", fixture.Use(fixture.With("key-auth", fields{})))
	wantShares(g, "/guard/admin%2Fa", nil, map[string]int{"400": 75, "401": 25})

	on("/pick", []fields{{"module": "pick"}}, splitEntry("up", 1), splitEntry("beta", 1, mark))
	wantShares(g, "/pick?to=beta", nil, map[string]int{"beta+": 100})
	wantShares(g, "/pick?to=up", nil, map[string]int{"up": 100})
	wantShares(g, "/pick?to=locked", nil, map[string]int{"401": 100})

	on("/cached", []fields{fixture.With("cache", fields{"ttl": "1h"})}, splitEntry("up", 1), splitEntry("beta", 1))
	before := beta.Requests()
	wantShares(g, "/cached", nil, map[string]int{"up": 50, "beta": 50})
	g.Service("up", fields{"retries": 0, "tlsSkipVerify": true}, strings.Replace(beta.URL, "http", "https", 1))

	on(
		"/down",
		nil,
		splitEntry("up", 98),
		splitEntry("beta", 1),
		splitEntry("", 1, fixture.With("caddy", "respond 418")),
	)

	wantShares(g, "/cached", nil, map[string]int{"502": 50, "beta": 50})
	if n := beta.Requests() - before; n != 1 {
		t.Errorf("the cached share reached its service %d times", n)
	}
	wantShares(g, "/down", nil, map[string]int{"502": 98, "beta": 1, "418": 1})
}

func TestChecksAndReportsOfSplits(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("locked", fixture.Use(fixture.With("key-auth", fields{})), "http://locked.test")
	want := func(out string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
				t.Errorf("want %q in:\n%s", part, out)
			}
		}
	}

	apply := func(split string) string {
		fixture.WriteFile(t, g.Caddy, "shop.yaml", "routes: [{name: r, paths: [/r], split: "+split+"}]")
		return g.CLI("apply", "-f", g.Dir+"/shop.yaml")
	}
	const locked = "[{service: locked, weight: 9}, "

	for split, problem := range map[string]string{
		"[{service: up}]":                          "split[0].weight is required",
		"[{service: up, weight: 0}]":               "needs a weight above 0",
		"[{service: up, weight: 0.5}]":             "split[0].weight must be an integer",
		"[{service: up, wieght: 1}]":               "did you mean weight",
		"[{service: up, weight: 1}], service: up":  "cannot be combined with service",
		locked + "{weight: 1}]":                    "split[1].service is required",
		locked + "{service: gone, weight: 1}]":     "gone",
		locked + "{weight: 1, use: [kors: {}]}]":   "split[1].use[0]",
		locked + "{weight: 1, use: [module: no]}]": "not found",
	} {
		want(apply(split), problem)
	}

	g.Put("route", "r", fields{"paths": []string{"/r"}, "service": "locked"})
	want(apply(locked+"{service: up, weight: 1}]"), "no longer requires key-auth")
	if out := apply(locked + "{service: up, weight: 3}]"); strings.Contains(out, "warning") {
		t.Errorf("a new weight: %s", out)
	}

	want(g.CLI("audit", "-o", "table"), "public * * /r default/r (25% up)", "guarded * * /r default/r (75% locked)")
	want(g.CLI("explain", "GET", "/r", "-o", "table"), "share 75% locked step 1 key-auth", "locked.test/r share 25% up")
	want(g.CLI("service", "delete", "locked"), "route")
	want(g.CLI("service", "set", "locked", "use:=[]"), "no longer requires key-auth")
	g.SetNamespace(`"denyByDefault": true`)
	want(
		apply(locked+"{service: up, weight: 1, use: [key-auth: {}]}]"),
		"(the share of locked), because it has no guard",
	)
}
