package request

import (
	"context"
	"errors"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// Reporter records the events of a policy.
type Reporter struct{ log func() *event.Log }

// NewEventReporter returns the reporter for a policy. A policy of a route finds the event log in values, which policies
// share. A site's directive uses the event log of the dgate app instead. Without that app, and in test gateways, events
// are only logged.
func NewEventReporter(ctx caddy.Context, isSiteDirective bool, values *sync.Map) *Reporter {
	logger := ctx.Logger()
	// The lookup waits for the first request, because a later handler may be what loads the app.
	return &Reporter{sync.OnceValue(func() *event.Log {
		if isSiteDirective {
			app, _ := ctx.AppIfConfigured("dgate") // nil on error
			if app, ok := app.(event.LogHolder); ok {
				return app.Events()
			}
		} else if values != nil {
			if log, ok := values.Load(event.ValueKey{}); ok {
				return log.(*event.Log)
			}
		}
		return &event.Log{Logger: func() *zap.Logger { return logger }}
	})}
}

// SubjectOf returns a subject in the namespace of the request that ctx belongs to. Call it before the request ends.
func SubjectOf(ctx context.Context, task, name string) event.Subject {
	subject := event.Subject{Task: task, Name: name}
	if s, ok := caddyhttp.GetVar(ctx, stateKey).(*State); ok {
		subject.Namespace = s.Namespace
	}
	return subject
}

// RecordAttempt is like [event.Log.RecordAttempt], but removes from err what may come from a request or a response. It
// ignores requests that a rehearsal replays.
func (r *Reporter) RecordAttempt(ctx context.Context, s event.Subject, err error) {
	if rehearsal.RunOf(ctx) != nil {
		return
	}
	if err != nil {
		err = errors.New(traffic.Redact(PlainMessage(err), "", nil))
	}
	r.log().RecordAttempt(s, err)
}

// Warn is like [event.Log.Warn], but ignores requests that a rehearsal replays.
func (r *Reporter) Warn(ctx context.Context, s event.Subject, message, detail string) {
	if rehearsal.RunOf(ctx) == nil {
		r.log().Warn(s, message, detail)
	}
}
