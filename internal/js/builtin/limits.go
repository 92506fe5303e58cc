package builtin

import (
	"errors"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// builtinLimit adds a size limit to a built-in that can produce a huge result from a small input. Such a built-in
// cannot be interrupted, and crashes the process if memory runs out.
//
// The install function replaces the original built-in, which it can read from o. A replacement costs 0.75 KiB per VM,
// or twice that if it wraps the original. Limits are therefore installed only when a script first accesses the
// built-in; see lazyBuiltins.
type builtinLimit struct {
	name    string
	install func(r *Realm, o *goja.Object, name string) error
}

// withCheck returns a builtinLimit for each name. Each one runs the check function before the original built-in.
func withCheck(check func(r *Realm, name string, call *goja.FunctionCall), names ...string) []builtinLimit {
	limits := make([]builtinLimit, len(names))
	for i, name := range names {
		limits[i] = builtinLimit{name, func(r *Realm, o *goja.Object, name string) error {
			return r.addCheckToMethod(o, name, func(name string, call *goja.FunctionCall) { check(r, name, call) })
		}}
	}
	return limits
}

// depthLimited returns a builtinLimit that restricts recursion depth. It is for built-ins that can recurse without
// running JavaScript.
func depthLimited(name string) builtinLimit {
	return builtinLimit{
		name,
		func(r *Realm, o *goja.Object, name string) error { return r.limitRecursion(o, name, nil) },
	}
}

// replaced returns a builtinLimit that replaces the named built-in with fn.
func replaced(name string, arity int, fn func(*Realm, goja.FunctionCall) goja.Value) builtinLimit {
	return builtinLimit{name, func(r *Realm, o *goja.Object, name string) error {
		return r.defineMethod(o, name, arity, func(call goja.FunctionCall) goja.Value { return fn(r, call) })
	}}
}

// builtinLimits lists the limits by the object that owns the built-ins.
var builtinLimits = map[string][]builtinLimit{
	"String.prototype": slices.Concat(
		[]builtinLimit{
			replaced("repeat", 1, (*Realm).repeat),
			replaced("padStart", 1, func(r *Realm, call goja.FunctionCall) goja.Value {
				const atStart = true
				return r.pad("padStart", call, atStart)
			}),
			replaced("padEnd", 1, func(r *Realm, call goja.FunctionCall) goja.Value {
				const atStart = false
				return r.pad("padEnd", call, atStart)
			}),
			{"replace", (*Realm).limitReplace},
			{"replaceAll", (*Realm).limitReplace},
			{"localeCompare", (*Realm).wrapLocaleCompare},
		},
		withCheck((*Realm).checkSplit, "split"),
		withCheck(func(r *Realm, name string, call *goja.FunctionCall) {
			r.installRegExpLimits()
			r.checkSearch(name, call)
		}, "match", "matchAll", "search"),
		withCheck((*Realm).checkNormalizable, "normalize"),
		withCheck((*Realm).checkConcat, "concat"),
	),
	"Array.prototype": slices.Concat(
		[]builtinLimit{
			{"join", func(r *Realm, o *goja.Object, _ string) error { return r.limitJoin(o, lengthProperty) }},
			replaced("flat", 0, (*Realm).flat),
			depthLimited("toString"),
			{"toLocaleString", (*Realm).replaceArrayToLocaleString},
		},
		withCheck((*Realm).checkKeys, "keys"),
		withCheck((*Realm).checkConcat, "concat"),
		withCheck((*Realm).checkElements, "fill", "toReversed", "toSpliced", "with"),
		withCheck(
			(*Realm).checkArrayLike,
			"every", "find", "findIndex", "findLast", "findLastIndex", "flatMap", "reduceRight", "some",
		),
		withCursors((*Realm).checkArrayLike, "filter", "forEach", "reduce"),
		withCursors((*Realm).checkElements, "map", "sort", "toSorted"),
		// These work directly on the elements of a lazily parsed JSON array. With true, they first parse all elements.
		lazyArrayFastPaths(true, "copyWithin", "reverse", "shift", "splice", "unshift"),
		lazyArrayFastPaths(false, "includes", "indexOf", "lastIndexOf", "slice"),
	),
	"Function.prototype": {
		{"call", func(r *Realm, o *goja.Object, name string) error { return r.limitRecursion(o, name, r.checkCall) }},
		{"apply", func(r *Realm, o *goja.Object, name string) error { return r.limitRecursion(o, name, r.checkApply) }},
		{"bind", func(r *Realm, o *goja.Object, name string) error { return r.addCheckToMethod(o, name, r.checkCall) }},
	},
	"Error.prototype": {depthLimited("toString")},
	"Object": slices.Concat(
		[]builtinLimit{
			{"getPrototypeOf", (*Realm).skipLazyBuiltins},
			{"keys", (*Realm).addLazyObjectFastPath},
			{"entries", (*Realm).addLazyObjectFastPath},
			{"values", (*Realm).addLazyObjectFastPath},
		},
		withCheck((*Realm).checkStringArguments, "assign"),
		withCheck(
			(*Realm).revealAll,
			"getOwnPropertyNames", "getOwnPropertyDescriptors", "freeze", "seal", "preventExtensions",
		),
		withCheck((*Realm).revealOne, "getOwnPropertyDescriptor", "hasOwn"),
		withCheck(
			func(r *Realm, _ string, call *goja.FunctionCall) {
				r.checkPrototype(call.Argument(0), call.Argument(1))
			},
			"setPrototypeOf",
		),
	),
	"Array": append(
		withCheck(
			func(r *Realm, name string, call *goja.FunctionCall) { r.CheckLengthProperty(name, call.Argument(0)) },
			"from",
		),
		builtinLimit{"fromAsync", (*Realm).addFromAsync},
	),
	"String": withCheck((*Realm).checkRaw, "raw"),
}

// installLimits sets up builtinLimits when the VM is created. This cannot be put off until a script looks up a
// global such as Array, because a script can reach the same objects without that lookup, for example as [].constructor
// or through a caught error. Most limits are only prepared here, and installed when their method is first accessed.
func (r *Realm) installLimits() error {
	stringProto := r.rt.ToValue("").ToObject(r.rt).Prototype()
	arrayProto := r.rt.NewArray().Prototype()
	objectProto := r.rt.NewObject().Prototype()
	functionProto := r.rt.ToValue(r.flat).(*goja.Object).Prototype() // r.flat is an arbitrary function
	errorProto, _ := r.Original("Error").Get("prototype").(*goja.Object)

	r.functionSource = jsval.NativeFunc(functionProto.Get("toString"))

	errs := []error{
		r.installLimitsLazily(stringProto, builtinLimits["String.prototype"]),
		r.installLimitsLazily(arrayProto, builtinLimits["Array.prototype"]),
		r.installLimitsLazily(functionProto, builtinLimits["Function.prototype"]),
		r.installLimitsLazily(errorProto, builtinLimits["Error.prototype"]),
		// This limit cannot be installed lazily, which would need to replace the immutable prototype of
		// Object.prototype.
		r.limitRecursion(objectProto, "toLocaleString", nil),
		r.wrapHasOwnProperty(objectProto),
		r.addLegacyAccessors(objectProto),
		r.interruptLongStringIteration(stringProto),
		r.replaceToLocaleString("Number"),
	}

	for _, class := range [...]string{"Array", "Object", "String"} {
		errs = append(errs, r.installLimitsLazily(r.Original(class), builtinLimits[class]))
	}

	if r.script.UsesBigInt {
		// Looking up the global initializes BigInt. A literal can use its methods without that lookup.
		r.rt.Get("BigInt")
	}
	if r.script.UsesRegex {
		r.installRegExpLimits()
	}
	return errors.Join(errs...)
}
