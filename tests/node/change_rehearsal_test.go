package node

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const priceModule = `const LEVELS: any = { c1: { name: "gold" }, c42: null };
export const requestModifier = (ctx: any) => {
	const customer = ctx.request().headers.get("X-Customer");
	ctx.request().headers.set("X-Level", LEVELS[customer]?.name ?? "usual");
	ctx.request().headers.set("X-Trace", crypto.randomUUID());
};
export const responseModifier = async (ctx: any) => {
	const { path } = await ctx.upstream().readJson();
	ctx.upstream().writeJson({ path, total: 7 });
};`

// shopResources returns the resources that TestRehearsal changes, by name.
func shopResources(up, other string) map[string]fixture.Operation {
	all := map[string]fixture.Operation{}
	put := func(kind, name string, f fields) {
		f["name"], f["namespace"] = name, "default"
		all[name] = fixture.Operation{Kind: kind, Put: f}
	}

	route := func(name, methods string, f fields) {
		f["paths"], f["methods"] = []string{"/" + name + "/*"}, []string{methods}
		if f["service"] == nil {
			f["service"] = "up"
		}
		put("route", name, f)
	}

	put("service", "up", fields{"urls": []string{up}})
	put("service", "other", fields{"urls": []string{other}})
	put("module", "prices", fields{"payload": []byte(priceModule)})
	put("module", "answers", fields{"payload": []byte(`export const responseModifier = async (ctx: any) => {
		const { path } = await ctx.upstream().readJson();
		if (path === "/orders/7") throw new Error("seven");
		ctx.upstream().writeJson({ path });
	};`)})

	route("orders", "GET", fixture.Use(fixture.With("rate-limit", fields{"limit": 100_000, "window": "1h"})))
	route(
		"buy",
		"POST",
		fixture.Use(
			fixture.With("caddy", "request_header X-Shop main"),
			fixture.With("validate", fields{"headers": fields{"required": []string{"x-shop"}}}),
		),
	)

	route(
		"basket",
		"POST",
		fixture.Use(
			fixture.With("validate", fields{"body": fields{"properties": fields{"count": fields{"maximum": 1000}}}}),
		),
	)

	route("price", "GET", fields{"stripPath": true, "modules": []string{"prices"}})
	return all
}

// TestRehearsal: wrong changes that are valid are named before they are live. Nobody else sees anything of it.
func TestRehearsal(t *testing.T) {
	t.Parallel()
	up, other := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "other", harness.HTTP)
	g, all := fixture.Start(t, ""), shopResources(up.URL, other.URL)
	g.ReplaceAll([]fixture.Operation{
		{Kind: "namespace", Put: fields{"name": "default"}},
		all["up"],
		all["other"],
		all["prices"],
		all["answers"],
		all["orders"],
		all["buy"],
		all["basket"],
		all["price"],
	})

	change := func(name string, f fields) fixture.Operation {
		op := fixture.Operation{Kind: all[name].Kind, Put: maps.Clone(all[name].Put)}
		maps.Copy(op.Put, f)
		return op
	}

	code := func(before, after string) fields {
		return fields{"payload": []byte(strings.Replace(priceModule, before, after, 1))}
	}
	order := all["buy"].Put["use"].([]any)
	rounds := 0

	for name, tt := range map[string]struct {
		change fixture.Operation
		route  string // that the requests are for
		want   string // the difference that most have, or "" for none
		count  uint64 // of them
	}{
		"nothing that matters": {change: change("prices", code("total: 7", "total: 6 + 1")), route: "price"},
		"a route that shadows another": {
			fixture.Operation{
				Kind: "route",
				Put: fields{
					"name":    "special",
					"paths":   []string{"/orders/{id}"},
					"methods": []string{"GET"},
					"service": "other",
				},
			},
			"orders", fmt.Sprintf("route orders → special, upstream %s → %s", up.URL, other.URL), 50,
		},
		"an upstream that is another one": {
			change("price", fields{"service": "other"}),
			"price",
			fmt.Sprintf("route price, upstream %s → %s", up.URL, other.URL),
			50,
		},
		"a path that stays": {
			change("price", fields{"stripPath": false}), "price", "route price, differs in request path", 50,
		},
		"a method that is missing": {
			change("basket", fields{"methods": []string{"PUT"}}), "basket", "200 → 405, route basket → (none)", 50,
		},
		"a stricter schema": {
			change(
				"basket",
				fixture.Use(fixture.With("validate", fields{"body": fields{"properties": fields{"count": fields{"maximum": 44}}}})),
			),
			"basket", "200 → 400, route basket, response from the policy validate", 5,
		},
		"a limit that is too low": {
			change("orders", fixture.Use(fixture.With("rate-limit", fields{"limit": 20, "window": "1h"}))), "orders",
			"200 → 429, route orders, response from the policy rate-limit", 30,
		},
		"policies in the wrong order": {
			change("buy", fixture.Use(order[1], order[0])),
			"buy",
			"200 → 400, route buy, response from the policy validate",
			50,
		},
		"a network that is not allowed": {
			change("orders", fixture.Use(fixture.With("ip", fields{"deny": "127.0.0.0/8"}))),
			"orders",
			"200 → 403, route orders, response from the policy ip",
			50,
		},
		"a module that fails for one customer": {
			change("prices", code("LEVELS[customer]?.name", "(customer in LEVELS ? LEVELS[customer].name : null)")),
			"price", "200 → 500, route price, error at prices.ts:4:", 1,
		},
		"a first hook on answers": {
			change("orders", fields{"modules": []string{"answers"}}),
			"orders",
			"route orders, differs in response body",
			49,
		},
		"a first step with one": {
			change("orders", fixture.Use(fields{"module": "answers"})), "orders", "route orders, differs in response body", 49,
		},
		"an answer without a field": {
			change("prices", code("path, total", "total")), "price", "route price, differs in response body", 50,
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := &fixture.Gateway{Caddy: g.Caddy, T: t}
			rounds++
			r := g.Rehearsed(tt.change, tt.route)
			switch {
			case tt.want == "" && len(r.Findings) == 0:
			case len(r.Findings) == 0 || !strings.HasPrefix(r.Findings[0].Text, tt.want) || tt.want == "" ||
				r.Findings[0].Count != tt.count || r.Changed > 50:
				t.Errorf("%d would change: %+v\nwant %d: %s", r.Changed, r.Findings, tt.count, tt.want)
			}
			if strings.Contains(fmt.Sprint(r), "hunter2") {
				t.Error("the report has a value of a query")
			}
		})
	}

	if left := g.Do(
		harness.Request{URL: g.Site + "/orders/1"},
	).Header.Get("RateLimit"); !strings.Contains(left, ";r=99749;") {
		t.Errorf("the rehearsals have counted: %s", left)
	}
	if up.Requests() != 50*rounds+1 || other.Requests() != 0 {
		t.Errorf("%d and %d requests have come to the upstreams, of %d", up.Requests(), other.Requests(), 50*rounds)
	}
}

// TestRehearsalOfScripts: what a module does beside deciding is not done, and said if it matters.
func TestRehearsalOfScripts(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	fixture.InBothForms(t, testRehearsalOfScripts)
}

func testRehearsalOfScripts(t *testing.T) {
	t.Parallel()
	up, other := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "other", harness.HTTP)
	g := fixture.Start(t, "")
	g.Service("up", nil, up.URL)
	g.Put("collection", "visits", fields{})
	for _, route := range []string{"orders", "price"} {
		g.Route(route, "up", `export const requestModifier = () => {}`, nil)
	}

	effects := `import { addDocument } from "dgate/state";
		export const requestModifier = async (ctx) => {
			console.log("this is a candidate");
			const { data } = await addDocument({ id: "last", collection: "visits", increment: { n: 1 } });
			ctx.request().headers.set("X-Visits", String(data.n));
		};`

	r := g.Rehearsed(
		fixture.Operation{Kind: "module", Put: fields{"name": "orders", "payload": []byte(effects)}},
		"orders",
	)
	if len(r.Findings) != 1 || r.Findings[0].Parts != "document writes, request header X-Visits" {
		t.Errorf("rehearsal of a write found %+v, want one finding: document writes and X-Visits", r.Findings)
	}

	asks := fmt.Sprintf(`export const requestModifier = async () => { await fetch(%q); }`, other.URL)
	r = g.Rehearsed(fixture.Operation{Kind: "module", Put: fields{"name": "price", "payload": []byte(asks)}}, "price")
	why := "a module sends a request to " + strings.TrimPrefix(other.URL, "http://") + " that was not recorded"
	if len(r.Findings) != 0 || r.Undecided[why] != 50 {
		t.Errorf("rehearsal of a fetch = %+v, want no findings, and 50 requests undecided because %s", r, why)
	}

	// Neither a check of its health nor a copy of a request may come to an upstream that only the candidate has.
	r = g.Rehearsed(fixture.Operation{Kind: "route", Put: fields{
		"name": "price", "paths": []string{"/price/*"}, "methods": []string{"*"}, "service": "up", "stripPath": true,
		"use": []any{fixture.With("mirror", fields{"to": other.URL}), fixture.With("cache", fields{"ttl": "1m"})},
	}}, "price")
	if len(r.Findings) != 1 || r.Findings[0].Parts != "the policy mirror" {
		t.Errorf("rehearsal of a mirror found %+v, want only the policy mirror", r.Findings)
	}
	if r.Unverified != 50 {
		t.Errorf("rehearsal of a mirror left %d requests unverified, want 50", r.Unverified)
	}

	if other.Requests() != 0 {
		t.Errorf("the upstream that only candidates use got %d requests, want none", other.Requests())
	}
	if strings.Contains(g.Log(), "this is a candidate") {
		t.Error("the log has the rehearsed module's console.log, want it discarded")
	}

	if got := g.Do(harness.Request{
		URL: g.Admin + "/dgate/api/v1/document/default/visits/last",
	}); got.Status != http.StatusNotFound {
		t.Errorf("GET of the document that the rehearsed module wrote = %s, want 404", got)
	}
}

// TestRehearsalOfCachedResponses: whoever has got an answer of a cache is told apart from who would be refused.
func TestRehearsalOfCachedResponses(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, "")
	g.Service("up", nil, up.URL)
	g.Route("cached", "up", "", fixture.Use(fixture.With("cache", fields{"ttl": "1h"})))

	changed := func(steps ...any) fixture.Operation {
		f := fixture.Use(steps...)
		maps.Copy(f, fields{
			"name":      "cached",
			"paths":     []string{"/cached", "/cached/*"},
			"methods":   []string{"*"},
			"service":   "up",
			"stripPath": true,
		})
		return fixture.Operation{Kind: "route", Put: f}
	}

	if r := g.Rehearsed(changed(fixture.With("cache", fields{"ttl": "2h"})), "cached"); r.Changed != 0 {
		t.Errorf("rehearsal of a longer ttl changed %d requests, want none: %+v", r.Changed, r.Findings)
	}

	asked := up.Requests()
	r := g.Rehearsed(changed(fixture.With("key-auth", fields{}), fixture.With("cache", fields{"ttl": "1h"})), "cached")
	const want = "200 → 401, route cached, response from the policy key-auth"
	switch {
	case len(r.Findings) != 1:
		t.Errorf("rehearsal of key-auth before the cache found %+v, want one finding", r.Findings)
	case r.Findings[0].Count != 50:
		t.Errorf("rehearsal of key-auth before the cache found %+v, want it for 50 requests", r.Findings[0])
	case r.Findings[0].Text != want:
		t.Errorf("rehearsal of key-auth before the cache found %q, want %q", r.Findings[0].Text, want)
	}
	if up.Requests() != asked {
		t.Errorf("the upstream got %d requests during the rehearsal, want all served by the cache", up.Requests()-asked)
	}
}
