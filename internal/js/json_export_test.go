package js

import (
	"testing"

	"github.com/dop251/goja"
)

// NewJSONTestVM returns a VM with more globals, for tests outside of the package.
func NewJSONTestVM(t *testing.T, globals ...Global) func() (vm *VM, done func()) {
	t.Helper()
	e := NewEngine(Options{Hooks: testHooks, Globals: globals})
	p := mustCompile(t, e, unhurried, ts(`export const requestHandler = () => {}`))
	return func() (*VM, func()) {
		vm, err := e.newVM(t.Context(), p, unhurried.withDefaults(), nil)
		if err != nil {
			t.Fatal(err)
		}
		return vm, func() { e.discard(vm) }
	}
}

// FunctionInModule compiles an expression as part of a module, and returns the function that it evaluates to.
func FunctionInModule(tb testing.TB, code string, globals ...Global) (*VM, goja.Callable) {
	tb.Helper()
	e := NewEngine(Options{Hooks: testHooks, Globals: globals})
	vm := newTestVM(tb, e, unhurried, "globalThis.fn = "+code+"; export const requestHandler = () => {}")
	fn, _ := goja.AssertFunction(vm.rt.Get("fn"))
	return vm, fn
}

// ParseLazyFrom is ParseJSON with another size from which values are lazy, also in later calls of JSON.parse.
func (vm *VM) ParseLazyFrom(text string, size int) (goja.Value, error) {
	c := vm.codec()
	c.MinLazySize, c.MinRecordSize, c.MinLazyText = size, size/8, size
	return c.Parse([]byte(text), size%2 == 0)
}
