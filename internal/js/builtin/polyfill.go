package builtin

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
func (r *Realm) runPolyfill(file string, host goja.Value) goja.Value {
	prog, ok := polyfillPrograms.Load(file)
	if !ok {
		code, err := polyfillFiles.ReadFile("polyfill/" + file)
		if err != nil {
			panic(err) // reading an embedded file cannot fail
		}
		prog, _ = polyfillPrograms.LoadOrStore(file, goja.MustCompile(file, "((host) => {"+string(code)+"})", true))
	}

	fn, _ := goja.AssertFunction(jsval.Must(r.rt.RunProgram(prog.(*goja.Program))))
	return jsval.Must(fn(goja.Undefined(), host))
}

// polyfill is the name of a JavaScript file that returns an object of methods.
type polyfill string

// method returns a native function that forwards to the polyfill's method named key. The polyfill is loaded on the
// first call.
func (p polyfill) method(r *Realm, key string) func(goja.FunctionCall) goja.Value {
	return func(call goja.FunctionCall) goja.Value {
		return jsval.NativeFunc(r.methodsOf(p).Get(key))(call)
	}
}

// methodsOf returns the object of methods that a polyfill defines. It runs the polyfill on first use.
func (r *Realm) methodsOf(p polyfill) *goja.Object {
	if methods, ok := r.polyfills[p]; ok {
		return methods
	}

	methods := r.runPolyfill(string(p), goja.Undefined()).(*goja.Object)
	if r.polyfills == nil {
		r.polyfills = map[polyfill]*goja.Object{}
	}
	r.polyfills[p] = methods
	return methods
}

const (
	accessorPolyfill polyfill = "accessors.js"
	errorPolyfill    polyfill = "error.js"
	arrayPolyfill    polyfill = "fromasync.js"
	localePolyfill   polyfill = "locale.js"
)

// newSymbol creates the global Symbol. It adds the well-known symbols that esbuild needs to implement "using"
// declarations.
func newSymbol(r *Realm) goja.Value {
	class := r.Original("Symbol")
	for _, name := range [...]string{"dispose", "asyncDispose"} {
		if class.Get(name) == nil {
			symbol := jsval.NativeFunc(class.Get("for"))(goja.FunctionCall{
				Arguments: []goja.Value{r.rt.ToValue("Symbol." + name)},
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
func newErrorClass(name string) func(*Realm) goja.Value {
	return func(r *Realm) goja.Value {
		if base := r.Original("Error"); base.Get("captureStackTrace") == nil {
			_ = r.defineMethod(base, "captureStackTrace", 2, errorPolyfill.method(r, "captureStackTrace"))
			_ = base.Set("stackTraceLimit", 10)
		}
		return r.Original(name)
	}
}

// addLegacyAccessors adds __defineGetter__, __defineSetter__, __lookupGetter__ and __lookupSetter__ to
// Object.prototype.
func (r *Realm) addLegacyAccessors(proto *goja.Object) error {
	add := func(name string, arity int) error {
		return r.defineMethod(proto, name, arity, accessorPolyfill.method(r, name))
	}
	return errors.Join(
		add("__defineGetter__", 2), add("__defineSetter__", 2), add("__lookupGetter__", 1), add("__lookupSetter__", 1),
	)
}

// replaceToLocaleString replaces the toLocaleString method of Number or BigInt with a version based on Intl. goja's
// version wrongly treats the locale argument as a radix.
func (r *Realm) replaceToLocaleString(class string) error {
	return r.defineMethod(
		r.Original(class).Get("prototype").(*goja.Object), "toLocaleString", 0, localePolyfill.method(r, class),
	)
}

// wrapLocaleCompare wraps String.prototype.localeCompare to limit the length of its receiver, and to use Intl when
// given locales or options.
func (r *Realm) wrapLocaleCompare(proto *goja.Object, name string) error {
	plain := jsval.NativeFunc(proto.Get(name))
	localized := localePolyfill.method(r, name)
	return r.defineChecked(proto, name, 1, func(call goja.FunctionCall) goja.Value {
		if goja.IsUndefined(call.Argument(1)) && goja.IsUndefined(call.Argument(2)) {
			return plain(call)
		}

		call.This = r.thisString(name, call)
		return localized(call)
	}, r.checkNormalizable)
}

// replaceArrayToLocaleString replaces Array.prototype.toLocaleString with a version that passes its arguments on to the
// elements, and that limits the array's length and nesting depth.
func (r *Realm) replaceArrayToLocaleString(proto *goja.Object, name string) error {
	if err := r.defineMethod(proto, name, 0, localePolyfill.method(r, "Array")); err != nil {
		return err
	}
	return r.limitRecursion(proto, name, r.checkElements)
}

func (r *Realm) addFromAsync(class *goja.Object, name string) error {
	return r.defineMethod(class, name, 1, arrayPolyfill.method(r, name))
}
