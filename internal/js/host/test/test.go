// Package test is the module "dgate/test", which only the files of tests can import: test, describe, expect and
// clock. What runs the tests adds the function gateway.
package test

import (
	_ "embed"
	"regexp"
	"strings"
	"time"

	"github.com/dop251/goja"
	"github.com/rogpeppe/go-internal/diff"

	"github.com/dgate-io/caddy-dgate/internal/clock"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/nodeutil"
)

// Name is what tests import.
const Name = "dgate/test"

// Run is what [Runner] exports: a function that runs the test with that number, or without a number returns the JSON
// of all [Test]s.
const Run = "run"

// Test is one that a file has.
type Test struct {
	Name string `json:"name"`
	Mode string `json:"mode"` // only, skip or ""
}

// Refused is the module for servers.
func Refused() js.Module {
	return js.Module{Name: Name, Refused: "only tests can import it, which `caddy dgate test` runs"}
}

var (
	//go:embed tests.js
	testsSource string
	//go:embed expect.js
	expectSource string

	tests  = native.NewScript("tests", testsSource, native.Needs(nodeutil.Comparing()...))
	expect = native.NewScript("expect", expectSource, native.Needs(append(nodeutil.Comparing(), native.Function("compare", 2, compare))...))
)

// Runner returns a module for what runs the tests.
func Runner() js.Module { return js.Module{Name: Name + "/runner", Exports: tests.Exports(Run)} }

// UnderWay is a Set for what a test must wait for: errors that were made where it began.
func UnderWay() js.Export { return tests.Exports("underWay")[0] }

// Module returns the module with the function gateway.
func Module(gateway func(*js.VM, goja.FunctionCall) goja.Value) js.Module {
	exports := append(tests.Exports("test", "describe", "beforeEach", "afterEach"),
		js.Export{Name: "expect", New: func(vm *js.VM) goja.Value { return expect.Object(vm) }},
		js.Export{Name: "clock", New: func(vm *js.VM) goja.Value {
			return vm.Lazy([]js.Export{native.Function("set", 1, setClock), native.Function("advance", 1, advanceClock)})
		}},
		native.Function("gateway", 2, gateway),
	)
	return js.Module{Name: Name, Exports: exports}
}

// ranges are in front of later differences.
var ranges = regexp.MustCompile(`(?m)^@@ .* @@$`)

// compare is compare(expected, received): the lines in which two texts differ, and some around them.
func compare(vm *js.VM, call goja.FunctionCall) goja.Value {
	text := func(v goja.Value) []byte { return []byte(v.String() + "\n") }
	found := string(diff.Diff("", text(call.Argument(0)), "", text(call.Argument(1))))
	_, found, _ = strings.Cut(found, "@@\n") // what is for programs
	return vm.Runtime().ToValue("(- expected, + received)\n" + ranges.ReplaceAllString(found, "…"))
}

// setClock is clock.set(time): a Date, a text or a number that a Date can be made of.
func setClock(vm *js.VM, call goja.FunctionCall) goja.Value {
	date := native.Construct(vm, "Date", call.Argument(0)).ToObject(vm.Runtime())
	now, ok := date.Export().(time.Time)
	if !ok || now.IsZero() {
		vm.ThrowType("clock.set: %s is not a valid time, expected one like \"2026-12-24T18:00:00Z\"", call.Argument(0))
	}
	clock.Set(now)
	return goja.Undefined()
}

// advanceClock is clock.advance(duration): a number of seconds or the text of a Go duration.
func advanceClock(vm *js.VM, call goja.FunctionCall) goja.Value {
	by := native.Duration(vm, "clock.advance", call.Argument(0))
	clock.Set(clock.Now().Add(by))
	return goja.Undefined()
}
