package js

import (
	"errors"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
)

// maxPattern is how long a regular expression may be that a script makes of a string.
const maxPattern = 64 << 10

// checkPattern refuses patterns that regular expression compilers choke on.
func (vm *VM) checkPattern(v goja.Value) {
	s := v.String()
	if len(s) > maxPattern {
		vm.Throw(&RangeError{"RegExp: the pattern is too long"})
	}
	if compiler.DeepGroup(s) >= 0 {
		vm.Throw(&RangeError{"RegExp: groups are nested too deeply"})
	}
}

func newRegExp(vm *VM) goja.Value { return vm.useRegExp() }

// useRegExp makes RegExp, which checks its patterns, when regular expressions are first
// used: all that goja makes for them takes 15 KiB.
func (vm *VM) useRegExp() *goja.Object {
	if vm.regex == nil {
		vm.regex = vm.capConstructor("RegExp", vm.translatePattern)
		escape := vm.limit(vm.regex, "escape", func(name string, call *goja.FunctionCall) {
			s, _ := call.Argument(0).(goja.String)
			vm.checkLength(name, s, maxString)
		})
		if err := errors.Join(escape, vm.installMatching()); err != nil {
			panic(err) // goja has changed
		}
		if vm.prog.UsesTranslatedRegex {
			vm.showWritten()
		}
	}
	return vm.regex
}

func (vm *VM) regexPrototype() *goja.Object {
	return vm.builtin("RegExp").Get("prototype").(*goja.Object)
}
