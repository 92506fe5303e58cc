package packages

import (
	"os"
	"path/filepath"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Functions and classes of packages keep their names, though others have the same.
func TestBundledFunctionsKeepTheirNames(t *testing.T) {
	dir := t.TempDir()
	for name, code := range map[string]string{
		"node_modules/module/package.json": `{"name": "module", "type": "module", "sideEffects": false}`,
		"node_modules/module/index.js":     `export class A { static self = () => A } export function f() { return function inner() {} } export const arrow = () => {};`,
		"node_modules/common/package.json": `{"name": "common"}`,
		"node_modules/common/index.js":     `class A { static self = () => A } function f() { return function inner() {} } exports.A = A; exports.f = f; exports.arrow = () => {};`,
		"node_modules/small/package.json":  `{"name": "small"}`,
		"node_modules/small/index.js":      `(()=>{class a{static b=()=>a}function f(){return f}var A=()=>{};exports.A=a;exports.f=f;exports.arrow=A})()`,
		"main.ts": `import * as m from "module"; import * as c from "common"; import * as s from "small";
class A { static self = () => A } function f() { const inner = () => {}; return inner } const arrow = () => {}, { f: inner } = c;
export const test = () => [[{ A, f, arrow }, m, c, s].map(({ A, f, arrow }) => [A.name, f.name, arrow.name, f().name].join(" ")),
	["A f arrow inner", "A f arrow inner", "A f  inner", "a f A f"]];`,
	} {
		file := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(code), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	got, err := run(t, js.NewEngine(js.Options{Hooks: []string{"test"}}), filepath.Join(dir, "main.ts"))
	if diff := gocmp.Diff(got[1], got[0]); err != nil || diff != "" {
		t.Errorf("%v, names (-want +got):\n%s", err, diff)
	}
}
