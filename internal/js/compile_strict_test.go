package js

import "testing"

// ES modules are strict, and others only where they say so, in whatever way they import each other.
func TestStrictMode(t *testing.T) {
	const strictness = `(function () { return this === undefined ? "strict" : "sloppy" })()`
	script := func(name, code string) Source { return Source{Name: name, Lang: JavaScript, Code: []byte(code)} }
	tests := map[string]struct {
		want    string
		sources []Source
	}{
		"ES module":    {"strict", []Source{ts("export const requestHandler = () => " + strictness)}},
		"plain script": {"sloppy", []Source{ts("function requestHandler() { return " + strictness + " }")}},
		"with the directive": {
			"strict", []Source{ts(`"use strict"; function requestHandler() { return ` + strictness + " }")},
		},
		"CommonJS": {"sloppy", []Source{ts("exports.requestHandler = () => " + strictness)}},
		"async generator": {
			"sloppy",
			[]Source{
				ts(
					"async function* g() { return " + strictness +
						" }; exports.requestHandler = async () => (await g().next()).value",
				),
			},
		},
		"CommonJS, with digits in names": {"sloppy,strict", []Source{
			ts(`import { modes } from "./a1"; export const requestHandler = () => modes.join()`),
			script("a1", `exports.modes = [`+strictness+`, require("./b2")]`),
			script("b2", `"use strict"; module.exports = `+strictness),
		}},
		"forgotten let": {"ReferenceError", []Source{ts(`export function requestHandler() {
			try { user = "ada" } catch (e) { return e.name }
		}`)}},
		"all at once": {"strict,sloppy,strict,strict,sloppy,7", []Source{
			ts(`import sloppy from "./sloppy"
				import { strict } from "./strict"
				export const requestHandler = () => [` + strictness +
				`, sloppy.mode, strict, sloppy.module.mode(), sloppy.other, sloppy.module.next()].join()`),
			script(
				"sloppy",
				`const module_ = require("./module"); module_.next(); exports.mode = `+strictness+
					`; exports.module = module_; exports.other = require("./other")`,
			),
			script("strict", `"use strict"; exports.strict = `+strictness),
			script(
				"module",
				`let n = 5; export function next({ by = 1 } = {}) { return n += by } export const mode = () => `+
					strictness,
			),
			script("other", `module.exports = `+strictness),
		}},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			res := call(t, newTestEngine(), unhurried, tt.sources...)
			if res.value != tt.want {
				t.Errorf("got %q, %v, want %q", res.value, res.err, tt.want)
			}
		})
	}
}

// What is moved keeps its position.
func TestStrictModeKeepsPositions(t *testing.T) {
	res := call(t, newTestEngine(), unhurried,
		ts("import { fail } from './a'\nexport const requestHandler = () => fail()"),
		Source{Name: "a", Code: []byte("exports.fail = () => {\n  missing.x }")})
	if res.err == nil || res.err.Error() != "a.ts:2:3: requestHandler: ReferenceError: missing is not defined" {
		t.Errorf("got %v", res.err)
	}
}
