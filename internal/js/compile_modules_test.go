package js

import (
	"strings"
	"testing"
)

// TestModules runs what esbuild makes of several files.
func TestModules(t *testing.T) {
	const runtime = `export const jsx = (type, { children, ...rest }, key) => typeof type === "function" ? type({ children, ...rest }) : "<" + [type, ...Object.entries(rest).map(([k, v]) => k + "=" + v)].join(" ") + ">" + [children].flat().join("") + "</" + type + ">";
export const jsxs = jsx, Fragment = ({ children }) => [children].flat().join("");`
	source := func(name, code string) Source { return Source{Name: name, Code: []byte(code)} }
	tests := map[string]struct {
		want    string
		sources []Source
	}{
		"JSON": {
			"3 b 3",
			[]Source{
				ts(
					`import data, { list } from "./data.json"; import * as all from "./data.json"; export const requestHandler = () => [data.list.length, list[1], all.default.list.length].join(" ")`,
				),
				source("data.json", `{"list": ["a", "b", "c"], "not a name": 1}`),
			},
		},
		"JSON with its type": {"1", []Source{
			ts(`import data from "./data.json" with { type: "json" }; export const requestHandler = () => data`),
			source("data.json", `1`),
		}},
		"JSX, import source": {
			"<p id=1>a<b>2</b></p>",
			[]Source{
				ts(
					"/** @jsxImportSource ./jsx */\nconst B = (p: { n: number }) => <b>{p.n}</b>;\nexport const requestHandler = () => <><p id=\"1\">a<B n={2}/></p></>",
				),
				source("jsx", runtime),
			},
		},
		"JSX, in a folder": {"<p>a</p>", []Source{
			ts("/** @jsxImportSource tiny */\nexport const requestHandler = () => <p>a</p>"),
			source("tiny/jsx-runtime", runtime),
		}},
		"JSX, a function": {
			"p1x/b/c",
			[]Source{
				ts(
					"/** @jsx h */\n/** @jsxFrag null */\nconst h = (type: string, props: any, ...children: string[]) => [type + (props?.n ?? \"\"), ...children].join(\"/\");\nexport const requestHandler = () => <p n={1}/> + (<x><b/><c></c></x> as any)",
				),
			},
		},
		"JSX in JavaScript": {"<a>x</a>", []Source{
			{
				Name: "main.js",
				Lang: JavaScript,
				Code: []byte("/** @jsxImportSource jsx */ export const requestHandler = () => <a>x</a>"),
			},
			source("jsx", runtime),
		}},
		"JSX by its file": {"<a>x</a>", []Source{
			ts(`import { page } from "./page"; export const requestHandler = () => page`),
			source("page.tsx", "/** @jsxImportSource jsx */ export const page = <a>x</a>"),
			source("jsx", runtime),
		}},
		"names of classes": {"A A B C own X Größe Error: A: x 1", []Source{ //nolint:dupword // two have the same name
			ts(`import { A as Other } from "./other";
export class A extends Error { static of() { return new A("x") } constructor(m: string) { super(m); this.name = new.target.name } }
class B { static one = 1; static self = () => B } /* é */ const D = class C { static self = () => C };
class Own { static name = "own"; static self = () => Own }
class X extends B {} class Größe { static self = () => Größe }
export const requestHandler = () => [A.name, Other.name, B.name, D.name, Own.name, X.name, Größe.name, "Error: " + A.of(), B.self().one].join(" ")`),
			source("other", `export class A { x = 1 }`),
		}},
		"names of functions": {
			"f arrow inner method  default f:f default A,f,arrow,inner",
			[]Source{
				ts(
					`import { names } from "./other"; import def from "./default"; import Klass from "./class"; import cjs from "./common";
function f() {} const arrow = async () => { const inner = (arrow) => f; return inner }; const o = { method: () => 1 };
export const requestHandler = async () => [f.name, arrow.name, (await arrow()).name, o.method.name, (() => 1).name, def.name, names(), Klass.name, cjs].join(" ")`,
				),
				source(
					"other",
					`function f() {} export const names = () => { const g = function f() { return f.name }; return f.name + ":" + g() }`,
				),
				source("default", `export default () => {}`),
				source("class", `export default class {}`),
				source(
					"common",
					`class A { static self = () => A } function f() { return function inner() {} } const arrow = (x = function f() {}) => x; module.exports = [A.name, f.name, arrow.name, f().name].join()`,
				),
			},
		},
		"names kept before": {
			"f,g,A f,g,A,h",
			[]Source{ // by a bundler
				ts(
					`import { names } from "./bundle"; function f() {} const g = () => {}; class A {}; export const requestHandler = () => [f.name, g.name, A.name] + " " + names`,
				),
				source("bundle", `var __defProp = Object.defineProperty;
var __name = (target, value) => __defProp(target, "name", { value, configurable: true });
function f2() {}
__name(f2, "f");
var g = /* @__PURE__ */ __name(() => {}, "g"), A = class { static { __name(this, "A"); } }, h2 = /* @__PURE__ */ __name(() => {}, "h");
export const names = [f2.name, g.name, A.name, h2.name].join();`),
			},
		},
		"a function called __name": {
			"a2",
			[]Source{
				ts(
					`const __name = (x, y) => x + y.length; let a = __name("a", "ab"); __name(a, "a"); export const requestHandler = () => a`,
				),
			},
		},
		"no JSX": {
			"1</a",
			[]Source{ts(`const id = <T>(x: T) => x; export const requestHandler = () => <any>id<number>(1) + "</a"`)},
		},
		"await": {
			"7 ready 1",
			[]Source{
				ts(
					`import { n } from "./other"; const list = await Promise.all([1, Promise.resolve(n)]); let s = ""; for await (const x of [Promise.resolve("ready")]) s += x; export const requestHandler = () => [n, s, list[0]].join(" ")`,
				),
				source("other", `export const n = await (async () => { await null; return 7 })()`),
			},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := call(t, newTestEngine(), unhurried, tt.sources...); got.value != tt.want || got.err != nil {
				t.Errorf("got %q, %v, want %q", got.value, got.err, tt.want)
			}
		})
	}
}

func TestModuleErrors(t *testing.T) {
	const awaits = "top-level await cannot wait"
	for name, tt := range map[string]struct {
		code, want string
		kind       Kind
	}{
		"await of a timer": {
			`await new Promise(r => setTimeout(r, 1)); export const requestHandler = () => 1`, awaits, NeverSettles,
		},
		"await of Go": {
			`import { never } from "dgate/test"; await never(); export const requestHandler = () => 1`,
			awaits,
			NeverSettles,
		},
		"await of nothing": {
			`await new Promise(() => {}); export const requestHandler = () => 1`, awaits, NeverSettles,
		},
		"await that fails": {
			"let a\nawait Promise.reject(new TypeError('x')); export const requestHandler = () => 1",
			"main.ts:2:22: TypeError: x",
			Reject,
		},
		"await, then a loop": {`await null; for (;;);`, "main.ts:1:13: exceeded the CPU limit of", CPU},
		"JSX, no runtime": {
			`export const requestHandler = () => <p>a</p>`,
			`main.ts:1:37: module "react" not found; it is the JSX`,
			Import,
		},
		"JSX, wrong": {
			"/** @jsx h */\nexport const requestHandler = () => <p>a</b>",
			`main.ts:2:43: Unexpected closing "b" tag does not match opening "p" tag`,
			Syntax,
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newTestEngine()
			_, err := e.Compile(t.Context(), []Source{ts(tt.code)}, Limits{})
			if err == nil {
				t.Fatalf("Compile succeeded, want an error containing %q", tt.want)
			}
			if got := len(e.watchdog.slots); got != 0 {
				t.Errorf("the watchdog still has %d VMs, want none", got)
			}

			if !strings.Contains(err.Error(), tt.want) {
				t.Errorf("Compile = %v, want an error containing %q", err, tt.want)
			}
			if KindOf(err) != tt.kind {
				t.Errorf("Compile = %v, of kind %v, want kind %v", err, KindOf(err), tt.kind)
			}
		})
	}
}
