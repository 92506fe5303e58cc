package headers

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// methods holds the methods of a hook's headers in the original DGate's API. The standard Headers class uses
// webMethods. The map is assigned in init, because the clone method refers back to it, which would be an initialization
// cycle.
var methods map[string]native.Method[*cache]

func init() {
	methods = map[string]native.Method[*cache]{
		"get": {Arity: 1, Call: func(c *cache, call goja.FunctionCall) goja.Value {
			values := c.viewOf(call.This).readValues(c.canonicalName(call.Argument(0).String()))
			if len(values) == 0 || values[0] == "" {
				return c.empty
			}
			return c.vm.Runtime().ToValue(values[0])
		}},
		"set": {Arity: 2, Call: func(c *cache, call goja.FunctionCall) goja.Value {
			v := c.viewOf(call.This)
			name := c.checkName("headers.set", call.Argument(0).String())
			v.replace(name, []string{ToHeaderValue(c.vm, call.Argument(1))})
			return goja.Undefined()
		}},
		"add":    {Arity: 2, Call: add},
		"append": {Arity: 2, Call: add},
		"del":    {Arity: 1, Call: remove},
		"delete": {Arity: 1, Call: remove},
		"has": {Arity: 1, Call: func(c *cache, call goja.FunctionCall) goja.Value {
			v := c.viewOf(call.This)
			return c.vm.Runtime().ToValue(len(v.headerForReading()[c.canonicalName(call.Argument(0).String())]) > 0)
		}},
		"values": {Arity: 1, Call: func(c *cache, call goja.FunctionCall) goja.Value {
			v := c.viewOf(call.This)
			if len(call.Arguments) > 0 {
				return native.Strings(c.vm, v.readValues(c.canonicalName(call.Argument(0).String())))
			}
			var list []string
			v.forEachHeader(func(_, value string) { list = append(list, value) })
			return native.Strings(c.vm, list)
		}},
		"keys": {Call: func(c *cache, call goja.FunctionCall) goja.Value {
			return native.Strings(c.vm, c.viewOf(call.This).Keys())
		}},
		"entries": {Call: entries},
		"forEach": {Arity: 1, Call: forEach},
		"clone": {Call: func(c *cache, call goja.FunctionCall) goja.Value {
			v := c.viewOf(call.This)
			return (&View{IsFromClient: v.IsFromClient}).Open(c.vm, v.checker, v.cloneHeader())
		}},
		"getSetCookie": {Call: getSetCookie},
	}
}

func forEach(c *cache, call goja.FunctionCall) goja.Value {
	v := c.viewOf(call.This)
	fn := native.RequireFunction(c.vm, "headers.forEach", call.Argument(0))
	rt := c.vm.Runtime()
	v.forEachHeader(func(name, value string) {
		native.Invoke(fn, call.Argument(1), rt.ToValue(value), rt.ToValue(name), call.This)
	})
	return goja.Undefined()
}

func getSetCookie(c *cache, call goja.FunctionCall) goja.Value {
	return native.Strings(c.vm, c.viewOf(call.This).header["Set-Cookie"])
}

func entries(c *cache, call goja.FunctionCall) goja.Value {
	var list []any
	rt := c.vm.Runtime()
	c.viewOf(call.This).forEachHeader(func(name, value string) { list = append(list, rt.NewArray(name, value)) })
	return rt.NewArray(list...)
}

func add(c *cache, call goja.FunctionCall) goja.Value {
	v := c.viewOf(call.This)
	name := c.checkName("headers.add", call.Argument(0).String())
	v.add(name, ToHeaderValue(c.vm, call.Argument(1)))
	return goja.Undefined()
}

func remove(c *cache, call goja.FunctionCall) goja.Value {
	v := c.viewOf(call.This)
	delete(v.header, v.noteChange(c.canonicalName(call.Argument(0).String())))
	return goja.Undefined()
}
