// Package telemetry has the counters and spans that the packages of the gateway share.
package telemetry

import (
	"context"
	"maps"
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Traced reports whether the trace of a request is recorded. For requests that are not traced, this lookup is the main
// cost of tracing, so callers keep the result.
func Traced(ctx context.Context) bool { return trace.SpanFromContext(ctx).IsRecording() }

// TracedInBackground is like [Traced], for work that may begin after the span in ctx has ended.
func TracedInBackground(ctx context.Context) bool {
	parent := trace.SpanContextFromContext(ctx)
	return parent.IsSampled() && !parent.IsRemote()
}

// StartSpan starts a child of the span in ctx, which is [Traced]. Like the labels of metrics, attributes name
// resources, and never hold data of a client or a script.
func StartSpan(
	ctx context.Context, name string, kind trace.SpanKind, attributes ...attribute.KeyValue,
) (context.Context, trace.Span) {
	tracer := trace.SpanFromContext(ctx).TracerProvider().Tracer("github.com/dgate-io/caddy-dgate")
	return tracer.Start(ctx, name, trace.WithSpanKind(kind), trace.WithAttributes(attributes...))
}

// EndSpan ends a span, which may be nil. It omits the error's message, because traces leave the node.
func EndSpan(span trace.Span, err error) {
	if span == nil {
		return
	}
	if err != nil {
		span.SetStatus(codes.Error, "")
	}
	span.End()
}

// EndSpanWithStatus ends the span of a request or an attempt. Only a 5xx status marks it as failed.
func EndSpanWithStatus(span trace.Span, status int) {
	if status >= http.StatusInternalServerError {
		span.SetStatus(codes.Error, "")
	}
	span.End()
}

// EndSpanWithResponse ends a span, which may be nil, with the response or the error of an outgoing request.
func EndSpanWithResponse(span trace.Span, res *http.Response, err error) {
	if span == nil || err != nil {
		EndSpan(span, err)
		return
	}

	span.SetAttributes(attribute.Int("http.response.status_code", res.StatusCode))
	EndSpanWithStatus(span, res.StatusCode)
}

// TraceFetch sends a script's request with transport, in a span if its hook is traced. The span does not name the host,
// which the script may have taken from the client. The host is not told of the trace, because it may be a stranger.
func TraceFetch(transport http.RoundTripper, r *http.Request) (*http.Response, error) {
	if !TracedInBackground(r.Context()) { // ctx.waitUntil outlives the span of its hook
		return transport.RoundTrip(r)
	}

	_, span := StartSpan(r.Context(), "dgate.fetch", trace.SpanKindClient)
	res, err := transport.RoundTrip(r)
	EndSpanWithResponse(span, res, err)
	return res, err
}

// Attributes returns the names that are not empty.
func (n Names) Attributes() []attribute.KeyValue {
	var out []attribute.KeyValue
	for _, a := range [...]struct{ key, value string }{
		{"dgate.namespace", n.Namespace},
		{"dgate.route", n.Route},
		{"dgate.service", n.Service},
		{"dgate.module", n.Module},
	} {
		if a.value != "" {
			out = append(out, attribute.String(a.key, a.value))
		}
	}
	return out
}

// WithClientTrace puts the client's W3C trace context into the context of r, unless Caddy's tracing has started a
// span. Calls to services then continue the trace, as proxied requests do.
func WithClientTrace(r *http.Request) *http.Request {
	if r.Header["Traceparent"] == nil || trace.SpanContextFromContext(r.Context()).IsValid() {
		return r
	}
	return r.WithContext(propagation.TraceContext{}.Extract(r.Context(), propagation.HeaderCarrier(r.Header)))
}

// InjectTrace returns r with the trace of its context in its header, unless it has one.
func InjectTrace(r *http.Request) *http.Request {
	if r.Header["Traceparent"] != nil || !trace.SpanContextFromContext(r.Context()).IsValid() {
		return r
	}
	out := *r
	out.Header = make(http.Header, len(r.Header)+2)
	maps.Copy(out.Header, r.Header)
	propagation.TraceContext{}.Inject(r.Context(), propagation.HeaderCarrier(out.Header))
	return &out
}

// Names are the resources that serve a request, for logs, metrics and placeholders.
type Names struct{ Namespace, Route, Service, Module string }
