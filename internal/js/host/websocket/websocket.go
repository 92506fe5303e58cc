// Package websocket implements the global WebSocket client class and its events. It connects through [fetch.Client], so
// the same address restrictions apply as for fetch. A connection is closed at the end of the hook call that opened it.
package websocket

import (
	"context"
	_ "embed" // for go:embed
	"net/http"
	"slices"

	"github.com/coder/websocket"
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/abort"
	"github.com/dgate-io/caddy-dgate/internal/js/host/blob"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

//go:embed websocket.js
var code string

// Globals returns WebSocket and its event classes.
func Globals(client *fetch.Client) []js.Global {
	needs := slices.Concat(abort.Globals(), []js.Export{
		domexception.Global(),
		native.Function("call", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
			return vm.Runtime().ToValue(vm.CallNumber())
		}),
		native.Function("connect", 3, func(vm *js.VM, call goja.FunctionCall) goja.Value {
			return connect(vm, client, call)
		}),
	})
	return native.NewScript("WebSocket", code, native.PassAsObject(needs...)).Exports(
		"WebSocket", "MessageEvent", "CloseEvent", "ErrorEvent",
	)
}

// connect implements connect(url, protocols, headers), where headers is a list of [name, value] pairs. It returns the
// object through which websocket.js controls the connection. That object's promise "opened" yields the subprotocol.
func connect(vm *js.VM, client *fetch.Client, call goja.FunctionCall) goja.Value {
	if vm.Scope() == nil { // no hook is running
		if vm.CallNumber() != 0 { // a call without a scope is the top-level code
			vm.ThrowType("WebSocket is not available while a module is being loaded: connect in a hook")
		}
		vm.ThrowType("request is finished") // this callback belongs to a hook call that has already ended
	}

	rt := vm.Runtime()
	target := call.Argument(0).String()
	options := dialOptions(rt, call.Argument(1), call.Argument(2))

	c := newConn(vm, client)
	handle := rt.NewObject()
	opened, markCanceled := js.Cancelable(vm,
		func(ctx context.Context) (string, error) { return c.dial(ctx, target, options) },
		func(_ *js.VM, protocol string) goja.Value { return rt.ToValue(protocol) })

	ctl := &controls{vm: vm, conn: c, markCanceled: markCanceled}
	native.Set(vm, handle, "opened", opened)
	native.Set(vm, handle, "receive", rt.ToValue(ctl.receive))
	native.Set(vm, handle, "buffered", rt.ToValue(ctl.buffered))
	native.Set(vm, handle, "send", rt.ToValue(ctl.send))
	native.Set(vm, handle, "close", rt.ToValue(ctl.close))
	native.Set(vm, handle, "abort", rt.ToValue(ctl.abort))
	return handle
}

// dialOptions reads a list of subprotocols, and one of [name, value] pairs.
func dialOptions(rt *goja.Runtime, protocols, headers goja.Value) *websocket.DialOptions {
	options := &websocket.DialOptions{HTTPHeader: http.Header{}}
	rt.ForOf(protocols, func(v goja.Value) bool {
		options.Subprotocols = append(options.Subprotocols, v.String())
		return true
	})
	rt.ForOf(headers, func(v goja.Value) bool {
		pair := v.ToObject(rt)
		options.HTTPHeader.Add(native.StringOrEmpty(pair.Get("0")), native.StringOrEmpty(pair.Get("1")))
		return true
	})
	return options
}

// controls implements the methods of the object that [connect] returns.
type controls struct {
	vm     *js.VM
	conn   *conn
	closed bool // the script has called close

	// If a dial or receive is still pending when the hook call ends, the VM is discarded. To keep the VM reusable, the
	// latest of these operations is marked as canceled once the script closes the socket. markCanceled always belongs
	// to that latest operation. Its argument nil leaves the operation's promise pending, instead of rejecting it.
	markCanceled func(goja.Value)
}

// receive returns a promise for the next message.
func (c *controls) receive(goja.FunctionCall) goja.Value {
	next, markCanceled := js.Cancelable(c.vm, c.conn.receive, messageValue)
	c.markCanceled = markCanceled
	if c.closed {
		markCanceled(nil)
	}
	return next
}

func (c *controls) buffered(goja.FunctionCall) goja.Value {
	return c.vm.Runtime().ToValue(c.conn.unsentBytes.Load())
}

func (c *controls) send(call goja.FunctionCall) goja.Value {
	c.vm.Must(c.conn.send(messageOf(c.vm, call.Argument(0))))
	return goja.Undefined()
}

// close implements close(code, reason).
func (c *controls) close(call goja.FunctionCall) goja.Value {
	c.closed = true
	c.markCanceled(nil)
	c.conn.close(websocket.StatusCode(call.Argument(0).ToInteger()), call.Argument(1).String())
	return goja.Undefined()
}

func (c *controls) abort(goja.FunctionCall) goja.Value {
	c.markCanceled(nil)
	c.conn.closeSocket()
	return goja.Undefined()
}

// messageOf copies a string, bytes or a Blob into a message.
func messageOf(vm *js.VM, v goja.Value) message {
	if goja.IsString(v) {
		return message{kind: websocket.MessageText, data: []byte(v.String())}
	}

	data, ok := vm.BytesOf(v)
	if !ok {
		if data, _, ok = blob.EncodeAsBody(vm, v); !ok {
			vm.ThrowType("WebSocket.send: the buffer is detached")
		}
	}
	return message{kind: websocket.MessageBinary, data: slices.Clone(data)}
}

// messageValue converts a message to a string or an ArrayBuffer, and a close frame to [code, reason].
func messageValue(vm *js.VM, m message) goja.Value {
	switch {
	case m.closeFrame != nil:
		return vm.Runtime().NewArray(int(m.closeFrame.Code), native.DecodeUTF8([]byte(m.closeFrame.Reason)))
	case m.kind == websocket.MessageText:
		return vm.Runtime().ToValue(string(m.data))
	}
	return vm.ArrayBuffer(m.data)
}
