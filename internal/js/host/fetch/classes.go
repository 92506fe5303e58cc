package fetch

import (
	"net/http"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Globals returns the globals Request, Response and navigator. navigator.userAgent is the default User-Agent of fetch.
func Globals() []js.Global {
	return []js.Global{
		{Name: "Request", New: func(vm *js.VM) goja.Value { return classesOf(vm).requestClass().Constructor }},
		{Name: "Response", New: func(vm *js.VM) goja.Value { return classesOf(vm).responseClass().Constructor }},
		{Name: "navigator", New: func(vm *js.VM) goja.Value {
			navigator := vm.Runtime().NewObject()
			_ = navigator.Set("userAgent", userAgent) // cannot fail on a new plain object
			return navigator
		}},
	}
}

// classes holds the Request and Response classes of one VM. Each is nil until first used.
type classes struct {
	vm                *js.VM
	request, response *native.VMClass
	incoming          incomingHost
}

type classesKey struct{}

func classesOf(vm *js.VM) *classes {
	return vm.CachedValue(classesKey{}, func(vm *js.VM) any { return &classes{vm: vm} }).(*classes)
}

func (c *classes) requestClass() *native.VMClass {
	if c.request == nil {
		class := native.Class[*classes]{
			Name: "Request", Arity: 1, Methods: methods, Properties: append([]string{"body", "signal"}, requestKeys...),
			New: func(c *classes, call goja.ConstructorCall) goja.DynamicObject {
				r := c.readRequest("Request", call.Argument(0), call.Argument(1))
				if r.url.User != nil {
					c.vm.ThrowType(
						"Request: the URL of a request must not have a user or password: set the header Authorization",
					)
				}
				return r
			},
		}
		c.request = class.Make(c.vm, c)
	}
	return c.request
}

func (c *classes) responseClass() *native.VMClass {
	if c.response == nil {
		class := native.Class[*classes]{
			Name: "Response", Methods: methods, Static: responseStatic,
			Properties: append([]string{"body"}, responseKeys...),
			New: func(c *classes, call goja.ConstructorCall) goja.DynamicObject {
				r := c.responseFromOptions("Response", call.Argument(1))
				r.setContent("Response", call.Argument(0))
				return r
			},
		}
		c.response = class.Make(c.vm, c)
	}
	return c.response
}

// message is the state common to Request and Response.
type message struct {
	classes *classes
	header  http.Header
	view    headers.View
	body    *body // nil if there is none
}

// commonProperty returns a property common to Request and Response.
func (m *message) commonProperty(key string) goja.Value {
	switch key {
	case "headers":
		return m.view.OpenStandard(m.classes.vm, m.header)
	case "body":
		if m.body == nil {
			return goja.Null()
		}
		return m.body.readableStream(m.classes.vm)
	case "bodyUsed":
		return m.classes.vm.Runtime().ToValue(m.body.used(m.classes.vm))
	}
	return nil
}

// rejectAssignment handles an assignment to the property key of a Request or Response. If builtin is true, key is one
// of the class's read-only properties, and it throws. Otherwise it stores nothing and returns false.
func (m *message) rejectAssignment(className string, builtin bool, key string) bool {
	if builtin {
		m.classes.vm.ThrowType("%s of a %s cannot be set", key, className)
	}
	return false
}

// messageOf returns the message embedded in the Request or Response on which a method was called. It throws for any
// other receiver.
func (c *classes) messageOf(this goja.Value) *message {
	if r, ok := native.GoData[*Response](this); ok {
		return &r.message
	}
	if r, ok := native.GoData[*Request](this); ok {
		return &r.message
	}
	c.vm.ThrowType("this method must be called on a Request or a Response, as in response.text()")
	return nil
}

// clone implements Request.prototype.clone and Response.prototype.clone. The original and the copy can each read the
// whole body.
func clone(c *classes, call goja.FunctionCall) goja.Value {
	m := c.messageOf(call.This)
	b, err := m.body.clone(c.vm)
	c.vm.Must(err)

	copied := message{classes: c, header: m.header.Clone(), body: b}
	copied.view.IsFromClient = m.view.IsFromClient

	if r, ok := native.GoData[*Request](call.This); ok {
		other := *r
		other.message = copied
		return c.request.NewInstance(&other)
	}
	r, _ := native.GoData[*Response](call.This)
	other := *r
	other.message = copied
	return c.response.NewInstance(&other)
}
