package hook

import (
	"time"

	"github.com/dop251/goja"
	"github.com/gobwas/ws"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/web/wsfilter"
)

// maxCloseReason is what remains of a close frame after the code.
const maxCloseReason = ws.MaxControlFramePayloadSize - 2

// socketView is what ctx.socket() returns. Its methods take effect when the hook has succeeded.
type socketView frame

var _ goja.DynamicObject = (*socketView)(nil)

// Get implements goja.DynamicObject.
func (v *socketView) Get(key string) goja.Value {
	call := (*frame)(v).messageCall()
	if key == "protocol" {
		return v.cache.stringValue(call.Protocol)
	}
	return v.cache.socket.Get(v.vm, v.cache, key)
}

// Set implements goja.DynamicObject.
func (v *socketView) Set(key string, _ goja.Value) bool {
	v.vm.ThrowType("socket.%s cannot be set: keep the state of a connection with ctx.set", key)
	return false
}

// Has implements goja.DynamicObject.
func (v *socketView) Has(key string) bool { return key == "protocol" || v.cache.socket.Has(key) }

// Delete implements goja.DynamicObject.
func (*socketView) Delete(string) bool { return false }

// Keys implements goja.DynamicObject.
func (*socketView) Keys() []string { return []string{"protocol"} }

// socketFunction returns ctx.socket.
func (c *vmCache) socketFunction() goja.Value {
	if c.socketGetter == nil {
		c.socketGetter = c.vm.NewFunction("socket", 0, func(goja.FunctionCall) goja.Value {
			f := c.currentFrame()
			return f.newViewObject((*socketView)(f))
		})
	}
	return c.socketGetter
}

var socketMethods = map[string]method{
	"send":    {Arity: 1, Call: socketSend},
	"close":   {Arity: 2, Call: socketClose},
	"closeAt": {Arity: 1, Call: socketCloseAt},
}

// socketSend implements send(data).
func socketSend(c *vmCache, args goja.FunctionCall) goja.Value {
	f := c.currentFrame()
	call := f.messageCall()
	message := f.messageArg("socket.send", args.Argument(0))

	call.sentBytes += int64(ws.MinHeaderSize + len(message.Data)) // with the header, empty messages count too
	if limit := f.scope.info.MaxBody; limit > 0 && call.sentBytes > limit {
		c.vm.ThrowType("socket.send: one call of a hook can send at most %d bytes (limit body)", limit)
	}

	call.Replies = append(call.Replies, message)
	return goja.Undefined()
}

// socketClose implements close(code, reason).
func socketClose(c *vmCache, args goja.FunctionCall) goja.Value {
	call := c.currentFrame().messageCall()

	code := int64(ws.StatusNormalClosure)
	if !goja.IsUndefined(args.Argument(0)) {
		code = args.Argument(0).ToInteger()
	}
	if !maySendCloseCode(code) {
		c.vm.ThrowType(
			"socket.close: invalid code %s: use 1000 to 1003, 1007 to 1014, or 3000 to 4999",
			args.Argument(0),
		)
	}

	reason := native.StringOrEmpty(args.Argument(1))
	if len(reason) > maxCloseReason {
		c.vm.ThrowType("socket.close: the reason has %d bytes, but at most %d fit", len(reason), maxCloseReason)
	}

	if call.Close == nil {
		call.Close = &wsfilter.Close{Code: ws.StatusCode(code), Reason: reason}
	}
	return goja.Undefined()
}

// maySendCloseCode follows the IANA registry, which has more codes than package ws accepts.
func maySendCloseCode(code int64) bool {
	return (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) || (code >= 3000 && code <= 4999)
}

// socketCloseAt implements closeAt(date).
func socketCloseAt(c *vmCache, args goja.FunctionCall) goja.Value {
	call := c.currentFrame().messageCall()
	deadline, ok := args.Argument(0).Export().(time.Time)
	if !ok {
		c.vm.ThrowType("socket.closeAt: expected a valid Date, such as new Date(claims.exp * 1000)")
	}

	call.Deadline = &deadline
	return goja.Undefined()
}
