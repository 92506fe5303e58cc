package hook

import (
	"context"

	"go.opentelemetry.io/otel/trace"
)

// SetNextHookSpan makes span the parent of the calls that the next hook makes.
func (s *Scope) SetNextHookSpan(span trace.Span) { s.ensureExtras().hookSpan = span }

// takeHookContext returns the request's context for a hook that begins, with the span of [Scope.SetNextHookSpan]. The
// request itself does not get that span, because it goes on after the hook.
func (s *Scope) takeHookContext() context.Context {
	extras := s.info.State.extras
	if extras == nil || extras.hookSpan == nil {
		return s.r.Context()
	}

	ctx := trace.ContextWithSpan(s.r.Context(), extras.hookSpan)
	extras.hookSpan = nil
	return ctx
}
