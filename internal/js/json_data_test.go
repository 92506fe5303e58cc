package js

import (
	"fmt"
	"math"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// The sizes at which package jsjson changes its method.
const (
	lazySize     = 512
	maxFlatArray = 250_000
)

// readWriteEngine is an engine whose scripts read text with read(), and write to out with write(v).
func readWriteEngine(text string, out *[]byte) *Engine {
	data := []byte(text)
	return NewEngine(Options{Hooks: testHooks, Globals: []Global{
		{"read", func(vm *VM) goja.Value {
			return vm.NewFunction("read", 0, func(goja.FunctionCall) goja.Value { return must(vm.ParseJSON(data)) })
		}},
		{"write", func(vm *VM) goja.Value {
			return vm.NewFunction("write", 1, func(call goja.FunctionCall) goja.Value {
				var err error
				*out, err = vm.StringifyExactly(call.Argument(0))
				vm.Must(err)
				return goja.Undefined()
			})
		}},
	}})
}

// editBodyInScript returns what a script writes that has text as b.
func editBodyInScript(t *testing.T, lim Limits, text, code string) string {
	t.Helper()
	var out []byte
	res := call(
		t, readWriteEngine(text, &out), lim, ts(`export function requestHandler() { const b = read(); `+code+` }`),
	)
	if res.err != nil {
		t.Fatal(res.err)
	}
	return string(out)
}

func TestNumbersKeepTheirDigits(t *testing.T) {
	const (
		one, two = "1234567890123456789", "1234567890123456790" // the same float64
		items    = `[{"id":` + one + `},{"id":` + two + `}]`
		others   = `[1e400,-1e-400,0.12345678901234567890123,1.50,1.0,1E2,-0,1,100]`
	)

	tests := map[string]struct{ code, want string }{
		"untouched": {`write(b.items)`, items},
		"spread": {
			`write(b.items.map(i => ({ ...i, x: 1 })))`, `[{"id":` + one + `,"x":1},{"id":` + two + `,"x":1}]`,
		},
		"picked": {
			`write(b.items.map(({ id }) => ({ key: id })).reverse())`, `[{"key":` + two + `},{"key":` + one + `}]`,
		},
		"swapped": {
			`const [x, y] = b.items; [x.id, y.id] = [y.id, x.id]; write(b.items)`,
			`[{"id":` + two + `},{"id":` + one + `}]`,
		},
		"through a Map": {
			`write([...new Map(b.items.map((i, n) => [n, i.id])).values()])`, `[` + one + `,` + two + `]`,
		},
		"alone": {`write(b.items[1].id)`, two},
		"computed": {
			`write([b.items[0].id * 1, b.others[3] + 0, b.others[0] * 2])`, `[1234567890123456800,1.5,null]`,
		},
		"equal constants": {
			`b.items[0].id = 1234567890123456789; write([b.items[0].id, b.others[4], 1, b.others[0], Infinity])`,
			`[1234567890123456800,1.0,1,1e400,null]`,
		},
		"ordinary numbers": {
			`write([typeof b.items[0].id, b.items[0].id === b.items[1].id, b.others[4] === 1, "ab"[b.others[4]], Object.is(b.others[6], -0)])`,
			`["number",true,true,"b",true]`,
		},
		"other spellings": {`write([...b.others])`, others},
		"JSON.stringify": {
			`write(JSON.stringify([b.others, b.items[0].id]))`,
			`"[[1e400,-1e-400,0.12345678901234567890123,1.5,1,100,0,1,100],` + one + `]"`,
		},
		"with a replacer": {`write(JSON.stringify(b.items[1], (k, v) => v))`, `"{\"id\":` + two + `}"`},
		"JSON.parse":      {`write(JSON.parse("[` + one + `,1.0]"))`, `[1234567890123456800,1]`},
	}

	for name, tt := range tests {
		for _, padding := range []string{"", strings.Repeat(" ", lazySize)} {
			t.Run(fmt.Sprint(name, "/", len(padding)), func(t *testing.T) {
				text := strings.ReplaceAll(`{"items":`+items+`,"others":`+others+`}`, ",", ","+padding)
				if got := editBodyInScript(t, unhurried, text, tt.code); got != tt.want {
					t.Errorf("got %s, want %s", got, tt.want)
				}
			})
		}
	}
}

// TestDigitsLiveAsLongAsTheirNumber keeps one number of many, whose addresses new numbers then get.
func TestDigitsLiveAsLongAsTheirNumber(t *testing.T) {
	vm, _, _ := jsonVM(t)
	kept := must(vm.ParseJSON([]byte("9007199254740993")))
	checkRetainsLittle(t, func() any {
		for i := range 50000 {
			must(vm.ParseJSON(fmt.Appendf(nil, "9007199254740992.%05d", i)))
		}
		runtime.GC()

		for range 5000 {
			if v := vm.rt.ToValue(int64(9007199254740992)); vm.HasOriginalDigits(v) {
				t.Fatal("a new number has the digits of an old one")
			}
		}

		if data, err := vm.StringifyExactly(kept); err != nil || string(data) != "9007199254740993" {
			t.Errorf("got %s, %v", data, err)
		}
		return kept
	})
}

// checkRetainsLittle fails if the heap grows by over 2 MiB while the result of fn is in use. The test must not be
// parallel.
func checkRetainsLittle(t *testing.T, fn func() any) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	kept := fn()
	runtime.GC()
	runtime.ReadMemStats(&after)
	if after.HeapAlloc > before.HeapAlloc+2<<20 {
		t.Errorf("%d bytes are retained", after.HeapAlloc-before.HeapAlloc)
	}

	runtime.KeepAlive(kept)
	runtime.KeepAlive(fn) // and the VM that it uses
}

// TestNumberConversions compares the fast paths with strconv and goja.
func TestNumberConversions(t *testing.T) {
	vm, _, _ := jsonVM(t)
	r := seedtest.Rand(1, 2)
	for range 20000 {
		f := float64(r.Int64N(1<<r.IntN(62)+1)) * math.Pow10(r.IntN(50)-25) * float64(1-2*r.IntN(2))
		literal := strconv.FormatFloat(f, "fe"[r.IntN(2)], r.IntN(18)-1, 64)
		f, _ = strconv.ParseFloat(literal, 64)
		want := vm.rt.ToValue(f)
		if got := must(vm.codec().ParseText(literal, true)); !got.SameAs(want) {
			t.Fatalf("%s is parsed as %v", literal, got)
		}
		if got, _ := vm.Stringify(want); string(got) != want.String() {
			t.Fatalf("%v is written as %s", want, got)
		}

		if got, _ := vm.StringifyExactly(must(vm.ParseJSON([]byte(literal)))); string(got) != literal {
			t.Fatalf("%s passes as %s", literal, got)
		}
	}
}

// listOf joins items with commas up to about size bytes.
func listOf(size int, item func(i int) string) string {
	var b strings.Builder
	for i := 0; b.Len() < size; i++ {
		b.WriteString(item(i))
		b.WriteByte(',')
	}
	return b.String()[:b.Len()-1]
}

// bodyShape is a large body, a change to it, and the result.
type bodyShape struct{ text, code, want string }

func bodyShapes(size int) map[string]func() bodyShape {
	array := func(item string) func() bodyShape {
		return func() bodyShape {
			list := listOf(size-len(item), func(int) string { return item })
			return bodyShape{"[" + list + "]", `b[0] = b[b.length - 1]; b.push(1, 2); b.pop()`, "[" + list + ",1]"}
		}
	}

	object := func(member func(i int) string) func() bodyShape {
		return func() bodyShape {
			list := listOf(size, member)
			return bodyShape{
				`{"gone!":0,` + list + "}",
				`delete b["gone!"]; b["seen!"] = !("nothing!" in b)`,
				"{" + list + `,"seen!":true}`,
			}
		}
	}

	key := func(i int) string { return `"_` + strconv.FormatInt(int64(i), 36) + `":` }
	nested := func(opening, closing string) string {
		return strings.Repeat(opening, 9990) + "0" + strings.Repeat(closing, 9990)
	}
	return map[string]func() bodyShape{
		"page": func() bodyShape {
			text := pageOf(size * 9 / 10)
			return bodyShape{text, `b.items[0].id = 1`, strings.Replace(text, "1000", "1", 1)}
		},
		"empty objects": array(`{}`),
		"zeros":         array(`0`),
		"long ids":      array(`1234567890123456789`),
		"deep arrays":   array(nested("[", "]")),
		"deep objects":  array(nested(`{"1":`, "}")),
		"short lists":   array("[" + listOf(2*maxFlatArray-2, func(int) string { return "0" }) + "]"),
		"flat object":   object(func(i int) string { return key(i) + "{}" }),
		"flat decimals": object(func(i int) string { return key(i) + strconv.Itoa(i) + ".0" }),
		"long string":   array(`"` + strings.Repeat("é😀\\n", size/17) + `"`),
		"descending keys": func() bodyShape {
			n := size / len(`"1000000":0,`)
			list := func(key func(i int) int) string {
				return listOf(n*len(`"1000000":0,`), func(i int) string { return `"` + strconv.Itoa(key(i)) + `":0` })
			}
			return bodyShape{
				"{" + list(func(i int) int { return 1000000 + n - 1 - i }) + "}",
				`b[5] = 1`,
				`{"5":1,` + list(func(i int) int { return 1000000 + i }) + "}",
			}
		},
	}
}

// largeBodySize returns a size just below the default body limit, or a tenth of it under the race detector. It skips
// the test in short mode.
func largeBodySize(t *testing.T) int {
	t.Helper()
	if testing.Short() {
		t.Skip("computes for seconds")
	}
	size := DefaultBody - 100
	if underRace {
		size /= 10
	}
	return size
}

// TestAnyBodyCanBeChanged uses the default heap limit, and the CPU limit that a call gets for a body of this size.
func TestAnyBodyCanBeChanged(t *testing.T) {
	mark.Bulky(t)
	size := largeBodySize(t) / mark.Sample(t, 10, 1)
	lim := Limits{CPU: DefaultCPU * time.Duration(1+size/bytesPerCPU), Timeout: time.Hour}
	for name, shape := range bodyShapes(size) {
		t.Run(name, func(t *testing.T) {
			s := shape()
			if got := editBodyInScript(t, lim, s.text, s.code+"; write(b)"); got != s.want {
				t.Errorf("got %.50s…%s, want %.50s…%s", got, got[max(len(got)-50, 0):], s.want, s.want[len(s.want)-50:])
			}
		})
	}
}

// TestParsingIsNotCharged parses an object that takes several times the default CPU limit. The script does nothing
// else, so a slow machine cannot make it fail.
func TestParsingIsNotCharged(t *testing.T) {
	size := largeBodySize(t)
	text := bodyShapes(size)["flat object"]().text
	if got := editBodyInScript(t, Limits{Timeout: time.Hour}, text, `write(b._0)`); got != "{}" {
		t.Errorf("got %.50s, want {}", got)
	}
}

// TestJSONWorkIsLimited has scripts that never end, but spend little time in their own code.
func TestJSONWorkIsLimited(t *testing.T) {
	if testing.Short() {
		t.Skip("computes for seconds")
	}
	text := `[{},"` + strings.Repeat("x", 4<<20) + `"]`

	for name, code := range map[string]string{
		"reading":        `for (;;) read()`,
		"JSON.parse":     `const text = JSON.stringify(read()); for (;;) JSON.parse(text)[1]`,
		"writing":        `const b = read(); for (;;) write(b)`,
		"toJSON":         `write([read(), { toJSON() { for (;;); } }])`,
		"after an error": `try { write([read(), 1n]) } catch {} for (;;);`,
	} {
		t.Run(name, func(t *testing.T) {
			res := call(
				t, readWriteEngine(text, new([]byte)), Limits{Timeout: 5 * time.Minute, Heap: 8 << 30},
				ts(`export function requestHandler() { `+code+` }`),
			)
			if res.err == nil || res.err.Kind != CPU {
				t.Errorf("got %v", res.err)
			}
		})
	}
}

// TestSmallPartsReleaseTheBody checks how much text is left behind what a script keeps.
func TestSmallPartsReleaseTheBody(t *testing.T) {
	pad := strings.Repeat("x", lazySize)
	text := `{"pad":"` + pad + `","small":{"pad":"` + pad + `"},"large":[` +
		listOf(4<<20, func(int) string { return `{"pad":"` + pad + `"}` }) + `]}`
	for name, code := range map[string]string{
		"member":    `b => b.small`,
		"element":   `b => b.large[7]`,
		"deleted":   `b => (delete b.large, b)`,
		"replaced":  `b => (b.large = null, b)`,
		"shortened": `b => (b.large.length = 2, b.large)`,
	} {
		t.Run(name, func(t *testing.T) {
			vm, _, _ := jsonVM(t)
			keep, _ := goja.AssertFunction(must(vm.rt.RunProgram(goja.MustCompile("keep", code, true))))
			checkRetainsLittle(t, func() any { return must(keep(nil, must(vm.ParseBody([]byte(text))))) })
		})
	}
}

func TestLazyValuesDoNotReferToTheData(t *testing.T) {
	vm, _, _ := jsonVM(t)
	text := pageOf(4 << 10)
	data := []byte(text)
	v := must(vm.ParseJSON(data))
	clear(data)
	if got, err := vm.StringifyExactly(v); err != nil || string(got) != text {
		t.Errorf("got %.100q, %v", got, err)
	}
}

// TestLazyValuesAndPrototypes covers what would otherwise recurse until the process ends.
func TestLazyValuesAndPrototypes(t *testing.T) {
	text := `{"pad":"` + strings.Repeat("x", lazySize) + `"}`
	for _, code := range []string{`b.__proto__ = Object.create(b)`, `Object.setPrototypeOf(b, Object.create(b))`} {
		got := editBodyInScript(t, unhurried, text, `try { `+code+` } catch (e) { write([e.name, b.missing]) }`)
		if got != `["TypeError",null]` {
			t.Errorf("%s: got %s", code, got)
		}
	}

	got := editBodyInScript(t, unhurried, `{"__proto__":`+text+`}`, `write(Object.assign({}, b).pad.length)`)
	if got != strconv.Itoa(lazySize) {
		t.Errorf("got %s", got)
	}
}

func TestJSONWithFrozenBuiltIns(t *testing.T) {
	text := pageOf(4 << 10)
	for _, code := range []string{`Object.freeze(Object.prototype)`, `delete Reflect.get`} {
		var out []byte
		res := call(
			t, readWriteEngine(text, &out), unhurried,
			ts(
				`export function requestHandler() { `+code+
					`; const b = read(); b.items.reverse().reverse(); write(b) }`,
			),
		)
		if res.err != nil || string(out) != text {
			t.Errorf("%s: got %.100s, %v", code, out, res.err)
		}
	}
}
