package headers

import (
	"net/http"
	"strings"

	"github.com/dop251/goja"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// maxNames bounds each of the VM's caches of header names.
const maxNames = 512

// cache holds the state that all header objects ([View]) of one VM share.
type cache struct {
	vm           *js.VM
	members      native.Members[*cache]
	proto        *goja.Object
	names        map[string]string // maps header names as scripts spell them to their canonical form
	lowered      map[string]string // maps canonical names to lower case
	empty        goja.Value
	class        *native.VMClass // nil until Headers is first used
	lastUsedView *View           // the View on which a method was last looked up; a fast path for cache.viewOf
}

type cacheKey struct{}

func cacheOf(vm *js.VM) *cache {
	return vm.CachedValue(cacheKey{}, func(vm *js.VM) any {
		return &cache{
			vm:      vm,
			members: native.Members[*cache]{Table: methods},
			names:   make(map[string]string, 16),
			lowered: map[string]string{},
			empty:   vm.Runtime().ToValue(""),
		}
	}).(*cache)
}

// ForgetLastView drops the VM's reference to the most recently used View. Call it when a hook call has ended, so that
// an idle VM does not keep the last request in memory.
func ForgetLastView(vm *js.VM) { cacheOf(vm).lastUsedView = nil }

// prototype returns the prototype for [View.Open]. A program whose edition (its set of defaults) is before 2027 has no
// standard objects, such as Headers. The prototype then only provides Symbol.iterator, because goja's dynamic objects
// cannot have symbol keys.
func (c *cache) prototype() *goja.Object {
	switch {
	case c.proto != nil:
	case c.vm.Program().StandardObjects():
		c.proto = c.headersClass().Prototype()
	default:
		c.proto = native.Iterable(c.vm, func(call goja.FunctionCall) goja.Value { return entries(c, call) })
	}
	return c.proto
}

// canonicalName is a memoized http.CanonicalHeaderKey.
func (c *cache) canonicalName(name string) string {
	if known, ok := c.names[name]; ok {
		return known
	}

	canonical := http.CanonicalHeaderKey(name)
	if len(c.names) < maxNames && len(name) < 256 {
		c.names[strings.Clone(name)] = canonical
	}
	return canonical
}

// lower is a memoized strings.ToLower.
func (c *cache) lower(name string) string {
	lower, ok := c.lowered[name]
	if !ok {
		lower = strings.ToLower(name)
		if len(c.lowered) < maxNames && len(name) < 256 {
			c.lowered[strings.Clone(name)] = strings.Clone(lower)
		}
	}
	return lower
}

// checkName validates and canonicalizes a header name.
func (c *cache) checkName(what, name string) string {
	if !httpguts.ValidHeaderFieldName(name) {
		c.vm.ThrowType("%s: %q is not a valid header name", what, name)
	}
	return c.canonicalName(name)
}

// Name returns v as a canonical header name, or throws a TypeError if v is invalid. The parameter "what" is the prefix
// of the error message.
func Name(vm *js.VM, what string, v goja.Value) string {
	return cacheOf(vm).checkName(what, v.String())
}

// ToHeaderValue converts v to a header value: one line, without whitespace at either end. It throws for a symbol.
func ToHeaderValue(vm *js.VM, v goja.Value) string {
	refuseSymbol(vm, v)
	return strings.Trim(ReplaceControlCharacters(native.StringOrEmpty(v)), " \t")
}

// EscapeLocation percent-encodes the spaces, control characters and non-ASCII bytes in a redirect target, because a URI
// cannot contain them. Existing escapes are left unchanged.
func EscapeLocation(target string) string {
	return text.PercentEncode(strings.TrimSpace(target), "")
}

func refuseSymbol(vm *js.VM, v goja.Value) {
	if _, symbol := v.(*goja.Symbol); symbol {
		vm.ThrowType("a symbol cannot be a header value")
	}
}

// ReplaceControlCharacters makes s a valid header value by replacing each control character except tab with a space.
func ReplaceControlCharacters(s string) string {
	if httpguts.ValidHeaderFieldValue(s) {
		return s
	}
	return strings.Map(func(r rune) rune {
		if (r < ' ' && r != '\t') || r == 0x7f {
			return ' '
		}
		return r
	}, s)
}

// toValues converts v to a list of header values. An array yields one value per element.
func (c *cache) toValues(v goja.Value) []string {
	obj, ok := v.(*goja.Object)
	if !ok || jsjson.ClassName(obj) != "Array" {
		return []string{ToHeaderValue(c.vm, v)}
	}

	var values []string
	c.vm.Runtime().ForOf(obj, func(item goja.Value) bool {
		values = append(values, ToHeaderValue(c.vm, item))
		return true
	})
	return values
}

// From converts a script's value to headers. It accepts another headers object, an iterable of name-value pairs, or a
// record. The parameter "what" is the prefix of error messages.
func From(vm *js.VM, what string, v goja.Value) http.Header {
	h := make(http.Header)
	if native.IsNullish(v) {
		return h
	}

	c := cacheOf(vm)
	if view, ok := native.GoData[*View](v); ok {
		view.checkAccess()
		// Count every header as read. Reads of the client's X-Forwarded-* headers are tracked, but a copy may no longer
		// be known to come from the client.
		for name := range view.header {
			view.noteRead(name)
		}
		return view.headerForReading().Clone()
	}

	obj, ok := v.(*goja.Object)
	if !ok {
		vm.ThrowType("%s: expected an object of headers, got %s", what, native.TypeName(v))
	}

	if !native.IsNullish(obj.GetSymbol(goja.SymIterator)) {
		c.addPairs(h, what, obj)
		return h
	}

	for _, key := range obj.Keys() {
		name := c.checkName(what, key)
		h[name] = append(h[name], c.toValues(obj.Get(key))...)
	}
	return h
}

// addPairs adds the name-value pairs of an iterable to h. The parameter "what" is the prefix of error messages.
func (c *cache) addPairs(h http.Header, what string, iterable *goja.Object) {
	c.vm.Runtime().ForOf(iterable, func(item goja.Value) bool {
		pair, ok := item.(*goja.Object)
		if !ok || native.IsNullish(pair.Get("0")) || pair.Get("1") == nil {
			c.vm.ThrowType("%s: expected pairs of name and value", what)
		}
		name := c.checkName(what, pair.Get("0").String())
		h[name] = append(h[name], ToHeaderValue(c.vm, pair.Get("1")))
		return true
	})
}
