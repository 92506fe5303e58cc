package cli_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// putResources stores resources without going through files.
func putResources(t *testing.T, store change.Store, objs ...resource.Object) {
	t.Helper()
	changes := make([]change.Change, len(objs))
	for i, obj := range objs {
		changes[i].Object = obj
	}
	if _, err := (&change.Writer{Trusted: true, Store: store}).Apply(t.Context(), changes...); err != nil {
		t.Error(err)
	}
}

// oddResources returns the valid ones of some resources that have odd strings, keys and numbers wherever they may.
func (g generator) oddResources() []resource.Object {
	objs := []resource.Object{
		&resource.Collection{Name: "c", Namespace: "default"},
		&resource.Module{Name: "m", Namespace: "default", Payload: []byte("//")},
	}

	seen := map[resource.Key]bool{}
	add := func(kind, format string, args ...any) {
		obj, err := resource.Decode(
			resource.MustKind(kind), fmt.Appendf(nil, `{"namespace":"default",`+format+"}", args...), resource.Strict,
		)
		if err == nil && obj.Validate() == nil && !seen[obj.Key()] {
			objs, seen[obj.Key()] = append(objs, obj), true
		}
	}

	for i := range 30 {
		inside := func() string { text := g.text(); return text[1 : len(text)-1] }
		options := []string{
			g.value(2, false),
			`{"env.HOME":null}`,
			`"{env.HOME}"`,
			fmt.Sprintf(`{"%s":1}`, strings.Repeat("long key ", 200)),
		}[g.IntN(4)]

		add("document", `"collection":"c","id":%s,"data":%s`, g.text(), g.value(4, true))
		add(
			"document", `"collection":"c","id":"%d {env.HOME} %s","data":%s,"expiresAt":"2999-01-01T00:00:00.5+02:00"`,
			i, inside(), g.text(),
		)

		add("consumer", `"name":"%d","data":%s,"tags":[%s]`, i, g.value(3, true), g.tag())
		add(
			"service", `"name":"0x%d","urls":["http://a/%s"],"retries":%d,"retryTimeout":"%dns"`, i, inside(), i%4,
			g.IntN(3),
		)

		add("domain", `"name":"d%d","patterns":["/%d%s/"],"priority":%d`, i, i, inside(), -i)
		add(
			"route",
			`"name":"r%d","paths":["/%d/%s"],"methods":["GET"],"use":[{"module":"m","options":{"o":%s},"when":"a == '%s'"}]`,
			i,
			i,
			inside(),
			options,
			inside(),
		)
	}

	return objs
}

// Whatever is stored, its export changes nothing there, and creates the same resources on an empty server.
func TestExportAppliesUnchanged(t *testing.T) {
	mark.Thorough(t)
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			objs := generator{seedtest.Rand(seed, 0)}.oddResources()
			if len(objs) < 80 {
				t.Fatalf("only %d resources are valid", len(objs))
			}

			source := newShell(t, nil)
			putResources(t, source.store, objs...)
			for _, format := range []string{"yaml", "json"} {
				exported := source.run(t, "export --documents -o "+format)
				source.mustRun(t, "export --documents -o "+format+" --dir FILES/"+format)
				for _, input := range []string{"-", filepath.Join(source.dir, format)} {
					empty := newShell(t, nil)
					source.stdin, empty.stdin = exported.Stdout, exported.Stdout
					source.env["HOME"], empty.env["HOME"] = "home", "home"
					if got := source.run(t, "diff --prune --env HOME -f "+input); got.Code != 0 {
						t.Fatalf("%s from %s: %s%s", format, input, got.Stdout, got.Stderr)
					}
					empty.mustRun(t, "apply -f "+input)
					if diff := cmp.Diff(exported, empty.run(t, "export --documents -o "+format)); diff != "" {
						t.Errorf("%s from %s, on another server (-want +got):\n%s", format, input, diff)
					}
				}
			}
		})
	}
}

// An export may exceed the limit of other resource files, and hold text that HTML escaping would make six times as
// long.
func TestLargeExport(t *testing.T) {
	mark.Huge(t)
	mark.Long(t)
	if testing.Short() {
		t.Skip("exports more than 64 MiB")
	}

	sh := newShell(t, nil)
	putResources(t, sh.store, &resource.Collection{Name: "c", Namespace: "default"})
	data := json.RawMessage(`"` + strings.Repeat("<", resource.MaxDocumentSize-2) + `"`)
	const documents = manifest.MaxFile/resource.MaxDocumentSize + 1
	for i := range documents {
		putResources(
			t,
			sh.store,
			&resource.Document{ID: fmt.Sprint(i), Collection: "c", Namespace: "default", Data: data},
		)
	}

	sh.stdin = sh.run(t, "export --documents").Stdout
	want := result{0, fmt.Sprintf("nothing to change; %d resources are as listed\n", documents+2), ""}
	if diff := cmp.Diff(want, sh.run(t, "diff -f -")); diff != "" || len(sh.stdin) <= manifest.MaxFile {
		t.Errorf("%d bytes (-want +got):\n%s", len(sh.stdin), diff)
	}
}

// newInterceptedShell is a shell whose requests go to before first, which reports whether it has responded.
func newInterceptedShell(
	t *testing.T,
	before func(app *admintest.App, w http.ResponseWriter, r *http.Request) bool,
) *shell {
	t.Helper()
	app := admintest.New(t)
	api := app.Handler()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !before(app, w, r) {
			api.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(srv.Close)
	return &shell{store: app.Store, url: srv.URL, dir: t.TempDir()}
}

func TestFailedExportWritesNothing(t *testing.T) {
	mark.Bulky(t)
	mark.Long(t)
	var failing atomic.Bool
	sh := newInterceptedShell(t, func(_ *admintest.App, w http.ResponseWriter, r *http.Request) bool {
		fail := failing.Load() && strings.HasSuffix(r.URL.Path, "/key")
		if fail {
			w.WriteHeader(http.StatusBadGateway)
		}
		return fail
	})

	sh.mustRun(t, "mod mk m payload=Ly8x", "export --dir FILES", "mod mk m payload=Ly8y", "col mk c")
	for i := range 5 { // more than an export keeps in memory
		putResources(t, sh.store, &resource.Document{
			ID:         fmt.Sprint(i),
			Collection: "c",
			Namespace:  "default",
			Data:       []byte(`"` + strings.Repeat("a", 1e6) + `"`),
		})
	}

	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	failing.Store(true)
	for _, line := range []string{
		"export --documents", "export --documents -o json", "export --documents --dir FILES",
	} {
		got := sh.run(t, line)
		if got.Code != 1 || !strings.Contains(got.Stderr, "502") {
			t.Errorf("%s: exit code %d and %q, want 1 and the server's 502", line, got.Code, got.Stderr)
		}
		if got.Stdout != "" {
			t.Errorf("%s printed %d bytes from a failing server, want none", line, len(got.Stdout))
		}
	}

	list, _ := os.ReadFile(filepath.Join(sh.dir, "resources.yaml"))
	code, _ := os.ReadFile(filepath.Join(sh.dir, "modules/default/m.ts"))
	left, _ := os.ReadDir(temporary)
	if !strings.HasSuffix(string(list), "m.ts\n") {
		t.Errorf("after the failed export resources.yaml is %.200q, want it to still end with m.ts", list)
	}
	if string(code) != "//1" {
		t.Errorf("after the failed export m.ts is %q, want the previous //1", code)
	}
	if len(left) > 0 {
		t.Errorf("the failed exports left the temporary files %v, want none", left)
	}
}

// A route and its service that are created between two listings do not leave a route without a service.
func TestExportStartsOver(t *testing.T) {
	for changes, wantCode := range map[int32]int{1: 0, 100: 1} {
		var n atomic.Int32
		sh := newInterceptedShell(t, func(app *admintest.App, _ http.ResponseWriter, r *http.Request) bool {
			if strings.HasSuffix(r.URL.Path, "/route") && n.Add(1) <= changes {
				name := fmt.Sprint("s", n.Load())
				putResources(
					t,
					app.Store,
					&resource.Service{Name: name, Namespace: "default", URLs: []string{"http://a"}},
					&resource.Route{
						Name:      name,
						Namespace: "default",
						Service:   name,
						Paths:     []string{"/" + name},
						Methods:   []string{"GET"},
					},
				)
			}

			return false
		})

		got := sh.run(t, "export")
		if got.Code != wantCode {
			t.Errorf("export during %d changes = %+v, want exit code %d", changes, got, wantCode)
		}
		if wantCode == 1 {
			if got.Stdout != "" {
				t.Errorf("export during %d changes printed %q, want nothing", changes, got.Stdout)
			}
			if !strings.Contains(got.Stderr, "try again") {
				t.Errorf("export during %d changes reported %q, want the advice to try again", changes, got.Stderr)
			}
		}

		empty := newShell(t, nil)
		empty.stdin = got.Stdout
		empty.mustRun(t, "apply -f -")
	}
}

func TestEnvFile(t *testing.T) {
	sh := newShell(t, map[string]string{
		"a.env": "A=a\nB=a\n", "b.env": "A=b#1\nB=b#1\nC=b\nUNUSED=b#1\n",
		"cut.env": "\nC='b#1'\n", "token.env": "DGATE_ADMIN_TOKEN=a#b",
		"r.yaml": `namespaces: [{name: n, tags: ["A{env.A}", "B{env.B}", "C{env.C}"]}]`,
	})

	sh.env["A"] = "shell"
	const flags = " -f FILES/r.yaml --env A,B,C --envfile FILES/a.env --envfile FILES/b.env"
	sh.expectOutput(t, "apply --envfile FILES/cut.env"+flags, 1, "cut.env:2: the value of C has a #")
	sh.expectOutput(t, "apply --envfile FILES/token.env"+flags, 1, "the value of DGATE_ADMIN_TOKEN has a #")

	sh.mustRun(t, "apply --strict"+flags, "diff"+flags)
	if got := sh.run(t, "export -n n").Stdout; !strings.HasSuffix(got, "- Ashell\n      - Ba\n      - Cb\n") {
		t.Errorf("export after apply --envfile = %q, want it to end with the tags Ashell, Ba and Cb", got)
	}
}

// Steps may name resources that an export lists later.
func TestExportWithForwardReferences(t *testing.T) {
	sh := newShell(t, map[string]string{"all.yaml": `namespaces: [{name: default, use: [module: m]}]
services: [{name: a, urls: [http://a], use: [module: m]}]
modules: [{name: m, payload: ZXhwb3J0IHt9}]`})
	for _, line := range []string{"apply -f FILES/all.yaml", "export"} {
		if got := sh.run(t, line); got.Code != 0 {
			t.Errorf("%s = %+v, want exit code 0", line, got)
		}
	}
}
