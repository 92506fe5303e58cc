package fetch

import (
	"context"
	"net/http"
)

// An Interceptor makes the round trips of a script's requests, with send. service is the name of the service that gets
// the request, or "". Calls may be concurrent, and may outlive the client's request.
type Interceptor func(
	r *http.Request, service string, send func(*http.Request) (*http.Response, error),
) (*http.Response, error)

type interceptorKey struct{}

// WithInterceptor returns a context for the hooks whose requests go through intercept. It replaces any earlier one.
func WithInterceptor(ctx context.Context, intercept Interceptor) context.Context {
	return context.WithValue(ctx, interceptorKey{}, intercept)
}

// serviceNameOf returns the name of the service that gets a script's request, or "".
func serviceNameOf(r *http.Request) string {
	if s, ok := r.Context().Value(serviceKey{}).(*service); ok && s.contains(r.URL) {
		return s.name
	}
	if out, ok := r.Context().Value(outgoingKey{}).(outgoing); ok && out.sendsToService(r) {
		return out.ServiceName
	}
	return ""
}
