package npm_test

import (
	"bytes"
	"crypto/sha256"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
)

// After each edit, a cache from disk gives what esbuild gives, and bundles only once.
func TestCacheFollowsInputs(t *testing.T) {
	t.Parallel()
	dir, store := t.TempDir(), filepath.Join(t.TempDir(), "bundles")
	for name, code := range map[string]string{
		"node_modules/p/package.json": `{}`, "node_modules/p/index.js": `p1()`, "node_modules/p/other.js": `p2()`,
		"src/lib/a.js": `a1()`, "two/b.ts": `b2()`, "three/b.ts": `b3()`, "v1/c.js": `c1()`, "v2/c.js": `c2()`,
		"src/lib/class.ts": `new (class { field: number })()`, "tsconfig.json": `{"extends": "./config/base"}`,
		"config/base.json": `{"compilerOptions": {"paths": {"@/*": ["../one/*", "../two/*"]}}}`,
	} {
		write(t, filepath.Join(dir, name), code)
	}

	sibling := false
	file := npm.File{
		Path: filepath.Join(dir, "src", "main.ts"),
		Code: []byte(
			`import "p"; import "q"; import "./lib/a"; import "@/b"; import "../link/c"; import "./near"; import "./lib/class"`,
		),
		IsDGateModule: func(path string) bool { return sibling && path == "./near" },
	}

	var previous []byte
	for _, edit := range []string{
		"link v1", "link v2", "src/lib/a.js a2()", "src/lib/a.ts a3()", "node_modules/p/index.js p3()",
		`node_modules/p/package.json {"main": "other.js"}`, "src/node_modules/p/index.js p4()",
		"node_modules/q/index.js q()",
		"one/b.ts b1()", `config/base.json {"compilerOptions": {"paths": {"@/*": ["../three/*"]}}}`,
		`config/base.json {"compilerOptions": {"paths": {"@/*": ["../three/*"]}, "useDefineForClassFields": false}}`,
		"src/near.ts near()", "module", "main ;main()", "damage",
	} {
		switch name, text, _ := strings.Cut(edit, " "); name {
		case "link":
			os.Remove(filepath.Join(dir, name))
			os.Symlink(text, filepath.Join(dir, name))
		case "module":
			sibling = true
		case "main":
			file.Code = append(file.Code, text...)

		case "damage":
			saved, _ := filepath.Glob(filepath.Join(store, "*"))
			if len(saved) != 1 {
				t.Fatalf("the cache has the files %q", saved)
			}
			data, _ := os.ReadFile(saved[0])
			write(t, saved[0], string(data[:len(data)-9]))
			previous = nil

		default:
			write(t, filepath.Join(dir, name), text)
		}

		want, _, err := file.Bundle()
		if err != nil || bytes.Equal(want, previous) {
			t.Fatalf("%s has no effect: %v", edit, err)
		}
		previous = want

		for _, first := range []bool{true, false} {
			var built atomic.Bool
			cached := file
			cached.Cache = &npm.Cache{Dir: store}
			cached.Watch = func(path string) { built.CompareAndSwap(false, strings.HasSuffix(path, "class.ts")) }
			if got, _, err := cached.Bundle(); !bytes.Equal(got, want) || built.Load() != first {
				t.Fatalf("%s: bundled: %t, error: %v, code:\n%s", edit, built.Load(), err, got)
			}
			if err := cached.Cache.Save(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestDigestOfUncacheableBundle(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "lib", "a.js"), `__glob()`)
	file := npm.File{Path: filepath.Join(dir, "main.ts"), Code: []byte(`import "./lib/a"`)}
	code, _, _ := file.Bundle()
	want := sha256.Sum256(code)
	file.Cache = &npm.Cache{OnlyDigests: true}
	if got, _, err := file.Bundle(); !bytes.Equal(got, want[:]) {
		t.Errorf("got %.40q, %v; want the digest", got, err)
	}
}
