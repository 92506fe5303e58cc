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
			rule, isMissing := b.ruleForMissingHook(m.Hook)
			if isMissing && b.exportsFunction(m.Word) {
				p.warnings.Add(rule, "",
					"%s: %s is not a hook, so the gateway never calls it; did you mean %s?",
					p.entryFile, m.Word, m.Hook)
			}
		}
		return nil
	})
}

// ruleForMissingHook returns the rule for a misspelling of the hook with the given name or alias. It returns false if
// the module has that hook, or is unlikely to mean it. Misspelling a hook that checks requests or messages is a defect.
func (b *bundleObject) ruleForMissingHook(name string) (_ lint.Rule, isMissing bool) {
	hooks := b.vm.engine.hooks
	i := slices.IndexFunc(hooks, func(h hookName) bool { return h.name == name || slices.Contains(h.aliases, name) })

	switch {
	case i < 0 || b.vm.hooks[i] != nil:
		return "", false
	case hooks[i].handlesMessages: // in other modules, clientMessages is an ordinary name
		return lint.Defect, b.hasMessageHook()
	case hooks[i].name == "requestModifier":
		return lint.Defect, true
	}
	return lint.MisspelledHook, true
}

func (b *bundleObject) hasMessageHook() bool {
	for i, h := range b.vm.engine.hooks {
		if h.handlesMessages && b.vm.hooks[i] != nil {
			return true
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
