// Package packages tests popular npm packages in modules, and writes the page that says which work.
package packages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var update = flag.Bool("update", false, "rewrite the page of packages")

// page has what the test has found.
const page = "../../docs/reference/packages.md"

const head = `# Packages

Written by ` + "`go test ./tests/packages -update`" + `, which calls each of these packages in a module. Do not edit.

See [npm packages](web.md#npm-packages) for how to import them. Other packages work if
they use only the supported APIs.

| package | version | works |
| --- | --- | --- |
`

// limits are the default ones, with more time than scripts have by default: machines that run tests are slow.
var limits = js.Limits{CPU: 10 * time.Second, Timeout: 5 * time.Minute}

// TestPackages runs the modules in cases, each of which is named after the package that it imports. The
// function test of it returns a pair: what came out, and what must. process.env.MOCKS is the URL of the [mocks].
func TestPackages(t *testing.T) {
	stride := mark.Sample(t, 8, 1)
	if *update {
		stride = 1
	}

	engine := newEngine(t)
	table, works, listed := strings.Builder{}, 0, 0
	for name, version := range versions(t) {
		listed++
		if listed%stride != 0 {
			continue
		}

		t.Run(name, func(t *testing.T) {
			got, err := run(t, engine, filepath.Join("cases", name+".ts"))
			result := "yes"
			if err != nil {
				result, _, _ = strings.Cut("no: "+strings.NewReplacer("|", `\|`, "\n ", "").Replace(err.Error()), "\n")
				t.Log(err)
			} else {
				works++
				if diff := gocmp.Diff(got[1], got[0]); diff != "" {
					t.Errorf("result (-want +got):\n%s", diff)
				}
			}

			fmt.Fprintf(&table, "| %s | %s | %s |\n", name, version, result)
		})
	}

	t.Logf("%d packages work", works)
	text := head + table.String()
	if *update {
		if err := os.WriteFile(page, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	old, err := os.ReadFile(page)
	if stride > 1 {
		for row := range strings.Lines(table.String()) {
			if !strings.Contains(string(old), row) {
				t.Errorf("%s lacks the row %q: %v", page, row, err)
			}
		}
		return
	}
	if diff := gocmp.Diff(string(old), text); err != nil || diff != "" {
		t.Errorf("%s is stale: run go test ./tests/packages -update, %v (-have +want):\n%s", page, err, diff)
	}
}

// newEngine returns an engine whose scripts can reach only the mocks. It skips a test that cannot bundle packages.
func newEngine(t *testing.T) *js.Engine {
	t.Helper()
	if testing.Short() {
		t.Skip("bundles dozens of npm packages")
	}
	if _, err := os.Stat("node_modules"); err != nil {
		t.Skip("the packages are not installed: run `npm ci` in tests/packages")
	}

	services := newMocks(t)
	client := fetch.New(fetch.Options{FakeNetwork: services})
	t.Cleanup(client.Close)
	deps := host.Deps{Fetch: client, Cache: storage.New()}
	env := func(context.Context) map[string]string { return map[string]string{"MOCKS": services.URL} }
	return js.NewEngine(js.Options{
		Hooks: []string{"test"}, Modules: host.Modules(deps), Globals: host.Globals(deps), Env: env,
	})
}

// versions yields the packages that have a case, in the order of their names, and the versions that are
// installed.
func versions(t *testing.T) func(func(name, version string) bool) {
	t.Helper()
	var installed struct {
		Dependencies map[string]string
	}

	data, err := os.ReadFile("package.json")
	if err := cmp.Or(err, json.Unmarshal(data, &installed)); err != nil {
		t.Fatal(err)
	}
	return func(yield func(name, version string) bool) {
		n := 0
		err := filepath.WalkDir("cases", func(path string, file fs.DirEntry, err error) error {
			if err != nil || file.IsDir() {
				return err
			}
			name := strings.TrimSuffix(
				filepath.ToSlash(strings.TrimPrefix(path, "cases"+string(filepath.Separator))), ".ts",
			)
			n++
			if !yield(name, installed.Dependencies[name]) {
				return fs.SkipAll
			}
			return nil
		})
		if err != nil || n != len(installed.Dependencies) {
			t.Errorf("%d cases of %d packages, %v", n, len(installed.Dependencies), err)
		}
	}
}

// run calls the function test of a module.
func run(t *testing.T, engine *js.Engine, file string) (pair [2]any, err error) {
	t.Helper()
	code, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	bundle, ok, err := npm.File{Path: file, Code: code, MaxBundleSize: resource.MaxModuleSize}.Bundle()
	if err != nil {
		return pair, err
	}
	if !ok {
		return pair, errors.New("no package is imported")
	}

	return runBundle(t, engine, bundle)
}

// runBundle is like run, for code without imports.
func runBundle(t *testing.T, engine *js.Engine, bundle []byte) (pair [2]any, err error) {
	t.Helper()
	program, err := engine.Compile(t.Context(), []js.Source{{Name: "test", Lang: js.JavaScript, Code: bundle}}, limits)
	if err != nil {
		return pair, err
	}

	pool := engine.NewPool(program, limits, nil)
	defer pool.Close()
	vm, err := pool.Get(t.Context())
	if err != nil {
		return pair, err
	}
	defer pool.Put(vm)

	call := vm.Start(t.Context(), 0, t) // fetch needs a scope
	defer call.End()
	v, err := call.Wait()
	if err != nil {
		return pair, err
	}

	result, err := vm.Stringify(v)
	if err != nil {
		return pair, err
	}
	return pair, json.Unmarshal(result, &pair)
}
