package handlers

import (
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
)

// startSpan starts the span around the steps, hooks and attempts of a route, and returns req with it. It does nothing
// if req has no route or is not traced.
func (r *routedRequest) startSpan(req *http.Request) *http.Request {
	if r.Err != nil || !telemetry.Traced(req.Context()) {
		return req
	}

	attributes := r.Match.Names().Attributes()
	ctx, span := telemetry.StartSpan(req.Context(), "dgate.route", trace.SpanKindInternal, attributes...)
	r.span = span
	return req.WithContext(ctx)
}

// endSpan ends that span, if there is one. status is the one that the request counts as.
func (r *routedRequest) endSpan(status int) {
	if r.span == nil {
		return
	}

	if service := r.state.Service; service != "" { // a step or a hook may have chosen another
		r.span.SetAttributes(attribute.String("dgate.service", service))
	}
	telemetry.EndSpanWithStatus(r.span, status)
}
