package hook

import (
	"bytes"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// The request and the upstream response are not a Request and a Response, but scripts treat them as such. This file has
// the methods that they share with those classes.

// readableBody is the body of the request or of the upstream response.
type readableBody interface {
	// read reads the body, and returns the result of convert or a promise of it.
	read(f *frame, convert func([]byte) (goja.Value, error)) goja.Value
	// readJSON is read with the conversion for JSON.
	readJSON(f *frame) goja.Value
	// readForm is read with the conversion for a form.
	readForm(f *frame) goja.Value
	// noteTextRead is that of [textReads].
	noteTextRead(data []byte)
}

// withFetchBodyMethods adds the body methods of the Fetch API to table, and returns it.
func withFetchBodyMethods(table map[string]method, bodyOf func(*frame) readableBody) map[string]method {
	// writeMethod is the method that an error suggests to a script that tries to replace the body.
	add := func(name, writeMethod string, read func(readableBody, *frame) goja.Value) {
		table[name] = method{Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
			f := c.currentFrame()
			if len(call.Arguments) > 0 { // as with ctx.response().json(value)
				c.vm.ThrowType(
					"%s: expected no argument, because it reads the body; to replace it, call "+writeMethod,
					name,
				)
			}
			return native.ResultAsPromise(c.vm, func() goja.Value { return read(bodyOf(f), f) })
		}}
	}

	add("json", "writeJson", readableBody.readJSON)
	add("formData", "writeBody", readableBody.readForm)
	add("text", "writeBody", readText)
	add("arrayBuffer", "writeBody", readArrayBuffer)
	return table
}

func readText(body readableBody, f *frame) goja.Value {
	return body.read(f, func(data []byte) (goja.Value, error) {
		body.noteTextRead(data)
		// A byte order mark is dropped.
		return f.cache.stringValue(native.DecodeUTF8(bytes.TrimPrefix(data, []byte("\ufeff")))), nil
	})
}

func readArrayBuffer(body readableBody, f *frame) goja.Value {
	return body.read(f, func(data []byte) (goja.Value, error) { return f.toArrayBuffer(data), nil })
}

// isOverridable reports whether a member of the request gives way to a script's own property of that name. Modules may
// have used these names before the request had them.
func isOverridable(key string) bool {
	return key == "json" || key == "text" || key == "arrayBuffer" || key == "formData"
}
