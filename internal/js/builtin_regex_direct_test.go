package js

import (
	"fmt"
	"testing"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// An own property sends replace down the general path, and a limit does so for split.
func TestDirectRegexesAgreeWithExec(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	const round = `
		const pick = (list) => list[(seed = seed * 16807 % 2147483647) % list.length];
		const some = (list, counts) => Array.from({ length: pick(counts) }, () => pick(list)).join("");
		const atoms = ["a", "b*", "(a)", "(b)?", "(?:(a)|(b)){2}", "|", ".", "^", "$", "\\b", "\\s*", "(?=(.))",
			"(?<=(a))", "[^a]", "é", "/", "\n", "😀", "a*?", "()", "\\W"];
		const letters = ["a", "a", "b", "A", " ", "\n", "/", "É", "é", "😀", "\ud83d"];
		const references = ["$", "$$", "$&", "$'", "$\x60", "$1", "$2", "$0", "$01", "$<n>", "0", "é", "\ud83d"];
		for (let i = 0; i < 10; i++) {
			const direct = new RegExp(some(atoms, [1, 2, 3]), pick(["", "g", "g", "gi", "gm", "gs", "gu", "giu", "y"]));
			const general = Object.assign(new RegExp(direct), { own: true });
			for (let j = 0; j < 10; j++) {
				const text = some(letters, [0, 1, 3, 8]), template = some(references, [0, 1, 3]);
				const results = (re, limit) => JSON.stringify([
					re.lastIndex = 1, text.replace(re, template), re.lastIndex,
					text.replace(re, (...args) => JSON.stringify(args)), text.split(direct, limit),
				]);
				const got = results(direct), want = results(general, 1000);
				if (got !== want) return [direct, text, template, got, want].join(" ");
			}
		}
		return "equal"`

	// Short rounds stay far from the timeout of a call, even on a busy machine.
	rounds := map[string][2]string{}
	for i := 1; i < 20; i++ {
		rounds[fmt.Sprint(i)] = [2]string{fmt.Sprintf("let seed = %d;", i*7919) + round, "equal"}
	}

	evalAll(t, rounds)
}

// regexWork returns a function that evaluates expr, in which s is a text of 1,000 words.
func regexWork(rt *goja.Runtime, expr string) func() {
	fn, _ := goja.AssertFunction(must(rt.RunString(`(s => () => ` + expr + `)("some_word ".repeat(1000))`)))
	return func() { must(fn(nil)) }
}

func TestRegexesBuildNoObjectPerMatch(t *testing.T) {
	vm, _, _ := jsonVM(t)
	vm.rt.Get("RegExp") // the lookup installs the limits
	for _, expr := range []string{`s.replace(/_(\w)/g, "$1")`, `s.split(/\s+/)`} {
		if n := testing.AllocsPerRun(3, regexWork(vm.rt, expr)); n > 3000 {
			t.Errorf("%s: %v allocations for 1,000 matches", expr, n)
		}
	}
}

// BenchmarkRegexes compares the interruptible replace and split with goja's own.
func BenchmarkRegexes(b *testing.B) {
	vm, _, _ := jsonVM(b)
	vm.rt.Get("RegExp") // the lookup installs the limits
	for _, work := range [][2]string{
		{"replace", `s.replace(/_(\w)/g, "-$1")`},
		{"replacer", `s.replace(/_(\w)/g, (_, c) => c)`},
		{"short", `"some_word".replace(/_/g, "-")`},
		{"split", `s.split(/\s+/)`},
	} {
		for name, rt := range map[string]*goja.Runtime{"dgate": vm.rt, "goja": goja.New()} {
			b.Run(work[0]+"/"+name, func(b *testing.B) {
				run, began := regexWork(rt, work[1]), cpuTime()
				for b.Loop() {
					run()
				}
				b.ReportMetric(float64((cpuTime()-began).Microseconds())/float64(b.N), "cpu-µs/op")
			})
		}
	}
}
