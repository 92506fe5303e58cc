//go:build linux

package stories

import (
	"strings"
	"testing"
)

const (
	overspends     = "running requests overspend a budget"
	limitsInFlight = "it limits requests in flight"
	clientLeaves   = "a Worker's request that its client leaves does not name the upstream"
)

// strainExceptions lists the invariants that a request need not meet. The example and the request are named like their
// subtests.
var strainExceptions = []struct {
	example, request string
	invariants       []invariant
	because          string
}{
	{"docs-idempotency", "payments", []invariant{crowded, bounded, recovery, noticed}, "all its clients send one key"},
	{"docs-llm", "chat", []invariant{crowded}, overspends},
	{"docs-llm", "embeddings", []invariant{crowded}, overspends},
	{"docs-rate-limits", "reports", []invariant{crowded, bounded, recovery}, limitsInFlight},
	{"docs-recipes", "meter", []invariant{noticed}, clientLeaves},
	{"docs-workers", "front", []invariant{noticed}, clientLeaves},
	{"docs-your-caddy", "site", []invariant{noticed}, "Caddy's own proxy serves it"},
	{"examples-llm", "openai", []invariant{crowded}, overspends},
	{"examples-llm", "anthropic", []invariant{crowded}, overspends},
	{"forward-auth", "staff", []invariant{noticed}, "Caddy's error names no address, only the route and its step"},

	{"faulty", "careless", []invariant{separate, bounded, noticed}, "it is meant to be faulty"},
	{"faulty", "background", []invariant{bounded, released, noticed}, "its calls never end"},
	{"faulty", "patient", []invariant{optional}, "its call has no timeout"},
	{"faulty", "stubborn", []invariant{failover}, "it lists one address"},
	{"faulty", "limited", []invariant{crowded, bounded, recovery}, limitsInFlight},
}

// reasons says why a request is exempt from each of some invariants.
type reasons map[invariant]string

// exceptionsOf returns the exceptions of an example, by request.
func exceptionsOf(example string) map[string]reasons {
	byRequest := map[string]reasons{}
	for _, e := range strainExceptions {
		if e.example != example {
			continue
		}

		if byRequest[e.request] == nil {
			byRequest[e.request] = reasons{}
		}
		for _, exempt := range e.invariants {
			byRequest[e.request][exempt] = e.because
		}
	}
	return byRequest
}

// judge fails for each violation without an exception, and for each exception without a violation.
func judge(t *testing.T, violations map[invariant][]string, exceptions reasons) {
	for violated, details := range violations {
		if reason := exceptions[violated]; reason != "" {
			t.Logf("exempt from %s, because %s", violated, reason)
			continue
		}
		t.Errorf("it violates %s:\n%s", violated, strings.Join(details, "\n"))
	}

	for exempt := range exceptions {
		// Whether a crowd's requests overlap enough to show a race is up to the scheduler.
		if violations[exempt] == nil && exempt != crowded {
			t.Errorf("it does not violate %s: remove the exception", exempt)
		}
	}
}
