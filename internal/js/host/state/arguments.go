package state

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
)

// maxInteger is Number.MAX_SAFE_INTEGER.
const maxInteger = 1<<53 - 1

// arguments wraps the arguments of one function call. Its methods throw on invalid values.
type arguments struct {
	vm        *js.VM
	what      string // the name of the function
	namespace string // the namespace of the calling script
	call      goja.FunctionCall
}

// stringArg returns argument i, which must be a string. expected describes it in error messages.
func (a *arguments) stringArg(i int, expected string) string {
	v := a.call.Argument(i)
	if !goja.IsString(v) {
		a.vm.ThrowType("%s: expected the "+expected+", a string, got %s", a.what, native.TypeName(v))
	}
	return a.wellFormed(expected, v)
}

// wellFormed converts v to a Go string, and throws if it has a lone surrogate. Replacing the surrogate with U+FFFD
// would yield a different name.
func (a *arguments) wellFormed(name string, v goja.Value) string {
	text := v.String()
	if strings.ContainsRune(text, utf8.RuneError) && !native.WellFormed(v) {
		a.vm.ThrowType("%s: the %s contains a lone surrogate", a.what, name)
	}
	return text
}

// object returns an object argument.
func (a *arguments) object(i int, expected string) properties {
	obj, ok := a.call.Argument(i).(*goja.Object)
	if !ok {
		a.vm.ThrowType("%s: expected an object like "+expected+", got %s", a.what, native.TypeName(a.call.Argument(i)))
	}
	return properties{a, obj}
}

// options returns argument i, an optional object. knownOption is the only option that it is expected to have.
func (a *arguments) options(i int, knownOption string) properties {
	if native.IsNullish(a.call.Argument(i)) {
		return properties{a, nil}
	}
	return a.object(i, "{ option: value }").only(knownOption)
}

// refuseOptions throws if a function that takes one argument has got options in a second. That may be a number, as in
// list.map(addCollection).
func (a *arguments) refuseOptions() {
	if options, ok := a.call.Argument(1).(*goja.Object); ok {
		native.RefuseUnknownOptions(a.vm, a.what, options)
	}
}

// properties reads the properties of an object argument. If obj is nil, every property is treated as missing.
type properties struct {
	*arguments
	obj *goja.Object
}

// only throws if the object has a property other than the given ones.
func (p properties) only(names ...string) properties {
	native.RefuseUnknownOptions(p.vm, p.what, p.obj, names...)
	return p
}

// get returns a property, or nil if it is missing, undefined or null.
func (p properties) get(name string) goja.Value {
	if p.obj == nil {
		return nil
	}
	if v := p.obj.Get(name); !native.IsNullish(v) {
		return v
	}
	return nil
}

// textOr returns a string property, or fallback if the property is missing.
func (p properties) textOr(name, fallback string) string {
	v := p.get(name)
	if v == nil {
		return fallback
	}
	if !goja.IsString(v) {
		p.vm.ThrowType("%s: expected %s to be a string, got %s", p.what, name, native.TypeName(v))
	}
	return p.wellFormed(name, v)
}

// requiredText returns a string property that must not be empty.
func (p properties) requiredText(name string) string {
	text := p.textOr(name, "")
	if text == "" {
		if name == "collection" {
			name = "collection name"
		}
		p.vm.ThrowType("%s is required", name)
	}
	return text
}

// texts returns a property that is an array of strings.
func (p properties) texts(name string) []string {
	v := p.get(name)
	if v == nil {
		return nil
	}

	list, ok := v.(*goja.Object)
	if !ok || jsjson.ClassName(list) != "Array" {
		p.vm.ThrowType("%s: expected %s to be an array of strings, got %s", p.what, name, native.TypeName(v))
	}

	var texts []string
	p.vm.Runtime().ForOf(list, func(item goja.Value) bool {
		if !goja.IsString(item) {
			p.vm.ThrowType(
				"%s: expected %s to be an array of strings, got one with %s", p.what, name, native.TypeName(item),
			)
		}
		texts = append(texts, item.String())
		return true
	})
	return texts
}

// integerOr returns an integer property, or fallback if the property is missing. It throws unless the value is in the
// range [0, limit].
func (p properties) integerOr(name string, fallback, limit int) int {
	v := p.get(name)
	if v == nil {
		return fallback
	}

	f := v.ToFloat()
	isInteger := goja.IsNumber(v) && f == float64(int(f))
	if isInteger && f >= 0 && f <= float64(limit) {
		return int(f)
	}

	got := native.TypeName(v)
	if goja.IsNumber(v) {
		got = v.String()
	}
	p.vm.Throw(&js.RangeError{
		Message: fmt.Sprintf("%s: expected %s to be an integer from 0 to %d, got %s", p.what, name, limit, got),
	})
	return 0
}

// json returns a property as JSON, or nil if it is undefined.
func (p properties) json(name string) []byte {
	v := p.obj.Get(name)
	data := native.Rethrow(p.vm.StringifyToKeep(p.what, v))
	if data == nil && v != nil && !goja.IsUndefined(v) {
		p.vm.ThrowType("%s: %s cannot be stored: it is %s, which is not JSON", p.what, name, native.TypeName(v))
	}
	return data
}

// versionCondition returns the option ifVersion, or nil.
func (p properties) versionCondition() *Condition {
	if p.get("ifVersion") == nil {
		return nil
	}
	return &Condition{Version: uint64(p.integerOr("ifVersion", 0, maxInteger))}
}

// writeCondition returns the condition for writing the document p, or nil. ifVersion may be in the document, or in the
// call's second argument.
func (p properties) writeCondition() *Condition {
	inDocument := p.versionCondition()
	inOptions := p.options(1, "ifVersion").versionCondition()
	if inDocument != nil && inOptions != nil && inDocument.Version != inOptions.Version {
		p.vm.ThrowType(
			"%s: ifVersion is %d in the document, but %d in the options: remove one",
			p.what, inDocument.Version, inOptions.Version,
		)
	}
	return cmp.Or(inDocument, inOptions)
}

// checkNamespace throws if the object's "namespace" property is set to a namespace other than the calling module's.
func (p properties) checkNamespace(namespace string) {
	if named := p.textOr("namespace", ""); named != "" && named != namespace {
		p.vm.ThrowType("%s: a module of namespace %s cannot write to namespace %s", p.what, namespace, named)
	}
}

// key returns the key of a document in the module's namespace.
func (p properties) key(namespace string) Key {
	p.checkNamespace(namespace)
	return Key{Namespace: namespace, Collection: p.requiredText("collection"), ID: p.requiredText("id")}
}
