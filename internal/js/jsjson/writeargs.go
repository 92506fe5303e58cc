package jsjson

import (
	"reflect"
	"strconv"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// Stringify implements JSON.stringify. It replaces goja's version, which is slower, cannot be interrupted and has
// no output limit.
func (c *Codec) Stringify(call goja.FunctionCall) goja.Value {
	w := writer{codec: c, indentStep: c.indentStepOf(call.Argument(2))}
	if replacer, ok := call.Argument(1).(*goja.Object); ok {
		if fn, ok := goja.AssertFunction(replacer); ok {
			w.replacer = fn
		} else if jsval.IsArray(c.rt, replacer) {
			w.selectKeys(replacer)
		}
	}

	data := w.marshal(call.Argument(0))
	if data == nil {
		return goja.Undefined()
	}
	return c.rt.ToValue(string(data))
}

// selectKeys reads the keys to write from a replacer array.
func (w *writer) selectKeys(list *goja.Object) {
	w.hasKeyList = true
	w.codec.host.CheckLength("JSON.stringify", list)

	seen := map[string]bool{}
	for i := range list.Get("length").ToInteger() {
		w.codec.host.StopIfInterrupted()
		v := list.Get(strconv.FormatInt(i, 10))
		if !isKey(v) {
			continue
		}
		if key := toWTF8(jsval.Text(w.codec.rt, v)); !seen[key] {
			seen[key] = true
			w.keys = append(w.keys, key)
		}
	}
}

// isKey reports whether v is a valid entry of a replacer array: a string or a number.
func isKey(v goja.Value) bool {
	switch v := v.(type) {
	case nil:
		return false
	case goja.String:
		return true
	case *goja.Object:
		return v.ClassName() == "String" || v.ClassName() == "Number"
	}
	t := v.ExportType()
	return t != nil && (t.Kind() == reflect.Int64 || t.Kind() == reflect.Float64)
}

// maxGap is the maximum indentation per level, in characters.
const maxGap = 10

// indentStepOf converts the space argument of JSON.stringify to an indentation string.
func (c *Codec) indentStepOf(v goja.Value) string {
	if obj, ok := v.(*goja.Object); ok {
		switch obj.ClassName() {
		case "Number":
			v = obj.ToNumber()
		case "String":
			v = jsval.Text(c.rt, obj)
		default:
			return ""
		}
	}

	if s, ok := v.(goja.String); ok {
		return s.Substring(0, min(s.Length(), maxGap)).String()
	}
	if t := v.ExportType(); t == nil || (t.Kind() != reflect.Int64 && t.Kind() != reflect.Float64) {
		return ""
	}
	return strings.Repeat(" ", int(max(0, min(v.ToInteger(), maxGap))))
}
