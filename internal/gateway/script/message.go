package script

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/gobwas/ws"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
	"github.com/dgate-io/caddy-dgate/internal/web/wsfilter"
)

// ErrHookRemoved means that a step no longer has the hook for a WebSocket's messages.
var ErrHookRemoved = errors.New("the hook was removed")

// HasMessageHook reports whether a program has clientMessage or upstreamMessage.
func HasMessageHook(prog *js.Program) bool {
	return prog.HasHook(hook.ClientMessage) || prog.HasHook(hook.UpstreamMessage)
}

// MessageRules returns the module's limits for the messages of a sender. They are zero if it has no hook for them. An
// error is a *StatusError.
func (s *Step) MessageRules(ctx context.Context, sender wsfilter.Sender) (wsfilter.Rules, error) {
	compiled, err := s.Bundle.ensureCompiled(ctx)
	if err != nil {
		return wsfilter.Rules{}, s.Bundle.runtime.reportLoadFailure(ctx, nil, s.Names, err)
	}
	if !compiled.prog.HasHook(hook.MessageHookOf(sender)) {
		return wsfilter.Rules{}, nil
	}

	return wsfilter.Rules{
		Inspect: true,
		MaxSize: compiled.maxBody(),
		Timeout: compiled.timeout(),
		Budget:  compiled.messageBudget,
	}, nil
}

func (p *program) timeout() time.Duration { return cmp.Or(p.limits.Timeout, js.DefaultTimeout) }

// Message runs the hook for one WebSocket message, and logs its failure. r is a copy of the handshake.
// An error of the kind [js.Busy] is left to [Step.LogOverload].
func (s *Step) Message(r *http.Request, info hook.Info, sender wsfilter.Sender, call *hook.MessageCall) error {
	var noResponse httpwriter.Discard
	runner, err := s.newRunner(noResponse, r, info)
	if err != nil {
		return err
	}

	hookIndex := hook.MessageHookOf(sender)
	if !runner.prog.HasHook(hookIndex) {
		return ErrHookRemoved
	}

	// A request gives up sooner, but a broadcast reaches all connections at once, and should disconnect none.
	if err := runner.borrowVMWithin(runner.timeout()); err != nil {
		if js.KindOf(err) != js.Busy {
			runner.logFailure(zapcore.WarnLevel, msgHookFailed, hook.Hooks[hookIndex].Name, err)
		}
		return err
	}
	defer runner.releaseVM()

	received := call.Message
	err = runner.runHook(hookIndex, func(vm *js.VM) error {
		err := runner.scope.Message(vm, hookIndex, call)
		if sender == wsfilter.Client && vm.ThrewSyntaxError(err) && isCausedBy(err, received) {
			// Any client can cause this, so it is no failure of the module.
			refusal := wsfilter.Close{Code: ws.StatusInvalidFramePayloadData, Reason: "message is not valid JSON"}
			call.Verdict = wsfilter.Verdict{Close: &refusal, AfterUse: call.AfterUse}
			return nil
		}
		return err
	})

	if js.KindOf(err) != js.Busy {
		runner.logFailures(zapcore.ErrorLevel, msgHookFailed)
	}
	return err
}

// messageBudget returns the memory for the messages of all programs with the same limits: half of what their bodies
// may use. It is apart from that budget, so that requests never wait for messages.
func (rt *Runtime) messageBudget(limits js.Limits) *wsfilter.Budget {
	const huge = 1 << 50 // prevents overflows
	body := min(cmp.Or(limits.Body, js.DefaultBody), huge)
	heap := int64(min(cmp.Or(limits.Heap, js.DefaultHeap), huge))
	capacity := max(heap/2, body)

	created := wsfilter.NewBudget(capacity, body)
	created.IsMemoryScarce = func() bool { return memory.Process.Read().IsScarce() }

	budget, _ := rt.messageBudgets.LoadOrStore([2]int64{capacity, body}, created)
	return budget.(*wsfilter.Budget)
}
