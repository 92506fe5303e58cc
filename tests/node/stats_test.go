package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// A service is charged with its own responses, and with nothing that happens before or after them.
func TestStatsBlameTheRightParty(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	fixture.InBothForms(t, testStatsBlameTheRightParty)
}

func testStatsBlameTheRightParty(t *testing.T) {
	t.Parallel()
	up, dead := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "dead", harness.Dead)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("s", nil, up.URL)
	g.Service("half", nil, dead.URL+"/v1?key=hidden", up.URL)
	g.Route(
		"before", "s",
		`export const requestModifier = (ctx) => { throw new Error("bad token " + ctx.query().get("token")) }`, nil,
	)

	g.Route("after", "s", `export const responseModifier = (ctx: any) => { ctx.nothing.there }`, nil)
	g.Route(
		"body", "", `export const requestHandler = async (ctx) => { throw new Error(await ctx.request().readBody()) }`,
		nil,
	)

	g.Route("cached", "s", "", fixture.Use(fixture.With("cache", fields{"ttl": "1h"})))
	g.Route(
		"quota",
		"s",
		"",
		fixture.Use(fixture.With("key-auth", fields{}), fixture.With("rate-limit", fields{"limit": 1, "window": "1h"})),
	)

	g.Route("plain", "s", "", nil)
	g.Route("half", "half", "", nil)
	key := http.Header{"X-Api-Key": {g.Consumer("globex")}}
	g.Consumer("idle")
	for _, path := range []string{
		"/before?token=hidden", "/after", "/cached", "/cached", "/plain?status=503&x=hidden", "/half", "/half",
		"/nowhere?hidden",
	} {
		g.Do(harness.Request{URL: path})
	}

	g.Do(harness.Request{Method: http.MethodPost, URL: "/body", Body: strings.NewReader("hidden")})
	g.Do(harness.Request{URL: "/quota", Header: key})
	g.Do(harness.Request{URL: "/quota", Header: key})

	g.AwaitCounts("/routes", "default/after 0 0 1", "default/before 0 0 1", "default/body 0 0 1", "default/plain 0 0 1",
		"default/quota 1 1 0", "default/ 0 1 0", "default/cached 2 0 0", "default/half 2 0 0")
	g.AwaitCounts("/services?sort=requests&limit=1", "default/s 3 0 1")

	total := fixture.QueryStats[traffic.Series](g, "").Total
	if total.Requests != 11 {
		t.Errorf("total of all routes = %+v, want 11 requests", total)
	}
	if total.Throttled != 1 {
		t.Errorf("total of all routes = %+v, want 1 throttled request", total)
	}
	if total.P99 == 0 {
		t.Errorf("total of all routes = %+v, want a 99th percentile of the latency", total)
	}

	for query, want := range map[string]tail.Event{
		"route=before":    {Status: 500, Reason: "requestModifier: Error: bad token …"},
		"route=after":     {Status: 500, Service: "s", Reason: "TypeError: Cannot read property 'there' of undefined"},
		"route=body":      {Status: 500, Reason: "requestHandler: Error: …"},
		"status=503":      {Status: 503, Service: "s", FailedUpstream: up.URL, Reason: "responded with 503"},
		"consumer=globex": {Status: 429, Consumer: "globex", Reason: "has reached the limit"},
		"status=404":      {Status: 404, Reason: "no route for /nowhere"},
	} {
		e := g.AwaitFailures(query, 1)[0]
		if e.Status != want.Status {
			t.Errorf("failure with %s = %+v, want status %d", query, e, want.Status)
		}
		if e.Service != want.Service {
			t.Errorf("failure with %s blames the service %q, want %q", query, e.Service, want.Service)
		}
		if e.FailedUpstream != want.FailedUpstream {
			t.Errorf("failure with %s blames the upstream %q, want %q", query, e.FailedUpstream, want.FailedUpstream)
		}
		if e.Consumer != want.Consumer {
			t.Errorf("failure with %s names the consumer %q, want %q", query, e.Consumer, want.Consumer)
		}
		if !strings.Contains(e.Reason, want.Reason) {
			t.Errorf("failure with %s gives the reason %q, want %q in it", query, e.Reason, want.Reason)
		}

		if e.Client != "127.0.0.1" {
			t.Errorf("failure with %s came from %q, want 127.0.0.1", query, e.Client)
		}
		if e.Namespace != "default" {
			t.Errorf("failure with %s is in the namespace %q, want default", query, e.Namespace)
		}
		if e.Node == "" {
			t.Errorf("failure with %s = %+v, want it to name its node", query, e)
		}
	}

	switch e := fixture.QueryStats[traffic.Failures](g, "/failures?service=half").Events; {
	case len(e) == 0:
		t.Error("the service half has no failures, want the request that its second upstream served")
	case e[0].Status != http.StatusOK:
		t.Errorf("failure of the service half = %+v, want the second upstream's status 200", e[0])
	case e[0].FailedUpstream != dead.URL+"/v1":
		t.Errorf("failure of the service half = %+v, want it to blame %s/v1", e[0], dead.URL)
	}

	switch u := fixture.QueryStats[traffic.Upstreams](g, "/upstreams").Upstreams; {
	case len(u) != 1:
		t.Errorf("failing upstreams = %+v, want one", u)
	case u[0].URL != dead.URL+"/v1":
		t.Errorf("failing upstream = %+v, want %s/v1", u[0], dead.URL)
	case u[0].Healthy != 1 || u[0].Total != 2:
		t.Errorf("failing upstream = %+v, want 1 of 2 healthy in its service", u[0])
	}

	switch q := fixture.QueryStats[traffic.Quotas](g, "/quotas").Quotas; {
	case len(q) != 1:
		t.Errorf("quotas in use = %+v, want one", q)
	case q[0].Consumer != "globex":
		t.Errorf("quota in use = %+v, want that of globex", q[0])
	case q[0].Used != 1:
		t.Errorf("quota of globex = %+v, want 1 request used", q[0])
	case !slices.Equal(q[0].Of, []string{"route quota"}):
		t.Errorf("quota of globex belongs to %q, want only the route quota", q[0].Of)
	}

	for line, want := range map[string]string{
		"stats": "total", "stats routes": "(no route)", "stats services": "half", "stats failures": "globex",
		"stats failures -o json":         `"consumer": "globex"`,
		"stats instances --service half": strings.TrimPrefix(dead.URL, "http://"),
		"stats keys --key idle":          "no use recorded",
		"stats upstreams":                "1/2", "stats quotas": "route quota",
		"stats certificates": "no expiring certificates",
	} {
		out := g.CLI(strings.Fields(line)...)
		if !strings.Contains(out, want) {
			t.Errorf("dgate-cli %s: want %q in the output:\n%s", line, want, out)
		}
		if strings.Contains(out, "hidden") || strings.Contains(out, "secret-key") {
			t.Errorf("dgate-cli %s shows a query, body or API key, want none of them:\n%s", line, out)
		}
	}
}

// The past of a route outlasts its edit, a canary and its deletion. Rehearsals and module tests add nothing.
func TestStatsAcrossChanges(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("s", nil, up.URL)
	g.Route("r", "s", "", nil)

	route := func(name string) fixture.Operation {
		return fixture.Operation{
			Kind: "route",
			Put: fields{
				"name": name, "paths": []string{"/" + name + "/*"}, "methods": []string{"GET"}, "service": "s",
			},
		}
	}

	g.Rehearsed(route("r"), "r") // 50 requests
	g.Route("r", "s", "", fields{"tags": []string{"edited"}})
	g.Do(harness.Request{URL: "/r/1"})
	tested := g.Do(harness.Request{
		Method: http.MethodPost, URL: g.Admin + "/dgate/api/v1/module-test", Body: strings.NewReader(
			`{"module": {"name": "m", "payload": "ZXhwb3J0IGNvbnN0IHJlcXVlc3RIYW5kbGVyID0gKCkgPT4geyB0aHJvdyAxIH0="}, "request": {"method": "GET", "url": "/r/1"}}`,
		),
	})
	if tested.Status != http.StatusOK {
		t.Fatalf("POST module-test = %s, want 200", tested)
	}

	id := g.Try("canary=100", route("new")).ID
	g.Do(harness.Request{URL: "/new/1?status=500"})
	g.CLI("candidate", "abort", id)
	g.CLI("route", "delete", "r")
	if err := g.Reload(); err != nil {
		t.Fatal(err)
	}

	g.AwaitCounts("/routes", "default/new 0 0 1", "default/r 51 0 0")
	g.AwaitCounts("/services", "default/s 51 0 1")
	if e := g.AwaitFailures("", 1)[0]; e.Canary != id {
		t.Errorf("failure during the canary = %+v, want it to name the canary %s", e, id)
	}
}

// Queries merge the nodes and name those that are missing. A node gets its data back after it was killed or stopped.
func TestStatsOfCluster(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	nodes := fixture.FormCluster(
		t,
		harness.Replace(fixture.CertificateNode, "expect 3", "expect 3\nnode_name n{$SITE_PORT}")+
			"http://:{$SITE_PORT} {\ndgate\n}\n",
	)

	a, c := &fixture.Gateway{Caddy: nodes[0], T: t}, &fixture.Gateway{Caddy: nodes[2], T: t}
	for i, node := range nodes {
		g := &fixture.Gateway{Caddy: node, T: t}
		g.Eventually(func() error { return g.TryPut("consumer", "any", fields{}) })
		g.Do(harness.Request{URL: fmt.Sprint("/", i)})
		g.AwaitFailures("", i+1)
	}

	a.AwaitCounts("/routes", "default/ 0 3 0")

	next := watchTail(t, a, "?since=1h")
	for i := range 3 {
		next(fmt.Sprintf("GET /%d 404", i))
	}

	c.Do(harness.Request{URL: "/live"})
	next("GET /live 404")

	c.Eventually(func() error {
		files, _ := filepath.Glob(filepath.Join(c.Dir, "*", "*", "*", "statistics")) // the pattern is valid
		for _, file := range files {
			if data, err := os.ReadFile(file); err == nil && strings.Contains(string(data), "/live") {
				return nil
			}
		}
		return fmt.Errorf("not saved yet: %v", files)
	})

	if err := c.Kill(); err != nil {
		t.Fatal(err)
	}
	a.Eventually(func() error {
		if s := fixture.QueryStats[traffic.Series](a, ""); s.Total.Requests != 2 ||
			!slices.Equal(s.Missing, []string{"n" + c.Env()["SITE_PORT"]}) {
			return fmt.Errorf("without one node: %+v, missing %v", s.Total, s.Missing)
		}
		return nil
	})

	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	a.AwaitFailures("", 4)
	c.Do(harness.Request{URL: "/last"})
	if err := c.Restart(); err != nil {
		t.Fatal(err)
	}

	a.AwaitCounts("/routes", "default/ 0 5 0")
}

// A token for one namespace gets statistics of that namespace only.
func TestStatsRespectNamespaces(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.GuardedSite)
	dead := harness.NewUpstream(t, "dead", harness.Dead)
	for _, ns := range []string{"mine", "other"} {
		_, key := resourcetest.Certificate(t, ns+".example")
		cert := resourcetest.Until(t, key, time.Now().Add(time.Minute), ns+".example")
		g.Apply(fmt.Sprintf(`{"operations":[
			{"kind":"namespace","put":{"name":%[1]q}},
			{"kind":"domain","put":{"name":"x","namespace":%[1]q,"patterns":["%[1]s.example"],"cert":%[3]q,"key":%[4]q}},
			{"kind":"service","put":{"name":"x","namespace":%[1]q,"urls":[%[2]q]}},
			{"kind":"consumer","put":{"name":"x","namespace":%[1]q}},
			{"kind":"key","put":{"name":"x","namespace":%[1]q,"consumer":"x","value":"%[1]s-0123456789abcdef"}},
			{"kind":"route","put":{"name":"x","namespace":%[1]q,"paths":["/x"],"methods":["GET"],"service":"x",
				"use":[{"key-auth":{}},{"rate-limit":{"limit":1,"window":"1h"}}]}}]}`, ns, dead.URL, cert, key))

		g.Do(harness.Request{
			URL: "/x", Header: http.Header{"Host": {ns + ".example"}, "X-Api-Key": {ns + "-0123456789abcdef"}},
		})
	}

	g.AwaitFailures("", 2)
	g.Apply(
		`{"operations":[{"kind":"token","put":{"name":"me","role":"read","namespaces":["mine"],"value":"text-of-my-token"}}]}`,
	)
	get := func(path string) *harness.Answer {
		return g.Do(harness.Request{
			URL: "/dgate/stats" + path, Header: http.Header{"Authorization": {"Bearer text-of-my-token"}},
		})
	}

	for _, path := range []string{
		"/routes", "/services", "/failures", "/upstreams", "/certificates", "/quotas", "/instances", "/keys",
	} {
		if got := get(path + "?namespace=*"); !strings.Contains(got.Body, `"mine"`) ||
			strings.Contains(got.Body, "other") {
			t.Errorf("%s of all namespaces = %s, want the token's namespace and no other", path, got)
		}
		if got := get(path + "?namespace=other"); got.Status != http.StatusForbidden {
			t.Errorf("%s of another namespace = %s, want 403", path, got)
		}
	}

	for _, query := range []string{"", "?route=x", "?service=x"} {
		if got := get(query); !strings.Contains(got.Body, `"total":{"requests":1,`) {
			t.Errorf("GET /dgate/stats%s = %s, want only the 1 request of the token's namespace", query, got)
		}
	}

	next := fixture.WatchAt(t, g.Site+"/dgate/tail?since=1h", "text-of-my-token")
	next("GET /x 502")
	g.Do(harness.Request{URL: "/live", Header: http.Header{"Host": {"mine.example"}}})
	next("GET /live 404")

	for query, name := range map[string]string{
		"?since=yesterday": "since", "?since=1m&until=1h": "since", "?step=0s": "step", "?route=x&service=x": "route",
		"?rout=x":             "rout",
		"/failures?status=5x": "status", "/failures?status=1&status=2": "status", "/routes?limit=1001": "limit",
		"/routes?sort=name": "sort",
	} {
		if got := get(query); got.Status != http.StatusBadRequest || !strings.Contains(got.Body, name) {
			t.Errorf("GET /dgate/stats%s = %s, want a 400 that names %q", query, got, name)
		}
	}
}

func TestStatsOmitFieldNames(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	closed := fields{"additionalProperties": false}
	g.Route(
		"strict", "", `export const requestHandler = () => {}`,
		fixture.Use(fixture.With("validate", fields{"body": closed, "cookies": closed})),
	)

	header := http.Header{"Content-Type": {"application/json"}}
	g.Do(harness.Request{
		Method: http.MethodPost, URL: "/strict", Header: header, Body: strings.NewReader(`{"hidden": 1}`),
	})
	g.Do(harness.Request{URL: "/strict", Header: http.Header{"Cookie": {"hidden=1"}}})

	for _, e := range g.AwaitFailures("route=strict", 2) {
		if !strings.Contains(e.Reason, ".… is not a property") || strings.Contains(e.Reason, "hidden") {
			t.Errorf("reason: %s", e.Reason)
		}
	}
}
