package builtin

import (
	"slices"
	"strconv"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// limitJoin replaces the join method of o with a version that limits the size of its result. The length function
// returns the number of elements in the method's receiver.
func (r *Realm) limitJoin(o *goja.Object, length func(*goja.Object) goja.Value) error {
	return r.defineMethod(o, "join", 1, func(call goja.FunctionCall) goja.Value {
		this := call.This.ToObject(r.rt)
		return r.join(this, length(this), call.Argument(0))
	})
}

func lengthProperty(o *goja.Object) goja.Value { return o.Get("length") }

// checkedLength converts the length of an array-like object, and throws if it has too many elements.
func (r *Realm) checkedLength(what string, length goja.Value) int64 {
	n := jsval.OrUndefined(length).ToInteger()
	r.checkElementCount(what, float64(n))
	return max(n, 0)
}

// join implements Array.prototype.join with a bounded result. A cyclic reference yields "".
func (r *Realm) join(o *goja.Object, length, separator goja.Value) goja.Value {
	if slices.Contains(r.arraysBeingJoined, o) {
		return r.rt.ToValue("")
	}
	if len(r.arraysBeingJoined) >= r.stackLimit {
		r.host.Throw(&RangeError{"join: arrays are nested too deeply"})
	}

	r.arraysBeingJoined = append(r.arraysBeingJoined, o)
	defer func() { r.arraysBeingJoined = r.arraysBeingJoined[:len(r.arraysBeingJoined)-1] }()

	n := r.checkedLength("join", length)
	sep := r.rt.ToValue(",").(goja.String)
	if !goja.IsUndefined(separator) {
		sep = r.ToString(separator)
	}

	var b goja.StringBuilder
	size := 0
	for i := range n {
		r.stopIfInterrupted()
		if i > 0 {
			b.WriteString(sep)
			size += sep.Length()
		}

		if v := o.Get(strconv.FormatInt(i, 10)); v != nil && !goja.IsUndefined(v) && !goja.IsNull(v) {
			s := r.ToString(v)
			b.WriteString(s)
			size += s.Length()
		}

		if size > maxStringLength {
			r.host.Throw(TooLong("join", maxStringLength))
		}
	}

	r.host.BeforeAllocating(size) // late, but it stops a loop
	return b.String()
}

// checkElements throws if the receiver has too many elements.
func (r *Realm) checkElements(name string, call *goja.FunctionCall) {
	r.CheckLengthProperty(name, call.This)
}

// checkArrayLike is checkElements for methods that need the check only on array-like objects. On a huge sparse array,
// they can be interrupted, because reading a missing element calls lazyBuiltins.Get.
func (r *Realm) checkArrayLike(name string, call *goja.FunctionCall) {
	if obj, ok := call.This.(*goja.Object); ok && obj.ClassName() != "Array" {
		r.CheckLengthProperty(name, obj)
	}
}

// keepSortStable wraps the comparator of a sort. goja reads the result -0, as from -1 * (a - b), as "less", which would
// reverse equal elements.
func (r *Realm) keepSortStable(_ string, call *goja.FunctionCall) {
	if _, ok := goja.AssertFunction(call.Argument(0)); !ok {
		return
	}
	if compare, ok := call.Argument(0).Export().(func(goja.FunctionCall) goja.Value); ok {
		call.Arguments = []goja.Value{r.rt.ToValue(func(pair goja.FunctionCall) goja.Value {
			switch order := compare(pair).ToFloat(); {
			case order < 0:
				return r.rt.ToValue(-1)
			case order > 0:
				return r.rt.ToValue(1)
			}
			return r.rt.ToValue(0) // also for -0 and NaN
		})}
	}
}

// checkRaw throws if the template passed to String.raw has too many parts.
func (r *Realm) checkRaw(name string, call *goja.FunctionCall) {
	if template, ok := call.Argument(0).(*goja.Object); ok {
		r.CheckLengthProperty(name, template.Get("raw"))
	}
}

// checkConcat throws if the result of Array.prototype.concat or String.prototype.concat would be too large. name is the
// method's name, for the error.
func (r *Realm) checkConcat(name string, call *goja.FunctionCall) {
	elements := 0.0
	codeUnits := 0
	for _, v := range append([]goja.Value{call.This}, call.Arguments...) {
		switch v := v.(type) {
		case goja.String:
			codeUnits += v.Length()
		case *goja.Object:
			if n := v.Get("length"); n != nil {
				elements += n.ToFloat()
			}
		}
	}

	if codeUnits > 2*maxStringLength {
		r.host.Throw(TooLong(name, 2*maxStringLength))
	}
	r.checkElementCount(name, elements)
}

// flat implements Array.prototype.flat. goja's version recurses forever on a cyclic array and crashes the process. The
// result is always a plain array.
func (r *Realm) flat(call goja.FunctionCall) goja.Value {
	o := call.This.ToObject(r.rt)
	n := r.checkedLength("flat", o.Get("length"))

	depth := int64(1)
	if v := call.Argument(0); !goja.IsUndefined(v) {
		depth = v.ToInteger()
	}

	return r.rt.NewArray(r.flatten(nil, o, n, depth, 0)...)
}

// flatten appends the first n elements of o to result. It flattens nested arrays until remainingDepth is used up. level
// is the current depth of recursion, which is limited separately.
func (r *Realm) flatten(result []any, o *goja.Object, n, remainingDepth int64, level int) []any {
	if level > r.stackLimit {
		r.host.Throw(&RangeError{"flat: arrays are nested too deeply"})
	}

	for i := range n {
		v := o.Get(strconv.FormatInt(i, 10))
		if v == nil { // a hole in the array
			continue
		}

		if inner, ok := v.(*goja.Object); ok && remainingDepth > 0 && jsval.IsArray(r.rt, inner) {
			result = r.flatten(result, inner, r.checkedLength("flat", inner.Get("length")), remainingDepth-1, level+1)
		} else {
			result = append(result, v)
		}

		r.stopIfInterrupted()
		r.checkElementCount("flat", float64(len(result)))
	}
	return result
}
