package chain

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// If all llm steps of a chain have conditions, a request can pass a budget and skip them all. Its tokens would be
// neither limited nor billed, so it gets an llm step that only counts. Conditions cannot be compared in advance, which
// is why this is decided for each request.

// fallbackCounter is that step.
type fallbackCounter struct {
	step
	earliest int // the position after the listed llm steps
}

// newFallbackCounter returns the fallbackCounter for the steps of c, or nil if they need none.
func (s *Set) newFallbackCounter(c *compiled, chain *gateway.Chain) (counter *fallbackCounter, err error) {
	if !slices.ContainsFunc(c.steps, func(st step) bool { return st.traits.NeedsUsage }) {
		return nil, nil
	}

	var lastLLM step
	for _, st := range c.steps {
		if !st.traits.ReportsUsage {
			continue
		}
		// A plugin that counts tokens does not show whether it has run.
		if st.when == nil || chain.Steps[st.index].Policy != "llm" {
			return nil, nil
		}
		lastLLM = st
	}

	// It allows any model and any stored data, because no listed step restricts the request.
	source := resource.Step{Policy: "llm", Options: json.RawMessage(`{"allow_stored":true}`)}
	counter = &fallbackCounter{earliest: lastLLM.nextPosition}
	counter.step, err = s.newStep(c, "use", source)
	counter.index = lastLLM.index // logs and statistics name a listed step
	return counter, err
}

// escapesBudget reports whether a request that has got to a position has a budget, but has skipped all llm steps.
func (l *link) escapesBudget(position int, state *request.State) bool {
	if l.fallbackCounter == nil || position < l.fallbackCounter.earliest {
		return false
	}
	llmHasRun := state.EnsureExtra().BeforeProxy != nil
	return !llmHasRun && len(state.Budgets()) > 0
}

// countTokens runs the fallbackCounter, and then the steps from a position on.
func (l *link) countTokens(position int, w http.ResponseWriter, r *http.Request) error {
	rest := &link{run: l.run, resumeAt: int16(position), stepIndex: l.stepIndex} //nolint:gosec // a chain is short
	request.StateOf(r).EnterStep(&l.chain, l.fallbackCounter.index)
	return l.fallbackCounter.handler.ServeHTTP(w, r, rest)
}
