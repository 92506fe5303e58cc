package gateway

import (
	"context"
	"net/http"
)

// Via returns m with another service of its namespace, whose policies do not run. The error is a *StatusError.
func (g *Gateway) Via(ctx context.Context, m Match, service string) (Match, error) {
	s, err := g.callable(ctx, m.Plan.names.Namespace, service)
	if err != nil {
		return m, fail(http.StatusServiceUnavailable, "%w", err)
	}
	p := *m.Plan
	p.service, p.names.Service, p.headers.service = s, service, []string{service}
	m.Plan = &p
	return m, nil
}

// Via is [Gateway.Via] for a match that [Rehearser.Match] has not seen. t is nil for the live table.
func (r *Rehearser) Via(ctx context.Context, t *Trial, m Match, service string) (Match, error) {
	if t != nil {
		ctx = t.On(ctx)
	}
	m, err := r.live.Via(ctx, m, service)
	r.mu.Lock()
	defer r.mu.Unlock()
	m.Plan = r.plan(m.Plan)
	return m, err
}

// RetryOn returns the field of the service, if there is one.
func (m Match) RetryOn() []int {
	if m.Plan.service == nil {
		return nil
	}
	return m.Plan.service.res.RetryOn
}
