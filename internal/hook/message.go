package hook

import (
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/web/wsfilter"
)

// messageView is the second argument of a message hook.
type messageView frame

var _ goja.DynamicObject = (*messageView)(nil)

// Get implements goja.DynamicObject.
func (v *messageView) Get(key string) goja.Value {
	f := (*frame)(v)
	call := f.messageCall()
	if key != "data" {
		return f.cache.message.Get(f.vm, f.cache, key)
	}

	if call.data == nil {
		call.noteRead(f.vm)
		if call.Message.IsText {
			call.data = f.cache.stringValue(string(call.Message.Data))
		} else {
			call.data = f.toArrayBuffer(call.Message.Data)
		}
	}
	return call.data
}

// Set implements goja.DynamicObject.
func (v *messageView) Set(key string, val goja.Value) bool {
	f := (*frame)(v)
	call := f.messageCall()
	if key != "data" {
		f.vm.ThrowType("message.%s cannot be set: assign message.data, or call message.writeJson", key)
	}

	call.replace(f.messageArg("message.data", val))
	return true
}

// Has implements goja.DynamicObject.
func (v *messageView) Has(key string) bool { return key == "data" || v.cache.message.Has(key) }

// Delete implements goja.DynamicObject. It throws, because the script means to remove something from the content.
func (v *messageView) Delete(key string) bool {
	v.vm.ThrowType("message.%s cannot be deleted: edit the result of readJson, and pass it to writeJson", key)
	return false
}

// Keys implements goja.DynamicObject.
func (*messageView) Keys() []string { return []string{"data"} }

var messageMethods = map[string]method{
	"readJson": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		call := c.currentFrame().messageCall()
		call.takeBufferEdits()
		call.noteRead(c.vm)

		value, err := c.parseJSON(call.Message.Data)
		if err != nil {
			js.ThrowInvalidJSON(c.vm, err, string(call.Message.Data))
		}
		return value
	}},
	"writeJson": {Arity: 1, Call: func(c *vmCache, args goja.FunctionCall) goja.Value {
		f := c.currentFrame()
		call := f.messageCall()
		call.replace(wsfilter.Message{Data: f.stringify("writeJson", args.Argument(0)), IsText: call.Message.IsText})
		return goja.Undefined()
	}},
	"drop": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		c.currentFrame().messageCall().Drop = true
		return goja.Undefined()
	}},
}

// messageArg converts a string to a text message, and a buffer to a binary one. It throws for any other value.
func (f *frame) messageArg(what string, v goja.Value) wsfilter.Message {
	data, ok := f.vm.BytesOf(v)
	if !ok {
		f.vm.ThrowType("%s: expected a string, an ArrayBuffer or a typed array, got %s", what, native.TypeName(v))
	}

	if goja.IsString(v) {
		return wsfilter.Message{Data: data, IsText: true}
	}
	return wsfilter.Message{Data: slices.Clone(data)}
}

// noteRead is called before the script gets a copy of the message.
func (c *MessageCall) noteRead(vm *js.VM) {
	c.wasRead = true
	js.CountMessage(vm, len(c.Message.Data))
}

func (c *MessageCall) replace(message wsfilter.Message) {
	c.Message = message
	c.data = nil
}

// takeBufferEdits copies the ArrayBuffer of message.data, which a script may have written to, into the message.
func (c *MessageCall) takeBufferEdits() {
	if c.data == nil || c.Message.IsText {
		return
	}
	if buffer, ok := c.data.Export().(goja.ArrayBuffer); ok {
		c.Message.Data = slices.Clone(buffer.Bytes())
	}
}
