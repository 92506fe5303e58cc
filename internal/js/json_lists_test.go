package js_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/clone"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// grammar has the alternatives for each placeholder, such as «item».
type grammar map[string][]string

var placeholder = regexp.MustCompile(`«\w+»`)

func (g grammar) expand(r *rand.Rand, text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(name string) string {
		alternatives := g[strings.Trim(name, "«»")]
		return g.expand(r, alternatives[r.IntN(len(alternatives))])
	})
}

var listDocuments = grammar{
	"document": {`{"page":«number»,"items":[«item»,«item»,«element»,«item»,«element»]}`},
	"element":  {`«item»`, `«item»`, `«item»`, `«item»`, `«item»`, `«item»`, `«item»`, `«value»`},
	"item": {
		`{"n":«number»,"a":«value»,"b":«value»,"o":«inner»,"t":[1,"x"]}`,
		`{"n":«number»,"a":«value»,"b":«value»,"o":«inner»,"t":[«inner»]}`,
		`{"n":«number»,"a":«value»,"b":«value»,"o":«inner»,"t":[],"k-k":1}`,
		`{ "o" : «inner», "n" : «number», "t" : [ ], «key» : «value» }`,
	},
	"inner":  {`{"c":«value»,"d":{"e":«number»}}`, `{"x":"}","c":"a longer text","d":{}}`, `{"c":1,«key»:2,"d":0}`},
	"key":    {`"a"`, `"b"`, `"x"`, `"y"`, `"z"`, `"valueOf"`, `"c"`, `"\u0063"`, `"1"`, `"é"`},
	"value":  {`«number»`, `«number»`, `"text"`, `"é\n\u0041"`, `null`, `true`, `[1]`, `{"c":0}`},
	"number": {`0`, `1`, `2`, `3`, `-7`, `2.25`, `1.50`, `1e2`, `-0`},
}

// listScripts generates the body of a function of a document b and its list l. Each statement may replace m, another
// list. Callbacks have the item i, its index n, and an array kept.
var listScripts = grammar{
	"script": {`«statement»;`, `«statement»; «statement»;`, `«statement»; «statement»; «statement»;`},
	"statement": {
		`m = «list».map(«callback»)`, `m = «list».map(«callback»)`, `m = «list».map(«callback», { k: 1 })`,
		`m = «list».map(«pattern»)`, `m = «list».map(«pattern»)`, `m = «list».filter(«callback»)`,
		`m = «list».filter(i => «value»)`, `«list».forEach(«callback»)`, `«change»`,
		`kept.push(«list».reduce((s, i, n) => { «effect»; return [s, «result»] }, 0))`,
		`kept.push(«list».reduce((s, i) => «value» ? s : i, 0))`,
		`m = «list».slice(«index»)`, `m = «list».slice(«index», «index»)`,
		`m = structuredClone(«list»)`, `kept.push(structuredClone([b, m, l[0], kept]))`,
		`m = «list».sort(«comparator»)`, `m = «list».toSorted(«comparator»)`,
		`{ const n = 1; for (let i of «list») { «effect»; kept.push(«result») } }`,
		`for (const { a, o, ...r } of «list») kept.push(a, o, r)`,
		// This is no effect, because a spread that is left to goja misses a symbol that the item gets in its callback.
		`m[0][symbol] = 1`,
	},
	"index": {`0`, `1`, `4`, `-1`, `-9`, `1.5`, `"2"`, `undefined`, `null`, `Infinity`, `-Infinity`, `[3]`},
	"list":  {`l`, `m`, `m`},
	"callback": {
		`(i, n) => («result»)`, `(i, n) => («result»)`, `(i, n) => { «effect»; return «result» }`,
		`function (i, n, all) { «effect»; «effect»; kept.push(this, all); return «result» }`,
		`(i, n) => «value» ? «result» : «result»`,
		`{ dto(i, n) { «effect»; return «literal» } }.dto`,
		`(i, n) => { const { a, b: v = 5, ...r } = i; «effect»; return { a, v, «property», ...r } }`,
	},
	"pattern": {
		`({ a, ...r }) => r`, `({ a, b: v, no }) => ({ v, no, k: 1, a })`, `({ a, o, ...r }) => ({ o: 1, ...r, z: a })`,
		`function ({ a, t }, n) { return { t, n, s: typeof a } }`, `({ n, o }) => ({ was: n++, n, o })`,
		`({ o: { c }, x = 5 }) => ({ c, x })`, `({ a, ...r }) => ({ r, a })`, `({ [symbol]: s, ...r }) => [s, r]`,
		`i => { const { t, ...r } = i; return r }`, `i => { const { t, ...r } = i; return { ...r, ...i, t } }`,
		`({ a, ...r }) => ({ ...a })`, `({ ...r }) => kept`,
	},
	"result": {`«literal»`, `«literal»`, `«literal»`, `«literal»`, `«value»`, `i`, `[«value», «literal»]`},
	"literal": {
		`{ «property» }`, `{ «property», «property», «property» }`,
		`{ «property», «property», «property», «property» }`,
	},
	"property": {
		`a: «value»`, `b: «value»`, `o: «value»`, `x: «value»`, `n: i.n`, `t: i.t`, `y: i.a`, `o: i.o`, `...i`, `...i`,
		`«rareProperty»`,
	},
	"rareProperty": {
		`n`, `n`, `z: («effect», 1)`, `z: («effect», 1)`, `z: («effect», 1)`, `...i.o`, `i`, `1: i.a`, `"é": i.b`,
		`["a"]: 1`, `f() {}`, `d: new Date(0)`, `u: undefined`, `up: b`,
	},
	"value": {
		`i.a`, `i.b`, `i?.n`, `i.x`, `i["k-k"]`, `i.t`, `i.o`, `i.o?.c`, `i.o?.c`, `i.o.d.e`, `i.t?.length`, `i.n * 2`,
		"`#${i.n}`", `Math.round(i.n)`, `i.n > 1`, `«rareValue»`,
	},
	"rareValue": {
		`i.self`, `i.self === l[n]`, `i.same()`, `i.same?.()`, "i.same``", `i.__proto__ === Object.prototype`,
		`typeof i.toString`, `i[symbol]`, `i === l[n]`, `"a" in i`, `i && i.a`, `i ?? 1`,
		`l.map(j => ({ a: j?.a }))`, `i.o?.toFixed?.name`,
	},
	"effect": {
		`i.a = «value»`, `i.x = n`, `i.n++`, `delete i.a`, `delete i.o`, `i.o.c = "new"`, `i.t?.push(1)`, `i.é = 1`,
		`kept.push(«value»)`, `kept.push({ ...i })`, `«rareEffect»`, `«change»`,
	},
	"rareEffect": {
		`kept.push(i)`, `later.push(() => i.a)`, `i.self = 1`, `i.__proto__ = { x: 4, no: 5 }`,
		`i.o && ([i.a, i.b] = [i.b, i.a])`,
		`i = { a: 1 }`, `Object.freeze(l[n])`, `l[n].a = "outer"`, `l[n].o.c = 9`,
		`attempt(() => l.map(j => ({ a: j.a, b: j.no.no })))`,
	},
	"change": {
		`l[1].a = 8`, `m[0].b = m[1]`, `m[1].t?.push(2)`, `l[0].o.c = 7`, `delete m[0].a`, `l.length = 3`,
		`l.reverse()`,
		`delete l[1]`, `m[2] = undefined`, `m[5] = l[0]`, `Object.freeze(m[1])`,
		`l.constructor = List`, `Object.setPrototypeOf(l, List.prototype)`, `kept.push(m.indexOf(l[1]))`,
	},
	// A comparator must be consistent, or the order would depend on the algorithm.
	"comparator": {
		`(x, y) => rank(x?.n) - rank(y?.n)`, `(x, y) => -1 * (rank(x?.n) - rank(y?.n))`,
		`function (x, y) { return rank(x?.o?.d?.e) < rank(y?.o?.d?.e) ? -1 : 1 }`, `() => 0`,
	},
}

// listDriver is a function of generated scripts. It returns a function that runs one on a document, and describes all
// that the script can see afterwards, including which objects are identical.
//
//nolint:dupword // scripts get the list under two names
const listDriver = `(scriptsWith) => {
	"use strict";
	class List extends Array {}
	const symbol = Symbol("s");
	const rank = (v) => typeof v === "number" && v || 0;
	const attempt = (f) => { try { return f() } catch (e) { return e.name } };
	const scripts = scriptsWith(List, symbol, rank, attempt);
	Object.defineProperties(Object.prototype, {
		self: { get() { return this }, set(v) { this.wasSet = this } },
		same: { value() { return this } },
	});

	function dump(v, seen) {
		if (typeof v !== "object" || v === null) {
			return Object.is(v, -0) ? "-0" : typeof v === "function" ? "f" : String(v);
		}
		if (seen.has(v)) return "#" + seen.get(v);
		seen.set(v, seen.size);
		const keys = Reflect.ownKeys(v).filter((k) => k !== "length");
		const kind = [v instanceof List, Array.isArray(v) && v.length, Object.isExtensible(v)].join();
		return kind + "{" + keys.map((k) => String(k) + ":" + dump(v[k], seen)) + "}";
	}

	return (index, text, b = JSON.parse(text)) => {
		const kept = [], later = [];
		const result = attempt(() => scripts[index](b, b.items, b.items, kept, later));
		const all = [result, b, kept, later.map(attempt)];
		return all.map((v) => attempt(() => JSON.stringify(v))).join("\n") + "\n" + dump(all, new Map());
	};
}`

// listCase is a script, and the document that it runs on.
type listCase struct {
	script, document string
	parsesText       bool // whether the document comes from JSON.parse, and not from a body
}

// listProgram returns an expression for a function that runs the script with a given index on a document.
func listProgram(cases []listCase) string {
	var scripts strings.Builder
	for _, c := range cases {
		fmt.Fprintf(&scripts, "(b, l, m, kept, later) => { \"use strict\"; %s; return m },\n", c.script)
	}
	return "(" + listDriver + ")((List, symbol, rank, attempt) => [\n" + scripts.String() + "])"
}

// resultsInNode runs each case on plain objects.
func resultsInNode(t *testing.T, cases []listCase) (results []string) {
	t.Helper()
	var documents []string
	for _, c := range cases {
		documents = append(documents, c.document)
	}
	texts, _ := json.Marshal(documents)

	// If a literal begins with a spread, V8 wrongly moves a repeated key to its last position.
	program := strings.ReplaceAll(listProgram(cases), "{ ...i", "{ __proto__: Object.prototype, ...i")

	node := exec.CommandContext(t.Context(), "node", "--input-type=module")
	node.Stderr = t.Output()
	node.Stdin = strings.NewReader(fmt.Sprintf(
		"const run = %s; console.log(JSON.stringify(%s.map((text, n) => run(n, text))))",
		program, texts,
	))
	out, err := node.Output()
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(out, &results); err != nil {
		t.Fatal(err)
	}
	return results
}

// compareWithNode checks that each script does the same with lazily parsed JSON as Node.js does with plain objects.
func compareWithNode(t *testing.T, cases []listCase) {
	t.Helper()
	if testing.Short() {
		t.Skip("starts Node.js")
	}
	want := resultsInNode(t, cases)
	vm, run := js.FunctionInModule(t, listProgram(cases), clone.Global())

	for i, c := range cases {
		document, err := vm.ParseLazyFrom(c.document, 128)
		if err != nil {
			t.Fatal(err)
		}
		if c.parsesText {
			document = goja.Undefined()
		}
		got, err := run(goja.Undefined(), vm.Runtime().ToValue(i), vm.Runtime().ToValue(c.document), document)
		if err != nil {
			t.Fatal(err)
		}
		if got.String() != want[i] {
			t.Errorf("%s\non %s\nDGate:   %s\nNode.js: %s", c.script, c.document, got, want[i])
		}
	}
}

func TestListsAreAsInNode(t *testing.T) {
	mark.Bulky(t)
	r := seedtest.Rand(1, 2)
	cases := make([]listCase, mark.Sample(t, 400, 2000))
	for i := range cases {
		c := listCase{script: listScripts.expand(r, "«script»"), document: listDocuments.expand(r, "«document»")}
		if i%2 == 0 { // unlike a body, JSON.parse rounds these numbers
			c.parsesText = true
			c.document = strings.NewReplacer("-7", "9007199254740993", "2.25", "1e999").Replace(c.document)
		}
		cases[i] = c
	}
	compareWithNode(t, cases)
}

func TestLargeTextsStayUnparsed(t *testing.T) {
	vm, run := js.FunctionInModule(t, `(text) => {
		const b = JSON.parse(text);
		b[0].id++;
		return JSON.stringify(structuredClone(b));
	}`, clone.Global())
	items := strings.Repeat(`,{"id":1,"tags":["a"]}`, 2000) + "]"
	text := vm.Runtime().ToValue(`[{"id":1}` + items)

	allocs := testing.AllocsPerRun(2, func() {
		got, err := run(goja.Undefined(), text)
		if want := `[{"id":2}` + items; err != nil || got.String() != want {
			t.Fatalf("got %.50v, %v, want %.50s", got, err, want)
		}
	})
	if allocs > 500 {
		t.Errorf("got %v allocations for 2,000 items, want at most 500", allocs)
	}
}

func TestLargeInvalidTextsKeepTheirErrors(t *testing.T) {
	vm, message := js.FunctionInModule(t, `(text, reviver) => {
		try { JSON.parse(text, reviver ? (_, v) => v : undefined) } catch (e) { return String(e) }
	}`)
	rt := vm.Runtime()
	for _, end := range []string{``, `]`, `{"a":01}]`, `{"a":"\x"}]`, `{"a" 1}]`, `tru]`, `1]x`, "\"\n\"]"} {
		text := rt.ToValue("[" + strings.Repeat(`{"id":1},`, 4000) + end)
		got, _ := message(goja.Undefined(), text, rt.ToValue(false))
		want, _ := message(goja.Undefined(), text, rt.ToValue(true)) // with a reviver, nothing is lazy
		if !strings.HasPrefix(want.String(), "SyntaxError") || !got.SameAs(want) {
			t.Errorf("text ending in %s: got %v, want the SyntaxError %v", end, got, want)
		}
	}
}

// TestRareListScripts has what the grammar seldom or never generates.
func TestRareListScripts(t *testing.T) {
	item := `{"n":1,"a":"first","b":2,"o":{"c":3},"t":[]}`
	document := `{"items":[` + strings.Repeat(item+",", 3) + strings.Replace(item, "1", "0", 1) + `]}`
	var cases []listCase
	for _, script := range []string{
		`l.constructor = List; m = l.map(i => ({ a: i.a }))`,
		`Array.prototype.constructor = List;
		try { m = l.filter(i => i.n) } finally { Array.prototype.constructor = Array }`,
		`m = l.map(i => ({ self: i.self }))`,
		`m = l.map(i => [i.same?.()])`,
		`m = l.map(i => ({ a: i.a, x: i.a = "second", b: i.a, y: delete i.b, ...i }))`,
		`m = l.map((i, n) => ({ a: i.a, x: l[n][symbol] = 1, b: i.b, ...i }))`,
		`m = l.map((i, n) => { l.length = 2; return { a: i.a } })`,
		`m = l.map(i => ({ a: i.a, list: kept })); kept.push(m)`,
		`m = l.map(i => ({ x: { toJSON() { delete m[0].a } }, a: i.a }))`,
		`l.sort((x, y) => (l.length = 0, x.n - y.n))`,
		`l.sort((x, y) => x)`,
		`m = structuredClone([l, l.filter(i => i.n), l.map(i => ({ ...i })), l[1].o])`,
		`l[0].o.f = () => 1; const { o, ...r } = l[0]; kept.push(structuredClone(r)); m = structuredClone(l)`,
		`l[0].up = l; l[1].me = l[1]; m = structuredClone(l); m[0].t.push(1)`,
		`m = l.filter(i => i.n); kept.push(m.includes(l[1]), m.indexOf(l[3]), m.lastIndexOf(l[2]))`,
		`m = l.map(i => i).map(i => i.n ? { ...i } : i)`,
		`class A { static *g(i) { yield i.n } }; m = l.map(A.g).map(g => [...g])`,
	} {
		cases = append(cases, listCase{script: script, document: document})
	}
	compareWithNode(t, cases)
}
