package js

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// extractHooks returns the module's hook functions. It looks for each hook first among the exports, then among the
// unexported declarations, and finally under the method name in Options.DefaultExportMethods. A null value counts as
// missing. Any other value that is not a function is an error, except for the hooks in Options.LenientHooks.
//
// A method of the default export is bound to that export. For other hooks, "this" is undefined.
func (b *bundleObject) extractHooks() ([]goja.Callable, *Error) {
	vm := b.vm
	hooks := make([]goja.Callable, len(vm.engine.hooks))
	var hookErr *Error
	ex := vm.rt.Try(func() {
		for i, h := range vm.engine.hooks {
			hooks[i], hookErr = b.findHook(i, h)
			if hookErr != nil {
				return
			}
		}
		if vm.prog.inTrialRun {
			vm.prog.isWorker = b.exportsWorker()
		}
	})
	if ex != nil {
		return nil, vm.convertError(ex, Throw)
	}
	return hooks, hookErr
}

// exportsWorker reports whether the default export has one of Options.WorkerMethods.
func (b *bundleObject) exportsWorker() bool {
	return slices.ContainsFunc(b.vm.engine.workerMethods, func(name string) bool {
		_, isMethod := goja.AssertFunction(presentProperty(b.defaultExport(), name))
		return isMethod
	})
}

// findHook returns the function for the hook h at index i of Options.Hooks, or nil if the module does not define it. It
// returns an error if the module defines the hook as something other than a function.
func (b *bundleObject) findHook(i int, h hookName) (goja.Callable, *Error) {
	// An explicit hook must be a named export. The bundle stores its exports under "exported", and its other top-level
	// names under "declared".
	if h.explicit {
		fn, _ := goja.AssertFunction(presentProperty(objectAt(b.obj, "exported"), h.name))
		return fn, nil
	}

	for _, name := range append([]string{h.name}, h.aliases...) {
		v, this := b.findExport(name)
		if v == nil {
			v = b.findUnexported(name)
		}
		if v == nil {
			continue
		}

		// If the default export also has a method for this hook, such as fetch, warn that the method is ignored. Skip
		// the warning if the module used a placeholder for an unresolved import (see Engine.Check), because a
		// placeholder appears to have every method.
		if b.workerMethod(h) != nil && !b.usedStub() {
			b.warnAmbiguousHook(
				"", "%s is the hook, so the gateway does not call %s of the default export; rename %[1]s if it should",
				name, h.defaultExportMethod,
			)
		}

		fn, err := b.toHookFunction(name, v, this)
		if err != nil && h.lenient {
			return nil, nil
		}
		return fn, err
	}

	if v := b.workerMethod(h); v != nil {
		b.vm.defaultExportMask |= 1 << i // record that the hook is a method of the default export
		return b.toHookFunction(h.defaultExportMethod, v, b.defaultExport())
	}
	return nil, nil
}

// toHookFunction converts v, the value found under the given name, to a hook function. If a "this" object is given, the
// hook is bound to it.
func (b *bundleObject) toHookFunction(name string, v goja.Value, this *goja.Object) (goja.Callable, *Error) {
	fn, ok := goja.AssertFunction(v)
	switch {
	case !ok:
		return nil, &Error{Kind: NotFunction, Message: name + " must be a function", File: b.vm.prog.entryFile}
	case this != nil:
		return func(_ goja.Value, args ...goja.Value) (goja.Value, error) { return fn(this, args...) }, nil
	}
	return fn, nil
}

// findExport returns the exported value with the given name, or nil. The value may be a named export, a member of the
// default export, or a default-exported function of that name. For a member, the second result is the default export.
func (b *bundleObject) findExport(name string) (v goja.Value, this *goja.Object) {
	named := presentProperty(objectAt(b.obj, "exported"), name)
	if named != nil && !b.vm.prog.Unexported[name].ExportedByBundler {
		return named, nil
	}
	if def := b.defaultExport(); def != nil {
		if v := presentProperty(def, name); v != nil && !b.warnIfWorkerHelper(name) {
			return v, def
		}
		if _, ok := goja.AssertFunction(def); ok && def.Get("name").String() == name {
			return def, nil
		}
	}
	// A script may also assign the hook to a top-level variable named exports.
	return presentProperty(objectAt(objectAt(b.obj, "declared"), "exports"), name), nil
}

// warnIfWorkerHelper is [bundleObject.isWorkerHelper] with a warning that the gateway will not call the method, because
// its author may rely on it for access control.
func (b *bundleObject) warnIfWorkerHelper(name string) bool {
	if !b.isWorkerHelper(name) {
		return false
	}

	position := b.vm.prog.Helpers[name].Position // empty in a third-party package
	if position != "" || name != "errorHandler" {
		b.warnAmbiguousHook(
			position,
			"the member %s is not a hook, because the Worker calls it itself; rename it, or make it a named export",
			name,
		)
	}
	return true
}

// isWorkerHelper reports whether the default export's method with this name only happens to be named like a hook. That
// is the case if the export is a Worker (an object with a fetch method) that calls the method itself, as a Hono
// application calls its errorHandler.
func (b *bundleObject) isWorkerHelper(name string) bool {
	declaration, isCalledByOwner := b.vm.prog.Helpers[name]
	// A hook in Options.LenientHooks, such as "scheduled", remains a hook even if the Worker also calls it itself.
	isLenient := slices.ContainsFunc(b.vm.engine.hooks, func(h hookName) bool { return h.name == name && h.lenient })
	if !isCalledByOwner || isLenient || !b.isWorker() {
		return false
	}
	if !declaration.AlsoInOtherLiteral {
		return true
	}

	// Some other object literal also defines a method of this name. That literal might be the default export, and its
	// method the real hook, unless the default export is a class instance.
	proto := b.defaultExport().Prototype()
	return proto != nil && proto.Prototype() != nil // that of a literal is Object.prototype, which has none
}

// findUnexported returns the unexported variable that serves as the named hook, or nil if there is none. It warns if
// the module's intention is unclear.
func (b *bundleObject) findUnexported(name string) goja.Value {
	decl := b.vm.prog.Unexported[name]
	from := "declared"
	if decl.ExportedByBundler {
		from = "exported"
	}
	v := presentProperty(objectAt(b.obj, from), name)
	if v == nil {
		return nil
	}

	_, isFunc := goja.AssertFunction(v)
	exportsHook := b.exportsHook()
	switch {
	case decl.InOtherFile:
		if isFunc && !decl.UsedByOtherCode {
			b.warnAmbiguousHook(
				"", "%s is not a hook, because another file declares it; to run it, export it from this module", name,
			)
		}
		return nil
	case exportsHook && (decl.UsedByOtherCode || !isFunc): // probably a helper with a hook's name
		if isFunc && decl.Position != "" {
			b.warnAmbiguousHook(
				decl.Position,
				"%s is not a hook, because it is not exported and other code uses it; export or rename it",
				name,
			)
		}
		return nil
	case exportsHook || (isFunc && b.vm.prog.ESModule):
		b.warnAmbiguousHook(decl.Position, "%s runs as a hook although it is not exported; export or rename it", name)
	}
	return v
}

// exportsHook reports whether the module exports any hook. If it does not, its top-level functions are its hooks.
func (b *bundleObject) exportsHook() bool {
	return b.isWorker() || slices.ContainsFunc(b.vm.engine.compilerOptions.Hooks, func(name string) bool {
		v, _ := b.findExport(name)
		_, ok := goja.AssertFunction(v)
		return ok
	})
}

// isWorker reports whether the default export has a method that Options.DefaultExportMethods lists, as a Cloudflare
// Worker has fetch.
func (b *bundleObject) isWorker() bool {
	return slices.ContainsFunc(b.vm.engine.hooks, func(h hookName) bool { return b.workerMethod(h) != nil })
}

// workerMethod returns the default export's property that Options.DefaultExportMethods names for the hook h, or nil.
func (b *bundleObject) workerMethod(h hookName) goja.Value {
	if h.defaultExportMethod == "" {
		return nil
	}
	return presentProperty(b.defaultExport(), h.defaultExportMethod)
}

// warnAmbiguousHook adds a message to [Program.Warnings], without duplicates. It does nothing once the program has been
// validated, so the VMs that a pool creates later never modify the shared program.
func (b *bundleObject) warnAmbiguousHook(position, format string, args ...any) {
	if p := b.vm.prog; p.inTrialRun {
		found := lint.AmbiguousHook.New("%s: %s", cmp.Or(position, p.entryFile), fmt.Sprintf(format, args...))
		if !slices.Contains(p.warnings, found) {
			p.warnings = append(p.warnings, found)
		}
	}
}

// defaultExport returns the default export if it is an object or a function, else nil.
func (b *bundleObject) defaultExport() *goja.Object {
	return objectAt(objectAt(b.obj, "exported"), "default")
}

// objectAt returns the named property of obj if it is an object, and otherwise nil. obj may be nil.
func objectAt(obj *goja.Object, name string) *goja.Object {
	found, _ := presentProperty(obj, name).(*goja.Object)
	return found
}

// presentProperty returns the named property of obj, or nil if the property is missing, undefined or null. obj may be
// nil.
func presentProperty(obj *goja.Object, name string) goja.Value {
	if obj == nil {
		return nil
	}
	v := obj.Get(name)
	if v == nil || goja.IsUndefined(v) || goja.IsNull(v) {
		return nil
	}
	return v
}
