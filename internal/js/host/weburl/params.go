package weburl

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/inspect"
)

// params is a URLSearchParams instance.
type params struct {
	classes         *classes
	list            []param
	urlQueryIsStale bool // the associated URL, if any, has an outdated query
}

type param struct{ name, value string }

var (
	_ goja.DynamicObject = (*params)(nil)
	_ inspect.Inspected  = (*params)(nil)
)

// Get implements goja.DynamicObject.
func (p *params) Get(key string) goja.Value {
	if key == "size" {
		return p.classes.vm.Runtime().ToValue(len(p.list))
	}
	return nil
}

// Set implements goja.DynamicObject: there is nothing to set.
func (p *params) Set(string, goja.Value) bool { return false }

// Has implements goja.DynamicObject.
func (p *params) Has(key string) bool { return key == "size" }

// Delete implements goja.DynamicObject.
func (p *params) Delete(key string) bool { return key != "size" }

// Keys implements goja.DynamicObject.
func (p *params) Keys() []string { return nil }

// parseQuery parses a query as application/x-www-form-urlencoded.
func parseQuery(query string) []param {
	var list []param
	for part := range strings.SplitSeq(query, "&") {
		if part != "" {
			name, value, _ := strings.Cut(part, "=")
			list = append(list, param{native.FormDecode(name), native.FormDecode(value)})
		}
	}
	return list
}

// escaper converts the output of url.QueryEscape to the URL standard's form encoding.
var escaper = strings.NewReplacer("%2A", "*", "~", "%7E")

func escape(s string) string { return escaper.Replace(url.QueryEscape(s)) }

func (p *params) String() string {
	var b strings.Builder
	for i, q := range p.list {
		if i > 0 {
			b.WriteByte('&')
		}
		b.WriteString(escape(q.name) + "=" + escape(q.value))
	}
	return b.String()
}

// update replaces the parameters, and returns undefined as the result of a JavaScript method.
func (p *params) update(list []param) goja.Value {
	p.list = list
	p.urlQueryIsStale = true
	return goja.Undefined()
}

func (c *classes) paramsClass() *goja.Object {
	if c.params != nil {
		return c.params
	}

	class, proto := c.newClass("URLSearchParams", []string{"size"}, func(call goja.ConstructorCall) goja.DynamicObject {
		return &params{classes: c, list: c.paramsFrom(call.Argument(0))}
	}, paramsMethods)
	c.vm.Must(proto.SetSymbol(goja.SymIterator, proto.Get("entries")))
	c.params = class
	return class
}

func (c *classes) newParams(p *params) *goja.Object {
	proto, _ := c.paramsClass().Get("prototype").(*goja.Object)
	return c.vm.NewInstance(p, proto)
}

// paramsFrom parses the constructor's argument: a string, an iterable of pairs, or a record.
func (c *classes) paramsFrom(v goja.Value) []param {
	obj, ok := v.(*goja.Object)
	if !ok {
		if goja.IsUndefined(v) {
			return nil
		}
		return parseQuery(strings.TrimPrefix(v.String(), "?"))
	}
	if p, ok := native.GoData[*params](v); ok {
		return slices.Clone(p.list)
	}

	if !native.IsNullish(obj.GetSymbol(goja.SymIterator)) {
		return c.paramsFromPairs(obj)
	}

	var list []param
	native.ForEachEntry(c.vm, obj, func(name, value goja.Value) {
		list = append(list, param{name.String(), value.String()})
	})
	return list
}

// paramsFromPairs reads an iterable of pairs of name and value, and throws for an item of another form.
func (c *classes) paramsFromPairs(obj *goja.Object) []param {
	var list []param
	c.vm.Runtime().ForOf(obj, func(item goja.Value) bool {
		pair, ok := item.(*goja.Object)
		if !ok || native.IsNullish(pair.Get("length")) || pair.Get("length").ToInteger() != 2 {
			c.vm.ThrowType("URLSearchParams: expected pairs of name and value")
		}
		// Get returns nil for a hole in an array.
		name := cmp.Or(pair.Get("0"), goja.Undefined())
		value := cmp.Or(pair.Get("1"), goja.Undefined())
		list = append(list, param{name.String(), value.String()})
		return true
	})
	return list
}

// paramsOf returns the URLSearchParams instance on which a method was called.
func (c *classes) paramsOf(this goja.Value) *params {
	if p, ok := native.GoData[*params](this); ok {
		return p
	}
	c.vm.ThrowType("this method must be called on a URLSearchParams")
	return nil
}

// iteratorMethod returns a method that iterates over a snapshot of the parameters.
func iteratorMethod(item func(*classes, param) any) native.Method[*classes] {
	return native.Method[*classes]{Call: func(c *classes, call goja.FunctionCall) goja.Value {
		var items []any
		for _, q := range c.paramsOf(call.This).list {
			items = append(items, item(c, q))
		}
		return native.Iterate(c.vm, c.vm.Runtime().NewArray(items...))
	}}
}

// Inspect implements inspect.Inspected.
func (p *params) Inspect() goja.Value {
	pairs := make([]any, len(p.list))
	for i, q := range p.list {
		pairs[i] = p.classes.vm.Runtime().NewArray(q.name, q.value)
	}
	return p.classes.vm.Runtime().NewArray(pairs...)
}

// paramMatcher returns a predicate that selects parameters by name, the call's first argument. If the call has a second
// argument, the parameter's value must also match.
func paramMatcher(call goja.FunctionCall) func(param) bool {
	name := call.Argument(0).String()
	if v := call.Argument(1); !goja.IsUndefined(v) {
		value := v.String()
		return func(q param) bool { return q.name == name && q.value == value }
	}
	return func(q param) bool { return q.name == name }
}

var paramsMethods = map[string]native.Method[*classes]{
	"get": {Arity: 1, Call: func(c *classes, call goja.FunctionCall) goja.Value {
		name := call.Argument(0).String()
		for _, q := range c.paramsOf(call.This).list {
			if q.name == name {
				return c.vm.Runtime().ToValue(q.value)
			}
		}
		return goja.Null()
	}},
	"getAll": {Arity: 1, Call: func(c *classes, call goja.FunctionCall) goja.Value {
		var values []string
		name := call.Argument(0).String()
		for _, q := range c.paramsOf(call.This).list {
			if q.name == name {
				values = append(values, q.value)
			}
		}
		return native.Strings(c.vm, values)
	}},
	"has": {Arity: 1, Call: func(c *classes, call goja.FunctionCall) goja.Value {
		return c.vm.Runtime().ToValue(slices.ContainsFunc(c.paramsOf(call.This).list, paramMatcher(call)))
	}},
	"append": {Arity: 2, Call: func(c *classes, call goja.FunctionCall) goja.Value {
		p := c.paramsOf(call.This)
		return p.update(append(p.list, param{call.Argument(0).String(), call.Argument(1).String()}))
	}},
	"set": {Arity: 2, Call: func(c *classes, call goja.FunctionCall) goja.Value {
		p := c.paramsOf(call.This)
		q := param{call.Argument(0).String(), call.Argument(1).String()}
		hasName := func(other param) bool { return other.name == q.name }
		at := slices.IndexFunc(p.list, hasName)
		if at < 0 {
			at = len(p.list)
		}
		return p.update(slices.Insert(slices.DeleteFunc(p.list, hasName), at, q))
	}},
	"delete": {Arity: 1, Call: func(c *classes, call goja.FunctionCall) goja.Value {
		p := c.paramsOf(call.This)
		return p.update(slices.DeleteFunc(p.list, paramMatcher(call)))
	}},
	"sort": {Call: func(c *classes, call goja.FunctionCall) goja.Value {
		p := c.paramsOf(call.This)
		slices.SortStableFunc(p.list, func(a, b param) int {
			return slices.Compare(utf16.Encode([]rune(a.name)), utf16.Encode([]rune(b.name)))
		})
		return p.update(p.list)
	}},
	"forEach": {Arity: 1, Call: func(c *classes, call goja.FunctionCall) goja.Value {
		p := c.paramsOf(call.This)
		rt := c.vm.Runtime()
		fn := native.RequireFunction(c.vm, "URLSearchParams.forEach", call.Argument(0))
		for _, q := range slices.Clone(p.list) {
			native.Invoke(fn, call.Argument(1), rt.ToValue(q.value), rt.ToValue(q.name), call.This)
		}
		return goja.Undefined()
	}},
	"keys":    iteratorMethod(func(_ *classes, q param) any { return q.name }),
	"values":  iteratorMethod(func(_ *classes, q param) any { return q.value }),
	"entries": iteratorMethod(func(c *classes, q param) any { return c.vm.Runtime().NewArray(q.name, q.value) }),
	"toString": {Call: func(c *classes, call goja.FunctionCall) goja.Value {
		return c.vm.Runtime().ToValue(c.paramsOf(call.This).String())
	}},
}
