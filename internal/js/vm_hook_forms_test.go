package js

import (
	"context"
	"errors"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/dop251/goja"
	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
)

// TestHookForms goes through the ways in which a module may offer a hook.
func TestHookForms(t *testing.T) {
	tests := map[string]string{
		"export const":             `export const requestHandler = () => "ok"`,
		"export function":          `export function requestHandler() { return "ok" }`,
		"export async function":    `export async function requestHandler() { return "ok" }`,
		"export let, set later":    `export let requestHandler; requestHandler = () => "ok"`,
		"export as":                `const h = () => "ok"; export { h as requestHandler }`,
		"export default object":    `export default { requestHandler: () => "ok" }`,
		"export default method":    `export default { requestHandler() { return "ok" } }`,
		"export default function":  `export default function requestHandler() { return "ok" }`,
		"export default async":     `export default async function requestHandler() { return "ok" }`,
		"default of a variable":    `function requestHandler() { return "ok" } export default requestHandler`,
		"exports.f":                `exports.requestHandler = () => "ok"`,
		"module.exports.f":         `module.exports.requestHandler = () => "ok"`,
		"module.exports object":    `module.exports = { requestHandler: () => "ok" }`,
		"module.exports function":  `module.exports = function requestHandler() { return "ok" }`,
		"exports object":           `exports = { requestHandler: () => "ok" }`,
		"es module as CommonJS":    `Object.defineProperty(exports, "__esModule", { value: true }); exports.requestHandler = void 0; const requestHandler = () => "ok"; exports.requestHandler = requestHandler`,
		"plain function":           `function requestHandler() { return "ok" }`,
		"plain async function":     `async function requestHandler() { return "ok" }`,
		"plain const":              `const requestHandler = () => "ok"`,
		"plain let":                `let requestHandler = function () { return "ok" }`,
		"plain var":                `var requestHandler = () => "ok"`,
		"globalThis":               `globalThis.requestHandler = () => "ok"`,
		"this of a script":         `this.requestHandler = () => "ok"`,
		"plain, beside an import":  `import { answer } from "dgate/test"; function requestHandler() { return answer && "ok" }`,
		"plain, beside an export":  `export const other = 1; function requestHandler() { return "ok" }`,
		"ends with a comment":      `const requestHandler = () => "ok" // done`,
		"ends without a semicolon": "const requestHandler = () => \"ok\"",
		"default with this":        `export default { answer: "ok", requestHandler() { return this.answer } }`,
		"class with a field":       `class A { answer = "ok"; requestHandler() { return this.answer } } export default new A()`,
		"a member for it":          `export default { answer: "ok", fetch() { return this.answer } }`,
		"the member of a class":    `class A { answer = "ok"; fetch() { return this.answer } } export default new A()`,
		"the member in CommonJS":   `module.exports = { fetch() { return "ok" } }`,
		"the hook, not the member": `export default { fetch: () => "no", requestHandler: () => "ok" }`,
		"plain, not the member":    `function requestHandler() { return "ok" } export default { fetch: () => "no" }`,
		"class method":             `class A { requestHandler() { return "ok" } } export default new A()`,
		"not the null one":         `export const requestHandler = null; export default { requestHandler: () => "ok" }`,
		"generator":                `export function* requestHandler() { }`,
	}

	for name, code := range tests {
		for _, lang := range []compiler.Lang{TypeScript, JavaScript} {
			t.Run(name+" in "+lang.String(), func(t *testing.T) {
				res := call(t, newTestEngine(), unhurried, Source{Name: "main", Lang: lang, Code: []byte(code)})
				if res.err != nil {
					t.Fatal(res.err)
				}
				want := "ok"
				if name == "generator" {
					want = "[object Generator]"
				}
				if res.value != want {
					t.Errorf("got %q, want %q", res.value, want)
				}
			})
		}
	}
}

func TestHookMask(t *testing.T) {
	tests := map[string]struct {
		code string
		want []bool
	}{
		"none":  {`const a = 1`, []bool{false, false, false}},
		"empty": {``, []bool{false, false, false}},
		"two": {
			`export const requestModifier = () => {}; function fetchUpstream() {}`, []bool{false, true, true},
		},
		"alias":               {`export function fetchUpstreamUrl() {}`, []bool{false, false, true}},
		"null is absent":      {`export const requestHandler = null`, []bool{false, false, false}},
		"undefined is absent": {`export let requestHandler`, []bool{false, false, false}},
		"name in a comment":   {`// requestHandler`, []bool{false, false, false}},
		"a member":            {`export default { fetch() {} }`, []bool{true, false, false}},
		"a member, exported":  {`export function fetch() {}`, []bool{false, false, false}},
		"a member, declared":  {`function fetch() {}`, []bool{false, false, false}},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			p := mustCompile(t, newTestEngine(), Limits{}, ts(tt.code))
			got := []bool{p.HasHook(0), p.HasHook(1), p.HasHook(2)}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("hooks (-want +got):\n%s", diff)
			}
		})
	}
}

// failure is the part of an Error that tests compare.
type failure struct{ Kind, File, Message string }

func failures(err error) []failure {
	var list []failure
	for _, e := range Errors(err) {
		pos := e.File
		if e.Line > 0 {
			pos = strings.TrimSuffix((&Error{File: e.File, Line: e.Line, Column: e.Column}).Error(), ": ")
		}
		list = append(list, failure{e.Kind.String(), pos, e.Message})
	}
	return list
}

func TestCheck(t *testing.T) {
	tests := map[string]struct {
		code string
		want []failure
	}{
		"ok": {`export const requestHandler = () => "a"`, nil},
		"other modules": {
			`import { a } from "./lib"; import b from "x/y"; const c = require("z"); a(); new b.C(); for (const d of c) d(); class E extends a {}; export const requestHandler = a; ` + "`${a}`",
			nil,
		},
		"stub breaks top level": {`import { a } from "./lib"; JSON.parse(a())`, nil},
		"stub loops":            {`import { a } from "./lib"; let n = a; while (n) n = n.next`, nil},
		"dynamic import":        {`export const requestHandler = async () => (await import("./lib")).a`, nil},
		"syntax":                {"let a = 1\nlet b = ;\n", []failure{{"syntax", "main.ts:2:9", `Unexpected ";"`}}},
		"two mistakes": {
			"import 'dgate/nope'\nimport { x } from 'dgate/test'\nx()\n",
			[]failure{{"import", "main.ts:1:8", `module "dgate/nope" not found; built in: dgate/test`}},
		},
		"missing export": {
			"import { x } from 'dgate/test'\nx()\n",
			[]failure{{"import", "main.ts:1:10", `No matching export in "dgate/test" for import "x"`}},
		},
		"unterminated": {
			"function f() {\n  if (a) {", []failure{{"syntax", "main.ts:2:11", `Unexpected end of file`}},
		},
		"not a function": {
			`export const requestHandler = 5`,
			[]failure{{"not_function", "main.ts:1:14", "requestHandler must be a function"}},
		},
		"plain not a function": {
			`const requestModifier = {}`,
			[]failure{{"not_function", "main.ts:1:7", "requestModifier must be a function"}},
		},
		"exported, no function": {
			"// requestHandler\nconst requestHandler = 5\n\nexport {\n  a as b,\n  requestHandler\n}; const a = 1",
			[]failure{{"not_function", "main.ts:6:3", "requestHandler must be a function"}},
		},
		"CommonJS, no function": {
			"const é = 1; exports.requestHandler = 5",
			[]failure{{"not_function", "main.ts:1:22", "requestHandler must be a function"}},
		},
		"default, no function": {
			"\nexport default {\n  requestHandler: 5 }",
			[]failure{{"not_function", "main.ts:3:3", "requestHandler must be a function"}},
		},
		"member, no function": {
			"export default { fetch: 5 }", []failure{{"not_function", "main.ts:1:18", "fetch must be a function"}},
		},
		"computed, no function": {
			`exports["request" + "Handler"] = 5`,
			[]failure{{"not_function", "main.ts", "requestHandler must be a function"}},
		},
		"throws":         {"\n  throw new Error('no')", []failure{{"throw", "main.ts:2:9", "Error: no"}}},
		"rejected await": {"await Promise.reject(1)", []failure{{"reject", "", "1"}}},
		"endless":        {"for (;;);", []failure{{"cpu", "main.ts:1:1", "exceeded the CPU limit of 1s"}}},
		"property escape": {
			"export const requestHandler = () => /\\p{Greek}/u",
			[]failure{
				{"syntax", "main.ts:1:37", `regular expression: \p{Greek} is not supported; write \p{Script=Greek}`},
			},
		},
		"bad regular expression": {
			"let a\nexport const requestHandler = () => /(?<a/",
			[]failure{{"syntax", "main.ts:2:37", "regular expression: unrecognized grouping construct: (?<a"}},
		},
		"no code of strings": {
			"eval('1')",
			[]failure{
				{
					"throw",
					"main.ts:1:1",
					"TypeError: code generation from strings is not allowed: compile templates and schemas beforehand",
				},
			},
		},
		"no function of strings": {
			"new Function('return 1')",
			[]failure{
				{
					"throw",
					"main.ts:1:1",
					"TypeError: code generation from strings is not allowed: compile templates and schemas beforehand",
				},
			},
		},
		"nor of an instance": {
			"(async () => {}).constructor('return 1')",
			[]failure{
				{
					"throw",
					"main.ts:1:18",
					"TypeError: code generation from strings is not allowed: compile templates and schemas beforehand",
				},
			},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := newTestEngine().Check(t.Context(), ts(tt.code), Limits{CPU: 50e6})
			if diff := cmp.Diff(tt.want, failures(err)); diff != "" {
				t.Errorf("errors (-want +got):\n%s", diff)
			}
		})
	}
}

func TestImports(t *testing.T) {
	lib := Source{
		Name: "lib", Code: []byte(`export const name = "lib"; export default function () { return "default" }`),
	}
	tests := map[string]struct {
		sources []Source
		want    string
	}{
		"name": {
			[]Source{ts(`import { name } from "lib"; export const requestHandler = () => name`), lib}, "lib",
		},
		"./name": {
			[]Source{ts(`import { name } from "./lib"; export const requestHandler = () => name`), lib}, "lib",
		},
		"./name.ts": {
			[]Source{ts(`import { name } from "./lib.ts"; export const requestHandler = () => name`), lib}, "lib",
		},
		"./name.js": {
			[]Source{ts(`import { name } from "./lib.js"; export const requestHandler = () => name`), lib}, "lib",
		},
		"default": {
			[]Source{ts(`import f from "./lib"; export const requestHandler = () => f()`), lib}, "default",
		},
		"star": {
			[]Source{ts(`import * as l from "./lib"; export const requestHandler = () => l.name + l.default()`), lib},
			"libdefault",
		},
		"require": {
			[]Source{ts(`const l = require("./lib"); exports.requestHandler = () => l.name`), lib}, "lib",
		},
		"dynamic": {
			[]Source{ts(`export const requestHandler = async () => (await import("./lib")).name`), lib}, "lib",
		},
		"slashes": {
			[]Source{
				ts(`import { a } from "dir/lib"; export const requestHandler = () => a`),
				{Name: "dir/lib", Code: []byte(`import { b } from "./b"; export const a = b`)},
				{Name: "dir/b", Code: []byte(`export const b = "b"`)},
			},
			"b",
		},
		"name with .ts": {
			[]Source{
				ts(`import { a } from "./z"; import { a as b } from "z.ts"; export const requestHandler = () => a + b`),
				{Name: "z.ts", Code: []byte(`export const a = "a"`)},
			},
			"aa",
		},
		"cycle": {
			[]Source{
				ts(`import { b } from "./b"; export const a = () => "a"; export const requestHandler = () => b()`),
				{Name: "b", Code: []byte(`import { a } from "./main"; export const b = () => a() + "b"`)},
			},
			"ab",
		},
		"re-export": {
			[]Source{
				ts(`export { handler as requestHandler } from "./h"`),
				{Name: "h", Code: []byte(`export const handler = () => "h"`)},
			},
			"h",
		},
		"export star": {
			[]Source{ts(`export * from "./h"`), {Name: "h", Code: []byte(`export const requestHandler = () => "h"`)}},
			"h",
		},
		"CommonJS lib": {
			[]Source{
				ts(`import { a } from "./c"; export const requestHandler = () => a`),
				{Name: "c", Lang: JavaScript, Code: []byte(`exports.a = "c"`)},
			},
			"c",
		},
		"type only": {
			[]Source{
				ts(`import { T } from "./t"; export const requestHandler = (): T => "t"`),
				{Name: "t", Code: []byte(`export type T = string`)},
			},
			"t",
		},
		"side's own hook": {
			[]Source{
				ts(`import "./s"; function requestHandler() { return "main" }`),
				{
					Name: "s",
					Code: []byte(`function requestHandler() { return "side" }; export function requestModifier() {}`),
				},
			},
			"main",
		},
		"user over host": {
			[]Source{
				ts(`import { answer } from "dgate/test"; export const requestHandler = () => answer`),
				{Name: "dgate/test", Code: []byte(`export const answer = 1`)},
			},
			"42",
		},
		"module state": {
			[]Source{
				ts(
					`import { next } from "./n"; import { next as n2 } from "n"; export const requestHandler = () => "" + next() + n2()`,
				),
				{Name: "n", Code: []byte(`let n = 0; export const next = () => ++n`)},
			},
			"12",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			res := call(t, newTestEngine(), unhurried, tt.sources...)
			if res.err != nil {
				t.Fatal(res.err)
			}
			if res.value != tt.want {
				t.Errorf("got %q, want %q", res.value, tt.want)
			}
		})
	}
}

func TestImportErrors(t *testing.T) {
	lib := Source{Name: "lib", Code: []byte("export const a = 1\n")}
	tests := map[string]struct {
		sources []Source
		want    []failure
	}{
		"unknown": {
			[]Source{ts("\nimport 'nope'\n"), lib},
			[]failure{
				{
					"import",
					"main.ts:2:8",
					`module "nope" not found; modules: lib; built in: dgate/test; other imports must be listed in the module's imports, or be npm packages installed next to the file`,
				},
			},
		},
		"unknown of ours": {
			[]Source{ts("import 'dgate/x'"), lib},
			[]failure{{"import", "main.ts:1:8", `module "dgate/x" not found; built in: dgate/test`}},
		},
		"unknown in lib": {
			[]Source{
				ts("import './lib2'"), {Name: "lib2", Lang: JavaScript, Code: []byte("import fs from 'fs'\nfs()")},
			},
			[]failure{
				{
					"import",
					"lib2.js:1:16",
					`module "fs" not found; modules: lib2; built in: dgate/test; other imports must be listed in the module's imports, or be npm packages installed next to the file`,
				},
			},
		},
		"file beside": {
			[]Source{ts("import './util.ts'"), lib},
			[]failure{
				{
					"import",
					"main.ts:1:8",
					`module "./util.ts" not found: list its file as a module named util, and add util to the imports of the module`,
				},
			},
		},
		"parent": {
			[]Source{ts("import '../lib'"), lib},
			[]failure{
				{
					"import",
					"main.ts:1:8",
					`module "../lib" not found; modules: lib; built in: dgate/test; other imports must be listed in the module's imports, or be npm packages installed next to the file`,
				},
			},
		},
		"absolute": {
			[]Source{ts("import '/lib'"), lib},
			[]failure{
				{
					"import",
					"main.ts:1:8",
					`module "/lib" not found; modules: lib; built in: dgate/test; other imports must be listed in the module's imports, or be npm packages installed next to the file`,
				},
			},
		},
		"missing in module": {
			[]Source{ts("import { b } from './lib'\nb()"), lib},
			[]failure{{"import", "main.ts:1:10", `No matching export in "lib" for import "b"`}},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := newTestEngine().Compile(t.Context(), tt.sources, Limits{})
			if diff := cmp.Diff(tt.want, failures(err)); diff != "" {
				t.Errorf("errors (-want +got):\n%s", diff)
			}
		})
	}
}

func TestCompileCache(t *testing.T) {
	e := newTestEngine()
	a := mustCompile(t, e, Limits{}, ts(`export const requestHandler = () => 1`))
	b := mustCompile(t, e, Limits{}, ts(`export const requestHandler = () => 1`))
	c := mustCompile(t, e, Limits{}, ts(`export const requestHandler = () => 2`))
	if a != b {
		t.Error("the same source was compiled twice")
	}
	if a == c {
		t.Error("other source, same program")
	}

	numbered := func(i int) *Program { return mustCompile(t, e, Limits{}, ts("export default "+strconv.Itoa(i))) }
	var newest []*Program
	for i := range maxPrograms {
		newest = append(newest, numbered(i))
	}

	for i, p := range newest {
		if numbered(i) != p {
			t.Fatalf("program %d was evicted before older ones", i)
		}
	}
}

func TestModuleIsCompiledOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, src := newTestEngine(), ts(`export const requestHandler = () => 1`)
		warningsOf(e, src)
		warningsOf(e, src)
		used := mustCompile(t, e, unhurried, src)
		mustCompile(t, e, Limits{CPU: time.Hour + 1}, src, Source{Name: "other", Code: []byte("1")})
		if n := e.scripts.next.Load(); n != 1 {
			t.Errorf("compiled %d times", n)
		}

		replaced := weak.Make(mustCompile(t, e, unhurried, ts(`export const requestHandler = () => 2`)).Script)
		time.Sleep(2 * keepUnused)
		runtime.GC()
		runtime.GC()
		if replaced.Value() != nil {
			t.Error("a program that nothing uses is still in memory")
		}
		if mustCompile(t, e, unhurried, src) != used {
			t.Error("a program in use was compiled again")
		}
	})
}

// Of three callers that share a compilation, the one that runs it and one that waits cancel.
func TestCompileSurvivesCancellationOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, cancelFirst := context.WithCancel(t.Context())
		second, cancelSecond := context.WithCancel(t.Context())
		e := NewEngine(Options{Globals: []Global{{"fail", func(vm *VM) goja.Value {
			isFirst := first.Err() == nil
			<-first.Done()
			return vm.Runtime().ToValue(isFirst)
		}}}})

		start := func(ctx context.Context) chan error {
			done := make(chan error, 1)
			go func() {
				_, err := e.Compile(ctx, []Source{ts("if (fail) throw 1")}, unhurried)
				done <- err
			}()
			synctest.Wait()
			return done
		}

		running, waiting, patient := start(first), start(second), start(t.Context())
		cancelSecond()
		if err := <-waiting; KindOf(err) != Cancelled {
			t.Errorf("waiting caller: %v", err)
		}

		cancelFirst()
		if <-running == nil {
			t.Error("the first compilation succeeded")
		}
		if err := <-patient; err != nil {
			t.Errorf("remaining caller: %v", err)
		}

		time.Sleep(time.Minute) // the watchdog ends
	})
}

func TestErrorIsJoined(t *testing.T) {
	_, err := newTestEngine().Check(t.Context(), ts("let a = ;"), Limits{})
	var e *Error
	if !errors.As(err, &e) || KindOf(err) != Syntax {
		t.Errorf("got %v", err)
	}
}

// A timer of the top level never runs, which the author is told.
func TestCheckWarnsOfTimers(t *testing.T) {
	for code, want := range map[string]bool{
		"setInterval(() => {}, 10)": true, "clearInterval(setInterval(() => {}, 10))": false,
	} {
		warning, err := newTestEngine().Check(t.Context(), ts(code), unhurried)
		if err != nil || (warning != nil) != want {
			t.Errorf("%s: got %q, %v", code, warning, err)
		}
	}
}
