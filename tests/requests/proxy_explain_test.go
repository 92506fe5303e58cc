package requests

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// TestExplain: what the server says of a request is what happens to it, for random resources and requests.
func TestExplain(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	random := seedtest.Rand(1, 2)
	seen := map[int]int{}
	steps := 0

	for range 3 {
		g.ReplaceAll(randomTable(random, up.URL))
		for range 100 {
			method, host, path, header := randomRequest(random)
			told, why := g.Explained(method, host, path, header)
			got := g.Fate(method, host, path, header)
			if fmt.Sprint(told) != fmt.Sprint(got) {
				t.Errorf("%s %s%s %s\nexplained: %+v\nhappened:  %+v\n%s", method, host, path, header, told, got, why)
			}
			seen[got.Status]++
			steps += len(got.Steps)
		}
	}

	if !seedtest.Default() {
		return
	}

	// With the default seed, the requests must cover each outcome often enough.
	if n := seen[http.StatusOK]; n < 50 {
		t.Errorf("%d random requests got 200, want at least 50; all statuses: %v", n, seen)
	}
	if n := seen[http.StatusNotFound]; n < 50 {
		t.Errorf("%d random requests got 404, want at least 50; all statuses: %v", n, seen)
	}
	if n := seen[http.StatusMethodNotAllowed]; n < 10 {
		t.Errorf("%d random requests got 405, want at least 10; all statuses: %v", n, seen)
	}
	if steps < 20 {
		t.Errorf("the random requests ran %d steps, want at least 20", steps)
	}
}

// randomTable has namespaces, domains and routes that overlap.
func randomTable(random *rand.Rand, upstream string) (all []fixture.Operation) {
	put := func(kind string, f fields) { all = append(all, fixture.Operation{Kind: kind, Put: f}) }
	namespaces := []string{"default", "a", "b"}
	for _, ns := range namespaces {
		put("namespace", fields{"name": ns, "use": randomSteps(random, "namespace")})
		for i, base := range []string{"", "/base", "/base/?k=v"} {
			put("service", fields{
				"namespace": ns,
				"name":      fmt.Sprint("s", i),
				"urls":      []string{upstream + base},
				"use":       randomSteps(random, "service"),
			})
		}

		routes := 0
		for _, pattern := range []string{
			"/", "/a", "/a/", "/a/{id}", "/a/{id:[0-9]+}", "/a/*", "/a/{id}/b", "/{x}/b", "/*", "/caf%C3%A9/*",
		} {
			for _, methods := range [][][]string{
				{}, {{"*"}}, {{"GET", "PUT"}}, {{"GET"}, {"POST", "DELETE"}},
			}[random.IntN(4)] {
				put("route", fields{
					"namespace": ns, "name": fmt.Sprint("r", routes), "paths": []string{pattern}, "methods": methods,
					"service":   fmt.Sprint("s", random.IntN(3)),
					"stripPath": random.IntN(2) == 0, "preserveHost": random.IntN(2) == 0,
					"use": randomSteps(random, "route"),
				})
				routes++
			}
		}
	}

	for i, pattern := range []string{"shop.test", "*.test", "shop.*", "*shop*", "/^[a-z]+$/"} {
		if random.IntN(2) == 0 {
			namespace := random.IntN(3)
			put("domain", fields{
				"namespace": namespaces[namespace], "name": fmt.Sprint("d", i), "patterns": []string{pattern},
				"priority": 3*random.IntN(3) + namespace, "tls": "off", // only domains of one namespace may tie
			})
		}
	}

	return all
}

// randomSteps are steps that tell the client that they have run, in the order in which they did.
func randomSteps(random *rand.Rand, of string) []fields {
	steps := []fields{}
	for i := range random.IntN(2) {
		step := fields{"caddy": fmt.Sprintf("header +X-Step %s-%d", of, i)}
		if when := []string{
			"", "method('GET')", "header({'X-A': '1'})", "path('/a/*')", "{http.dgate.route} == 'r1'",
			"!query({'q': '*'})",
		}[random.IntN(6)]; when != "" {
			step["when"] = when
		}
		steps = append(steps, step)
	}

	return steps
}

func randomRequest(random *rand.Rand) (method, host, path string, header http.Header) {
	one := func(all ...string) string { return all[random.IntN(len(all))] }
	for range 1 + random.IntN(3) {
		path += "/" + one("", "a", "A", "b", "7", "x%2Fy", "caf%C3%A9", "café", ".", "..", "%2e%2e")
	}
	path += one("", "", "?q=1", "?")
	header = http.Header{"X-A": {one("1", "2")}}
	return one("GET", "GET", "POST", "PUT", "HEAD", "OPTIONS", "FOO"), one(
		"shop.test", "www.shop.test", "SHOP.example", "localhost", "10.0.0.1",
	), path, header
}
