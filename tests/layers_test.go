package tests

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/dgate-io/caddy-dgate"

// layers has the packages of this module from the bottom to the top. A package imports only from
// layers below its own, and from packages that share its line: those of one directory tree.
var layers = [][]string{
	{
		"internal/lib/atomicfile", "internal/lib/clock", "internal/web/drain", "internal/lib/duration", "internal/web/httpmsg",
		"internal/web/httpwriter", "internal/lib/memoize", "internal/resource/llmapi", "internal/lib/text", "internal/event",
	},
	{
		"internal/rollout/candidate", "internal/lib/text/codeframe", "internal/web/http1", "internal/js/jsx",
		"internal/lib/text/pemfile", "internal/resource/policyinfo", "internal/ratelimit", "internal/lib/schedule",
		"internal/lib/sourcemap", "internal/event/tail", "internal/web/urlpath", "internal/version", "internal/lib/watch",
		"types", "internal/auth/admission",
	},
	{"internal/rollout/rehearsal", "internal/gateway/traffic"},
	{"internal/gateway/pathtree", "internal/js/npm", "internal/resource", "internal/auth/jwt", "internal/gateway/telemetry"},
	{"internal/resource/lint", "internal/resource/when"},
	{
		"internal/adminapi", "internal/console", "internal/gateway/audit", "internal/gateway/explain",
		"internal/gateway/hosts", "internal/gateway/overlap", "internal/js", "internal/manifest",
		"internal/importer/openapi", "internal/store/state",
	},
	{
		"internal/store/backup", "internal/js/host", "internal/importer/kong", "internal/importer/reimport",
		"internal/change", "internal/store/keyring",
	},
	{"internal/gateway/router", "internal/gateway/upstream"},
	{"internal/cli/adminclient", "internal/change/history", "internal/gateway/moduledata"},
	{"internal/auth/identity"},
	{"internal/hook"},
	{"internal/gateway/script"},
	{"internal/gateway", "internal/cli"},
	{"internal/gateway/check"},
	{"raftstorage/internal/disk", "raftstorage/internal/lock", "raftstorage/internal/wire"},
	{"raftstorage/internal/form"},
	{"handlers/internal"},
	{"handlers/policy"},
	{"handlers/internal/chain", "handlers/internal/proxy"},
	{"handlers/internal/rollout"},
	{"handlers", "adminext", "raftstorage"},
	{"caddymodule"},
	{""}, // the import path of the plugin

	// Nobody imports these, but tests.
	{"cmd", "examples", "internal/lib/benchtest", "internal/gen", "tests", "adminext/admintest"},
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
		who:   "caddymodule/certs/internal",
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
		who:    "internal/gateway/upstream",
		names:  []string{module + "/internal/js", module + "/internal/hook"},
		except: []string{module + "/internal/lib/sourcemap"}, // for the fields of modules
	},
	{
		who:    "internal/gateway/router",
		names:  []string{module + "/internal/js", module + "/internal/hook"},
		except: []string{module + "/internal/lib/sourcemap"}, // for the fields of modules
	},
	{
		who:   "internal/js",
		names: []string{"github.com/hashicorp/raft", "go.etcd.io/bbolt"},
	},
}

// pkg is what `go list` says of a package.
type pkg struct {
	ImportPath string
	Imports    []string
	Deps       []string
}

// TestLayers holds the direction of imports that the design wants.
func TestLayers(t *testing.T) {
	t.Parallel()
	for _, p := range list(t) {
		name := relative(p.ImportPath)
		layer, tree := layerOf(name)
		if layer < 0 {
			t.Errorf("%s is in no layer: give it one in layers_test.go", p.ImportPath)
			continue
		}
		for _, imported := range p.Imports {
			if !ours(imported) {
				continue
			}
			if below(name, "handlers/internal") && strings.HasPrefix(relative(imported), "handlers/policy/") {
				t.Errorf("%s imports the policy %s: use its traits", p.ImportPath, imported)
			}
			if name == "handlers/internal/proxy" && relative(imported) == "internal/gateway" {
				t.Errorf("%s imports the routing table: use internal/gateway/upstream", p.ImportPath)
			}
			if l, other := layerOf(relative(imported)); l > layer || l == layer && other != tree {
				t.Errorf("%s imports %s, which is not below it", p.ImportPath, imported)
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

// The package tables of docs/architecture.md list every package, and only existing ones.
func TestArchitectureListsPackages(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Packages\n")
	section, _, _ = strings.Cut(section, "\n## ")
	pkgs, listed := list(t), map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([^|]+)` \\|").FindAllStringSubmatch(section, -1) {
		for pattern := range strings.SplitSeq(row[1], "`, `") {
			dir, recursive := strings.CutSuffix(strings.TrimSuffix(module+"/"+pattern, "/."), "/...")
			found := false
			for _, p := range pkgs {
				if p.ImportPath == dir || recursive && below(p.ImportPath, dir) {
					listed[p.ImportPath], found = true, true
				}
			}
			if !found {
				t.Errorf("docs/architecture.md lists %s, which does not exist", pattern)
			}
		}
	}
	for _, p := range pkgs {
		if !listed[p.ImportPath] && !strings.HasSuffix(p.ImportPath, "test") {
			t.Errorf("%s needs a row in docs/architecture.md", p.ImportPath)
		}
	}
}

// list returns the packages of this module.
func list(t *testing.T) []pkg {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a process")
	}
	cmd := exec.CommandContext(t.Context(), "go", "list", "-e", "-json=ImportPath,Imports,Deps", "./...")
	cmd.Dir = ".." // the root of the module
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var pkgs []pkg
	for dec := json.NewDecoder(strings.NewReader(string(out))); dec.More(); {
		var p pkg
		if err := dec.Decode(&p); err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
	if len(pkgs) < 2 {
		t.Fatalf("go list found only %v", pkgs)
	}
	return pkgs
}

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
	return name == dir || dir != "" && strings.HasPrefix(name, dir+"/")
}

func belowAny(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return below(name, dir) })
}

func ours(path string) bool { return below(path, module) }

func relative(path string) string {
	return strings.TrimPrefix(strings.TrimPrefix(path, module), "/")
}
