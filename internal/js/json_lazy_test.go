package js_test

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/dop251/goja"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/clone"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

//go:embed testdata/jsonsteps.js
var jsonSteps string

var (
	scriptKeys = []string{
		"a", "b", "c", "0", "1", "2", "10", "-1", "01", "", "é", "length", "__proto__", "toJSON", "constructor", "map",
	}
	textKeys = append(
		[]string{`\u0061`, `\u0031`, `\u00e9`, `\"`, `\ud83d`, "\xff", "4294967294", "4294967295"}, scriptKeys...,
	)
	primitives = []string{
		`0`, `7`, `-12.5`, `true`, `false`, `null`, `"text"`, `""`, `"é😀"`, `"]},\"\\"`,
		`"\n\u000a\/\u00e9\ud83d\ude00"`, `"\udead"`, "\"\xff\x7f\"",
		`1.0`, `1.50`, `-0`, `1E3`, `0.0000001`, `0.30000000000000004`, `9007199254740992`, `9007199254740993`, `1e400`,
		`-1e-400`, `0.1234567890123456789012`,
	}
)

// drawJSON draws an array or object. Its few keys are often duplicate.
func drawJSON(t *rapid.T) string {
	spaces := rapid.SampledFrom([][]string{
		{""}, {"", "", "", "", "", "", "", "", "", " "}, {"", " ", "\r\n\t"},
	}).Draw(t, "spaces")
	keys := rapid.SampledFrom([][]string{scriptKeys[:3], scriptKeys, textKeys}).Draw(t, "keys")
	values := rapid.SampledFrom([][]string{primitives[:9], primitives}).Draw(t, "values")
	var b strings.Builder

	pick := func(from []string) { b.WriteString(from[rapid.IntRange(0, len(from)-1).Draw(t, "")]) }
	var value func(depth int)
	value = func(depth int) {
		pick(spaces)
		defer pick(spaces)
		if depth > 0 && rapid.IntRange(0, 3).Draw(t, "") < depth {
			pick(values)
			return
		}

		brackets := rapid.SampledFrom([]string{"{}", "[]"}).Draw(t, "")
		b.WriteByte(brackets[0])
		pick(spaces)
		count := rapid.IntRange(0, 4).Draw(t, "")
		wide := depth == 0 && count == 0 && rapid.Bool().Draw(t, "")

		for i := range count + 2*(1-min(depth, 1)) {
			if i > 0 {
				b.WriteByte(',')
			}
			if brackets == "{}" {
				for j := 0; wide && j < 70; j++ {
					fmt.Fprintf(&b, `"k%d":%d,`, i*65+j, i)
				}
				pick(spaces)
				b.WriteByte('"')
				pick(keys)
				b.WriteByte('"')
				pick(spaces)
				b.WriteByte(':')
			}

			value(depth + 1)
		}

		b.WriteByte(brackets[1])
	}

	value(0)
	return b.String()
}

// stepper applies the steps of jsonsteps.js to a parsed value.
type stepper struct {
	vm     *js.VM
	script *goja.Object
	root   goja.Value
}

var stepsProgram = goja.MustCompile("jsonsteps.js",
	"((write, inspect) => "+"(\n"+jsonSteps+
		"\n)(write, inspect, { set: (o, k, v) => (o[k] = v), remove: (o, k) => delete o[k] }))",
	false)

func newStepper(t *rapid.T, vm *js.VM, text string, lazyFrom int) stepper {
	rt := vm.Runtime()
	f, err := rt.RunProgram(stepsProgram)
	if err != nil {
		t.Fatal(err)
	}

	write := func(call goja.FunctionCall) goja.Value {
		data, err := vm.StringifyExactly(call.Argument(0))
		vm.Must(err)
		return rt.ToValue(string(data))
	}

	setUp, _ := goja.AssertFunction(f)
	script, err := setUp(nil, rt.ToValue(write), rt.ToValue(vm.Inspect))
	if err != nil {
		t.Fatal(err)
	}

	root, err := vm.ParseLazyFrom(text, lazyFrom)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return stepper{vm, script.ToObject(rt), root}
}

func (s stepper) call(t *rapid.T, name string, args ...any) string {
	values := []goja.Value{s.root}
	for _, arg := range args {
		values = append(values, s.vm.Runtime().ToValue(arg))
	}
	f, _ := goja.AssertFunction(s.script.Get(name))
	v, err := f(nil, values...)
	if err != nil {
		t.Fatal(err)
	}
	return v.String()
}

// TestLazyJSONIsOrdinary does the same to a lazy and an ordinary value, and compares all that a script sees.
func TestLazyJSONIsOrdinary(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	newVM := js.NewJSONTestVM(t, clone.Global())
	cases, lazyCases := 0, 0
	seedtest.Check(t, 600, func(t *rapid.T) {
		text := drawJSON(t)
		t.Logf("%q", text)
		one, done := newVM()
		defer done()
		other, done := newVM()
		defer done()

		lazy := newStepper(t, one, text, rapid.SampledFrom([]int{2, 8, 24}).Draw(t, "lazy from"))
		ordinary := newStepper(t, other, text, math.MaxInt)
		cases++
		if jsjson.IsLazy(lazy.root.(*goja.Object)) {
			lazyCases++
		}

		var names []string
		if err := one.Runtime().ExportTo(lazy.script.Get("names"), &names); err != nil {
			t.Fatal(err)
		}
		for range rapid.IntRange(0, 10).Draw(t, "steps") {
			// rapid prefers small numbers, and so the first steps, which leave values lazy. The product spreads them.
			name := names[rapid.IntRange(
				0, len(names)-1,
			).Draw(t, "")*rapid.SampledFrom([]int{1, 7, 13}).Draw(t, "")%len(names)]

			path := strings.Join(
				append([]string{""}, rapid.SliceOfN(rapid.SampledFrom(scriptKeys[:6]), 0, 3).Draw(t, "path")...), "/",
			)
			args := []any{
				name, path, rapid.SampledFrom(scriptKeys).Draw(t, "key"), rapid.IntRange(0, 6).Draw(t, "value"),
			}

			t.Log(args...)
			if got, want := lazy.call(t, "step", args...), ordinary.call(t, "step", args...); got != want {
				t.Fatalf("%q:\nlazy     %s\nordinary %s", args, got, want)
			}
		}

		if diff := cmp.Diff(ordinary.call(t, "finish"), lazy.call(t, "finish")); diff != "" {
			t.Fatalf("at the end (-ordinary +lazy):\n%s", diff)
		}
	})
	if lazyCases < cases/3 {
		t.Errorf("only %d of %d values were lazy", lazyCases, cases)
	}
}

// TestJSONPassesUnharmed compares what is written with what was read, by another parser and with numbers as text.
func TestJSONPassesUnharmed(t *testing.T) {
	vm, done := js.NewJSONTestVM(t)()
	defer done()
	decode := func(t *rapid.T, data []byte) (v any) {
		d := json.NewDecoder(bytes.NewReader(data))
		d.UseNumber()
		if err := d.Decode(&v); err != nil {
			t.Fatalf("%q: %v", data, err)
		}
		return v
	}

	seedtest.Check(t, 1000, func(t *rapid.T) {
		text := strings.ReplaceAll(drawJSON(t), `"\ud83d"`, `"h"`) // which encoding/json takes for the key \xff
		v, err := vm.ParseLazyFrom(text, rapid.SampledFrom([]int{2, 24, math.MaxInt}).Draw(t, "lazy from"))
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}

		data, err := vm.StringifyExactly(v)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(decode(t, []byte(text)), decode(t, data)); diff != "" {
			t.Fatalf("%q became %q:\n%s", text, data, diff)
		}
	})
}

// TestLazyJSONRejects corrupts valid JSON: the scanner must reject what the parser does, with the same error.
func TestLazyJSONRejects(t *testing.T) {
	vm, done := js.NewJSONTestVM(t)()
	defer done()
	seedtest.Check(t, 1000, func(t *rapid.T) {
		text := drawJSON(t)
		from := rapid.IntRange(0, len(text)).Draw(t, "from")
		to := min(from+rapid.SampledFrom([]int{0, 1, 2, math.MaxInt32 / 2}).Draw(t, "cut"), len(text))
		text = text[:from] +
			rapid.SampledFrom([]string{
				"", `"`, `\`, ",", ":", "]", "}", "[", "0", ".", "e", "-", "\x00", "\n", "\xc3", `\u`,
			}).Draw(t, "put") + text[to:]

		_, want := vm.ParseLazyFrom(text, math.MaxInt)
		_, got := vm.ParseLazyFrom(text, 2)
		if !cmp.Equal(got, want) || (got == nil) != json.Valid([]byte(text)) {
			t.Fatalf("%q: got %v, want %v", text, got, want)
		}
	})
}
