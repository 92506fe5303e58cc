package hook

import (
	"bytes"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// The request and the upstream response are not a Request and a Response, but scripts treat them as such. This file has
// the methods that they share with those classes, and the warnings for what they cannot share.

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
	return key == "url" || key == "json" || key == "text" || key == "arrayBuffer" || key == "formData"
}

// statusReads detects a script that mistakes the method upstream.status for a number. Such a script reads the property
// more often than it calls it.
type statusReads struct {
	uncalled int    // reads that no call has followed
	warn     func() // logs a warning about the first of those reads
}

func (s *statusReads) noteRead(vm *js.VM) {
	s.uncalled++
	if s.uncalled == 1 {
		s.warn = js.PrepareWarning(
			vm, "upstream.status is a method, so it never equals a number: read upstream.statusCode or upstream.ok",
		)
	}
}

func (s *statusReads) noteCall() { s.uncalled = max(s.uncalled-1, 0) }

// warnOfMistakes warns about the parts of a responseModifier that had no effect. v is what it returned.
func (up *upstreamResponse) warnOfMistakes(f *frame, v goja.Value) {
	if up.statusReads.uncalled > 0 {
		up.statusReads.warn()
	}

	// An arrow function also returns the value of an assignment, of a chained call, or of a condition. So only another
	// object than upstream, a nonempty string, or a nonzero number without a change of the status counts as a mistake.
	obj, _ := v.(*goja.Object)
	meantAsBody := (obj != nil && obj != f.upstreamObj) || (goja.IsString(v) && v.ToBoolean())
	meantAsStatus := goja.IsNumber(v) && v.ToBoolean() && !up.wasSetByScript(up.resp.StatusCode)
	if !up.bodyReplaced && (meantAsBody || meantAsStatus) {
		js.WarnOnce(f.vm, "responseModifier returned a value that is not a Response, so the upstream's response "+
			"was sent: call upstream.writeJson(…) or upstream.writeBody(…), or return a Response")
	}
}
