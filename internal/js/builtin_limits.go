package js

import (
	"errors"
	"slices"

	"github.com/dop251/goja"
)

// builtinLimit adds a size limit to a built-in that can produce a huge result from a small input. Such a built-in
// cannot be interrupted, and crashes the process if memory runs out.
//
// The install function replaces the original built-in, which it can read from o. A replacement costs 0.75 KiB per VM,
// or twice that if it wraps the original. Limits are therefore installed only when a script first accesses the
// built-in; see lazyBuiltins.
type builtinLimit struct {
	name    string
	install func(vm *VM, o *goja.Object, name string) error
}

// withCheck returns a builtinLimit for each name. Each one runs the check function before the original built-in.
func withCheck(check func(vm *VM, name string, call *goja.FunctionCall), names ...string) []builtinLimit {
	limits := make([]builtinLimit, len(names))
	for i, name := range names {
		limits[i] = builtinLimit{name, func(vm *VM, o *goja.Object, name string) error {
			return vm.addCheckToMethod(o, name, func(name string, call *goja.FunctionCall) { check(vm, name, call) })
		}}
	}
	return limits
}

// depthLimited returns a builtinLimit that restricts recursion depth. It is for built-ins that can recurse without
// running JavaScript.
func depthLimited(name string) builtinLimit {
	return builtinLimit{
		name,
		func(vm *VM, o *goja.Object, name string) error { return vm.limitRecursion(o, name, nil) },
	}
}

// replaced returns a builtinLimit that replaces the named built-in with fn.
func replaced(name string, arity int, fn func(*VM, goja.FunctionCall) goja.Value) builtinLimit {
	return builtinLimit{name, func(vm *VM, o *goja.Object, name string) error {
		return vm.defineMethod(o, name, arity, func(call goja.FunctionCall) goja.Value { return fn(vm, call) })
	}}
}

// builtinLimits lists the limits by the object that owns the built-ins.
var builtinLimits = map[string][]builtinLimit{
	"String.prototype": slices.Concat(
		[]builtinLimit{
			replaced("repeat", 1, (*VM).repeat),
			replaced("padStart", 1, func(vm *VM, call goja.FunctionCall) goja.Value {
				const atStart = true
				return vm.pad("padStart", call, atStart)
			}),
			replaced("padEnd", 1, func(vm *VM, call goja.FunctionCall) goja.Value {
				const atStart = false
				return vm.pad("padEnd", call, atStart)
			}),
			{"replace", (*VM).limitReplace},
			{"replaceAll", (*VM).limitReplace},
			{"localeCompare", (*VM).wrapLocaleCompare},
		},
		withCheck((*VM).checkSplit, "split"),
		withCheck(func(vm *VM, name string, call *goja.FunctionCall) {
			vm.installRegExpLimits()
			vm.checkSearch(name, call)
		}, "match", "matchAll", "search"),
		withCheck((*VM).checkNormalizable, "normalize"),
		withCheck((*VM).checkConcat, "concat"),
	),
	"Array.prototype": slices.Concat(
		[]builtinLimit{
			{"join", func(vm *VM, o *goja.Object, _ string) error { return vm.limitJoin(o, lengthProperty) }},
			replaced("flat", 0, (*VM).flat),
			depthLimited("toString"),
			{"toLocaleString", (*VM).replaceArrayToLocaleString},
		},
		withCheck((*VM).checkKeys, "keys"),
		withCheck((*VM).checkConcat, "concat"),
		withCheck((*VM).checkElements, "fill", "map", "toReversed", "toSpliced", "with"),
		withCheck(func(vm *VM, name string, call *goja.FunctionCall) {
			vm.checkElements(name, call)
			vm.keepSortStable(name, call)
		}, "sort", "toSorted"),
		// Check the length only for array-like objects. On a huge sparse array, these methods can be interrupted,
		// because reading a missing element calls lazyBuiltins.Get.
		withCheck(func(vm *VM, name string, call *goja.FunctionCall) {
			if obj, ok := call.This.(*goja.Object); ok && obj.ClassName() != "Array" {
				vm.checkLengthProperty(name, obj)
			}
		}, "every", "filter", "find", "findIndex", "findLast", "findLastIndex", "flatMap", "forEach", "reduce",
			"reduceRight", "some"),
		// These work directly on the elements of a lazily parsed JSON array. With true, they first parse all elements.
		lazyArrayFastPaths(true, "copyWithin", "reverse", "shift", "splice", "unshift"),
		lazyArrayFastPaths(false, "includes", "indexOf", "lastIndexOf", "slice"),
	),
	"Function.prototype": {
		{"call", func(vm *VM, o *goja.Object, name string) error { return vm.limitRecursion(o, name, vm.checkCall) }},
		{"apply", func(vm *VM, o *goja.Object, name string) error { return vm.limitRecursion(o, name, vm.checkApply) }},
		{"bind", func(vm *VM, o *goja.Object, name string) error { return vm.addCheckToMethod(o, name, vm.checkCall) }},
	},
	"Error.prototype": {depthLimited("toString")},
	"Object": slices.Concat(
		[]builtinLimit{
			{"getPrototypeOf", (*VM).skipLazyBuiltins},
			{"keys", (*VM).addLazyObjectFastPath},
			{"entries", (*VM).addLazyObjectFastPath},
			{"values", (*VM).addLazyObjectFastPath},
		},
		withCheck((*VM).checkStringArguments, "assign"),
		withCheck(
			(*VM).revealAll, "getOwnPropertyNames", "getOwnPropertyDescriptors", "freeze", "seal", "preventExtensions",
		),
		withCheck((*VM).revealOne, "getOwnPropertyDescriptor", "hasOwn"),
		withCheck(
			func(vm *VM, _ string, call *goja.FunctionCall) { vm.checkPrototype(call.Argument(0), call.Argument(1)) },
			"setPrototypeOf",
		),
	),
	"Array": append(
		withCheck(
			func(vm *VM, name string, call *goja.FunctionCall) { vm.checkLengthProperty(name, call.Argument(0)) },
			"from",
		),
		builtinLimit{"fromAsync", (*VM).addFromAsync},
	),
	"String": withCheck((*VM).checkRaw, "raw"),
}

// installBuiltinLimits sets up builtinLimits when the VM is created. This cannot be put off until a script looks up a
// global such as Array, because a script can reach the same objects without that lookup, for example as [].constructor
// or through a caught error. Most limits are only prepared here, and installed when their method is first accessed.
func (vm *VM) installBuiltinLimits() error {
	stringProto := vm.rt.ToValue("").ToObject(vm.rt).Prototype()
	arrayProto := vm.rt.NewArray().Prototype()
	objectProto := vm.rt.NewObject().Prototype()
	functionProto := vm.rt.ToValue(vm.flat).(*goja.Object).Prototype() // vm.flat is an arbitrary function
	errorProto, _ := vm.builtin("Error").Get("prototype").(*goja.Object)

	errs := []error{
		vm.installLimitsLazily(stringProto, builtinLimits["String.prototype"]),
		vm.installLimitsLazily(arrayProto, builtinLimits["Array.prototype"]),
		vm.installLimitsLazily(functionProto, builtinLimits["Function.prototype"]),
		vm.installLimitsLazily(errorProto, builtinLimits["Error.prototype"]),
		// This limit cannot be installed lazily, which would need to replace the immutable prototype of
		// Object.prototype.
		vm.limitRecursion(objectProto, "toLocaleString", nil),
		vm.wrapHasOwnProperty(objectProto),
		vm.addLegacyAccessors(objectProto),
		vm.interruptLongStringIteration(stringProto),
		vm.replaceToLocaleString("Number"),
	}

	for _, class := range [...]string{"Array", "Object", "String"} {
		errs = append(errs, vm.installLimitsLazily(vm.builtin(class), builtinLimits[class]))
	}

	if vm.prog.UsesBigInt {
		// Looking up the global initializes BigInt. A literal can use its methods without that lookup.
		vm.rt.Get("BigInt")
	}
	if vm.prog.UsesRegex {
		vm.installRegExpLimits()
	}
	return errors.Join(errs...)
}
