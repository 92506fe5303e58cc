package hook

import (
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// field is one property of a record. Its value is a string, an int64, a bool, a []string, an []int or nil.
type field struct {
	name  string
	value any
}

// record is the read-only object returned by ctx.service(), ctx.route() and ctx.namespace(). For compatibility with the
// original DGate, a property can also be read with ",omitempty" appended to its name. These aliases are not enumerable.
type record struct {
	f      *frame
	fields []field
}

var _ goja.DynamicObject = (*record)(nil)

func (r *record) find(key string) *field {
	key = strings.TrimSuffix(key, ",omitempty")
	for i := range r.fields {
		if r.fields[i].name == key {
			return &r.fields[i]
		}
	}
	return nil
}

// Get implements goja.DynamicObject. It returns a field as a JavaScript value, or else one of [recordMethods], or nil.
func (r *record) Get(key string) goja.Value {
	r.f.CheckAccess() // throws if the request is finished
	found := r.find(key)
	if found == nil {
		if key == "targets" && r.find("urls") == nil { // only a service, which has "urls", has targets
			return nil
		}
		return r.f.cache.record.Get(r.f.vm, r.f.cache, key) // this VM's function for the method
	}

	switch v := found.value.(type) {
	case string:
		return r.f.cache.stringValue(v)
	case []string:
		return native.Strings(r.f.vm, v)
	case []int:
		items := make([]any, len(v))
		for i, n := range v {
			items[i] = n
		}
		return r.f.cache.rt.NewArray(items...)
	case nil:
		return goja.Null()
	default:
		return r.f.cache.rt.ToValue(v) // an int64 or a bool
	}
}

// Set implements goja.DynamicObject: nothing can be set.
func (r *record) Set(key string, _ goja.Value) bool {
	r.f.vm.ThrowType("%s is read-only: services, routes and namespaces are changed through the admin API", key)
	return false
}

// Has implements goja.DynamicObject.
func (r *record) Has(key string) bool { return r.find(key) != nil }

// Delete implements goja.DynamicObject: nothing can be deleted.
func (r *record) Delete(key string) bool { return r.find(key) == nil }

// Keys implements goja.DynamicObject.
func (r *record) Keys() []string {
	keys := make([]string, len(r.fields))
	for i := range r.fields {
		keys[i] = r.fields[i].name
	}
	return keys
}

var recordMethods = map[string]method{
	"targets": {Arity: 0, Call: serviceTargets},
	"getName": {Arity: 0, Call: func(c *vmCache, call goja.FunctionCall) goja.Value {
		if obj, ok := call.This.(*goja.Object); ok {
			return obj.Get("name")
		}
		return goja.Undefined()
	}},
}
