package hook

import (
	"encoding/json"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
)

// ctxView is the object that every hook gets as its first argument.
type ctxView frame

var _ goja.DynamicObject = (*ctxView)(nil)

// Get implements goja.DynamicObject.
func (v *ctxView) Get(key string) goja.Value {
	f := (*frame)(v)
	if key != "waitUntil" || !f.running() { // the one thing that is there after the answer
		f.Check()
	}
	switch key {
	case "request", "params", "options", "upstream", "query", "service", "route", "namespace", "pathParam", "pathParams", "queryParam", "set", "waitUntil":
	default:
		f.readsClient()
	}
	switch key {
	case "request":
		return f.c.requestFunction()
	case "id":
		return f.c.str(f.s.ID())
	case "params":
		return f.pathParams()
	case "consumer":
		return f.consumer()
	case "options", "claims": // scripts may have properties of that name
		if f.ctxBag.own(f, &f.s.bags().ctx, key) {
			break
		}
		if key == "claims" {
			return f.claims()
		}
		return f.options()
	}
	if fn := f.c.ctx.Get(f.vm, f.c, key); fn != nil {
		return fn
	}
	return f.ctxBag.get(f, &f.s.bags().ctx, key)
}

// readsClient records that a hook reads something which need not follow from the method and the URL.
func (f *frame) readsClient() { f.s.readClient = f.s.readClient || f.hook != RequestHandler }

// ReadClient reports whether a hook other than requestHandler may have read more of the request than its method and URL.
func (s *Scope) ReadClient() bool { return s.readClient }

// Set implements goja.DynamicObject. Unknown properties are kept for later hooks.
func (v *ctxView) Set(key string, val goja.Value) bool {
	f := (*frame)(v)
	f.Check()
	if fixed(key) || f.c.ctx.Has(key) {
		f.vm.ThrowType("ctx.%s is read-only", key)
	}
	return f.ctxBag.set(f, &f.s.bags().ctx, key, val)
}

// Has implements goja.DynamicObject.
func (v *ctxView) Has(key string) bool {
	f := (*frame)(v)
	f.Check()
	return fixed(key) || f.c.ctx.Has(key) || f.ctxBag.own(f, &f.s.bags().ctx, key)
}

// fixed tells whether a property is no function, and scripts cannot set it.
func fixed(key string) bool {
	return key == "id" || key == "params" || key == "request" || key == "consumer"
}

// parsed makes an object of JSON that the gateway has written.
func (f *frame) parsed(data []byte, err error) *goja.Object {
	var v goja.Value
	if err == nil {
		v, err = f.vm.ParseJSON(data)
	}
	if err != nil {
		panic(f.c.rt.NewGoError(err))
	}
	return v.ToObject(f.c.rt)
}

// options makes what the route has said beside the module. Each request has its own.
func (f *frame) options() goja.Value {
	if f.optionsObj == nil {
		data := f.s.info.Options
		if data == nil {
			data = json.RawMessage("{}")
		}
		f.optionsObj = f.parsed(data, nil)
	}
	return f.optionsObj
}

// claims makes what the token of the client says. Each hook has its own: there may be another token by the
// next one.
func (f *frame) claims() goja.Value {
	if f.claimsObj == nil {
		if f.s.info.State.Claims == nil {
			return goja.Undefined()
		}
		f.claimsObj = f.parsed(json.Marshal(f.s.info.State.Claims))
	}
	return f.claimsObj
}

// consumer makes whom the request is from, null if nobody knows it.
func (f *frame) consumer() goja.Value {
	if f.consumerObj == nil {
		if f.s.info.State.Consumer == nil {
			return goja.Null()
		}
		f.consumerObj = f.parsed(f.s.info.State.Consumer, nil)
	}
	return f.consumerObj
}

// Delete implements goja.DynamicObject.
func (v *ctxView) Delete(key string) bool {
	f := (*frame)(v)
	f.Check()
	return f.ctxBag.delete(f, &f.s.bags().ctx, key)
}

// Keys implements goja.DynamicObject: what JSON.stringify(ctx) shows.
func (v *ctxView) Keys() []string { return []string{"id"} }

// context returns the ctx object.
func (f *frame) context() *goja.Object {
	if f.ctxObj == nil {
		f.ctxObj = f.object((*ctxView)(f))
	}
	return f.ctxObj
}

func (f *frame) pathParams() goja.Value {
	obj := f.c.rt.NewObject()
	for _, p := range f.s.info.Params {
		_ = obj.Set(p.Name, f.c.str(p.Value)) // a new plain object takes everything
	}
	return obj
}

func (f *frame) pathParam(name string) string {
	for _, p := range f.s.info.Params {
		if p.Name == name {
			return p.Value
		}
	}
	return ""
}

// recordOf shows plain data, or null if there is none.
func recordOf[T any](f *frame, res *T, fields func(*T) []field) goja.Value {
	if res == nil {
		return goja.Null()
	}
	return f.object(&record{f: f, fields: fields(res)})
}

var ctxMethods = map[string]method{
	"get": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		v, ok := c.current().s.info.State.values[call.Argument(0).String()]
		if !ok {
			return goja.Null()
		}
		return v.value(c)
	}},
	"set": {Arity: 2, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		state := c.current().s.info.State
		key := call.Argument(0).String()
		v := c.keep(key, call.Argument(1))
		if state.values == nil {
			state.values = make(map[string]kept)
		}
		state.values[key] = v
		return goja.Undefined()
	}},
	"response": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		if f := c.current(); f.hook != ResponseModifier {
			return f.response()
		}
		return goja.Null()
	}},
	"upstream": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		if f := c.current(); f.up != nil {
			return f.upstream()
		}
		return goja.Null()
	}},
	"query": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value { return c.current().query() }},
	"service": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		f := c.current()
		return recordOf(f, f.s.info.Service, serviceFields)
	}},
	"route": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		f := c.current()
		return recordOf(f, f.s.info.Route, routeFields)
	}},
	"namespace": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value {
		f := c.current()
		return recordOf(f, f.s.info.Namespace, namespaceFields)
	}},
	"pathParam": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		return c.str(c.current().pathParam(call.Argument(0).String()))
	}},
	"pathParams": {Arity: 0, Call: func(c *vmCache, _ goja.FunctionCall) goja.Value { return c.current().pathParams() }},
	"queryParam": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		v, ok := c.current().s.pairs().get(call.Argument(0).String())
		if !ok {
			return goja.Null()
		}
		return c.str(v)
	}},

	"waitUntil":              {Arity: 1, Call: waitUntil},
	"passThroughOnException": {Arity: 0, Call: func(*vmCache, goja.FunctionCall) goja.Value { return goja.Undefined() }},

	// Short forms of what ctx.response() has, as the successor of the original gateway spells them.
	"status":    {Arity: 1, Call: onResponse("status")},
	"setStatus": {Arity: 1, Call: onResponse("status")},
	"json":      {Arity: 1, Call: onResponse("json")},
	"send":      {Arity: 1, Call: onResponse("send")},
	"write":     {Arity: 1, Call: onResponse("send")},
	"redirect":  {Arity: 1, Call: onResponse("redirect")},
	"setHeader": {Arity: 2, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.current()
		f.answering("ctx.setHeader")
		name := headers.Name(c.vm, "ctx.setHeader", call.Argument(0))
		f.s.w.Header()[name] = []string{headers.Value(c.vm, call.Argument(1))}
		return goja.Undefined()
	}},
}

// onResponse makes a method of ctx that is a method of ctx.response().
func onResponse(name string) func(*vmCache, goja.FunctionCall) goja.Value {
	return func(c *vmCache, call goja.FunctionCall) goja.Value {
		f := c.current()
		f.answering("ctx." + name)
		return responseMethods[name].Call(c, goja.FunctionCall{This: f.response(), Arguments: call.Arguments})
	}
}

// answering throws in responseModifier, where the answer is the upstream's.
func (f *frame) answering(what string) {
	if f.hook == ResponseModifier {
		f.vm.ThrowType("%s is not available in responseModifier: change ctx.upstream() instead", what)
	}
}
