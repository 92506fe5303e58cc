package npm_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// workspace is a monorepo in pnpm's layout. Contents that start with "-> " are symbolic links.
var workspace = map[string]string{
	"tsconfig.base.json": `{"compilerOptions": {"strict": true, "jsx": "react", "jsxFactory": "appFactory"}}`,
	"current":            "-> app",

	"app/package.json":          `{"name": "app", "type": "module", "imports": {"#word": "./lib/word.ts"}}`,
	"app/tsconfig.json":         `{"extends": "../tsconfig.base.json", "compilerOptions": {"baseUrl": ".", "paths": {"@/*": ["./lib/*"]}}}`,
	"app/shout.ts":              `export const word = "sibling word"`,
	"app/lib/word.ts":           `export const word = "app word"`,
	"app/lib/up.ts":             `export { word } from "../shout"`,
	"app/lib/page/index.tsx":    `export const word = <b/>`,
	"app/lib/look.css":          `b { color: red }`,
	"app/node_modules/@shop/ui": "-> ../../../ui",
	"app/node_modules/dep":      "-> ../../node_modules/.pnpm/dep@1/node_modules/dep",
	"loose/page.tsx":            `export const word = <i/>`,
	"ui/package.json":           `{"name": "@shop/ui", "exports": {"./*": "./src/*.tsx"}, "browser": {"native": "./src/word.tsx"}}`,
	"ui/tsconfig.json":          `{"compilerOptions": {"jsx": "react", "jsxFactory": "uiFactory", "paths": {"@/*": ["./src/*"]}}}`,
	"ui/src/word.tsx":           `export const word = "ui word"`,
	"ui/src/alias.tsx":          `export { word } from "@/word"`,
	"ui/src/browser.tsx":        `export { word } from "native"`,
	"ui/src/button.tsx":         `import "./button.css"; import names from "./a.module.css"; export const word = <button class={names.big}/>`,
	"ui/src/button.css":         `button { background: url(missing.png) }`,
	"ui/src/a.module.css":       `.big { color: red }`,
	"ui/src/files.tsx":          `export { readFileSync as word } from "node:fs"`,
	"node_modules/.pnpm/dep@1/node_modules/dep/package.json":       `{"name": "dep"}`,
	"node_modules/.pnpm/dep@1/node_modules/dep/index.js":           `export { word } from "nested"`,
	"node_modules/.pnpm/dep@1/node_modules/nested":                 "-> ../../nested@1/node_modules/nested",
	"node_modules/.pnpm/nested@1/node_modules/nested/package.json": `{"name": "nested"}`,
	"node_modules/.pnpm/nested@1/node_modules/nested/index.js":     `export const word = "nested word"`,
}

func writeWorkspace(t *testing.T) string {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	for name, content := range workspace {
		file := filepath.Join(dir, name)
		target, link := strings.CutPrefix(content, "-> ")
		if !link {
			write(t, file, content)
			continue
		}
		if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(target, file); err != nil {
			t.Skip(err)
		}
	}

	return dir
}

func reexportFrom(path string) string { return `export { word } from "` + path + `";` }

func TestResolve(t *testing.T) {
	t.Parallel()
	dir := writeWorkspace(t)
	tests := map[string]struct {
		file, code string
		noModules  bool
		has        string // "": the file is left as it is
		err        string
	}{
		"paths":                     {code: reexportFrom("@/word"), has: "app word"},
		"baseUrl":                   {code: reexportFrom("lib/word"), has: "app word"},
		"imports":                   {code: reexportFrom("#word"), has: "app word"},
		"index.tsx":                 {code: reexportFrom("./lib/page"), has: `appFactory("b"`},
		"file without tsconfig":     {code: reexportFrom("../loose/page"), has: `appFactory("i"`},
		"pnpm":                      {code: reexportFrom("dep"), has: "nested word"},
		"paths of a linked package": {code: reexportFrom("@shop/ui/alias"), has: "ui word"},
		"JSX of a linked package":   {code: reexportFrom("@shop/ui/button"), has: `uiFactory("button"`},
		"browser field":             {code: reexportFrom("@shop/ui/browser"), has: "ui word"},
		"Node.js in linked package": {code: reexportFrom("@shop/ui/files"), has: "of Node.js is not available here"},
		"module by path":            {code: reexportFrom("./shout")},
		"module despite baseUrl":    {code: reexportFrom("shout")},
		"module from a directory":   {code: reexportFrom("./lib/up"), has: `from "./shout"`},
		"required module": {
			code: `exports.a = [require("dep"), require("./shout")]`, has: ` require("./shout")`,
		},
		"sibling file":       {code: reexportFrom("./shout"), noModules: true, has: "sibling word"},
		"sibling by baseUrl": {code: reexportFrom("shout"), noModules: true, has: "sibling word"},
		"missing sibling":    {code: reexportFrom("./none"), noModules: true},
		"only types":         {code: `import type { T } from "./shout"; export default 1`, noModules: true},
		"JSX in a .ts file": {
			code: `import type { T } from "./shout"; export default <b></b>`, noModules: true,
		},
		"plain scheduled": {code: reexportFrom("dep") + "\nfunction scheduled() {}", has: "  scheduled,\n"},
		"plain hook beside JSX": {
			file: "main.tsx", code: "function requestHandler() { return <b/> }", has: "export {\n  requestHandler\n}",
		},
		"missing file": {code: reexportFrom("./lib/none"), err: `main.ts:1:22: "./lib/none" matches no file`},
		"position in compiled file": {
			file: "main.tsx",
			code: "type A = 1;\n\n\nexport const a = <b/>;\n" + reexportFrom("./lib/none"),
			err:  `main.tsx:5:22: "./lib/none" matches no file`,
		},
		"missing entry of imports": {
			code: reexportFrom("#none"),
			err:  `main.ts:1:22: "#none" cannot be resolved: The package import "#none" is not defined`,
		},
		"missing file of a package":  {code: reexportFrom("dep/none"), err: `main.ts:1:22: "dep/none" matches no file`},
		"style sheet of the project": {code: `import "./lib/look.css"`, err: "look.css: CSS cannot be imported"},
	}

	for name, tt := range tests {
		for _, folder := range []string{"app", "current"} {
			t.Run(name+" in "+folder, func(t *testing.T) {
				t.Parallel()
				file := npm.File{Path: filepath.Join(dir, folder, "main.ts"), Code: []byte(tt.code)}
				if tt.file != "" {
					file.Path = filepath.Join(dir, folder, tt.file)
				}
				if tt.noModules {
					file.IsDGateModule = func(string) bool { return false }
				}

				code, ok, err := file.Bundle()
				if (err == nil) != (tt.err == "") || !strings.Contains(errorText(err), tt.err) {
					t.Fatalf("error %v, want %q", err, tt.err)
				}

				if ok != (tt.has != "") {
					t.Errorf("Bundle reports bundled = %v, want %v; code:\n%s", ok, tt.has != "", code)
				}
				if !strings.Contains(string(code), tt.has) {
					t.Errorf("the bundle lacks %q:\n%s", tt.has, code)
				}
				if strings.Contains(string(code), "color: red") {
					t.Errorf("the bundle contains a style sheet, want it left out:\n%s", code)
				}
			})
		}
	}
}

func TestPositionWithTSConfig(t *testing.T) {
	t.Parallel()
	file := npm.File{
		Path: filepath.Join(writeWorkspace(t), "current", "main.tsx"),
		Code: []byte("type A = 1;\n\n\nexport default <b>{here}</b>;"),
	}

	bundle, _, err := file.Bundle()
	if err != nil {
		t.Fatal(err)
	}
	code, m := sourcemap.SplitInline(bundle)
	before, _, _ := strings.Cut(string(code), "here)")
	name, line, column, _ := m.Find(strings.Count(before, "\n")+1, len(before)-strings.LastIndex(before, "\n"))
	if name != "main.tsx" {
		t.Errorf("the JSX expression maps to the file %q, want main.tsx", name)
	}
	if line != 4 || column != 20 {
		t.Errorf("the JSX expression maps to %d:%d, want 4:20", line, column)
	}
}

func TestWatch(t *testing.T) {
	t.Parallel()
	dir := writeWorkspace(t)
	for path, want := range map[string][]string{
		"@shop/ui/alias": {"ui/src/word.tsx", "ui/tsconfig.json", "ui/package.json", "tsconfig.base.json"},
		"dep":            {"node_modules/.pnpm/nested@1/node_modules/nested/package.json"},
		"../loose/none":  {"loose"},
		"later":          {"node_modules/later/package.json"},
	} {
		var watched sync.Map
		file := npm.File{
			Path:  filepath.Join(dir, "app", "main.ts"),
			Code:  []byte(reexportFrom(path)),
			Watch: func(path string) { watched.Store(path, true) },
		}

		_, _, _ = file.Bundle() // failures must be watched, too
		for _, name := range want {
			if _, ok := watched.Load(filepath.Join(dir, name)); !ok {
				t.Errorf("%s: %s is not watched", path, name)
			}
		}
	}
}
