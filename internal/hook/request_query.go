package hook

import (
	"reflect"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// queryView backs request.query and ctx.query().
type queryView struct {
	f      *frame
	params *queryParams
}

var _ goja.DynamicObject = (*queryView)(nil)

// queryParams returns the request's query parameters, parsing them on first use.
func (s *Scope) queryParams() *queryParams {
	if s.query == nil {
		s.query = &queryParams{list: parseQuery(s.r.URL.RawQuery)}
	}
	return s.query
}

func (s *Scope) setQuery(list []queryParam) { *s.queryParams() = queryParams{list: list, dirty: true} }

// query returns the JavaScript object for request.query, creating it on first use.
func (f *frame) query() *goja.Object {
	f.noteURLRead(urlQuery)
	if f.queryObj == nil {
		f.queryObj = f.newQueryObject(f.scope.queryParams())
	}
	return f.queryObj
}

// newQueryObject returns a JavaScript query object that reads and modifies p.
func (f *frame) newQueryObject(p *queryParams) *goja.Object {
	obj := f.newViewObject(&queryView{f: f, params: p})
	f.vm.Must(obj.SetPrototype(f.cache.queryPrototype()))
	return obj
}

// parseQueryValue converts a value assigned to request.query: a string, another query, or an object of names and
// values.
func (f *frame) parseQueryValue(v goja.Value) []queryParam {
	obj, ok := v.(*goja.Object)
	if !ok {
		if goja.IsNull(v) || goja.IsUndefined(v) {
			return nil
		}
		return parseQuery(escapeQuery(v.String()))
	}

	if q, ok := f.cache.asQueryView(obj); ok {
		return append([]queryParam(nil), q.params.list...)
	}

	if jsjson.ClassName(obj) != "Object" {
		f.vm.ThrowType("request.query: expected a string or an object, got %s", native.TypeName(v))
	}
	// A URLSearchParams has no enumerable properties, but its own toString gives the query.
	if len(obj.Keys()) == 0 && obj.Get("toString") != nil {
		if text := obj.String(); !strings.HasPrefix(text, "[object ") { // not the default toString
			return parseQuery(escapeQuery(text))
		}
	}

	var list []queryParam
	native.ForEachEntry(f.vm, obj, func(name, v goja.Value) {
		for _, value := range f.cache.toStrings(v) {
			list = append(list, queryParam{name: name.String(), value: value})
		}
	})
	return list
}

// escapeQuery percent-encodes the characters that cannot appear literally in a query string, as browsers do.
func escapeQuery(s string) string { return text.PercentEncode(strings.TrimPrefix(s, "?"), `"#<>`) }

// toStrings converts an array to one string per item, and any other value to a single string.
func (c *vmCache) toStrings(v goja.Value) []string {
	obj, ok := v.(*goja.Object)
	if !ok || jsjson.ClassName(obj) != "Array" {
		return []string{native.StringOrEmpty(v)}
	}

	var list []string
	c.rt.ForOf(obj, func(item goja.Value) bool {
		list = append(list, native.StringOrEmpty(item))
		return true
	})
	return list
}

// Get implements goja.DynamicObject. It returns the method named key if there is one, and otherwise the first value of
// the query parameter named key.
func (v *queryView) Get(key string) goja.Value {
	v.f.CheckAccess()
	if fn := v.f.cache.query.Get(v.f.vm, v.f.cache, key); fn != nil {
		return fn
	}
	if native.IsObjectMember(key) {
		return nil // inherited from the prototype
	}

	value, ok := v.params.get(key)
	if !ok {
		return nil
	}
	return v.f.cache.stringValue(value)
}

// Set implements goja.DynamicObject: it sets a parameter.
func (v *queryView) Set(key string, val goja.Value) bool {
	v.f.CheckAccess()
	if v.f.cache.query.Has(key) || native.IsObjectMember(key) {
		v.f.vm.ThrowType("query.%s is a method; use query.set(%q, value)", key, key)
	}
	v.params.set(key, v.f.cache.toStrings(val)...)
	return true
}

// Has implements goja.DynamicObject.
func (v *queryView) Has(key string) bool {
	v.f.CheckAccess()
	if v.f.cache.query.Has(key) {
		return true
	}
	_, ok := v.params.get(key)
	return ok && !native.IsObjectMember(key)
}

// Delete implements goja.DynamicObject.
func (v *queryView) Delete(key string) bool {
	v.f.CheckAccess()
	v.params.delete(key)
	return true
}

// Keys implements goja.DynamicObject.
func (v *queryView) Keys() []string {
	v.f.CheckAccess()
	return v.params.names()
}

func (c *vmCache) asQueryView(v goja.Value) (*queryView, bool) {
	obj, ok := v.(*goja.Object)
	if !ok || obj.ExportType() != reflect.TypeFor[*queryView]() {
		return nil, false
	}
	q, ok := obj.Export().(*queryView)
	return q, ok
}

// queryOf returns the queryView behind a method's JavaScript receiver. It throws if the receiver is not a query object
// or its request has finished.
func (c *vmCache) queryOf(this goja.Value) *queryView {
	q, ok := c.asQueryView(this)
	if !ok {
		c.vm.ThrowType("this method must be called on a query, as in query.get(name)")
	}
	q.f.CheckAccess()
	return q
}

var queryMethods = map[string]method{
	"get": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		value, ok := c.queryOf(call.This).params.get(call.Argument(0).String())
		if !ok && c.vm.Program().StandardObjects() { // the module's objects follow the web standards
			return goja.Null()
		}
		return c.stringValue(value)
	}},
	"getAll": {Arity: 1, Call: queryValues},
	"values": {Arity: 1, Call: queryValues},
	"set": {Arity: 2, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		c.queryOf(call.This).params.set(call.Argument(0).String(), native.StringOrEmpty(call.Argument(1)))
		return goja.Undefined()
	}},
	"add":    {Arity: 2, Call: addQuery},
	"append": {Arity: 2, Call: addQuery},
	"del":    {Arity: 1, Call: deleteQuery},
	"delete": {Arity: 1, Call: deleteQuery},
	"has": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		_, ok := c.queryOf(call.This).params.get(call.Argument(0).String())
		return c.rt.ToValue(ok)
	}},
	"encode": {Arity: 0, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		return c.stringValue(c.queryOf(call.This).params.encode())
	}},
	"toString": {Arity: 0, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		return c.stringValue(c.queryOf(call.This).params.rawQuery())
	}},
	"keys": {Arity: 0, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		return native.Strings(c.vm, c.queryOf(call.This).params.names())
	}},
	"toJSON":  {Arity: 0, Call: queryJSON},
	"entries": {Call: queryEntries},
	"forEach": {Arity: 1, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		q := c.queryOf(call.This)
		fn := native.RequireFunction(c.vm, "query.forEach", call.Argument(0))
		for _, p := range append([]queryParam(nil), q.params.list...) { // a copy, because fn may change the query
			if !p.malformed {
				native.Invoke(fn, call.Argument(1), c.stringValue(p.value), c.stringValue(p.name), call.This)
			}
		}
		return goja.Undefined()
	}},
}

// queryPrototype returns a prototype with Symbol.iterator, which dynamic objects cannot define themselves.
func (c *vmCache) queryPrototype() *goja.Object {
	if c.queryProto == nil {
		c.queryProto = native.Iterable(c.vm, func(call goja.FunctionCall) goja.Value { return queryEntries(c, call) })
	}
	return c.queryProto
}

// queryValues implements query.getAll and query.values. Without an argument, it returns the values of all parameters.
func queryValues(c *vmCache, call goja.FunctionCall) goja.Value {
	q := c.queryOf(call.This)
	if len(call.Arguments) > 0 {
		return native.Strings(c.vm, q.params.values(call.Argument(0).String()))
	}

	var list []string
	for _, p := range q.params.list {
		if !p.malformed {
			list = append(list, p.value)
		}
	}
	return native.Strings(c.vm, list)
}

func addQuery(c *vmCache, call goja.FunctionCall) goja.Value {
	c.queryOf(call.This).params.add(call.Argument(0).String(), native.StringOrEmpty(call.Argument(1)))
	return goja.Undefined()
}

func deleteQuery(c *vmCache, call goja.FunctionCall) goja.Value {
	c.queryOf(call.This).params.delete(call.Argument(0).String())
	return goja.Undefined()
}

// queryJSON implements query.toJSON. It maps each parameter name to its first value. Unlike property access, it also
// covers parameters that are named like a method, such as "get".
func queryJSON(c *vmCache, call goja.FunctionCall) goja.Value {
	obj := c.rt.NewObject()
	p := c.queryOf(call.This).params
	for _, name := range p.names() {
		value, _ := p.get(name)
		// Avoid obj.Set, which would treat a parameter named __proto__ as the prototype. DefineDataProperty cannot fail
		// on a new plain object.
		_ = obj.DefineDataProperty(name, c.stringValue(value), goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_TRUE)
	}
	return obj
}

func queryEntries(c *vmCache, call goja.FunctionCall) goja.Value {
	var list []any
	for _, p := range c.queryOf(call.This).params.list {
		if !p.malformed {
			list = append(list, c.rt.NewArray(p.name, p.value))
		}
	}
	return c.rt.NewArray(list...)
}
