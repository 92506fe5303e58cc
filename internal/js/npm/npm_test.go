package npm_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// project has some packages, and files of the author's.
var project = map[string]string{
	"node_modules/shout/package.json":   `{"name": "shout", "main": "index.js", "sideEffects": false}`,
	"node_modules/shout/index.js":       "exports.shout = (text) => text.toUpperCase();",
	"node_modules/bcrypt/index.js":      `module.exports = require("node-gyp-build")(__dirname);`,
	"node_modules/bcrypt/package.json":  `{"name": "bcrypt"}`,
	"node_modules/@my/big/package.json": `{"name": "@my/big", "exports": {"node": "./none.js", "workerd": "./worker.js", "worker": "./none.js"}}`,
	"node_modules/@my/big/worker.js":    `export const big = "` + strings.Repeat("x", 5000) + `";`,
	"node_modules/reader/package.json":  `{"name": "reader"}`,
	"node_modules/reader/index.js":      `const fs = require("fs"), { Buffer } = require("node:buffer"); exports.read = (name) => fs.readFileSync(name, Buffer);`,
	"node_modules/express/package.json": `{"name": "express"}`,
	"node_modules/express/index.js":     `require("http").createServer();`,
	"node_modules/half/package.json":    `{"name": "half"}`,
	"node_modules/half/index.js":        "\nexport * from \"other-half\";",
	"src/lib/upper.ts":                  `import { shout } from "shout"; import { last } from "./last"; export const upper = (text: string) => shout(text) + last;`,
	"src/lib/last.ts":                   `export const last = "!";`,
	"src/near.ts":                       `export const near = 1;`,
	"src/lib/old.ts":                    "\nexport const old = \"f\xfcr\";", // Windows-1252
	"src/lib/windows.ts":                "\xff\xfee\x00x\x00p\x00o\x00r\x00t\x00 \x00l\x00e\x00t\x00 \x00w\x00=\x007\x00;\x00",
	"src/lib/data.json":                 "\xff\xfe{\x00\"\x00a\x00\"\x00:\x008\x00}\x00",
}

func TestBundle(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, code := range project {
		write(t, filepath.Join(dir, name), code)
	}

	tests := map[string]struct {
		code    string
		limit   int
		has     []string // what is in the bundle; nil: the file is left as it is
		lacks   string
		problem string
	}{
		"no import": {code: `export const requestHandler = () => {};`},
		"of the engine": {
			code: `import { sleep } from "dgate"; import { inspect } from "node:util"; import fs from "fs";`,
		},
		"other modules":     {code: `import { near } from "./near"; import { x } from "other";`},
		"only in a comment": {code: `// import { shout } from "shout"`},
		"a syntax error":    {code: `import { shout } from "other"; const = 1`},
		"a package": {
			code: `import { shout } from "shout"; import { sleep } from "dgate"; import { near } from "./near"; export const requestHandler = () => shout(sleep, near);`,
			has:  []string{"toUpperCase", `from "dgate"`, `from "./near"`, "export {\n  requestHandler\n}"},
		},
		"required": {
			code: `const { shout } = require("shout"); exports.requestHandler = () => shout("a");`,
			has:  []string{"toUpperCase", "export default"},
		},
		"a hook without export": {
			code: `import { shout } from "shout"; ` + "\n" + `async function requestHandler() { shout("a") }`,
			has:  []string{"export {\n  requestHandler\n}"},
		},
		"a file in a folder": {
			code: `import { upper } from "./lib/upper"; export default upper;`,
			has:  []string{"toUpperCase", `last = "!"`},
		},
		"files in UTF-16": {
			code: `import { w } from "./lib/windows"; import data from "./lib/data.json"; export default [w, data];`,
			has:  []string{"w = 7", "a: 8"},
		},
		"an older encoding": {
			code:    `import { old } from "./lib/old"; export default old;`,
			problem: "main.ts:1:21: old.ts: line 2: this is not valid UTF-8; save the file as UTF-8",
		},
		"for workers": {code: `import { big } from "@my/big"; export default big;`, has: []string{"xxx"}},
		"what is not used": {
			code:  `import { big } from "@my/big"; import { shout } from "shout"; export default big;`,
			has:   []string{"xxx"},
			lacks: "toUpperCase",
		},
		"modules of Node.js": {
			code: `import { read } from "reader"; export default read;`,
			has:  []string{`from "node:buffer"`, "of Node.js is not available here"},
		},
		"one that cannot work": {
			code:    `import express from "express"; export default express;`,
			problem: "node_modules/express/index.js:1:9: the package express cannot run here: it needs the module http of Node.js; use hono",
		},
		"one of machine code": {
			code:    `import { hash } from "bcrypt"; export default hash;`,
			problem: "node_modules/bcrypt/index.js:1:26: the package bcrypt cannot run here: it is not pure JavaScript; use bcryptjs",
		},
		"one that is not there": {
			code:    `export * from "half"`,
			problem: `node_modules/half/index.js:2:15: "other-half", which the package half imports, is not installed`,
		},
		"too large": {
			code:    `import { big } from "@my/big"; import { shout } from "shout"; export default [big, shout];`,
			limit:   4 << 10,
			problem: "is 7 KiB including imported packages, and the limit is 4 KiB; the largest are @my/big (5 KiB), shout (1 KiB)",
		},
		"a syntax error of yours": {
			code:    "import { shout } from \"shout\";\nconst = 1",
			problem: "main.ts:2:7: Expected identifier but found \"=\"",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := npm.File{Path: filepath.Join(dir, "src", "main.ts"), Code: []byte(tt.code), MaxBundleSize: tt.limit}
			code, ok, err := file.Bundle()
			problem := errorText(err)
			if !strings.HasSuffix(problem, tt.problem) {
				t.Fatalf("Bundle's error = %q, want it to end in %q", problem, tt.problem)
			}
			if tt.problem == "" && problem != "" {
				t.Fatalf("Bundle's error = %q, want none", problem)
			}

			if ok != (tt.has != nil) {
				t.Fatalf("Bundle reports bundled = %v, want %v; code:\n%s", ok, tt.has != nil, code)
			}
			if !ok {
				return
			}

			for _, part := range tt.has {
				if !strings.Contains(string(code), part) {
					t.Errorf("the bundle lacks %s:\n%s", part, code)
				}
			}
			if tt.lacks != "" && strings.Contains(string(code), tt.lacks) {
				t.Errorf("the bundle contains %s, want it left out:\n%s", tt.lacks, code)
			}

			file.Code = code
			if _, again, err := file.Bundle(); again || err != nil {
				t.Errorf("the bundle is bundled again, %v", err)
			}
		})
	}
}

// TestJSX compiles what JSX stands for as comments or the tsconfig.json above the file say.
func TestJSX(t *testing.T) {
	t.Parallel()
	const page = `const Page = () => <><p>a</p></>; export const requestHandler = () => Page();`
	tests := map[string]struct {
		file, code, config string
		has                []string // what is in the bundle; nil: the file is left as it is
		problem            string
	}{
		"nothing said":   {code: page},
		"no word of JSX": {code: page, config: `{"compilerOptions": {"strict": true}}`},
		"a package": {
			code:   page,
			config: `{"compilerOptions": {"jsx": "react-jsx", "jsxImportSource": "tiny"}}`,
			has:    []string{"tiny runtime", `"p"`},
		},
		"in another file": {code: page, config: `{"extends": "./base.json"}`, has: []string{"tiny runtime"}},
		"functions": {
			code:   `import { h, Group } from "./h"; ` + page,
			config: `{"compilerOptions": {"jsx": "react", "jsxFactory": "h", "jsxFragmentFactory": "Group"}}`,
			has:    []string{`h(Group, null, `, `from "./h"`},
		},
		"JavaScript": {
			file:   "main.jsx",
			code:   page,
			config: `{"compilerOptions": {"jsxImportSource": "tiny"}}`,
			has:    []string{"tiny runtime"},
		},
		"a package in a comment": {
			code:   "/** @jsxImportSource tiny */ " + page,
			config: `{"compilerOptions": {"jsx": "react"}}`,
			has:    []string{"tiny runtime"},
		},
		"a function in a comment": {
			code: `/** @jsx make */ /** @jsxFrag null */ import { make } from "tiny"; ` + page,
			has:  []string{`make("p", null, "a")`},
		},
		"comments in a second file": {
			file: "main.ts", code: `export { page as default } from "./lib/page"`, has: []string{`make("p", null)`},
		},
		"of no use in TypeScript": {
			file: "main.ts", code: `export default <any>1`, config: `{"compilerOptions": {"jsxImportSource": "tiny"}}`,
		},
		"a syntax error": {
			code: page, config: `{"compilerOptions": {"jsx": }}`, problem: `tsconfig.json:1:29: Unexpected "}" in JSON`,
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			write(t, filepath.Join(dir, "node_modules/tiny/package.json"), `{"name": "tiny"}`)
			write(t, filepath.Join(dir, "node_modules/tiny/index.js"), `export const make = () => "tiny"`)

			write(
				t,
				filepath.Join(dir, "node_modules/tiny/jsx-runtime.js"),
				`export const jsx = () => "tiny runtime", Fragment = 1;`,
			)

			write(
				t,
				filepath.Join(dir, "src/lib/page.tsx"),
				`/** @jsx make */ import { make } from "tiny"; export const page = <p/>`,
			)
			if tt.config != "" {
				write(t, filepath.Join(dir, "tsconfig.json"), tt.config)
				write(
					t,
					filepath.Join(dir, "base.json"),
					`{"compilerOptions": {"jsx": "react-jsx", "jsxImportSource": "tiny"}}`,
				)
			}

			if tt.file == "" {
				tt.file = "main.tsx"
			}
			code, ok, err := npm.File{Path: filepath.Join(dir, "src", tt.file), Code: []byte(tt.code)}.Bundle()
			problem := errorText(err)
			if !strings.HasSuffix(problem, tt.problem) {
				t.Fatalf("Bundle's error = %q, want it to end in %q", problem, tt.problem)
			}
			if tt.problem == "" && problem != "" {
				t.Fatalf("Bundle's error = %q, want none", problem)
			}

			if ok != (tt.has != nil) {
				t.Fatalf("Bundle reports bundled = %v, want %v; code:\n%s", ok, tt.has != nil, code)
			}

			for _, part := range tt.has {
				if !strings.Contains(string(code), part) {
					t.Errorf("the bundle lacks %s:\n%s", part, code)
				}
			}
		})
	}
}

// TestPositions finds the place in the file of something in the bundle.
func TestPositions(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, code := range project {
		write(t, filepath.Join(dir, name), code)
	}

	source := "import { shout } from \"shout\";\n\ninterface A {}\n\nexport const f = (a: A) =>\n  shout(\"here\");\n"
	bundle, _, err := npm.File{Path: filepath.Join(dir, "main.ts"), Code: []byte(source)}.Bundle()
	if err != nil {
		t.Fatal(err)
	}

	code, m := sourcemap.SplitInline(bundle)
	for word, want := range map[string]string{`"here"`: "main.ts:6", "text.toUpper": "node_modules/shout/index.js:1"} {
		before, _, _ := strings.Cut(string(code), word)
		line := strings.Count(before, "\n") + 1
		column := len(before) - strings.LastIndex(before, "\n")
		file, l, _, ok := m.Find(line, column)
		if got := file + ":" + string(rune('0'+l)); !ok || got != want {
			t.Errorf("%s is at %s, want %s", word, got, want)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func write(t *testing.T, file, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// A bundle contains the module's own file, unless only that would exceed the limit.
func TestEmbedsSource(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, code := range project {
		write(t, filepath.Join(dir, name), code)
	}

	comment := "// é" + strings.Repeat("x", 8<<10) + "\n"
	for _, code := range []string{
		`import { upper } from "./lib/upper"; export default upper("a" as string);`, `export * from "./lib/upper";`,
	} {
		for limit, want := range map[int]string{0: comment + code, 8 << 10: ""} {
			bundle, _, err := npm.File{
				Path: filepath.Join(dir, "src", "main.ts"), Code: []byte(comment + code), MaxBundleSize: limit,
			}.Bundle()
			if err != nil {
				t.Fatal(err)
			}
			_, m := sourcemap.SplitInline(bundle)
			if got, _ := m.OnlyEmbeddedSource(); got != want {
				t.Errorf("%s, limit %d: embedded %d bytes, want %d", code, limit, len(got), len(want))
			}
		}
	}
}

func TestSourceNamesKeepDots(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, filepath.Join(dir, ".hidden", "a.js"), `a()`)
	write(t, filepath.Join(dir, "src", "main.ts"), "")
	bundle, _, err := npm.File{
		Path: filepath.Join(dir, "src", "main.ts"), Code: []byte(`import "../.hidden/a"`),
	}.Bundle()
	if err != nil {
		t.Fatal(err)
	}

	if _, m := sourcemap.SplitInline(bundle); m.Sources[0] != ".hidden/a.js" {
		t.Errorf("sources: %q", m.Sources)
	}
}
