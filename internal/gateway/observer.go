package gateway

import (
	"context"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// An Observer sees a request that is about to be proxied, after all steps and hooks. It may wrap the body. The function
// that it returns is called when the response has ended.
type Observer func(to Copier, r *http.Request) (done func())

// A Copier returns a transport that sends a request as its route would, but to another service of the namespace. No
// policies or hooks run.
type Copier func(ctx context.Context, service string) (http.RoundTripper, error)

type observersKey struct{}

// WithObserver returns r with one more observer. It is for the steps of a chain.
func WithObserver(r *http.Request, o Observer) *http.Request {
	others, _ := r.Context().Value(observersKey{}).([]Observer)
	return r.WithContext(context.WithValue(r.Context(), observersKey{}, append(slices.Clip(others), o)))
}

// WithRequestEdit returns r with a function that changes the request to be proxied, before any observer can copy it.
func WithRequestEdit(r *http.Request, change func(*http.Request)) *http.Request {
	others, _ := r.Context().Value(observersKey{}).([]Observer)
	first := func(_ Copier, out *http.Request) func() {
		change(out)
		return func() {}
	}
	return r.WithContext(context.WithValue(r.Context(), observersKey{}, append([]Observer{first}, others...)))
}

// forward proxies a request of a route, and calls its observers.
func (g *Gateway) forward(
	w http.ResponseWriter, r *http.Request, route *Route, exchange *upstream.Exchange, fw upstream.Forwarder,
) error {
	var observers []Observer
	if route.Chain != nil { // only the steps of a chain add observers
		observers, _ = r.Context().Value(observersKey{}).([]Observer)
	}
	if observers == nil {
		return exchange.Forward(w, r, fw)
	}

	copier := func(ctx context.Context, name string) (http.RoundTripper, error) {
		s, err := g.callableService(ctx, route.Names.Namespace, name)
		if err != nil {
			return nil, err
		}
		return exchange.TransportTo(s), nil
	}

	r = r.WithContext(r.Context()) // a copy, whose body may be wrapped
	done := make([]func(), len(observers))
	for i, observe := range observers {
		done[i] = observe(copier, r)
	}
	defer func() {
		for _, f := range done {
			f()
		}
	}()

	return exchange.Forward(w, r, fw)
}
