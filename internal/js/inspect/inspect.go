// Package inspect formats JavaScript values for the console, like Node's util.inspect and util.format.
package inspect

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// MaxLine is the maximum length of a console line, in bytes.
const MaxLine = 16 << 10

const (
	maxDepth = 4       // nesting levels printed
	maxItems = 100     // entries printed per array, object, Map or Set
	maxText  = 4 << 10 // bytes of a nested string
	maxBytes = 50      // bytes printed per Buffer
)

// VM is the virtual machine that the values belong to.
type VM interface {
	Runtime() *goja.Runtime
	// Builtin returns an original global, even if the script has replaced it.
	Builtin(name string) *goja.Object
	// BytesOf returns the contents of a typed array.
	BytesOf(v goja.Value) ([]byte, bool)
	// Stringify implements JSON.stringify.
	Stringify(v goja.Value) ([]byte, error)
	// InstanceData returns the Go data behind an instance of a host class, or nil.
	InstanceData(obj *goja.Object) goja.DynamicObject
	// CleanStack removes goja's program counters from a stack trace.
	CleanStack(stack string) string
}

// Inspected is implemented by a [goja.DynamicObject] that controls how the console prints it. The output is the
// object's class name, followed by the value that its Inspect method returns.
type Inspected interface{ Inspect() goja.Value }

// Value formats a value for display, much like Node's console. Objects are shown to a depth of 4 with at most 100
// properties each, and errors with their stack. It never fails.
func Value(vm VM, v goja.Value) string { return ValueToDepth(vm, v, maxDepth) }

// ValueToDepth is like [Value] with the given depth, capped at 100.
func ValueToDepth(vm VM, v goja.Value, depth int) string {
	in := inspector{vm: vm, depthLimit: min(max(depth, 0), 100)}
	in.writeValue(v, 0)
	return Truncate(in.String(), MaxLine)
}

// Truncate shortens s to n bytes, and marks it as truncated if it was longer.
func Truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n], "") + "… (truncated)"
}

var inspectedType = reflect.TypeFor[Inspected]()

// inspector builds the text of one value. The depth argument of its methods is the current nesting level.
type inspector struct {
	strings.Builder
	vm         VM
	depthLimit int
	stack      []*goja.Object // objects that are being written
}

// writeValue writes any value. An object that throws while it is inspected is shown by its class name.
func (in *inspector) writeValue(v goja.Value, depth int) {
	if in.Len() > MaxLine {
		return
	}

	switch v := v.(type) {
	case nil:
		in.WriteString("undefined")
	case *goja.Object:
		if ex := in.vm.Runtime().Try(func() { in.writeObject(v, depth) }); ex != nil {
			in.WriteString("[" + v.ClassName() + "]")
		}
	case goja.String:
		if depth == 0 {
			in.WriteString(v.String())
		} else {
			in.WriteString(quote(Truncate(v.String(), maxText)))
		}
	case *goja.Symbol:
		in.WriteString("Symbol(" + v.String() + ")")
	default:
		in.WriteString(v.String())
	}
}

// quote quotes s for display. It uses single quotes, or Go's double-quoted syntax if s needs escaping.
func quote(s string) string {
	if strings.ContainsAny(s, "'\n\r\t\\") {
		return strconv.Quote(s)
	}
	return "'" + s + "'"
}

// writeObject writes an object in the form that suits its type. A host object chooses its own form; see [Inspected].
// Other objects are recognized by the Go type that goja would export them as, or else by their JavaScript class. It may
// throw.
func (in *inspector) writeObject(o *goja.Object, depth int) {
	for _, ancestor := range in.stack {
		if ancestor.SameAs(o) {
			in.WriteString("[Circular]")
			return
		}
	}

	in.stack = append(in.stack, o)
	defer func() { in.stack = in.stack[:len(in.stack)-1] }()

	if _, ok := goja.AssertFunction(o); ok {
		in.writeFunction(o)
		return
	}

	if data, ok := in.vm.InstanceData(o).(Inspected); ok {
		in.WriteString(className(o) + " ")
		in.writeValue(data.Inspect(), depth)
		return
	}

	exportType := o.ExportType()
	if exportType != nil && exportType.Implements(inspectedType) {
		in.WriteString(className(o) + " ")
		in.writeValue(o.Export().(Inspected).Inspect(), depth)
		return
	}

	switch {
	case exportType == jsval.PromiseType:
		in.writePromise(jsval.PromiseOf(o), depth)
	case exportType == jsval.ArrayBufferType:
		fmt.Fprintf(in, "ArrayBuffer { byteLength: %d }", jsval.Integer(o.Get("byteLength")))
	case exportType == jsval.MapType:
		in.writeCollection(o, "Map", depth)
	case exportType == jsval.SetType && o.ClassName() != "Array": // an array exports as the same Go type
		in.writeCollection(o, "Set", depth)
	default:
		in.writeByClass(o, depth)
	}
}

// writeByClass writes an object in the form that suits its JavaScript class. It may throw.
func (in *inspector) writeByClass(o *goja.Object, depth int) {
	switch class := jsjson.ClassName(o); class {
	case "Error":
		in.writeError(o, depth)
	case "Array":
		in.writeList("[", "]", depth, jsval.Integer(o.Get("length")), func(i int64) {
			in.writeValue(o.Get(strconv.FormatInt(i, 10)), depth+1)
		})
	case "Date":
		in.WriteString(in.callToString(o, "toISOString"))
	case "RegExp":
		in.WriteString(in.callToString(o, "toString"))
	case "String", "Number", "Boolean", "Symbol":
		in.WriteString("[" + class + ": " + o.String() + "]")
	default:
		if isTypedArray := o.Get("byteLength") != nil && o.Get("BYTES_PER_ELEMENT") != nil; isTypedArray {
			in.writeTypedArray(o, depth)
			return
		}
		in.writePlainObject(o, depth)
	}
}

func (in *inspector) writeFunction(o *goja.Object) {
	kind := "Function"
	if strings.HasPrefix(o.String(), "class") {
		kind = "class"
	}

	if name := o.Get("name"); name != nil && name.String() != "" {
		in.WriteString("[" + kind + ": " + Truncate(name.String(), maxText) + "]")
		return
	}
	in.WriteString("[" + kind + " (anonymous)]")
}

// writeError writes an Error object, including its stack trace and cause.
func (in *inspector) writeError(o *goja.Object, depth int) {
	stack := o.Get("stack")
	if s, ok := stack.(goja.String); ok && depth < in.depthLimit && s.Length() > 0 {
		in.WriteString(strings.TrimRight(in.vm.CleanStack(s.String()), "\n"))
	} else {
		in.WriteString("[" + o.String() + "]")
	}

	if keys := extraKeys(o); len(keys) > 0 && depth < in.depthLimit {
		in.WriteByte(' ')
		in.writeProperties(o, keys, depth)
	}

	for _, name := range [...]string{"cause", "errors"} { // "errors" is a property of AggregateError
		if v := o.Get(name); v != nil && !goja.IsUndefined(v) && depth < in.depthLimit {
			in.WriteString("\n[" + name + "]: ")
			in.writeValue(v, depth+1)
		}
	}
}

// extraKeys returns the keys of an error's nonstandard own properties.
func extraKeys(o *goja.Object) []string {
	return slices.DeleteFunc(o.Keys(), func(key string) bool {
		return slices.Contains([]string{"stack", "message", "name", "cause", "errors"}, key)
	})
}

// callToString returns the result of a method of o as text, or a placeholder if the method is missing or throws.
func (in *inspector) callToString(o *goja.Object, method string) string {
	fn, ok := goja.AssertFunction(o.Get(method))
	if !ok {
		return "[" + o.ClassName() + "]"
	}

	v, err := fn(o)
	if err != nil {
		return "[Invalid " + o.ClassName() + "]"
	}
	return v.String()
}

// writeList writes n items between two brackets, within the limits on depth and length.
func (in *inspector) writeList(opening, closing string, depth int, n int64, writeItem func(int64)) {
	if n <= 0 {
		in.WriteString(opening + closing)
		return
	}
	if depth >= in.depthLimit {
		in.WriteString(opening + "…" + closing)
		return
	}

	in.WriteString(opening + " ")
	for i := range n {
		if i > 0 {
			in.WriteString(", ")
		}
		if i == maxItems || in.Len() > MaxLine {
			fmt.Fprintf(in, "… %d more", n-i)
			break
		}
		writeItem(i)
	}
	in.WriteString(" " + closing)
}

// className returns the name of o's constructor, or "" if it has none or it is Object.
func className(o *goja.Object) string {
	if ctor, _ := o.Get("constructor").(*goja.Object); ctor != nil {
		if name := ctor.Get("name"); name != nil && name.String() != "Object" {
			return Truncate(name.String(), maxText)
		}
	}
	return ""
}

func (in *inspector) writePlainObject(o *goja.Object, depth int) {
	if name := className(o); name != "" {
		in.WriteString(name + " ")
	}
	in.writeProperties(o, o.Keys(), depth)
}

func (in *inspector) writeProperties(o *goja.Object, keys []string, depth int) {
	in.writeList("{", "}", depth, int64(len(keys)), func(i int64) {
		if isIdentifier(keys[i]) {
			in.WriteString(keys[i] + ": ")
		} else {
			in.WriteString(quote(Truncate(keys[i], maxText)) + ": ")
		}
		in.writeProperty(o, keys[i], depth)
	})
}

// writeProperty writes one property; reading it may run a getter, which may throw.
func (in *inspector) writeProperty(o *goja.Object, key string, depth int) {
	var v goja.Value
	if ex := in.vm.Runtime().Try(func() { v = o.Get(key) }); ex != nil {
		in.WriteString("[throws]")
		return
	}
	in.writeValue(v, depth+1)
}

func isIdentifier(s string) bool {
	for i, r := range s {
		isLetter := 'a' <= r|0x20 && r|0x20 <= 'z' // r|0x20 is the lower case of an ASCII letter
		mayStart := isLetter || r == '_' || r == '$'
		laterDigit := i > 0 && '0' <= r && r <= '9'
		if !mayStart && !laterDigit {
			return false
		}
	}
	return s != ""
}

// writeCollection writes a Map or a Set, as class says.
func (in *inspector) writeCollection(o *goja.Object, class string, depth int) {
	n := jsval.Integer(o.Get("size"))
	in.WriteString(class + "(" + strconv.FormatInt(n, 10) + ") ")

	var items []goja.Value
	in.vm.Runtime().ForOf(o, func(v goja.Value) bool {
		items = append(items, v)
		return len(items) < maxItems
	})

	in.writeList("{", "}", depth, n, func(i int64) {
		if i >= int64(len(items)) {
			return
		}
		pair, ok := items[i].(*goja.Object) // a Map yields [key, value] pairs
		if class == "Set" || !ok {
			in.writeValue(items[i], depth+1)
			return
		}
		in.writeValue(pair.Get("0"), depth+1)
		in.WriteString(" => ")
		in.writeValue(pair.Get("1"), depth+1)
	})
}

func (in *inspector) writePromise(p *goja.Promise, depth int) {
	switch p.State() {
	case goja.PromiseStatePending:
		in.WriteString("Promise { <pending> }")
	case goja.PromiseStateRejected:
		in.WriteString("Promise { <rejected> ")
		in.writeValue(p.Result(), depth+1)
		in.WriteString(" }")
	default:
		in.WriteString("Promise { ")
		in.writeValue(p.Result(), depth+1)
		in.WriteString(" }")
	}
}

func (in *inspector) writeTypedArray(o *goja.Object, depth int) {
	name := className(o)
	if data, ok := in.vm.BytesOf(o); ok && name == "Buffer" {
		in.WriteString("<Buffer")
		for _, b := range data[:min(len(data), maxBytes)] {
			fmt.Fprintf(in, " %02x", b)
		}
		if more := len(data) - maxBytes; more > 0 {
			fmt.Fprintf(in, " … %d more", more)
		}
		in.WriteString(">")
		return
	}

	n := jsval.Integer(o.Get("length"))
	in.WriteString(name + "(" + strconv.FormatInt(n, 10) + ") ")
	in.writeList("[", "]", depth, n, func(i int64) { in.writeValue(o.Get(strconv.FormatInt(i, 10)), depth+1) })
}
