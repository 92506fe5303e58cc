package hook

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/web/wsfilter"
)

// MessageCall is a call of clientMessage or upstreamMessage. The hook changes it in place.
type MessageCall struct {
	wsfilter.Verdict
	// Protocol is the subprotocol that the upstream has selected, or "".
	Protocol string
	// Deadline is the argument of closeAt, or nil.
	Deadline *time.Time

	data      goja.Value // message.data, once a script has read it
	wasRead   bool       // as data or as JSON
	sentBytes int64
}

// MessageHookOf returns the hook for the messages of a sender.
func MessageHookOf(sender wsfilter.Sender) int {
	if sender == wsfilter.Client {
		return ClientMessage
	}
	return UpstreamMessage
}

// BeginMessage forgets what the hooks of earlier messages have recorded, so that a connection's state does not grow.
// The values of scripts stay.
func (s *State) BeginMessage(tableIndex uint64) {
	s.TableIndex = tableIndex
	s.IsTailed = false

	extras := s.ensureExtras()
	extras.lookups = nil
	extras.background = nil
	extras.tracksSetHeaders = false
}

// Message runs the hook for a WebSocket message. The scope's request is a copy of the handshake.
func (s *Scope) Message(vm *js.VM, hook int, call *MessageCall) error {
	extras := s.ensureExtras()
	extras.message = call
	defer func() { extras.message = nil }()

	query := s.r.URL.RawQuery
	f := s.frameOn(vm)
	err := s.runHookWithArgs(f, hook, rejectResult, f.ctxObject(), f.newViewObject((*messageView)(f)))
	if call.wasRead && s.HasBackgroundWork() { // the VM may hold the message until the call ends
		callCtx := vm.Context()
		call.AfterUse = func(release func()) { context.AfterFunc(callCtx, release) }
	}
	if err != nil {
		return err
	}
	if s.r.URL.RawQuery != query {
		return errReadOnlyRequest
	}

	call.takeBufferEdits()
	return nil
}

// rejectResult fails a hook that returns a value. Its author may believe that the value replaces or drops the message.
func rejectResult(_ *frame, result goja.Value) error {
	return &js.TypeError{Message: fmt.Sprintf(
		"a message hook must return nothing, got %s: use message.data, message.writeJson or message.drop",
		native.TypeName(result),
	)}
}

var errReadOnlyRequest = errors.New("the request is read-only in a message hook: change it in requestModifier")

func (f *frame) handlesMessage() bool { return f.hook == ClientMessage || f.hook == UpstreamMessage }

// checkRequestIsWritable throws in a message hook, where the request has long been sent.
func (f *frame) checkRequestIsWritable() {
	if f.handlesMessage() {
		f.vm.ThrowType("%v", errReadOnlyRequest)
	}
}

// messageCall returns the running call, and throws if there is none.
func (f *frame) messageCall() *MessageCall {
	f.CheckAccess()
	if !f.handlesMessage() {
		f.vm.ThrowType("request is finished")
	}
	return f.scope.ensureExtras().message
}
