package js

import (
	"strings"
	"testing"

	"github.com/dop251/goja"
)

// Moving the elements of a lazy array costs what it costs in an ordinary one. Each trap would allocate.
func TestLazyArrayEditsBypassTraps(t *testing.T) {
	text := "[" + strings.Repeat(`{"id":1},`, 5000) + "0]"
	for _, code := range []string{`a => a.splice(1, 1)`, `a => a.shift()`, `a => a.unshift(1)`} {
		vm, _, _ := jsonVM(t)
		edit, _ := goja.AssertFunction(must(vm.rt.RunProgram(goja.MustCompile("edit", code, true))))
		allocs := func(array goja.Value) float64 { return testing.AllocsPerRun(3, func() { must(edit(nil, array)) }) }
		if lazy, ordinary := allocs(
			must(vm.ParseJSON([]byte(text))),
		), allocs(must(vm.codec().ParseText(text, true))); lazy > ordinary+100 {
			t.Errorf("%s: %v allocations, and %v in an ordinary array", code, lazy, ordinary)
		}
	}
}
