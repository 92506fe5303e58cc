package js

import (
	"errors"
	"slices"

	"github.com/dop251/goja"
)

// guard bounds a built-in that can make something huge of something small in a
// single call, which nothing interrupts and which ends the process where memory runs
// out. install finds the original in its place and replaces it.
//
// A function costs 0.75 KiB, and twice that if it calls the original, so a guarded
// built-in is not there until a script asks for it: see curtain.
type guard struct {
	name    string
	install func(vm *VM, o *goja.Object, name string) error
}

// checked is a guard that looks at the calls first.
func checked(check func(vm *VM, name string, call *goja.FunctionCall), names ...string) []guard {
	guards := make([]guard, len(names))
	for i, name := range names {
		guards[i] = guard{name, func(vm *VM, o *goja.Object, name string) error {
			return vm.limit(o, name, func(name string, call *goja.FunctionCall) { check(vm, name, call) })
		}}
	}
	return guards
}

// nesting is a guard for what may call itself without any script in between.
func nesting(name string) guard {
	return guard{name, func(vm *VM, o *goja.Object, name string) error { return vm.limitDepth(o, name, nil) }}
}

// replaced is a guard that takes the place of the original.
func replaced(name string, arity int, fn func(*VM, goja.FunctionCall) goja.Value) guard {
	return guard{name, func(vm *VM, o *goja.Object, name string) error {
		return vm.method(o, name, arity, func(call goja.FunctionCall) goja.Value { return fn(vm, call) })
	}}
}

// guards are those of what has the built-ins.
var guards = map[string][]guard{
	"String.prototype": slices.Concat(
		[]guard{
			replaced("repeat", 1, (*VM).repeat),
			replaced("padStart", 1, func(vm *VM, call goja.FunctionCall) goja.Value { return vm.pad("padStart", call, true) }),
			replaced("padEnd", 1, func(vm *VM, call goja.FunctionCall) goja.Value { return vm.pad("padEnd", call, false) }),
			{"replace", (*VM).capReplace},
			{"replaceAll", (*VM).capReplace},
			{"localeCompare", (*VM).localeCompare},
		},
		checked((*VM).checkSplit, "split"),
		checked(func(vm *VM, name string, call *goja.FunctionCall) {
			vm.useRegExp()
			vm.checkSearch(name, call)
		}, "match", "matchAll", "search"),
		checked((*VM).checkNormalized, "normalize"),
		checked((*VM).checkConcat, "concat"),
	),
	"Array.prototype": slices.Concat(
		[]guard{
			{"join", func(vm *VM, o *goja.Object, _ string) error { return vm.capJoin(o, lengthProperty) }},
			replaced("flat", 0, (*VM).flat),
			nesting("toString"),
			{"toLocaleString", (*VM).arrayToLocaleString},
		},
		checked((*VM).checkKeys, "keys"),
		checked((*VM).checkConcat, "concat"),
		checked((*VM).checkElements, "fill", "map", "sort", "toSorted", "toReversed", "toSpliced", "with"),
		// On arrays, holes stop these.
		checked(func(vm *VM, name string, call *goja.FunctionCall) {
			if obj, ok := call.This.(*goja.Object); ok && obj.ClassName() != "Array" {
				vm.capLength(name, obj)
			}
		}, "copyWithin", "every", "filter", "find", "findIndex", "findLast", "findLastIndex", "flatMap", "forEach", "includes",
			"indexOf", "lastIndexOf", "reduce", "reduceRight", "reverse", "shift", "slice", "some", "splice", "unshift"),
	),
	"Function.prototype": {
		{"call", func(vm *VM, o *goja.Object, name string) error { return vm.limitDepth(o, name, vm.checkCall) }},
		{"apply", func(vm *VM, o *goja.Object, name string) error { return vm.limitDepth(o, name, vm.checkApply) }},
		{"bind", func(vm *VM, o *goja.Object, name string) error { return vm.limit(o, name, vm.checkCall) }},
	},
	"Error.prototype": {nesting("toString")},
	"Object": slices.Concat(
		[]guard{{"getPrototypeOf", (*VM).skipCurtain}},
		checked((*VM).checkText, "keys", "entries", "values", "assign"),
		checked((*VM).revealAll, "getOwnPropertyNames", "getOwnPropertyDescriptors", "freeze", "seal", "preventExtensions"),
		checked((*VM).revealOne, "getOwnPropertyDescriptor", "hasOwn"),
		checked(func(vm *VM, _ string, call *goja.FunctionCall) { vm.checkPrototype(call.Argument(1)) }, "setPrototypeOf"),
	),
	"Array": append(
		checked(func(vm *VM, name string, call *goja.FunctionCall) { vm.capLength(name, call.Argument(0)) }, "from"),
		guard{"fromAsync", (*VM).addFromAsync},
	),
	"String": checked((*VM).checkRaw, "raw"),
}

// installGuards installs them. Scripts come by most of this without its name: by constructor, or by what they catch.
func (vm *VM) installGuards() error {
	str, array, object := vm.rt.ToValue("").ToObject(vm.rt).Prototype(), vm.rt.NewArray().Prototype(), vm.rt.NewObject().Prototype()
	failure, _ := vm.builtin("Error").Get("prototype").(*goja.Object)
	errs := []error{
		vm.hide(str, guards["String.prototype"]),
		vm.hide(array, guards["Array.prototype"]),
		vm.hide(vm.rt.ToValue(vm.flat).(*goja.Object).Prototype(), guards["Function.prototype"]),
		vm.hide(failure, guards["Error.prototype"]),
		vm.limitDepth(object, "toLocaleString", nil), // nothing is before this prototype
		vm.revealOwn(object),
		vm.addLegacyAccessors(object),
		vm.capStringIterator(str),
		vm.localizeNumbers("Number"),
	}
	for _, class := range [...]string{"Array", "Object", "String"} {
		errs = append(errs, vm.hide(vm.builtin(class), guards[class]))
	}
	if vm.prog.UsesBigInt {
		vm.rt.Get("BigInt") // a literal reaches its prototype without the name
	}
	if vm.prog.UsesRegex {
		vm.useRegExp()
	}
	return errors.Join(errs...)
}
