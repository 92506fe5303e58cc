package websocket

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gobwas/ws"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/web/wsfilter"
)

// session is one step on one connection.
type session struct {
	policy     *webSocket // as it was at the handshake
	connection *connection
	state      *request.State
	hasHook    [2]bool // by sender, as it was at the handshake

	// request is for the later handlers. Its context outlasts the original one by the time that a close frame needs.
	request      *http.Request
	cancel       context.CancelCauseFunc
	stopWatching func() bool

	protocol   string
	acceptedAt time.Time
	filter     atomic.Pointer[wsfilter.Conn] // nil until the connection is open
	stopAlarm  func()                        // of the deadline; hooks replace it under connection.hookMu

	mu      sync.Mutex
	version *version
}

// version is the step in one routing table, with what its hooks see. It does not change once the connection is open.
type version struct {
	step       gateway.LiveStep
	maxMessage int64
	handshake  *http.Request
	info       hook.Info
}

var _ wsfilter.Handler = (*session)(nil)

// newSession prepares the running step for a handshake. The caller must call end.
func newSession(p *webSocket, r *http.Request) (*session, error) {
	original := r.Context()
	state := request.StateOf(r)
	s := &session{
		policy:    p,
		state:     state,
		stopAlarm: func() {},
		version:   &version{step: state.Chain.Match.LiveStep(original, int(state.StepIndex))},
	}

	if module := s.version.step.Module(); module != nil {
		for _, sender := range []wsfilter.Sender{wsfilter.Client, wsfilter.Upstream} {
			rules, err := module.MessageRules(original, sender)
			if err != nil {
				return nil, err
			}
			s.hasHook[sender] = rules.Inspect
		}
	}

	ctx, cancel := context.WithCancelCause(context.WithoutCancel(original))
	s.connection, ctx = joinConnection(ctx, s)
	s.request = r.WithContext(ctx)
	s.cancel = cancel
	s.stopWatching = context.AfterFunc(original, func() { s.canceled(context.Cause(original)) })
	return s, nil
}

// canceled passes the cancellation of the request on. A client that has lost its access gets a close frame first.
func (s *session) canceled(cause error) {
	if filter := s.filter.Load(); filter != nil && errors.Is(cause, request.ErrAccessEnded) {
		filter.BeginClose(wsfilter.Close{Code: ws.StatusPolicyViolation, Reason: "credentials are no longer valid"})
		return
	}
	s.cancel(cause)
}

// noteAccepted is called before the client learns that the handshake has succeeded.
func (s *session) noteAccepted(protocol string) {
	s.protocol = protocol
	s.acceptedAt = clock.Now()
}

// open starts to filter a client's connection. early has the bytes that were read with the handshake.
func (s *session) open(client io.ReadWriteCloser, early []byte) *wsfilter.Conn {
	if s == s.connection.first {
		s.connection.open(s.state)
	}

	handshake := s.request.Clone(s.request.Context())
	handshake.Body = http.NoBody
	s.version.handshake = handshake
	s.version.info.RemoteAddr = request.ClientIP(s.request)

	filter := wsfilter.New(client, early, s)
	s.filter.Store(filter)
	if s.policy.CloseAfter > 0 {
		s.setDeadline(s.acceptedAt.Add(time.Duration(s.policy.CloseAfter)))
	}
	return filter
}

func (s *session) setDeadline(deadline time.Time) {
	s.stopAlarm()
	s.stopAlarm = clock.At(deadline, func() { s.filter.Load().BeginClose(*deadlineReached()) })
}

func deadlineReached() *wsfilter.Close {
	return &wsfilter.Close{Code: ws.StatusPolicyViolation, Reason: "deadline reached"}
}

// end is called when the relay has returned.
func (s *session) end() {
	s.stopWatching()
	s.cancel(nil)

	if filter := s.filter.Load(); filter != nil {
		ending := filter.End()
		s.connection.report(s.state, ending)
		if s == s.connection.first {
			s.connection.countEnd(ending.Code)
		}
		s.stopAlarm()
	}
}

// current returns the step as it is now, for a message from sender.
func (s *session) current(sender wsfilter.Sender) (*version, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.version.step.IsCurrent() {
		var err error
		onSpareStack(func() { err = s.update() })
		if err != nil {
			return nil, err
		}
	}
	if s.hasHook[sender] && s.version.step.Module() == nil {
		return nil, script.ErrHookRemoved
	}
	return s.version, nil
}

var errStepRemoved = errors.New("the step was removed")

// update replaces s.version after a change. s.mu must be held.
func (s *session) update() error {
	step, exists := s.version.step.Current()
	if !exists {
		return errStepRemoved
	}
	maxMessage, err := maxMessageOf(step.Step().Options)
	if err != nil {
		return err
	}

	info := step.Match.HookInfo(s.version.info.RemoteAddr, &s.state.Trace)
	info.State = &s.connection.hookState
	handshake := s.version.handshake.WithContext(step.HookContext(s.request.Context()))
	s.version = &version{step: step, maxMessage: maxMessage, handshake: handshake, info: info}
	return nil
}

// Begin implements [wsfilter.Handler].
func (s *session) Begin(sender wsfilter.Sender) (rules wsfilter.Rules, _ *wsfilter.Close) {
	current, err := s.current(sender)
	if err != nil {
		return rules, s.fail(err)
	}

	if s.hasHook[sender] {
		rules, err = current.step.Module().MessageRules(s.request.Context(), sender)
		if err != nil {
			return rules, s.fail(err)
		}
		if !rules.Inspect {
			return rules, s.fail(script.ErrHookRemoved)
		}
	}

	rules.Lane = &s.connection.lanes[sender]
	if sender == wsfilter.Client {
		rules.MaxSize = current.maxMessage
	}
	return rules, nil
}

// Handle implements [wsfilter.Handler]. It holds neither the lock nor a VM while the verdict is written, which a slow
// reader can delay.
func (s *session) Handle(sender wsfilter.Sender, message wsfilter.Message) (verdict wsfilter.Verdict) {
	s.connection.hookMu.Lock()
	defer s.connection.hookMu.Unlock()

	onSpareStack(func() { verdict = s.runHook(sender, message) })
	return verdict
}

func (s *session) runHook(sender wsfilter.Sender, message wsfilter.Message) wsfilter.Verdict {
	current, err := s.current(sender)
	if err != nil {
		return wsfilter.Verdict{Close: s.fail(err)}
	}

	call := &hook.MessageCall{Message: message, Protocol: s.protocol}
	s.connection.beginMessage(current.step.TableIndex)
	if err := current.step.Module().Message(current.handshake, current.info, sender, call); err != nil {
		return wsfilter.Verdict{Close: s.fail(err), AfterUse: call.AfterUse}
	}

	switch {
	case call.Deadline == nil, call.Close != nil:
	case call.Deadline.After(clock.Now()):
		s.setDeadline(*call.Deadline)
		s.connection.hasHookDeadline.Store(true)
	default:
		call.Close = deadlineReached()
	}
	return call.Verdict
}

// fail records why a message cannot be handled, and returns the close frame, which reveals nothing of the error.
func (s *session) fail(err error) *wsfilter.Close {
	switch {
	case errors.Is(err, errStepRemoved), errors.Is(err, script.ErrHookRemoved):
		return &wsfilter.Close{Code: wsfilter.StatusServiceRestart, Reason: "the route has changed"}
	case js.KindOf(err) == js.Busy:
		s.Overloaded(err)
		return &wsfilter.Close{Code: wsfilter.StatusTryAgainLater, Reason: "the gateway is busy"}
	case s.request.Context().Err() != nil: // the hook was interrupted
		return &wsfilter.Close{Code: ws.StatusGoingAway}
	}

	s.connection.noteFailure(err)
	return &wsfilter.Close{Code: ws.StatusInternalServerError, Reason: "internal error"}
}

// Count implements [wsfilter.Handler].
func (s *session) Count(sender wsfilter.Sender, result wsfilter.Result) {
	s.connection.count(s, sender, result)
}

// Overloaded implements [wsfilter.Handler].
func (s *session) Overloaded(cause error) {
	s.connection.wasRejected.Store(true)

	s.mu.Lock()
	module := s.version.step.Module()
	s.mu.Unlock()

	if module != nil { // a change may have removed it
		module.LogOverload(cause)
	}
}

// Abort implements [wsfilter.Handler].
func (s *session) Abort() { s.cancel(net.ErrClosed) }
