// Package test implements the module "dgate/test", which only test files can import: test, describe, expect and clock.
// The test runner supplies the function gateway.
package test

import (
	_ "embed"
	"regexp"
	"strings"
	"time"

	"github.com/dop251/goja"
	"github.com/rogpeppe/go-internal/diff"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/nodeutil"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// Name is the import name of the module.
const Name = "dgate/test"

// Run is the name of the function that [Runner] exports. run() returns a JSON array with a [Test] for each test in the
// file, and run(i) runs the test at index i.
const Run = "run"

// Test describes a test in a file.
type Test struct {
	Name string `json:"name"`
	Mode string `json:"mode"` // only, skip or ""
}

// RefusingModule returns a version of "dgate/test" that fails when imported. Servers register it in place of the real
// module.
func RefusingModule() js.Module {
	return js.Module{Name: Name, UnavailableReason: "only tests can import it, which `caddy dgate test` runs"}
}

var (
	//go:embed tests.js
	testsSource string
	//go:embed expect.js
	expectSource string

	tests  = native.NewScript("tests", testsSource, native.PassAsObject(nodeutil.AssertDependencies()...))
	expect = native.NewScript(
		"expect",
		expectSource,
		native.PassAsObject(append(nodeutil.AssertDependencies(), native.Function("compare", 2, compare))...),
	)
)

// Runner returns the module that the test runner imports.
func Runner() js.Module { return js.Module{Name: Name + "/runner", Exports: tests.Exports(Run)} }

// PendingOperations exports the JavaScript Set of pending operations that a test must await. Each operation is
// represented by an Error whose stack shows where the operation began.
func PendingOperations() js.Export { return tests.Exports("underWay")[0] }

// Module returns the module "dgate/test". The gateway parameter implements the module's export of the same name.
func Module(gateway func(*js.VM, goja.FunctionCall) goja.Value) js.Module {
	exports := append(tests.Exports("test", "describe", "beforeEach", "afterEach"),
		js.Export{Name: "expect", New: func(vm *js.VM) goja.Value { return expect.Object(vm) }},
		js.Export{Name: "clock", New: func(vm *js.VM) goja.Value {
			return vm.NewLazyObject([]js.Export{
				native.Function("set", 1, setClock), native.Function("advance", 1, advanceClock),
			})
		}},
		native.Function("gateway", 2, gateway),
	)
	return js.Module{Name: Name, Exports: exports}
}

// hunkHeader matches the hunk headers of a diff.
var hunkHeader = regexp.MustCompile(`(?m)^@@ .* @@$`)

// compare implements compare(expected, received), which returns a line diff of two strings, with context.
func compare(vm *js.VM, call goja.FunctionCall) goja.Value {
	text := func(v goja.Value) []byte { return []byte(v.String() + "\n") }
	lines := string(diff.Diff("", text(call.Argument(0)), "", text(call.Argument(1))))
	_, lines, _ = strings.Cut(lines, "@@\n") // drop the diff header
	return vm.Runtime().ToValue("(- expected, + received)\n" + hunkHeader.ReplaceAllString(lines, "…"))
}

// setClock implements clock.set(time), which accepts a Date, or a string or number that converts to one.
func setClock(vm *js.VM, call goja.FunctionCall) goja.Value {
	date := native.Construct(vm, "Date", call.Argument(0)).ToObject(vm.Runtime())
	now, ok := date.Export().(time.Time)
	if !ok || now.IsZero() {
		vm.ThrowType("clock.set: %s is not a valid time, expected one like \"2026-12-24T18:00:00Z\"", call.Argument(0))
	}
	clock.Set(now)
	return goja.Undefined()
}

// advanceClock implements clock.advance(duration), which accepts a number of seconds or a duration string.
func advanceClock(vm *js.VM, call goja.FunctionCall) goja.Value {
	by := native.DurationArg(vm, "clock.advance", call.Argument(0))
	clock.Set(clock.Now().Add(by))
	return goja.Undefined()
}
