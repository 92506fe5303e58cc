package tests

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// fate is what becomes of a request: as the server explains it, and as the client and the upstream see it.
type fate struct {
	Status                    int
	Steps                     []string
	Namespace, Route, Service string
	URL                       string // at the upstream, without its host
}

// TestExplain: what the server says of a request is what happens to it, for random resources and requests.
func TestExplain(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := startGateway(t, caddyfile)
	random := seedtest.Rand(1, 2)
	seen := map[int]int{}
	steps := 0
	for range 3 {
		g.replaceAll(randomTable(random, up.URL))
		for range 100 {
			method, host, path, header := randomRequest(random)
			told, why := g.explained(method, host, path, header)
			got := g.fate(method, host, path, header)
			if fmt.Sprint(told) != fmt.Sprint(got) {
				t.Errorf("%s %s%s %s\nexplained: %+v\nhappened:  %+v\n%s", method, host, path, header, told, got, why)
			}
			seen[got.Status]++
			steps += len(got.Steps)
		}
	}
	if seedtest.Default() &&
		(seen[http.StatusOK] < 50 || seen[http.StatusNotFound] < 50 || seen[http.StatusMethodNotAllowed] < 10 ||
			steps < 20) {
		t.Errorf("the requests test too little: %v, %d steps", seen, steps)
	}
}

// operation is a change of a resource.
type operation struct {
	Kind   string `json:"kind"`
	Put    fields `json:"put,omitempty"`
	Delete fields `json:"delete,omitempty"`
}

// replaceAll stores these resources and no others.
func (g *gateway) replaceAll(all []operation) {
	g.t.Helper()
	for _, kind := range []string{"domain", "route", "service", "namespace"} {
		var list struct{ Data []fields }
		answer := g.do(harness.Request{URL: g.Admin + "/dgate/api/v1/" + kind + "?namespace=*"})
		if err := json.Unmarshal([]byte(answer.Body), &list); err != nil {
			g.t.Fatal(err, answer)
		}
		for _, old := range list.Data {
			key := fields{"name": old["name"]}
			if kind != "namespace" {
				key["namespace"] = old["namespace"]
			}
			again := slices.ContainsFunc(all, func(op operation) bool {
				return op.Kind == kind && op.Put["name"] == old["name"] &&
					(kind == "namespace" || op.Put["namespace"] == old["namespace"])
			})
			if !again {
				all = append(all, operation{Kind: kind, Delete: key})
			}
		}
	}
	data, err := json.Marshal(fields{"operations": all})
	if err != nil {
		g.t.Fatal(err)
	}
	answer := g.do(harness.Request{
		Method: http.MethodPost, URL: g.Admin + "/dgate/api/v1/apply", Body: bytes.NewReader(data),
	})
	if answer.Status != http.StatusOK {
		g.t.Fatalf("%s\n%s", answer, data)
	}
}

// randomTable has namespaces, domains and routes that overlap.
func randomTable(random *rand.Rand, upstream string) (all []operation) {
	put := func(kind string, f fields) { all = append(all, operation{Kind: kind, Put: f}) }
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
			put("domain", fields{
				"namespace": namespaces[random.IntN(3)], "name": fmt.Sprint("d", i), "patterns": []string{pattern},
				"priority": random.IntN(3), "tls": "off",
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

// explained is what the server says of a request.
func (g *gateway) explained(method, host, path string, header http.Header) (fate, string) {
	g.t.Helper()
	body, err := json.Marshal(explain.Request{
		Method: method, URL: "http://" + host + path, Headers: []string{"X-A: " + header.Get("X-A")},
	})
	if err != nil {
		g.t.Fatal(err)
	}
	answer := g.do(harness.Request{
		Method: http.MethodPost, URL: g.Admin + "/dgate/api/v1/explain", Body: bytes.NewReader(body),
	})
	var a struct{ Data explain.Answer }
	if err := json.Unmarshal([]byte(answer.Body), &a); err != nil || answer.Status != http.StatusOK {
		g.t.Fatalf("explain %s: %v\n%s", body, err, answer)
	}
	if a.Data.Status != 0 {
		return fate{Status: a.Data.Status}, answer.Body
	}
	f := fate{Status: http.StatusOK}
	for _, s := range a.Data.Steps {
		if s.State == explain.Runs {
			of, _, _ := strings.Cut(s.Of, " ")
			f.Steps = append(f.Steps, of)
		}
	}
	if method != http.MethodHead {
		f.Namespace, f.Route, f.Service = a.Data.Namespace, a.Data.Route.Name, a.Data.Service
		_, rest, _ := strings.Cut(a.Data.Upstreams[0], "://")
		f.URL = strings.TrimSuffix(rest[strings.Index(rest, "/"):], "?")
	}
	return f, answer.Body
}

// fate is what happens to a request.
func (g *gateway) fate(method, host, path string, header http.Header) fate {
	g.t.Helper()
	header = header.Clone()
	header.Set("Host", host)
	answer := g.do(harness.Request{Method: method, URL: g.Site + path, Header: header})
	f := fate{Status: answer.Status}
	if f.Status != http.StatusOK {
		return f
	}
	for _, step := range answer.Header.Values("X-Step") {
		of, _, _ := strings.Cut(step, "-")
		f.Steps = append(f.Steps, of)
	}
	if method == http.MethodHead {
		return f // which has no echo
	}
	var e harness.Echo
	if err := json.Unmarshal([]byte(answer.Body), &e); err != nil {
		g.t.Fatal(err, answer)
	}
	f.Namespace, f.Route, f.Service =
		e.Headers["X-Dgate-Namespace"], e.Headers["X-Dgate-Route"], e.Headers["X-Dgate-Service"]
	f.URL = e.Path
	if e.Query != "" {
		f.URL += "?" + e.Query
	}
	return f
}
