package requests

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// startCandidate tries the other options of all policies at a time.
func (a *across) startCandidate(mode string) {
	a.T.Helper()
	var all []fixture.Operation
	for name, p := range crossedPolicies {
		all = append(all, fixture.Operation{Kind: "route", Put: a.routeOf(name, p.other)})
	}

	all = append(all, fixture.Operation{Kind: "route", Put: a.routeOf("front", `[{"caddy": "header X-Canary 1"}]`)})
	data, err := json.Marshal(fields{"operations": all})
	if err == nil {
		err = harness.Put(a.Admin+"/dgate/candidate?"+mode, string(data))
	}
	if err != nil {
		a.T.Fatal(err)
	}
}

// checkRehearsal tries a policy whose other options are rehearsed: all is as without, and the report tells the
// difference.
func (a *across) checkRehearsal(t *testing.T, name string) {
	p := crossedPolicies[name]
	a.checkEnforced(t, p, a.h3, "https://127.0.0.1:"+a.Env()["HTTPS_PORT"]+"/"+name, "a request")
	a.checkEnforced(t, p, harness.Client, a.Site+"/"+name, "WebSocket", "events", "a request")
	a.seen[name] = a.clients
	var answer struct{ Data *candidate.Report }
	if err := harness.Await(func() error {
		got, err := harness.Get(a.Admin + "/dgate/candidate")
		if err == nil {
			err = json.Unmarshal([]byte(got.Body), &answer)
		}
		if r := answer.Data; err == nil && (r == nil || r.Decided+r.Skipped+fixture.Undecided(r) != r.Touched) {
			err = errors.New("not all requests are decided: " + got.Body)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}

	said := slices.Collect(maps.Keys(answer.Data.Undecided))
	for _, f := range answer.Data.Findings {
		said = append(said, f.Text)
	}
	if p.found == "" {
		p.found = "route " + name + ","
		said = []string{p.found + " and nothing else", strings.Join(said, "\n")}
		if strings.Contains(said[1], p.found) {
			t.Errorf("the rehearsal has found what does not matter: %s", said[1])
		}
	}

	if !slices.ContainsFunc(said, func(text string) bool { return strings.HasPrefix(text, p.found) }) {
		t.Errorf("the rehearsal has not found %q: %s", p.found, strings.Join(said, "\n"))
	}
}

// checkCanary tries a policy whose other options serve all clients. The first asks for what it has asked for before.
func (a *across) checkCanary(t *testing.T, name string) {
	p, client := crossedPolicies[name], a.seen[name]
	for _, way := range []string{"a request", "WebSocket", "events"} {
		before := a.up.Requests()
		status, header, err := fixture.ClientKinds[way](
			harness.Client, fmt.Sprintf("%s/%s?n=%d", a.Site, name, client), a.header(client, p.pass),
		)
		switch {
		case err != nil:
			t.Errorf("%s to the canary failed with status %d: %v", way, status, err)
		case p.silent && way == "WebSocket": // the handshake shows nothing of this policy
		case !hasStatusOrHeader(status, header, p.changed):
			t.Errorf("%s to the canary: status %d with %v, want %s", way, status, header, p.changed)
		}

		asked := a.up.Requests() - before
		if asked != 1 && status == http.StatusOK {
			t.Errorf("%s got 200 and made %d upstream requests, want 1", way, asked)
		}
		if asked != 0 && status != http.StatusOK {
			t.Errorf("%s got %d and made %d upstream requests, want none", way, status, asked)
		}

		a.clients++
		client = a.clients
	}
}

// checkCanaryCaching has caches tell the answers of the canary, which runs, from the others.
func (a *across) checkCanaryCaching(t *testing.T) {
	page := harness.Request{URL: fmt.Sprint("/cache?n=", a.seen["cache"])} // both have it
	want := func(req harness.Request, begins string) {
		t.Helper()
		if got := a.Do(req).Header.Get("Cache-Status"); !strings.HasPrefix(got, begins) {
			t.Errorf("%s: Cache-Status: %s, want %s", req.URL, got, begins)
		}
	}

	want(page, "dgate; hit; ttl=7")
	if front := a.Do(harness.Request{URL: "/front/cache"}).Header; front.Get("X-Canary") == "" ||
		front.Get("Cache-Status") != "dgate; fwd=uri-miss" {
		t.Errorf("a cache in front of the gateway keeps what a canary answers, for all clients: %v", front)
	}

	purged := harness.Request{URL: "/cache/purged"}
	a.Do(harness.Request{Method: "PURGE", URL: purged.URL})
	a.abortCandidate()
	want(page, "dgate; hit; ttl=3")
	want(purged, "dgate; fwd=uri-miss")
}

func (a *across) abortCandidate() {
	a.Do(harness.Request{Method: "DELETE", URL: a.Admin + "/dgate/candidate"})
}
