package js

import "testing"

func TestUnusedMembersOfNamespaces(t *testing.T) {
	const text = "\nvar x = {};\n__export(x, {\n  a: () => a\n});\n__name(a, \"a\");\n"
	files := map[string]string{
		"node_modules/p/package.json": "{}",
		"node_modules/p/index.js":     `export * as z from "./z"`,
		"node_modules/p/z.js": `export * as locales from "./all"; export function one() { return 1 } export function self() { return this.two } export const two = 2
export function get(k) { switch (k) { default: if (k) { return (() => this[k])() } } }
export function pick() { Object({ f() {} }); const { two } = this; return two }
export const alias = get, arrow = () => 3
export function inner() { return { get n() { return Object.keys(this) } }.n }`,
		"node_modules/p/all.js": `export { default as de } from "./de"`,
		"node_modules/p/de.js":  `export default function () { return /de/ }`,
	}

	for _, tt := range []struct {
		code, want string
		locales    bool
	}{
		{"z.one() + z.one.name", "1one", false},
		{"z.arrow() + z.inner()", "3n", false},
		{"z.self()", "2", true},
		{"z.get('two')", "2", true},
		{"z.get`two`", "2", true},
		{"z.pick?.()", "2", true},
		{"z.alias('two')", "2", true},
		{"z.one() + String.raw`" + text + "`", "1" + text, false},
		{"`${z.locales.de()}` + z.locales.de.name", "/de/default", true},
		{"Object.keys(z).length", "9", true},
		{"Object.keys({ ...z }).length", "9", true},
		{"z[String('one')]()", "1", true},
		{"z?.one()", "1", true},
		{"z.hasOwnProperty('one')", "true", true},
	} {
		e, src := newTestEngine(), bundled(
			t, "import { z } from 'p'; export const requestHandler = () => String("+tt.code+")", files,
		)
		if res := call(t, e, unhurried, src); res.err != nil || res.value != tt.want {
			t.Errorf("%s: got %q, %v", tt.code, res.value, res.err)
		}
		if got := mustCompile(t, e, unhurried, src).UsesRegex; got != tt.locales {
			t.Errorf("%s: has the locales: %t", tt.code, got)
		}
	}
}

// esbuild renames its helpers and their variables if a package uses the same names.
func TestPruningDespiteRenamedHelpers(t *testing.T) {
	for _, name := range []string{"target", "all", "name", "value", "__export", "__name", "__defProp"} {
		uses := map[string]string{
			"variable": "const " + name + " = Math.random(); globalThis.seen = " + name,
			"global":   "globalThis.seen = typeof " + name,
		}

		for kind, use := range uses {
			t.Run(kind+" "+name, func(t *testing.T) {
				const code = "import { z } from 'p'; export const requestHandler = () => z.one() + z.two()"
				src := bundled(t, code, map[string]string{
					"node_modules/p/package.json": "{}",
					"node_modules/p/index.js":     `export * as z from "./z"; ` + use,
					"node_modules/p/z.js": `export function one() { return "1" }
						export const two = () => "2"
						export function unused() { return /unused/ }`,
				})

				e := newTestEngine()
				if res := call(t, e, unhurried, src); res.err != nil || res.value != "12" {
					t.Errorf("got %q, %v, want 12", res.value, res.err)
				}
				if mustCompile(t, e, unhurried, src).UsesRegex {
					t.Error("the program has the unused function, want it removed")
				}
			})
		}
	}
}
