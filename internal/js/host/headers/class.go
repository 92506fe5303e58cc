package headers

import (
	"net/http"
	"strings"

	"github.com/dop251/goja"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Global returns the global Headers.
func Global() js.Global {
	return js.Global{Name: "Headers", New: func(vm *js.VM) goja.Value { return cacheOf(vm).headersClass().Constructor }}
}

// OpenStandard binds the View to h and returns its JavaScript object, an instance of the standard Headers class. If an
// earlier call of OpenStandard or Open has already created the object, OpenStandard returns that object and ignores vm.
func (v *View) OpenStandard(vm *js.VM, h http.Header) *goja.Object {
	if v.obj == nil {
		v.cache = cacheOf(vm)
		v.isStandard = true
		v.obj = v.cache.headersClass().NewInstance(v)
	}
	v.header = h
	return v.obj
}

// headersClass returns the VM's Headers class, which is created on first use.
func (c *cache) headersClass() *native.VMClass {
	if c.class == nil {
		class := native.Class[*cache]{
			Name: "Headers", Methods: webMethods, Iterator: "entries",
			New: func(c *cache, call goja.ConstructorCall) goja.DynamicObject {
				init := call.Argument(0)
				h := From(c.vm, "Headers", init)
				if original, ok := native.GoData[*View](init); ok {
					original.addHostToCopy(h)
				}
				return &View{cache: c, isStandard: true, header: h, IsFromClient: AreFromClient(init)}
			},
		}
		c.class = class.Make(c.vm, c)
	}
	return c.class
}

// webMethods holds the methods of the standard Headers class. The nonstandard methods add, clone, del and values(name)
// exist for consistency with the headers that hooks get in modules with an edition before 2027.
var webMethods = map[string]native.Method[*cache]{
	"get": {Arity: 1, Call: func(c *cache, call goja.FunctionCall) goja.Value {
		name := c.nameArg("headers.get", call)
		v := c.viewOf(call.This)
		values := v.readValues(name)
		if len(values) == 0 && !v.has(name) {
			return goja.Null()
		}
		return c.vm.Runtime().ToValue(strings.Join(values, ", "))
	}},
	"set": {Arity: 2, Call: func(c *cache, call goja.FunctionCall) goja.Value {
		name := c.nameArg("headers.set", call)
		value := c.webValue("set", call)
		c.viewOf(call.This).set(name, []string{value})
		return goja.Undefined()
	}},
	"append": {Arity: 2, Call: webAppend},
	"add":    {Arity: 2, Call: webAppend},
	"delete": {Arity: 1, Call: webDelete},
	"del":    {Arity: 1, Call: webDelete},
	"has": {Arity: 1, Call: func(c *cache, call goja.FunctionCall) goja.Value {
		return c.vm.Runtime().ToValue(c.viewOf(call.This).has(c.nameArg("headers.has", call)))
	}},
	"keys":         {Call: iteratorMethod(func(name, _ string) any { return name })},
	"values":       {Call: webValues},
	"entries":      {Call: webEntries},
	"forEach":      {Arity: 1, Call: forEach},
	"getSetCookie": {Call: getSetCookie},
	"clone": {Call: func(c *cache, call goja.FunctionCall) goja.Value {
		v := c.viewOf(call.This)
		h := v.cloneHeader()
		v.addHostToCopy(h)
		return c.class.NewInstance(&View{cache: c, isStandard: true, header: h, IsFromClient: v.IsFromClient})
	}},
}

// nameArg validates and returns a method's header name argument.
func (c *cache) nameArg(what string, call goja.FunctionCall) string {
	return c.checkName(what, call.Argument(0).String())
}

// webValue returns a method's header value argument, and throws if it is invalid.
func (c *cache) webValue(method string, call goja.FunctionCall) string {
	refuseSymbol(c.vm, call.Argument(1))
	value := strings.Trim(call.Argument(1).String(), " \t\r\n")
	if !httpguts.ValidHeaderFieldValue(value) {
		c.vm.ThrowType("headers.%s: %q is not a valid header value", method, value)
	}
	return value
}

func webAppend(c *cache, call goja.FunctionCall) goja.Value {
	name := c.nameArg("headers.append", call)
	value := c.webValue("append", call)
	c.viewOf(call.This).add(name, value)
	return goja.Undefined()
}

func webDelete(c *cache, call goja.FunctionCall) goja.Value {
	v := c.viewOf(call.This)
	delete(v.header, v.noteChange(c.nameArg("headers.delete", call)))
	return goja.Undefined()
}

// iteratorMethod builds an iterator method of Headers, such as entries(). The item function converts each header to the
// value that the iterator yields.
func iteratorMethod(item func(name, value string) any) func(*cache, goja.FunctionCall) goja.Value {
	return func(c *cache, call goja.FunctionCall) goja.Value {
		var items []any
		c.viewOf(call.This).forEachHeader(func(name, value string) { items = append(items, item(name, value)) })
		return native.Iterate(c.vm, c.vm.Runtime().NewArray(items...))
	}
}

func webEntries(c *cache, call goja.FunctionCall) goja.Value {
	rt := c.vm.Runtime()
	return iteratorMethod(func(name, value string) any { return rt.NewArray(name, value) })(c, call)
}

func webValues(c *cache, call goja.FunctionCall) goja.Value {
	if len(call.Arguments) > 0 {
		return native.Strings(c.vm, c.viewOf(call.This).readValues(c.nameArg("headers.values", call)))
	}
	return iteratorMethod(func(_, value string) any { return value })(c, call)
}
