package builtin

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// lazyArrayFastPaths returns wrappers for the named array methods. A wrapper runs its method directly on the elements
// of a lazily parsed JSON array, which is faster than going through the array's proxy. Unless parseAllElements is true,
// it does so only if all elements are already parsed. The methods must not take a callback, because the callback would
// receive the internal array of elements.
func lazyArrayFastPaths(parseAllElements bool, names ...string) []builtinLimit {
	install := func(r *Realm, o *goja.Object, name string) error {
		return r.addLazyArrayFastPath(o, name, parseAllElements)
	}

	limits := make([]builtinLimit, len(names))
	for i, name := range names {
		limits[i] = builtinLimit{name: name, install: install}
	}
	return limits
}

// addLazyArrayFastPath wraps one method of o as [lazyArrayFastPaths] describes.
func (r *Realm) addLazyArrayFastPath(o *goja.Object, name string, parseAllElements bool) error {
	fn := o.Get(name).(*goja.Object)
	original := jsval.NativeFunc(fn)
	arity := int(fn.Get("length").ToInteger())

	return r.defineMethod(o, name, arity, func(call goja.FunctionCall) goja.Value {
		obj, ok := call.This.(*goja.Object)
		if !ok || obj.ClassName() == "Array" { // a real array needs no length check; see builtinLimits
			return original(call)
		}

		r.CheckLengthProperty(name, obj)
		if name == "slice" {
			if part := r.host.JSONCodec().Slice(call); part != nil {
				return part
			}
		}

		elements := r.host.JSONCodec().BackingArray(obj, parseAllElements)
		if elements == nil { // not a lazy array, or not fully parsed
			return original(call)
		}

		call.This = elements
		if result := original(call); result != goja.Value(elements) {
			return result
		}
		return obj // a method that returns its receiver must not expose elements
	})
}

// withCursors is like [withCheck], for the array methods that can run a callback on a lazily parsed JSON array without
// creating an object for each item.
func withCursors(check func(r *Realm, name string, call *goja.FunctionCall), names ...string) []builtinLimit {
	install := func(r *Realm, o *goja.Object, name string) error {
		original := jsval.NativeFunc(o.Get(name))
		sorts := name == "sort" || name == "toSorted"

		return r.defineMethod(o, name, 1, func(call goja.FunctionCall) goja.Value {
			check(r, name, &call)
			if obj, ok := call.This.(*goja.Object); ok && obj.ExportType() == jsval.ProxyType {
				if result := r.host.JSONCodec().RunArrayMethod(name, call, r.readerOf); result != nil {
					return result
				}
			}

			if sorts {
				r.keepSortStable(name, &call)
			}
			return original(call)
		})
	}

	limits := make([]builtinLimit, len(names))
	for i, name := range names {
		limits[i] = builtinLimit{name: name, install: install}
	}
	return limits
}

// readerOf returns what the compiler has found out about a callback. goja links a function to its code only by the
// source text, which is also all that the finding depends on.
func (r *Realm) readerOf(callback goja.Value) jsjson.Reader {
	if obj, ok := callback.(*goja.Object); !ok || !isFunction(obj) || obj.ExportType() == jsval.ProxyType {
		return jsjson.Reader{}
	}
	return r.script.Readers[r.functionSource(goja.FunctionCall{This: callback}).String()]
}

// addLazyObjectFastPath wraps Object.keys, Object.values or Object.entries with a fast path for records, the objects
// that package jsjson parses lazily.
func (r *Realm) addLazyObjectFastPath(o *goja.Object, name string) error {
	original := jsval.NativeFunc(o.Get(name))
	return r.defineMethod(o, name, 1, func(call goja.FunctionCall) goja.Value {
		if list := jsjson.ListRecord(name, call.Argument(0)); list != nil {
			return list
		}
		r.checkStringArguments(name, &call)
		return original(call)
	})
}
