package llm

import (
	"context"
	"net/http"
	"sync"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
)

// moduleCalls charges a request for the calls that its modules send with fetch. Those run on other goroutines, which
// must not touch the request's state. So a call that has ended waits here until the request ends. One that ends later,
// in the background, is charged to a copy of the request.
type moduleCalls struct {
	*LLM
	client    *exchange // of the client's own call; nil for a request that only reads
	isWatched bool      // whether a module has run

	mu       sync.Mutex
	running  int           // the calls whose successful response is still being read
	ended    []*moduleCall // the calls that are not charged yet
	detached *http.Request // the copy of the request; nil until the request has ended
}

// moduleCall is a call that a module has sent.
type moduleCall struct {
	*exchange
	destination  string // the service, or "" for another URL
	toProvider   bool   // whether the destination is known to serve models
	wasAbandoned bool   // whether it was sent, and then timed out or was canceled without a response
	billed       func() // see [ratelimit.Limiter.ExpectBill]
}

// begin records that a call has got a successful response. [moduleCalls.end] must follow.
func (m *moduleCalls) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running++
}

// end has a call charged. hasBegun says whether [moduleCalls.begin] was called for it.
func (m *moduleCalls) end(c *moduleCall, hasBegun bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if hasBegun {
		m.running--
	}
	if m.detached == nil {
		m.ended = append(m.ended, c)
		return
	}
	c.chargeTo(m.detached)
}

// settle runs when the request r has ended, and charges the calls that have ended too. It reports whether any call is
// or will be charged, or has held only an error.
func (m *moduleCalls) settle(r *http.Request) (anyCharged bool) {
	if !m.isWatched {
		return false
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	anyCharged = m.running > 0
	for _, c := range m.ended {
		isCharged := c.chargeTo(r)
		anyCharged = anyCharged || isCharged
	}
	m.ended = nil

	m.detached = request.Detach(context.WithoutCancel(r.Context()), r, request.DiscardWriter())
	extra := request.StateOf(r).EnsureExtra()
	*request.StateOf(m.detached).EnsureExtra() = request.Extra{Budgets: extra.Budgets, Service: extra.Service}
	return anyCharged
}

// chargeTo charges a request for the call, and records whether the entry has worked. Its result is like that of
// [moduleCalls.settle].
func (c *moduleCall) chargeTo(r *http.Request) bool {
	defer c.billed()

	c.state = request.StateOf(r)
	if c.toProvider && c.destination != "" {
		c.reportResponse(r, c.provider.meter)

		// The budgets of the request's own service do not cover a call to another provider.
		extra := c.state.EnsureExtra()
		defer func(service string) { extra.Service = service }(extra.Service)
		extra.Service = c.destination
	}

	meter := c.provider.meter
	switch {
	case meter == nil && c.wasAbandoned && c.expectsTokens():
		if c.Models == nil { // as in [exchange.chargeCall]
			c.model = policy.OtherLabel
		}
		c.chargeInput(r)
		return true
	case meter == nil || meter.countsReader == nil: // no response, or its status was not 2xx
		return false
	}

	c.recordObjectOwner(r, meter)
	usages := meter.counts.usageByModel(c.call)
	if usages == nil { // an error response without counts
		return c.expectsTokens()
	}
	if usages[0].Estimated && !c.expectsTokens() && meter.counts.streamedBytes == 0 {
		return false
	}

	c.chargeUsages(r, usages, &meter.counts)
	return true
}

// expectsTokens reports whether the call uses tokens even if its response reports none. A request to another
// destination or endpoint may only look like a call, such as one that logs the client's body.
func (c *moduleCall) expectsTokens() bool { return c.toProvider && c.call.kind != llmapi.UsuallyFree }
