package tests

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// queryStats returns the data of a path below /dgate/stats.
func queryStats[T any](g *gateway, path string) T {
	g.t.Helper()
	got := g.do(harness.Request{URL: g.Admin + "/dgate/stats" + path})
	var body struct{ Data T }
	if err := json.Unmarshal([]byte(got.Body), &body); err != nil || got.Status != http.StatusOK {
		g.t.Fatalf("%s: %v: %s", path, err, got)
	}
	return body.Data
}

// awaitCounts waits for a ranking. Each row is written as namespace/name, 2xx, 4xx and 5xx.
func (g *gateway) awaitCounts(path string, want ...string) {
	g.t.Helper()
	g.eventually(func() error {
		var got []string
		for _, r := range queryStats[traffic.Ranking](g, path).Rows {
			got = append(got, fmt.Sprint(
				r.Namespace, "/", r.Name, " ", r.Status.Successful, r.Status.ClientError, r.Status.ServerError,
			))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			return errors.New(path + ": " + diff)
		}
		return nil
	})
}

// awaitFailures waits for a number of failed requests, and returns them.
func (g *gateway) awaitFailures(query string, n int) (events []tail.Event) {
	g.t.Helper()
	g.eventually(func() error {
		if events = queryStats[traffic.Failures](g, "/failures?"+query).Events; len(events) != n {
			return fmt.Errorf("%s: want %d failures: %+v", query, n, events)
		}
		return nil
	})
	return events
}

// A service is charged with its own responses, and with nothing that happens before or after them.
func TestStatsBlameTheRightParty(t *testing.T) {
	t.Parallel()
	inBothForms(t, testStatsBlameTheRightParty)
}

func testStatsBlameTheRightParty(t *testing.T) {
	t.Parallel()
	up, dead := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "dead", harness.Dead)
	g := startGateway(t, caddyfile)
	g.service("s", nil, up.URL)
	g.service("half", nil, dead.URL+"/v1?key=hidden", up.URL)
	g.route(
		"before", "s",
		`export const requestModifier = (ctx) => { throw new Error("bad token " + ctx.query().get("token")) }`, nil,
	)
	g.route("after", "s", `export const responseModifier = (ctx: any) => { ctx.nothing.there }`, nil)
	g.route(
		"body", "", `export const requestHandler = async (ctx) => { throw new Error(await ctx.request().readBody()) }`,
		nil,
	)
	g.route("cached", "s", "", use(with("cache", fields{"ttl": "1h"})))
	g.route("quota", "s", "", use(with("key-auth", fields{}), with("rate-limit", fields{"limit": 1, "window": "1h"})))
	g.route("plain", "s", "", nil)
	g.route("half", "half", "", nil)
	key := http.Header{"X-Api-Key": {g.consumer("globex")}}
	g.consumer("idle")
	for _, path := range []string{
		"/before?token=hidden", "/after", "/cached", "/cached", "/plain?status=503&x=hidden", "/half", "/half",
		"/nowhere?hidden",
	} {
		g.do(harness.Request{URL: path})
	}
	g.do(harness.Request{Method: http.MethodPost, URL: "/body", Body: strings.NewReader("hidden")})
	g.do(harness.Request{URL: "/quota", Header: key})
	g.do(harness.Request{URL: "/quota", Header: key})

	g.awaitCounts("/routes", "default/after 0 0 1", "default/before 0 0 1", "default/body 0 0 1", "default/plain 0 0 1",
		"default/quota 1 1 0", "default/ 0 1 0", "default/cached 2 0 0", "default/half 2 0 0")
	g.awaitCounts("/services?sort=requests&limit=1", "default/s 3 0 1")
	if total := queryStats[traffic.Series](g, "").Total; total.Requests != 11 || total.Throttled != 1 ||
		total.P99 == 0 {
		t.Errorf("total: %+v", total)
	}
	for query, want := range map[string]tail.Event{
		"route=before":    {Status: 500, Reason: "requestModifier: Error: bad token …"},
		"route=after":     {Status: 500, Service: "s", Reason: "TypeError: Cannot read property 'there' of undefined"},
		"route=body":      {Status: 500, Reason: "requestHandler: Error: …"},
		"status=503":      {Status: 503, Service: "s", FailedUpstream: up.URL, Reason: "responded with 503"},
		"consumer=globex": {Status: 429, Consumer: "globex", Reason: "has reached the limit"},
		"status=404":      {Status: 404, Reason: "no route for /nowhere"},
	} {
		e := g.awaitFailures(query, 1)[0]
		if e.Status != want.Status || e.Service != want.Service || e.FailedUpstream != want.FailedUpstream ||
			e.Consumer != want.Consumer ||
			!strings.Contains(e.Reason, want.Reason) || e.Client != "127.0.0.1" || e.Namespace != "default" ||
			e.Node == "" {
			t.Errorf("%s: got %+v, want %+v", query, e, want)
		}
	}
	if e := queryStats[traffic.Failures](g, "/failures?service=half").Events; len(e) == 0 ||
		e[0].Status != http.StatusOK || e[0].FailedUpstream != dead.URL+"/v1" {
		t.Errorf("the request that another upstream has served: %+v", e)
	}
	if u := queryStats[traffic.Upstreams](g, "/upstreams").Upstreams; len(u) != 1 || u[0].URL != dead.URL+"/v1" ||
		u[0].Healthy != 1 || u[0].Total != 2 {
		t.Errorf("upstreams: %+v", u)
	}
	if q := queryStats[traffic.Quotas](g, "/quotas").Quotas; len(q) != 1 || q[0].Consumer != "globex" ||
		q[0].Used != 1 || !slices.Equal(q[0].Of, []string{"route quota"}) {
		t.Errorf("quotas: %+v", q)
	}
	for line, want := range map[string]string{
		"stats": "total", "stats routes": "(no route)", "stats services": "half", "stats failures": "globex",
		"stats failures -o json":         `"consumer": "globex"`,
		"stats instances --service half": strings.TrimPrefix(dead.URL, "http://"),
		"stats keys --key idle":          "no use recorded",
		"stats upstreams":                "1/2", "stats quotas": "route quota",
		"stats certificates": "no expiring certificates",
	} {
		if out := g.cli(strings.Fields(line)...); !strings.Contains(out, want) || strings.Contains(out, "hidden") ||
			strings.Contains(out, "secret-key") {
			t.Errorf("%s: want %q and no secret:\n%s", line, want, out)
		}
	}
}

// The past of a route outlasts its edit, a canary and its deletion. Rehearsals and module tests add nothing.
func TestStatsAcrossChanges(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := startGateway(t, caddyfile)
	g.service("s", nil, up.URL)
	g.route("r", "s", "", nil)
	route := func(name string) operation {
		return operation{
			Kind: "route",
			Put: fields{
				"name": name, "paths": []string{"/" + name + "/*"}, "methods": []string{"GET"}, "service": "s",
			},
		}
	}
	g.rehearsed(route("r"), "r") // 50 requests
	g.route("r", "s", "", fields{"tags": []string{"edited"}})
	g.do(harness.Request{URL: "/r/1"})
	tested := g.do(harness.Request{
		Method: http.MethodPost, URL: g.Admin + "/dgate/api/v1/module-test", Body: strings.NewReader(
			`{"module": {"name": "m", "payload": "ZXhwb3J0IGNvbnN0IHJlcXVlc3RIYW5kbGVyID0gKCkgPT4geyB0aHJvdyAxIH0="}, "request": {"method": "GET", "url": "/r/1"}}`,
		),
	})
	if tested.Status != http.StatusOK {
		t.Fatal(tested)
	}

	id := g.try("canary=100", route("new")).ID
	g.do(harness.Request{URL: "/new/1?status=500"})
	g.cli("candidate", "abort", id)
	g.cli("route", "delete", "r")
	if err := g.Reload(); err != nil {
		t.Fatal(err)
	}
	g.awaitCounts("/routes", "default/new 0 0 1", "default/r 51 0 0")
	g.awaitCounts("/services", "default/s 51 0 1")
	if e := g.awaitFailures("", 1)[0]; e.Canary != id {
		t.Errorf("%+v", e)
	}
}

// Queries merge the nodes and name those that are missing. A node gets its data back after it was killed or stopped.
func TestStatsOfCluster(t *testing.T) {
	t.Parallel()
	nodes := formCluster(
		t,
		strings.Replace(certificateNode, "expect 3", "expect 3\nnode_name n{$SITE_PORT}", 1)+
			"http://:{$SITE_PORT} {\ndgate\n}\n",
	)
	a, c := &gateway{nodes[0], t}, &gateway{nodes[2], t}
	for i, node := range nodes {
		g := &gateway{node, t}
		g.eventually(func() error { return g.tryPut("consumer", "any", fields{}) })
		g.do(harness.Request{URL: fmt.Sprint("/", i)})
		g.awaitFailures("", i+1)
	}
	a.awaitCounts("/routes", "default/ 0 3 0")

	next := watch(t, a, "?since=1h")
	for i := range 3 {
		next(fmt.Sprintf("GET /%d 404", i))
	}
	c.do(harness.Request{URL: "/live"})
	next("GET /live 404")

	c.eventually(func() error {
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
	a.eventually(func() error {
		if s := queryStats[traffic.Series](a, ""); s.Total.Requests != 2 ||
			!slices.Equal(s.Missing, []string{"n" + c.Env()["SITE_PORT"]}) {
			return fmt.Errorf("without one node: %+v, missing %v", s.Total, s.Missing)
		}
		return nil
	})
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	a.awaitFailures("", 4)
	c.do(harness.Request{URL: "/last"})
	if err := c.Restart(); err != nil {
		t.Fatal(err)
	}
	a.awaitCounts("/routes", "default/ 0 5 0")
}

// A token for one namespace gets statistics of that namespace only.
func TestStatsRespectNamespaces(t *testing.T) {
	t.Parallel()
	g := startGateway(t, guardedSite)
	dead := harness.NewUpstream(t, "dead", harness.Dead)
	for _, ns := range []string{"mine", "other"} {
		_, key := resourcetest.Certificate(t, ns+".example")
		cert := resourcetest.Until(t, key, time.Now().Add(time.Minute), ns+".example")
		g.apply(fmt.Sprintf(`{"operations":[
			{"kind":"namespace","put":{"name":%[1]q}},
			{"kind":"domain","put":{"name":"x","namespace":%[1]q,"patterns":["%[1]s.example"],"cert":%[3]q,"key":%[4]q}},
			{"kind":"service","put":{"name":"x","namespace":%[1]q,"urls":[%[2]q]}},
			{"kind":"consumer","put":{"name":"x","namespace":%[1]q}},
			{"kind":"key","put":{"name":"x","namespace":%[1]q,"consumer":"x","value":"%[1]s-0123456789abcdef"}},
			{"kind":"route","put":{"name":"x","namespace":%[1]q,"paths":["/x"],"methods":["GET"],"service":"x",
				"use":[{"key-auth":{}},{"rate-limit":{"limit":1,"window":"1h"}}]}}]}`, ns, dead.URL, cert, key))
		g.do(harness.Request{
			URL: "/x", Header: http.Header{"Host": {ns + ".example"}, "X-Api-Key": {ns + "-0123456789abcdef"}},
		})
	}
	g.awaitFailures("", 2)
	g.apply(
		`{"operations":[{"kind":"token","put":{"name":"me","role":"read","namespaces":["mine"],"value":"text-of-my-token"}}]}`,
	)
	get := func(path string) *harness.Answer {
		return g.do(harness.Request{
			URL: "/dgate/stats" + path, Header: http.Header{"Authorization": {"Bearer text-of-my-token"}},
		})
	}
	for _, path := range []string{
		"/routes", "/services", "/failures", "/upstreams", "/certificates", "/quotas", "/instances", "/keys",
	} {
		if got := get(path + "?namespace=*"); !strings.Contains(got.Body, `"mine"`) ||
			strings.Contains(got.Body, "other") {
			t.Errorf("%s: %s", path, got)
		}
		if got := get(path + "?namespace=other"); got.Status != http.StatusForbidden {
			t.Errorf("%s of another namespace: %s", path, got)
		}
	}
	for _, query := range []string{"", "?route=x", "?service=x"} {
		if got := get(query); !strings.Contains(got.Body, `"total":{"requests":1,`) {
			t.Errorf("%s: %s", query, got)
		}
	}
	next := watchAt(t, g.Site+"/dgate/tail?since=1h", "text-of-my-token")
	next("GET /x 502")
	g.do(harness.Request{URL: "/live", Header: http.Header{"Host": {"mine.example"}}})
	next("GET /live 404")

	for query, name := range map[string]string{
		"?since=yesterday": "since", "?since=1m&until=1h": "since", "?step=0s": "step", "?route=x&service=x": "route",
		"?rout=x":             "rout",
		"/failures?status=5x": "status", "/failures?status=1&status=2": "status", "/routes?limit=1001": "limit",
		"/routes?sort=name": "sort",
	} {
		if got := get(query); got.Status != http.StatusBadRequest || !strings.Contains(got.Body, name) {
			t.Errorf("%s: %s", query, got)
		}
	}
}

func TestStatsOmitFieldNames(t *testing.T) {
	t.Parallel()
	g := startGateway(t, caddyfile)
	closed := fields{"additionalProperties": false}
	g.route(
		"strict", "", `export const requestHandler = () => {}`,
		use(with("validate", fields{"body": closed, "cookies": closed})),
	)
	header := http.Header{"Content-Type": {"application/json"}}
	g.do(harness.Request{
		Method: http.MethodPost, URL: "/strict", Header: header, Body: strings.NewReader(`{"hidden": 1}`),
	})
	g.do(harness.Request{URL: "/strict", Header: http.Header{"Cookie": {"hidden=1"}}})
	for _, e := range g.awaitFailures("route=strict", 2) {
		if !strings.Contains(e.Reason, ".… is not a property") || strings.Contains(e.Reason, "hidden") {
			t.Errorf("reason: %s", e.Reason)
		}
	}
}
