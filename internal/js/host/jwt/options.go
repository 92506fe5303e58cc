package jwt

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dop251/goja"
	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// options wraps the options argument of verify or sign. Its methods throw on invalid values.
type options struct {
	vm   *js.VM
	what string // the function's name, for errors
	obj  *goja.Object
}

// readOptions wraps the options argument v. It throws if an option has the value undefined or is not listed in names,
// so that a typo cannot silently disable a check.
func readOptions(vm *js.VM, what string, v goja.Value, names ...string) options {
	o := options{vm: vm, what: what}
	obj, ok := v.(*goja.Object)
	if !ok {
		o.throw("expected an options object, got %s", native.TypeName(v))
	}
	o.obj = obj

	for _, name := range obj.Keys() {
		if !slices.Contains(names, name) {
			o.throw("unknown option %s%s", name, resource.SuggestionSuffix(name, "available:", names))
		}
		if goja.IsUndefined(obj.Get(name)) {
			o.throw("%s is undefined; omit it if that is intended", name)
		}
	}
	return o
}

func (o options) throw(format string, args ...any) {
	o.vm.ThrowType("%s: %s", o.what, js.Errorf(format, args...))
}

// atMostOneOf checks the mutually exclusive options listed in names. It returns the name of the option that is set, or
// "" if none is, and throws if several are set.
func (o options) atMostOneOf(names ...string) string {
	names = slices.DeleteFunc(names, func(name string) bool { return o.obj.Get(name) == nil })
	if len(names) > 1 {
		o.throw("%s are mutually exclusive", strings.Join(names, " and "))
	}
	return strings.Join(names, "")
}

// text returns a string option, or "" if it is missing.
func (o options) text(name string) string {
	v := o.obj.Get(name)
	if v == nil {
		return ""
	}
	if !goja.IsString(v) || v.String() == "" {
		o.throw("%s must be a non-empty string", name)
	}
	return v.String()
}

// texts returns an option that is a string or an array of strings.
func (o options) texts(name string) (list []string) {
	obj, ok := o.obj.Get(name).(*goja.Object)
	if !ok {
		if text := o.text(name); text != "" {
			list = []string{text}
		}
		return list
	}
	if o.vm.Runtime().ExportTo(obj, &list) != nil || len(list) == 0 || slices.Contains(list, "") {
		o.throw("%s must be a string or a list of strings, none of them empty", name)
	}
	return list
}

// bytes returns an option that is a string or a buffer.
func (o options) bytes(name string) []byte {
	data, ok := o.vm.BytesOf(o.obj.Get(name))
	if !ok {
		o.throw("%s must be a string or bytes, not %s", name, native.TypeName(o.obj.Get(name)))
	}
	return data
}

func (o options) pem() string {
	text := o.text("pem")
	if len(text) > maxPEM {
		o.throw("pem must not be longer than %d bytes", maxPEM)
	}
	return text
}

// duration returns a duration option: a number of seconds or a duration string.
func (o options) duration(name string) time.Duration {
	v := o.obj.Get(name)
	if goja.IsNumber(v) && v.ToFloat() >= 0 && v.ToFloat() <= math.MaxInt32 {
		return time.Duration(v.ToFloat() * float64(time.Second))
	}

	d, err := duration.Parse(v.String())
	if err != nil || !goja.IsString(v) || d < 0 {
		o.throw(`%s must be a number of seconds or a duration like "1h"`, name)
	}
	return d
}

// algorithm returns name as a signature algorithm. It throws unless name is among the algorithms that the key supports.
func (o options) algorithm(option, name string, supported []jose.SignatureAlgorithm) jose.SignatureAlgorithm {
	if !slices.Contains(supported, jose.SignatureAlgorithm(name)) {
		o.throw("%s: %q does not match this key type, which supports %s", option, name, jwt.FormatAlgorithms(supported))
	}
	return jose.SignatureAlgorithm(name)
}
