package redact

import (
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// queryAttribute has the query in the span that Caddy's directive tracing starts for a request.
const queryAttribute attribute.Key = "url.query"

// Span redacts the query parameters that carry credentials in Caddy's span for r, if that is the current span.
func Span(r *http.Request) {
	if r.URL.RawQuery == "" {
		return
	}

	span := trace.SpanFromContext(r.Context())
	recorded, ok := span.(interface{ Attributes() []attribute.KeyValue })
	if !ok {
		return
	}

	// Start from the span's query and not the request's, because tracing has redacted some parameters itself.
	for _, a := range recorded.Attributes() {
		if a.Key == queryAttribute {
			span.SetAttributes(queryAttribute.String(cleanQuery(a.Value.AsString())))
			return
		}
	}
}
