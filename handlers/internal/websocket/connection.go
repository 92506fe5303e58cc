package websocket

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/gobwas/ws"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/web/wsfilter"
)

// connection is what the websocket steps of one request share.
type connection struct {
	first, last *session // the steps next to the client and to the upstream
	stats       *gateway.RouteStats
	canary      request.SocketObserver // may be nil

	hookMu    sync.Mutex // held while a hook runs
	hookState hook.State
	consumer  *request.LiveConsumer // nil without an API key

	hasHookDeadline *atomic.Bool // see [request.State.HookDeadlineFlag]

	lanes [2]wsfilter.Lane // by sender

	messages    [2]atomic.Int64 // by sender
	dropped     atomic.Int64
	failure     atomic.Pointer[error] // the first one of a hook
	wasRejected atomic.Bool           // a hook or a limit has closed the connection
}

type connectionKey struct{}

// joinConnection adds a step to the connection of a request. It returns the context for the later steps.
func joinConnection(ctx context.Context, s *session) (*connection, context.Context) {
	c, ok := ctx.Value(connectionKey{}).(*connection)
	if !ok {
		c = &connection{first: s, stats: s.state.Stats, canary: request.SocketObserverOf(ctx)}
		c.hasHookDeadline = s.state.HookDeadlineFlag()
		ctx = context.WithValue(ctx, connectionKey{}, c)
	}

	c.last = s
	return c, ctx
}

// open is called once, after the handshake.
func (c *connection) open(state *request.State) {
	// Hooks run on the relay's goroutines, where they cannot ask the request for its ID.
	state.Script.ID()
	c.hookState = state.Script.Clone()

	c.consumer = state.LiveConsumer()
	if c.canary != nil {
		c.canary.SocketOpened(state)
	}
}

// beginMessage prepares the state for a hook. c.hookMu must be held.
func (c *connection) beginMessage(tableIndex uint64) {
	c.hookState.BeginMessage(tableIndex)
	if c.consumer != nil {
		c.hookState.Identity.Consumer = c.consumer.Load()
	}
}

// count counts a message once, at the step where its way ends.
func (c *connection) count(s *session, sender wsfilter.Sender, result wsfilter.Result) {
	exit := c.last
	if sender == wsfilter.Upstream {
		exit = c.first
	}
	if result == wsfilter.Forwarded && s != exit {
		return
	}

	c.stats.Messages.Increment(gateway.MessageClass{Direction: sender.String(), Result: string(result)})
	c.messages[sender].Add(1)
	if result != wsfilter.Forwarded {
		c.dropped.Add(1)
	}
	if result != wsfilter.Rejected {
		return
	}

	c.wasRejected.Store(true)
	if c.canary != nil {
		c.canary.SocketClosedByStep()
	}
}

// countEnd counts the ended connection. A hook that closes it normally has not rejected it, and neither has a change.
func (c *connection) countEnd(code ws.StatusCode) {
	isOrderly := code == ws.StatusNormalClosure || code == ws.StatusGoingAway || code == wsfilter.StatusServiceRestart
	if c.wasRejected.Load() && !isOrderly {
		c.stats.Sockets.Increment("rejected")
		return
	}
	c.stats.Sockets.Increment("closed")
}

// noteFailure records that a hook has failed.
func (c *connection) noteFailure(err error) {
	isFirst := c.failure.CompareAndSwap(nil, &err)
	if isFirst && c.canary != nil {
		c.canary.SocketHookFailed()
	}
}

// report describes the ended connection for tail and the access log. Each step calls it, the first one last.
func (c *connection) report(state *request.State, ending wsfilter.Close) {
	state.EnsureExtra().WebSocket = &tail.WebSocket{
		ClientMessages:   c.messages[wsfilter.Client].Load(),
		UpstreamMessages: c.messages[wsfilter.Upstream].Load(),
		Dropped:          c.dropped.Load(),
		CloseCode:        int(ending.Code),
	}

	if failure := c.failure.Load(); failure != nil {
		state.Script.FirstHookError = *failure
	} else if state.Reason == "" {
		state.Reason = ending.Reason
	}
}
