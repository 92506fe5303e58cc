package js

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dop251/goja"
	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
	"github.com/dgate-io/caddy-dgate/internal/js/npm"
)

func warningsOf(e *Engine, src Source) []string {
	warnings, _ := e.Check(context.Background(), src, unhurried)
	return warnings.Messages()
}

// missingIn returns the warnings about a source without their advice.
func missingIn(e *Engine, src Source) string {
	warnings := warningsOf(e, src)
	for i, w := range warnings {
		warnings[i], _, _ = strings.Cut(w, " is not defined; ")
	}
	return strings.Join(warnings, ", ")
}

func TestMissingGlobals(t *testing.T) {
	for code, want := range map[string]string{
		"export default {\n  fetch: () => caches.default.match(caches) }": "main.ts:2:16: caches",
		"export const helper = () => new WebSocketPair()":                 "main.ts:1:33: WebSocketPair",
		"declare const caches: any;\nexport default () => ({ caches })":   "main.ts:2:25: caches",
		"function f(caches) { return caches }\nf(caches)":                 "main.ts:2:3: caches",
		"exports.f = () => [one, two]":                                    "main.ts:1:20: one, main.ts:1:25: two",
		"if (typeof window === 'object') { document }\nlocation.href":     "main.ts:2:1: location",
		"if (typeof JSON === 'object')\ncaches.open()":                    "main.ts:2:1: caches",
		"/** @jsx String */ export default () =>\n<b>{nope}</b>":          "main.ts:2:5: nope",
		"const { a =\nnope } = JSON":                                      "main.ts:2:1: nope",

		"import { caches } from 'other'; caches.open(); require('more')":                                       "",
		"let a: XMLHttpRequest = JSON.caches; a = { caches: 1 }; class A { caches = 1; window() {} }":          "",
		"export function f([a, b = 1, ...c], { d, e: g, ...h }, ...i) { return [a, b, c, d, g, h, i] }":        "",
		"for (const a of []) a(); for (var b in {}) b(); try { JSON.x() } catch ({ c }) { c() }":               "",
		"export default [function f() { f(arguments) }, class C { m() { C } }, (x) => x]; l: for (;;) break l": "",
		"const has = typeof caches !== 'undefined'; export const f = () => has && caches.open()":               "",
		"export const f = () => typeof window === 'undefined' ? 0 : document.title":                            "",
		"export const f = () => typeof window !== 'undefined' && document.title":                               "",
		"export function f() { if (typeof window === 'undefined') return; document.write() }":                  "",
		"if ('caches' in globalThis) caches.open(); if (self.Deno) Deno.exit()":                                "",
		"globalThis.a = 1; Object.assign(globalThis, { b: 1 }); Object.defineProperty(self, 'c', {}); a(b, c)": "",
		"export async function* f(d) { using x = d; @d class A {}; for await (const y of d) yield* y ** 2n }":  "",
		"await import.meta.url; console.log(undefined, NaN, process.env, new Map(), setTimeout)":               "",
		"caches = ;": "",
	} {
		if got := missingIn(newTestEngine(), ts(code)); got != want {
			t.Errorf("%s\ngot %q, want %q", code, got, want)
		}
	}
}

func TestMissingGlobalsFollowRegistry(t *testing.T) {
	src := ts("new XMLHttpRequest()")
	want := []string{"main.ts:1:5: XMLHttpRequest is not defined; use fetch"}
	if diff := cmp.Diff(want, warningsOf(NewEngine(Options{}), src)); diff != "" {
		t.Errorf("warnings about an unregistered global (-want +got):\n%s", diff)
	}

	with := NewEngine(Options{Globals: []Global{{"XMLHttpRequest", func(*VM) goja.Value { return goja.Null() }}}})
	if got := warningsOf(with, src); got != nil {
		t.Errorf("warnings about a registered global = %q, want none", got)
	}
	var many strings.Builder
	for i := range 100 {
		fmt.Fprintf(&many, "name%d();", i)
	}

	if n := len(warningsOf(with, ts(many.String()))); n != compiler.MaxFindings {
		t.Errorf("%d warnings, want %d", n, compiler.MaxFindings)
	}
}

// bundled returns the bundle of main.ts with other files.
func bundled(t *testing.T, code string, files map[string]string) Source {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	bundle, ok, err := npm.File{Path: filepath.Join(dir, "main.ts"), Code: []byte(code)}.Bundle()
	if !ok {
		t.Fatalf("not bundled: %v", err)
	}
	return Source{Name: "main", Lang: JavaScript, Code: bundle}
}

func TestMissingGlobalsInBundle(t *testing.T) {
	src := bundled(
		t, "import { p } from 'p'; import { own } from './lib/my file';\nexport default () => [p, own, added, window]",
		map[string]string{
			"node_modules/p/package.json": "{}",
			"node_modules/p/index.js":     "globalThis.added = 1;\nexports.p = () => [Deno, typeof caches,\nwindow]",
			"lib/my file.ts":              "type A = 1;\nexport const own = () => caches",
		},
	)
	if got, want := missingIn(newTestEngine(), src), "lib/my file.ts:2:26: caches, main.ts:2:38: window"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestUnresolvedImports runs modules whose top level throws if an import has the wrong result.
func TestUnresolvedImports(t *testing.T) {
	const expect = ";\nfunction expect(got, want) { if (got !== want) throw new Error(`got ${got}, want ${want}`) }"
	files := map[string]string{
		"node_modules/p/package.json": "{}",
		"node_modules/p/index.js":     `exports.load = async () => { try { return await import("peer") } catch (e) { return e.code } }`,
		"node_modules/q/package.json": "{}",
		"node_modules/q/index.js": `import process, { env } from "node:process"; import { setTimeout as later } from "timers";
			export const q = [process.env.STAGE, env.STAGE, require("process").env.STAGE, later === setTimeout].join()`,
	}

	for name, tt := range map[string]struct {
		src Source
		err string
	}{
		"import in try": {
			src: ts(
				`for (const i of [1, 2]) { let m; try { await import("no") } catch (e) { m = e.message } expect(m, "Cannot find module 'no'") }` + expect,
			),
		},
		"import and catch": {
			src: ts(`expect(await import("node:fs").catch((e) => e.code), "ERR_MODULE_NOT_FOUND")` + expect),
		},
		"require in try": {
			src: ts(
				`let code; try { require("no") } catch (e) { code = e.code } expect(code, "MODULE_NOT_FOUND")` + expect,
			),
		},
		"existing module": {src: ts(`let n; try { n = (await import("lib")).n } catch {} expect(n, 7)` + expect)},
		"optional peer": {
			src: bundled(t, `import { load } from "p"; expect(await load(), "ERR_MODULE_NOT_FOUND")`+expect, files),
		},
		"required module": {src: bundled(t, `require("p"); expect(require("./lib").n, 7)`+expect, files)},
		"node:process":    {src: bundled(t, `import { q } from "q"; expect(q, "test,test,test,true")`+expect, files)},
		"not caught": {
			src: ts("try { await import('no') } catch {}\nawait import('no')"),
			err: `main.ts:2:14: module "no" not found; modules: lib`,
		},
		"built-in": {src: ts(`try { await import("dgate/no") } catch {}`), err: `module "dgate/no" not found`},
		"data URL": {
			src: ts(`try { await import("data:text/javascript,1") } catch {}`),
			err: `module "data:text/javascript,1" not found`,
		},
		"file": {
			src: ts(`await import("./testdata/jsonsteps.js")`), err: `module "./testdata/jsonsteps.js" not found`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := newTestEngine().Compile(
				t.Context(), []Source{tt.src, {Name: "lib", Code: []byte("export const n = 7")}}, Limits{},
			)
			if (err == nil) != (tt.err == "") {
				t.Fatalf("Compile = %v, want the error %q (none if empty)", err, tt.err)
			}
			if err != nil && !strings.Contains(err.Error(), tt.err) {
				t.Errorf("Compile = %v, want an error containing %q", err, tt.err)
			}
		})
	}
}
