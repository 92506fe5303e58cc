package redact

import (
	"net/http"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// queryAttribute has the query in the span that Caddy's directive tracing starts for a request.
const queryAttribute attribute.Key = "url.query"

// Span hides the query in Caddy's span for r, if that is the current span. Any parameter may be a credential, such as
// one that a hook or the upstream checks.
func Span(r *http.Request) {
	if r.URL.RawQuery == "" {
		return
	}

	span := trace.SpanFromContext(r.Context())
	recorded, ok := span.(interface{ Attributes() []attribute.KeyValue })
	isQuery := func(a attribute.KeyValue) bool { return a.Key == queryAttribute }
	if ok && slices.ContainsFunc(recorded.Attributes(), isQuery) {
		span.SetAttributes(queryAttribute.String(redacted))
	}
}
