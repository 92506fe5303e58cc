package js

import (
	"embed"
	"errors"
	"sync"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// A polyfill is installed at run time, when a script first uses the global or method that it implements. The script's
// source is never scanned to decide which polyfills are needed.

//go:embed polyfill/*.js polyfill/intl.txt
var polyfillFiles embed.FS

// polyfillPrograms caches the compiled polyfill files by name.
var polyfillPrograms sync.Map //nolint:gochecknoglobals // a cache

// runPolyfill runs a polyfill file as a function body and returns its result. The file can access the given value as
// the variable "host".
func (vm *VM) runPolyfill(file string, host goja.Value) goja.Value {
	prog, ok := polyfillPrograms.Load(file)
	if !ok {
		code, err := polyfillFiles.ReadFile("polyfill/" + file)
		if err != nil {
			panic(err) // reading an embedded file cannot fail
		}
		prog, _ = polyfillPrograms.LoadOrStore(file, goja.MustCompile(file, "((host) => {"+string(code)+"})", true))
	}

	fn, _ := goja.AssertFunction(jsval.Must(vm.rt.RunProgram(prog.(*goja.Program))))
	return jsval.Must(fn(goja.Undefined(), host))
}

// polyfill is the name of a JavaScript file that returns an object of methods. It also serves as the [VM.CachedValue]
// key under which that object is cached.
type polyfill string

// method returns a native function that forwards to the polyfill's method named key. The polyfill is loaded on the
// first call.
func (p polyfill) method(vm *VM, key string) func(goja.FunctionCall) goja.Value {
	return func(call goja.FunctionCall) goja.Value {
		methods := vm.CachedValue(p, func(vm *VM) any { return vm.runPolyfill(string(p), goja.Undefined()) }).(*goja.Object)
		return jsval.NativeFunc(methods.Get(key))(call)
	}
}

const (
	accessorPolyfill polyfill = "accessors.js"
	errorPolyfill    polyfill = "error.js"
	arrayPolyfill    polyfill = "fromasync.js"
	localePolyfill   polyfill = "locale.js"
)

// newSymbol creates the global Symbol. It adds the well-known symbols that esbuild needs to implement "using"
// declarations.
func newSymbol(vm *VM) goja.Value {
	class := vm.builtin("Symbol")
	for _, name := range [...]string{"dispose", "asyncDispose"} {
		if class.Get(name) == nil {
			symbol := jsval.NativeFunc(class.Get("for"))(goja.FunctionCall{
				Arguments: []goja.Value{vm.rt.ToValue("Symbol." + name)},
			})
			_ = class.DefineDataProperty(name, symbol, goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE)
		}
	}
	return class
}

// errorNames lists the Error class and its built-in subclasses, which inherit its static members.
var errorNames = []string{
	"Error", "AggregateError", "EvalError", "RangeError", "ReferenceError", "SyntaxError", "TypeError", "URIError",
}

// newErrorClass returns a function that sets up the named error class, including V8's Error.captureStackTrace.
func newErrorClass(name string) func(*VM) goja.Value {
	return func(vm *VM) goja.Value {
		if base := vm.builtin("Error"); base.Get("captureStackTrace") == nil {
			_ = vm.defineMethod(base, "captureStackTrace", 2, errorPolyfill.method(vm, "captureStackTrace"))
			_ = base.Set("stackTraceLimit", 10)
		}
		return vm.builtin(name)
	}
}

// addLegacyAccessors adds __defineGetter__, __defineSetter__, __lookupGetter__ and __lookupSetter__ to
// Object.prototype.
func (vm *VM) addLegacyAccessors(proto *goja.Object) error {
	add := func(name string, arity int) error {
		return vm.defineMethod(proto, name, arity, accessorPolyfill.method(vm, name))
	}
	return errors.Join(
		add("__defineGetter__", 2), add("__defineSetter__", 2), add("__lookupGetter__", 1), add("__lookupSetter__", 1),
	)
}

// replaceToLocaleString replaces the toLocaleString method of Number or BigInt with a version based on Intl. goja's
// version wrongly treats the locale argument as a radix.
func (vm *VM) replaceToLocaleString(class string) error {
	return vm.defineMethod(
		vm.builtin(class).Get("prototype").(*goja.Object), "toLocaleString", 0, localePolyfill.method(vm, class),
	)
}

// wrapLocaleCompare wraps String.prototype.localeCompare to limit the length of its receiver, and to use Intl when
// given locales or options.
func (vm *VM) wrapLocaleCompare(proto *goja.Object, name string) error {
	plain := jsval.NativeFunc(proto.Get(name))
	localized := localePolyfill.method(vm, name)
	return vm.defineChecked(proto, name, 1, func(call goja.FunctionCall) goja.Value {
		if goja.IsUndefined(call.Argument(1)) && goja.IsUndefined(call.Argument(2)) {
			return plain(call)
		}

		call.This = vm.thisString(name, call)
		return localized(call)
	}, vm.checkNormalizable)
}

// replaceArrayToLocaleString replaces Array.prototype.toLocaleString with a version that passes its arguments on to the
// elements, and that limits the array's length and nesting depth.
func (vm *VM) replaceArrayToLocaleString(proto *goja.Object, name string) error {
	if err := vm.defineMethod(proto, name, 0, localePolyfill.method(vm, "Array")); err != nil {
		return err
	}
	return vm.limitRecursion(proto, name, vm.checkElements)
}

func (vm *VM) addFromAsync(class *goja.Object, name string) error {
	return vm.defineMethod(class, name, 1, arrayPolyfill.method(vm, name))
}
