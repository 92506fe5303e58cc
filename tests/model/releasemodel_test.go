package model

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// phase is a configuration, and the requests that it serves.
type phase struct {
	config   config
	requests []request
}

// issued matches the credentials that each system makes for itself: tokens, sessions and their cookies' names.
var issued = regexp.MustCompile(`[\w.-]{80,}|oidc_[0-9a-f]{8}`)

// unreleasedPolicies are those that the previous release would refuse.
var unreleasedPolicies = []string{"idempotency"}

// playModel sends the configurations and requests of TestAccessModel's generators. Both builds get the same, because
// an example depends only on its seed.
func playModel(t *testing.T, b build) transcript {
	// At level DEBUG, requests go through reverse_proxy instead of the fast path.
	normal, debug := startOn(t, "INFO", b.newCaddy(t, caddyfile)), startOn(t, "DEBUG", b.newCaddy(t, caddyfile))
	isUnreleased := func(kind string) bool { return slices.Contains(unreleasedPolicies, kind) }
	for _, s := range []*system{normal, debug} {
		s.generator.allKinds = slices.DeleteFunc(stepKinds(), isUnreleased)
	}

	results := transcript{}
	for seed := range caseCount {
		c := &testCase{system: normal, subdomain: fmt.Sprint("case", seed)}
		if seed%4 == 0 {
			c.system = debug
		}

		phases := rapid.Custom(func(t *rapid.T) []phase { return c.drawPhases(t, seed*1000) }).Example(seed)
		for i, p := range phases {
			wanted := p.config.resources(c.applications)
			if operations := c.operations(wanted); operations != nil && !tryApply(t, c.caddy, operations...) {
				break
			}
			c.stored = wanted
			for j, r := range p.requests {
				name := fmt.Sprintf("model/%d/%d/%d", seed, i, j)
				results[name] = describeOutcome(r, p.config, c.send(t, c.subdomain, name, r, false))
			}
		}
	}

	return results
}

// drawPhases draws a configuration, and an edit of it.
func (c *testCase) drawPhases(t *rapid.T, keyVersion int) []phase {
	if oneIn(t, "caches", 3) {
		c.generator = c.system.generator.focusOnCaches(t)
		c.config = c.generator.cachingConfig(t, keyVersion)
	} else {
		c.generator = c.system.generator.focus(t)
		c.config = c.generator.config(t, keyVersion)
	}
	c.config.subdomains = []string{c.subdomain}
	first := phase{c.config.clone(), c.drawRequests(t)}
	c.generator.edit(t, c.config)
	return []phase{first, {c.config, first.requests}}
}

// drawRequests draws several clients for each of a few pages.
func (c *testCase) drawRequests(t *rapid.T) (requests []request) {
	for range 3 {
		to := c.drawTarget(t)
		if to.upstream == alwaysStale { // a background revalidation would race with the next request
			to.upstream = "no-cache"
		}
		for _, admitted := range []bool{true, false, true, true} {
			requests = append(requests, request{c.drawClientFor(t, to, admitted), to})
		}
		again := requests[len(requests)-1]
		respelled := again
		respelled.spelling = pick(t, "spelling", spellings...)
		requests = append(requests, again, respelled)
	}

	return requests
}

// describeOutcome returns the input, and what the client and the upstream have seen.
func describeOutcome(r request, c config, got outcome) string {
	var steps []string
	if route := c.routeOf(r); route != nil {
		for _, s := range c.namespaces[c.hosts[r.host]].chain(route) {
			steps = append(steps, s.policy)
		}
	}

	input := fmt.Sprintf("input: %s %s (%s) through %s\n", r.method, r.sent(), r.upstream, steps)
	got.header.Del("X-Page")
	var arrivals []string
	for _, p := range got.arrived {
		arrivals = append(arrivals, fmt.Sprintln("upstream", p.route, p.path)+headerLines("upstream", p.header))
	}
	if r.method == http.MethodGet { // whether it is sent again depends on the connections that happen to be idle
		arrivals = slices.Compact(arrivals)
	}

	text := input + responseLines(got.status, got.header, got.body) + strings.Join(arrivals, "")
	return maskUnstable(issued.ReplaceAllString(quotaParameters.ReplaceAllString(text, ""), "…"))
}
