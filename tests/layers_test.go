package tests

import (
	"bytes"
	"context"
	"encoding/json"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

const module = "github.com/dgate-io/caddy-dgate"

// layers has the packages of this module from the bottom to the top. A package imports only from
// layers below its own, and from packages that share its line: those of one directory tree.
var layers = [][]string{
	{"internal/lib", "internal/version", "types"},
	{"internal/web", "internal/event"},
	{"internal/ratelimit"},
	{"internal/resource", "internal/rollout"},
	{"internal/auth", "internal/store"},
	{"internal/js"},
	{"internal/manifest"},
	{"internal/change", "internal/hook"},
	{"internal/gateway"},
	{"internal/adminapi", "internal/console", "internal/importer"},
	{"internal/cli"},
	{"raftstorage/internal/disk", "raftstorage/internal/lock", "raftstorage/internal/wire"},
	{"raftstorage/internal/form"},
	{"handlers/internal"},
	{"handlers/policy"},
	{"handlers/internal/sitedefect"},
	{"handlers/policy/ratelimit"},
	append(internalPolicies(), "handlers/internal/chain", "handlers/internal/proxy"),
	{"handlers/internal/rollout"},
	{"handlers", "adminext", "raftstorage"},
	{"caddymodule"},
	{""}, // the import path of the plugin

	// Nobody imports these, but tests.
	{"cmd", "examples", "internal/lib/benchtest", "internal/gen", "tests", "adminext/admintest"},
}

// internalPolicies returns the packages in handlers/internal that the list of built-in policies imports.
func internalPolicies() (packages []string) {
	list, err := parser.ParseFile(token.NewFileSet(), "../handlers/builtin.go", nil, parser.ImportsOnly)
	if err != nil {
		panic(err)
	}

	for _, imported := range list.Imports {
		name := relative(strings.Trim(imported.Path.Value, `"`))
		if below(name, "handlers/internal") {
			packages = append(packages, name)
		}
	}
	return packages
}

// forbidden says what packages must not be linked with, whoever in between imports it. Every name
// stands for itself and all below it.
var forbidden = []struct {
	who    string
	but    string // not this one
	names  []string
	except []string
}{
	{
		who:   "internal",
		but:   "internal/gen", // it reads what the top-level packages offer
		names: []string{"github.com/caddyserver"},
	},
	{
		// The interfaces that a certificate storage implements, and what they need.
		who:    "raftstorage",
		names:  []string{"github.com/caddyserver", "github.com/dop251/goja"},
		except: []string{"github.com/caddyserver/certmagic", "github.com/caddyserver/zerossl"},
	},
	{
		who: "cmd/dgate-cli",
		names: []string{
			"github.com/caddyserver",
			"github.com/dop251/goja",
			"github.com/hashicorp/raft",
			"github.com/hashicorp/raft-boltdb",
		},
	},
	{
		who:   "caddymodule/internal/certs/internal",
		names: []string{"github.com/caddyserver"},
	},
	{
		who:   "internal/resource",
		names: []string{"go.uber.org/zap", "github.com/dop251/goja", "github.com/hashicorp/raft", "go.etcd.io/bbolt"},
	},
	{
		who:   "internal/store/state",
		names: []string{"github.com/hashicorp/raft", "github.com/dop251/goja"},
	},
	{
		who:   "internal/gateway/upstream",
		names: []string{module + "/internal/js", module + "/internal/hook"},
	},
	{
		who:   "internal/gateway/router",
		names: []string{module + "/internal/js", module + "/internal/hook"},
	},
	{
		who:   "internal/js",
		names: []string{"github.com/hashicorp/raft", "go.etcd.io/bbolt"},
	},
}

// importers lists the only packages that may import the context of a rehearsal and the overlay of a candidate. Each of
// them has to hold back side effects or select a canary's data, and one omission lets a rehearsal write live data.
var importers = map[string][]string{
	"internal/rollout/rehearsal": {
		"caddymodule/internal/node",
		"handlers/internal/auth",
		"handlers/internal/chain",
		"handlers/internal/idempotency",
		"handlers/internal/llm",
		"handlers/internal/request",
		"handlers/internal/rollout",
		"handlers/policy",
		"handlers/policy/ratelimit",
		"internal/auth/jwt",
		"internal/gateway/moduledata",
		"internal/js",
		"internal/js/host/limit",
		"internal/js/host/storage",
	},
	"internal/change/overlay": {
		"handlers/internal/auth",
		"handlers/internal/llm",
		"handlers/internal/rollout",
		"handlers/policy/ratelimit",
		"internal/change",
		"internal/gateway",
		"internal/gateway/moduledata",
		"internal/gateway/script",
		"internal/gateway/upstream",
	},
}

// importable lists the packages that other modules can import, except for those in tests.
var importable = []string{
	// These are the Go API.
	"", "handlers/policy", "handlers/policy/policytest",

	// Other top-level folders import these. Their comments say that they are not a public API.
	"adminext", "adminext/admintest",
	"caddymodule", "caddymodule/command",
	"handlers", "handlers/policy/directives", "handlers/policy/ratelimit",
	"raftstorage", "raftstorage/certstore", "raftstorage/peer",
	"types",
}

// pkg is what `go list` says of a package.
type pkg struct {
	ImportPath string
	Name       string
	Doc        string
	Dir        string
	GoFiles    []string
	Imports    []string
	Deps       []string
}

// TestLayers holds the direction of imports that the design wants.
func TestLayers(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		name := relative(p.ImportPath)
		layer, tree := layerOf(name)
		if layer < 0 {
			t.Errorf("%s is in no layer: give it one in layers_test.go", p.ImportPath)
			continue
		}

		for _, imported := range p.Imports {
			if !inModule(imported) {
				continue
			}
			if below(name, "handlers/internal") && strings.HasPrefix(relative(imported), "handlers/policy/") {
				t.Errorf("%s imports the policy %s: use its traits", p.ImportPath, imported)
			}
			if name == "handlers/internal/proxy" && relative(imported) == "internal/gateway" {
				t.Errorf("%s imports the routing table: use internal/gateway/upstream", p.ImportPath)
			}

			l, other := layerOf(relative(imported))
			if l > layer {
				t.Errorf("%s imports %s from a higher layer, want a lower one", p.ImportPath, imported)
			}
			if l == layer && other != tree {
				t.Errorf("%s imports %s from another tree of its layer, want a lower layer", p.ImportPath, imported)
			}
		}

		for _, rule := range forbidden {
			if !below(name, rule.who) || name == rule.but {
				continue
			}
			for _, dep := range p.Deps {
				if belowAny(dep, rule.names) && !belowAny(dep, rule.except) {
					t.Errorf("%s is linked with %s", p.ImportPath, dep)
				}
			}
		}
	}
}

// TestRestrictedImports keeps the lists in importers equal to the code, so that the importers do not multiply unseen.
func TestRestrictedImports(t *testing.T) {
	t.Parallel()
	packages := listPackages(t)
	for restricted, want := range importers {
		var got []string
		for _, p := range packages {
			if slices.Contains(p.Imports, module+"/"+restricted) {
				got = append(got, relative(p.ImportPath))
			}
		}

		if diff := cmp.Diff(want, got, inAnyOrder); diff != "" {
			t.Errorf("the importers of %s differ from the list in layers_test.go (-want +got):\n%s", restricted, diff)
		}
	}
}

// TestImportablePackages keeps new packages from becoming public by accident.
func TestImportablePackages(t *testing.T) {
	t.Parallel()
	var got []string
	for _, p := range listPackages(t) {
		name := relative(p.ImportPath)
		isInternal := slices.Contains(strings.Split(name, "/"), "internal")
		if !isInternal && !below(name, "tests") && p.Name != "main" {
			got = append(got, name)
		}
	}

	if diff := cmp.Diff(importable, got, inAnyOrder); diff != "" {
		t.Errorf("a new package belongs in an internal folder, or else in layers_test.go (-want +got):\n%s", diff)
	}
}

var inAnyOrder = cmpopts.SortSlices(strings.Compare)

// The diagram in docs/architecture.md has every folder of internal, in the order of the layers. Below that level,
// package comments are the map.
func TestArchitectureShowsFolders(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/architecture.md")
	if err != nil {
		t.Fatal(err)
	}

	var shown []string
	above := len(layers)
	for _, row := range regexp.MustCompile(`(?m)^[├└]─ (\w+)`).FindAllStringSubmatch(string(page), -1) {
		folder := "internal/" + row[1]
		layer, _ := layerOf(folder)
		if layer < 0 || layer > above {
			t.Errorf("%s is in no layer, or too low in the diagram", folder)
		}
		shown, above = append(shown, folder), layer
	}

	for _, p := range listPackages(t) {
		name := relative(p.ImportPath)
		if below(name, "internal") && !belowAny(name, shown) {
			t.Errorf("the diagram lacks the folder of %s", name)
		}
		if p.Doc == "" && p.GoFiles != nil {
			t.Errorf("%s has no package comment", name)
		}
	}
}

// listPackages returns the packages of this module. Tests share the result, and must not change it.
func listPackages(t *testing.T) []pkg {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a process")
	}

	pkgs, err := goList()
	if err != nil {
		t.Fatal(err)
	}
	if len(pkgs) < 2 {
		t.Fatalf("go list found only %v", pkgs)
	}

	return pkgs
}

// goList runs `go list` once for all tests, because it takes seconds.
var goList = sync.OnceValues(func() ([]pkg, error) {
	const fields = "ImportPath,Name,Doc,Dir,GoFiles,Imports,Deps"
	cmd := exec.CommandContext(context.Background(), "go", "list", "-e", "-json="+fields, "./...")
	cmd.Dir = ".." // the root of the module
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, err
	}

	var pkgs []pkg
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p pkg
		if err := dec.Decode(&p); err != nil {
			return nil, err
		}
		pkgs = append(pkgs, p)
	}
	return pkgs, nil
})

// layerOf returns the layer of a package, and the directory tree that gives it the layer: the
// longest that the package is in. The layer is -1 if there is none.
func layerOf(name string) (layer int, tree string) {
	layer = -1
	for i, trees := range layers {
		for _, t := range trees {
			if below(name, t) && (layer < 0 || len(t) > len(tree)) {
				layer, tree = i, t
			}
		}
	}
	return layer, tree
}

// below tells whether a package is dir or in it. Nothing else is below "", the root of a module.
func below(name, dir string) bool {
	return name == dir || (dir != "" && strings.HasPrefix(name, dir+"/"))
}

func belowAny(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return below(name, dir) })
}

func inModule(path string) bool { return below(path, module) }

func relative(path string) string {
	return strings.TrimPrefix(strings.TrimPrefix(path, module), "/")
}
