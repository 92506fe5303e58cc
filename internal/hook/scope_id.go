package hook

import (
	"context"
	"uuid"

	"go.opentelemetry.io/otel/trace"
	"go.uber.org/zap"
)

// IDField is the log field for a request's ID. Caddy's access log has the same one.
const IDField = "uuid"

// IDSource supplies the ID of a request, or "" if it has none. It is asked only if the ID is needed.
type IDSource interface{ RequestID() string }

// knownID is an ID that its source has already supplied.
type knownID string

// RequestID implements [IDSource].
func (id knownID) RequestID() string { return string(id) }

// SetIDSource sets where [State.ID] gets its result.
func (s *State) SetIDSource(source IDSource) { s.id = source }

// ID returns the request's ID. The first call accesses the request, so it must be made before any work leaves the
// request's goroutine. Later calls only read s.
func (s *State) ID() string {
	if id, ok := s.id.(knownID); ok {
		return string(id)
	}

	var id string
	if s.id != nil {
		id = s.id.RequestID()
	}
	if id == "" { // no server has received the request
		id = uuid.New().String()
	}
	s.id = knownID(id)
	return id
}

// LogFields returns the fields that lead from a log entry to its request, and to the trace in ctx. They are named as in
// Caddy's access log.
func (s *State) LogFields(ctx context.Context) (fields []zap.Field) {
	if s.id != nil { // a scheduled run has no request
		fields = append(fields, zap.String(IDField, s.ID()))
	}

	// A remote span is the client's own, on a site without tracing.
	if span := trace.SpanContextFromContext(ctx); span.IsValid() && !span.IsRemote() {
		fields = append(fields, zap.Stringer("traceID", span.TraceID()))
	}
	return fields
}

// LogFields implements [js.LoggedScope].
func (f *frame) LogFields(ctx context.Context) []zap.Field { return f.scope.info.State.LogFields(ctx) }
