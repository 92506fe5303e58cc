package gateway

import (
	"context"
	"slices"
	"weak"

	"go.opentelemetry.io/otel/trace"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// LiveStep is a step of a route in one table. A WebSocket outlasts tables, and follows its step through them.
type LiveStep struct {
	// Match has the route that the step is in.
	Match Match
	// TableIndex is the Index of the table.
	TableIndex uint64

	index  int                 // in the route's chain
	table  weak.Pointer[Table] // weak, so that idle connections do not keep old tables in memory
	canary *Candidate          // nil unless it serves the connection
}

// LiveStep returns the step at an index of the route's chain. ctx is that of the request.
func (m Match) LiveStep(ctx context.Context, index int) LiveStep {
	canary, _ := ctx.Value(candidateKey{}).(*Candidate)
	return LiveStep{Match: m, index: index, canary: canary}
}

// Step returns the definition of the step.
func (s *LiveStep) Step() resource.Step { return s.Match.Chain().Steps[s.index] }

// Module returns the module with the step's message hooks, or nil.
func (s *LiveStep) Module() *script.Step { return s.Match.Chain().MessageModules[s.index] }

func (s *LiveStep) currentTable() *Table { return s.Match.namespace.variants.currentTable.Load() }

// IsCurrent reports whether s is a result of [LiveStep.Current] that still holds.
func (s *LiveStep) IsCurrent() bool {
	return s.table.Value() == s.currentTable() && (s.canary == nil || !s.canary.Tally.Stopped())
}

// Current returns the step as it is now, or false if it has been removed. A connection of a canary follows the canary's
// table while that runs, and then the live one.
func (s *LiveStep) Current() (LiveStep, bool) {
	table := s.currentTable()
	next := LiveStep{Match: s.Match, TableIndex: table.Index, table: weak.Make(table)}
	if s.canary != nil {
		if canary := table.Candidate(s.canary.Record.ID); canary.GetsRequests() && !canary.Tally.Stopped() {
			next.canary = canary
			table = canary.table
		}
	}

	namespace := table.Namespaces[s.Match.Namespace()]
	route := namespace.successorOf(s.Match.Route)
	if route == nil || route.Chain == nil {
		return LiveStep{}, false
	}

	next.Match.namespace = namespace
	next.Match.Route = route
	next.index = route.Chain.successorOf(s.Match.Chain(), s.index)
	return next, next.index >= 0
}

// HookContext derives the context for the step's hooks from that of the request.
func (s *LiveStep) HookContext(ctx context.Context) context.Context {
	// The trace continues in calls to services, but gets no span for each message.
	ctx = trace.ContextWithSpanContext(ctx, trace.SpanContextFromContext(ctx))
	if s.canary != nil {
		return s.canary.ServingContext(ctx)
	}

	// Hide the candidate that the handshake may have met. Its view would close the VM pools of the next candidate.
	var noView *overlay.View
	ctx = noView.AttachTo(ctx)
	ctx = storage.Caller{}.AddToContext(ctx)
	return context.WithValue(ctx, candidateKey{}, nil)
}

// successorOf returns the version in n of a route from another table, or nil. It has the same service if that still
// exists, because an open connection does not move. n may be nil.
func (n *Namespace) successorOf(old *Route) *Route {
	if n == nil || n.Routes[old.Names.Route] == nil {
		return nil
	}
	route := n.Routes[old.Names.Route]
	service := old.Names.Service

	for _, share := range route.shares {
		if old.Share != nil && share.Share.Index == old.Share.Index && share.Names.Service == service {
			return share
		}
	}

	switch {
	case n.Services[service] != nil:
		variant, _ := n.ensureVariant(route, service) // one that does not compile counts as removed
		return variant
	case route.shares != nil:
		return route.shares[0]
	}
	return route
}

// successorOf returns the index in c of a step from another version of the chain, or -1.
func (c *Chain) successorOf(old *Chain, index int) int {
	step := old.Steps[index]
	before := old.indexesOf(step.Policy, old.StepOwners[index])
	after := c.indexesOf(step.Policy, old.StepOwners[index])

	for _, i := range after {
		if c.Steps[i].Digest() == step.Digest() {
			return i
		}
	}

	// An edited step is known only by its position, which means nothing if others have come, gone or moved there.
	if len(before) != len(after) {
		return -1
	}

	successor := after[slices.Index(before, index)]
	for _, i := range before {
		if old.Steps[i].Digest() == c.Steps[successor].Digest() {
			return -1
		}
	}
	return successor
}

// indexesOf returns the positions of the steps with a policy that a resource lists.
func (c *Chain) indexesOf(policy string, owner resource.Key) (indexes []int) {
	for i, step := range c.Steps {
		if step.Policy == policy && c.StepOwners[i] == owner {
			indexes = append(indexes, i)
		}
	}
	return indexes
}
