package js

import (
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// warnOfMisspelledHooks adds a warning to the program for each exported function that has almost the name of a hook
// that the module lacks. Reading the exports may run getters, which can cause r to fail.
func (b *bundleObject) warnOfMisspelledHooks(r *Run) {
	// A module without hooks is a library. A route that tries to run it gets an error or a warning of its own.
	if !slices.ContainsFunc(b.vm.hooks, func(fn goja.Callable) bool { return fn != nil }) {
		return
	}

	p := b.vm.prog
	_ = r.Do(func() error { // r keeps the error
		for _, m := range p.Misspellings {
			if !b.hasHookNamed(m.Hook) && b.exportsFunction(m.Word) {
				p.warnings.Add(lint.MisspelledHook, "",
					"%s: %s is not a hook, so the gateway never calls it; did you mean %s?",
					p.entryFile, m.Word, m.Hook)
			}
		}
		return nil
	})
}

// hasHookNamed reports whether the module defines the hook that has the given name or alias.
func (b *bundleObject) hasHookNamed(name string) bool {
	for i, h := range b.vm.engine.hooks {
		if h.name == name || slices.Contains(h.aliases, name) {
			return b.vm.hooks[i] != nil
		}
	}
	return false
}

// exportsFunction reports whether the module exports a function of that name, in any of the ways to export a hook. A
// class does not count, because ErrorHandler is an ordinary name for one.
func (b *bundleObject) exportsFunction(name string) (found bool) {
	_ = b.vm.rt.Try(func() { // an export that cannot be read is no function
		v, _ := b.findExport(name)
		if _, isCallable := goja.AssertFunction(v); isCallable {
			isProxy := v.ExportType() == jsval.ProxyType // such as the stub for an import, which has no source text
			found = isProxy || !strings.HasPrefix(v.String(), "class ")
		}
	})
	return found
}
