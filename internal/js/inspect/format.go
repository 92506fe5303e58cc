package inspect

import (
	"errors"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// Format formats values as console.log does. If the first of several is a string, its %s, %d, %i, %f, %j, %o, %O and %c
// specifiers consume the following values. The rest are appended: strings verbatim, other values as by [Value]. The
// result is truncated to limit bytes.
func Format(vm VM, args []goja.Value, limit int) string {
	var b strings.Builder
	if len(args) > 0 {
		s, isString := args[0].(goja.String)
		switch {
		case isString && len(args) == 1:
			return Truncate(s.String(), limit)
		case isString:
			args = formatVerbs(vm, &b, s.String(), args[1:])
		default:
			b.WriteString(Value(vm, args[0]))
			args = args[1:]
		}
	}

	for _, v := range args {
		if b.Len() > limit {
			break
		}

		b.WriteByte(' ')
		if s, ok := v.(goja.String); ok {
			b.WriteString(s.String())
		} else {
			b.WriteString(Value(vm, v))
		}
	}
	return Truncate(b.String(), limit)
}

// formatVerbs writes a format string, and returns the values it has not used.
func formatVerbs(vm VM, b *strings.Builder, format string, args []goja.Value) []goja.Value {
	for i := 0; i < len(format); i++ {
		if format[i] != '%' || i+1 == len(format) {
			b.WriteByte(format[i])
			continue
		}

		i++
		verb := format[i]
		if verb == '%' {
			b.WriteByte('%')
			continue
		}

		if len(args) == 0 || !strings.ContainsRune("sdifjoOc", rune(verb)) { // printed as it is
			b.WriteByte('%')
			b.WriteByte(verb)
			continue
		}
		b.WriteString(formatVerb(vm, verb, args[0]))
		args = args[1:]
	}
	return args
}

// formatVerb formats one value for a specifier such as %s.
func formatVerb(vm VM, verb byte, v goja.Value) string {
	switch verb {
	case 's':
		return formatString(vm, v)
	case 'd', 'i', 'f':
		return formatNumber(vm, verb, v)
	case 'j':
		return formatJSON(vm, v)
	case 'c': // browsers apply the argument as CSS; it is ignored here
		return ""
	}
	return Value(vm, v)
}

// formatString implements %s. A plain object with its own toString method is printed with that. Other objects are
// inspected.
func formatString(vm VM, v goja.Value) string {
	obj, ok := v.(*goja.Object)
	if !ok {
		return v.String()
	}

	if jsjson.ClassName(obj) == "Object" {
		var text string
		ex := vm.Runtime().Try(func() { text = obj.String() })
		if ex == nil && !strings.HasPrefix(text, "[object ") {
			return text
		}
	}
	return Value(vm, v)
}

// formatNumber implements %d, %i and %f.
func formatNumber(vm VM, verb byte, v goja.Value) string {
	switch v.(type) {
	case *goja.Object, *goja.Symbol:
		return "NaN"
	}

	switch {
	case verb == 'f':
		return jsval.NativeFunc(vm.Builtin("parseFloat")).Call(v).String()
	case goja.IsBigInt(v):
		return v.String() + "n"
	case verb == 'i':
		return jsval.NativeFunc(vm.Builtin("parseInt")).Call(v).String()
	}
	return v.ToNumber().String()
}

// formatJSON implements %j. If v cannot be converted, the result has the reason in brackets. Node.js throws unless the
// value is circular, but logging should not fail a request.
func formatJSON(vm VM, v goja.Value) string {
	data, err := vm.Stringify(v)
	if ex, failed := errors.AsType[*goja.Exception](err); failed {
		reason, _, _ := strings.Cut(Value(vm, ex.Value()), "\n")
		if strings.HasSuffix(reason, jsjson.CircularMessage) {
			reason = "Circular"
		}
		return "[" + reason + "]"
	}

	if data == nil {
		return "undefined"
	}
	return string(data)
}
