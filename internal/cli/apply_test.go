package cli_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const gatewayFile = `namespaces:
  - name: prod
services:
  - name: users
    urls: [http://a]
    namespace: prod
modules:
  - name: hi
    payloadFile: hi.ts
    namespace: prod
routes:
  - name: hi
    paths: [/hi]
    methods: [GET]
    namespace: prod
    service: users
    modules: [hi]
collections:
  - name: c
documents:
  - id: d/1 x
    collection: c
    data: {b: 1.0, a: [null, "1"]}
secrets:
  - name: key
    data: "{env.KEY}"
`

// editedGatewayFile is gatewayFile with some changes.
func editedGatewayFile(pairs ...string) string {
	return strings.NewReplacer(pairs...).Replace(gatewayFile)
}

// stillInEffectWarning is the warning about a resource that --prune leaves.
func stillInEffectWarning(name string) string {
	return "warning: " + name +
		" came from a file, and stays because these files have no list of its kind [still-in-effect]\n"
}

func gatewayFiles() map[string]string {
	return map[string]string{
		"a.yaml": gatewayFile,
		"hi.ts":  "export const requestHandler = () => {}",
		"b.yaml": editedGatewayFile(
			"[http://a]", "[http://a, http://b]\n    retryTimeout: 1s", "{env.KEY}", "other", "1.0", "1",
		),
		"no.yaml": "namespaces:\n  - name: prod\nservices: []\nroutes: []\nsecrets:\n",
		"equal.yaml": "routes:\n" +
			"  - {name: r, paths: [/], methods: [GET], service: none}\n  - {name: r2, paths: [/2], methods: [GET], service: none}\n  - {name: r3, paths: [/3], methods: [GET], service: none}\n",
		"bad.yaml": "services:\n  - name: s\n    urls: [http://a]\nroutes:\n  - name: r\n    paths: [/]\n" +
			"    methods: [GET]\n    service: none\n    modules:\n      - none\n  - name: r2\n    paths: [/2]\n    methods: [GET]\n    service: s\n" +
			"    use:\n      - cors: {}\n      - module: none\nsecrets:\n  - name: a\n    data: x\n    namespace: none\n",
		"wrong.yaml":  "services:\n  - name: s\n    urls:\n      - ftp://a\n    retires: 1\n",
		"one.yaml":    "routes:\n  - {name: r, paths: [/], methods: [GET], service: none}\n",
		"odd.yaml":    "modules: [{name: m, payload: eA==}]\nroutes: [{name: r, paths: [/], methods: [GET, PROPFIND], modules: [m]}]\n",
		"cache.yaml":  "services: [{name: s, urls: [http://a], use: [{cache: {ttl: 2m}}]}]",
		"plain.yaml":  "services:\n  - {name: s, urls: [http://a]}\n",
		"docs.yaml":   "documents:\n  - {id: other, collection: c, data: 1}\n",
		"secret.yaml": "secrets:\n  - {name: new, data: '**redacted**'}\n  - {name: other, data: x}\n",
	}
}

const created = "+ namespace prod\n+ service prod/users\n+ module prod/hi\n+ route prod/hi\n+ collection default/c\n" +
	"+ document default/c/d/1 x\n+ secret default/key\n7 to create, 0 to change, 0 to delete; 0 resources are as listed\n"

func TestApply(t *testing.T) {
	apply := []string{"apply -f FILES/a.yaml"}
	const same = "nothing to change; 7 resources are as listed\n"
	tests := map[string]struct {
		before []string
		line   string
		stdin  string
		want   result
	}{
		"a diff": {line: "diff -f FILES/a.yaml", want: result{2, created, ""}},
		"an apply": {
			line: "apply -f FILES/a.yaml", want: result{0, created + "applied, at index N\n", ""},
		},
		"a dry run": {
			before: []string{"apply --dry-run -f FILES/a.yaml"},
			line:   "diff FILES/a.yaml",
			want:   result{2, created, ""},
		},
		"an apply again":    {before: apply, line: "apply -y --file FILES/a.yaml", want: result{0, same, ""}},
		"a diff of nothing": {before: apply, line: "diff --prune -f FILES/a.yaml", want: result{0, same, ""}},
		"changes": {
			before: apply,
			line:   "diff -f FILES/b.yaml",
			want: result{
				2,
				"~ service prod/users\n    urls: http://a → http://a,http://b\n    retryTimeout: 0s → 1s\n~ document default/c/d/1 x\n    data: (not shown)\n~ secret default/key\n    data: (not shown)\n0 to create, 3 to change, 0 to delete; 4 resources are as listed\n",
				"",
			},
		},
		"a delete of what is used": {
			before: append(apply, "mod mk other payload=eA== -n prod"),
			line:   "apply --prune FILES/no.yaml",
			want: result{
				0,
				"- route prod/hi\n- service prod/users\n" +
					"0 to create, 0 to change, 2 to delete; 1 resource is as listed\napplied, at index N\n",
				stillInEffectWarning("module prod/hi"),
			},
		},
		"only what is listed": {
			before: apply,
			line:   "diff --prune FILES/plain.yaml",
			want: result{
				2, "+ service default/s\n1 to create, 0 to change, 0 to delete; 0 resources are as listed\n",
				stillInEffectWarning("secret default/key") + stillInEffectWarning("collection default/c"),
			},
		},
		"documents": {
			before: apply,
			line:   "diff --prune -f FILES/docs.yaml",
			want: result{
				2,
				"+ document default/c/other\n- document default/c/d/1 x\n" +
					"1 to create, 0 to change, 1 to delete; 0 resources are as listed\n",
				stillInEffectWarning("secret default/key") + stillInEffectWarning("collection default/c"),
			},
		},
		"documents after those of a new collection": {
			before: apply,
			line:   "diff --prune -f -",
			stdin: "collections: [{name: b}, {name: c}]\n" +
				"documents: [{id: new, collection: b, data: 1}, {id: other, collection: c, data: 1}]",
			want: result{
				2,
				"+ collection default/b\n+ document default/b/new\n+ document default/c/other\n" +
					"- document default/c/d/1 x\n3 to create, 0 to change, 1 to delete; 1 resource is as listed\n",
				stillInEffectWarning("secret default/key"),
			},
		},
		"a namespace by its flag": {
			before: apply,
			line:   "diff --prune -f - -n default",
			stdin:  "secrets: []",
			want: result{
				2, "- secret default/key\n0 to create, 0 to change, 1 to delete; 0 resources are as listed\n",
				stillInEffectWarning("collection default/c"),
			},
		},
		"nothing in a file": {
			line:  "apply -f -",
			stdin: "# nothing",
			want:  result{0, "nothing to change; 0 resources are as listed\n", ""},
		},
		"namespaces by the flag": {
			before: []string{"ns mk n"},
			line:   "apply FILES/plain.yaml -n n",
			want: result{
				0,
				"+ service n/s\n1 to create, 0 to change, 0 to delete; 0 resources are as listed\napplied, at index N\n",
				"",
			},
		},
		"a namespace to come": {
			line: "apply --prune FILES/plain.yaml -n nn",
			want: result{1, "", "FILES/plain.yaml:2: 400 error from server: namespace not found: nn\n"},
		},
		"all namespaces": {
			line: "apply FILES/plain.yaml -n *",
			want: result{1, "", "input error: * as a namespace is for list only\n"},
		},
		"no file": {
			line: "diff", want: result{1, "", "input error: no files; specify them with -f <file>\n"},
		},
		"no such file": {
			line: "diff -f FILES/none.yaml", want: result{1, "", "FILES/none.yaml: no such file\n"},
		},
		"a pattern without files": {
			line: "apply --prune FILES/plain.yaml FILES/xx*.yaml",
			want: result{1, "", "no file matches FILES/xx*.yaml\n"},
		},
		"mistakes in a file": {
			line: "apply FILES/wrong.yaml",
			want: result{
				1,
				"",
				"FILES/wrong.yaml:5: service: retires is not a field of service; did you mean retries?\nFILES/wrong.yaml:4: service: urls[0] must have the scheme http, https, h2c, ws or wss\n",
			},
		},
		"mistakes of the server": {
			line: "apply FILES/bad.yaml",
			want: result{
				1,
				"",
				"400 error from server: FILES/bad.yaml:8: route default/r: service not found: none; FILES/bad.yaml:10: route default/r: module not found: none (also at 17); FILES/bad.yaml:21: secret none/a: namespace not found: none\n",
			},
		},
		"without a file": {
			line:  "apply -f -",
			stdin: "\nservices:\n  - name: s\n    urls: [http://a]\n    namespace: none\n",
			want:  result{1, "", "stdin:3: 400 error from server: namespace not found: none\n"},
		},
		"equal mistakes": {
			line: "apply FILES/equal.yaml",
			want: result{
				1,
				"",
				"400 error from server: FILES/equal.yaml:2: route default/r: service not found: none (also at 3, 4)\n",
			},
		},
		"a mistake of one": {
			line: "diff FILES/one.yaml",
			want: result{1, "", "FILES/one.yaml:2: 400 error from server: service not found: none\n"},
		},
		"a secret of nothing": {
			line: "apply FILES/secret.yaml",
			want: result{
				1,
				"",
				"400 error from server: FILES/secret.yaml:2: secret default/new: data is **redacted**, but there is no stored value to keep\n",
			},
		},
		"unusual methods": {
			line: "apply FILES/odd.yaml",
			want: result{
				0,
				"+ module default/m\n+ route default/r\n2 to create, 0 to change, 0 to delete; 0 resources are as listed\napplied, at index N\n",
				"",
			},
		},
		"an option of a policy": {
			before: []string{`svc mk s urls=http://a use:=[{"cache":{"ttl":"1m"}}]`},
			line:   "diff FILES/cache.yaml",
			want: result{
				2,
				"~ service default/s\n    use[0].cache.ttl: 1m → 2m\n0 to create, 1 to change, 0 to delete; 0 resources are as listed\n",
				"",
			},
		},
		"an unknown output": {
			line: "diff FILES/plain.yaml -o source", want: result{1, "", "output source is for module get\n"},
		},
		"a plan for programs": {
			line: "diff FILES/plain.yaml -o yaml",
			want: result{
				2,
				"index: N\nresults:\n  - kind: service\n    key:\n      name: s\n      namespace: default\n    action: created\n    version: 0\n",
				"",
			},
		},
		"an apply for programs": {
			line: "apply FILES/plain.yaml -o yaml",
			want: result{
				0,
				"index: N\nresults:\n  - kind: service\n    key:\n      name: s\n      namespace: default\n    action: created\n    version: 0\n",
				"applied, at index N\n",
			},
		},
	}

	index := regexp.MustCompile(`(index:? )\d+`)
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sh := newShell(t, gatewayFiles())
			sh.env["KEY"] = "hunter2"
			sh.mustRun(t, tt.before...)
			sh.stdin = tt.stdin
			got := sh.run(t, tt.line)
			got.Stdout, got.Stderr = index.ReplaceAllString(
				got.Stdout, "${1}N",
			), index.ReplaceAllString(got.Stderr, "${1}N")
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", tt.line, diff)
			}
		})
	}
}

// What somebody else changes between the plan and the apply is not overwritten.
func TestApplyKeepsChangeMadeAfterPlan(t *testing.T) {
	app := admintest.New(t)
	api := app.Handler()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && r.URL.RawQuery == "" {
			_, err := app.Writer().Put(
				r.Context(), &resource.Namespace{Name: "prod", Tags: []string{"mine"}}, state.Condition{},
			)
			if err != nil {
				t.Error(err)
			}
		}
		api.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)

	sh := newShell(t, gatewayFiles())
	sh.url, sh.env["KEY"] = srv.URL, "hunter2"
	want := result{
		1, created, "412 error from server: FILES/a.yaml:2: namespace prod: namespace already exists: prod; " +
			"it has changed since the plan was made, and nothing was applied: run the command again\n",
	}
	if diff := cmp.Diff(want, sh.run(t, "apply -f FILES/a.yaml")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got := sh.run(t, "ns get prod -o yaml"); !strings.Contains(got.Stdout, "mine") {
		t.Errorf("overwritten: %s", got.Stdout)
	}

	if got := sh.run(t, "svc get users -n prod"); got.Code == 0 {
		t.Errorf("applied in part: %s", got.Stdout)
	}
}

// Documents that others delete while some are read make the export miss no other.
func TestExportMissesNothingDuringDeletes(t *testing.T) {
	app := admintest.New(t)
	document := func(i int) *resource.Document {
		return &resource.Document{ID: fmt.Sprintf("d%03d", i), Collection: "c", Namespace: "default", Data: []byte("1")}
	}

	changes := []change.Change{{Object: &resource.Collection{Name: "c", Namespace: "default"}}}
	for i := range 120 {
		changes = append(changes, change.Change{Object: document(i)})
	}
	if _, err := app.Writer().Apply(t.Context(), changes...); err != nil {
		t.Fatal(err)
	}

	api, pages := app.Handler(), 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		api.ServeHTTP(w, r)
		if strings.Contains(r.URL.Path, "/document/") {
			if _, err := app.Writer().Apply(r.Context(), change.Change{Key: document(pages).Key()}); err != nil {
				t.Error(err)
			}
			pages++
		}
	}))
	t.Cleanup(srv.Close)

	sh := newShell(t, nil)
	sh.url = srv.URL
	got := sh.run(t, "export --documents")
	for i := range 120 {
		if id := document(i).ID; strings.Count(got.Stdout, "id: "+id) != 1 {
			t.Errorf("%s is not there once", id)
		}
	}
	if got.Code != 0 || pages < 2 {
		t.Errorf("%d pages, exit code %d: %s", pages, got.Code, got.Stderr)
	}
}

// TestExport: what was exported changes nothing where it comes from, and makes the same elsewhere.
func TestExport(t *testing.T) {
	for name, flags := range map[string]string{
		"yaml":                "",
		"json":                "-o json",
		"a directory":         "--dir FILES/out",
		"a directory of json": "-o json --dir FILES/out",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sh := newShell(t, gatewayFiles())
			sh.env["KEY"] = "hunter2"
			sh.mustRun(
				t, "apply FILES/b.yaml", "ns mk extra tags=yes,1", "mod mk js payload=eA== type=javascript",
				"col mk users schema:={\"type\":\"object\",\"required\":[]}",
				`doc mk e collection=users data:={"z":1E3,"a":[12345678901234567890,"1e5"]}`,
			)

			file := "-"
			if strings.Contains(flags, "--dir") {
				file = "FILES/out"
			}
			got := sh.run(t, "export --documents "+flags)
			if got.Code != 0 || strings.Contains(got.Stdout, "hunter2") {
				t.Fatalf("export = %+v, want exit code 0 and output without the secret hunter2", got)
			}

			sh.stdin = got.Stdout
			if again := sh.run(t, "diff --prune -f "+file); again.Code != 0 {
				t.Errorf("diff against the export = %+v, want exit code 0; the export:\n%s", again, got.Stdout)
			}
			all := sh.run(t, "export --documents --secrets=false")
			sh.stdin = all.Stdout
			other := newShell(t, nil)
			other.stdin = all.Stdout
			other.mustRun(t, "apply -f -")
			if diff := cmp.Diff(all, other.run(t, "export --documents --secrets=false")); diff != "" {
				t.Errorf("export from a second server after applying the first's (-want +got):\n%s", diff)
			}
		})
	}
}

func TestExportOfOneNamespace(t *testing.T) {
	sh := newShell(t, gatewayFiles())
	sh.env["KEY"] = "hunter2"
	sh.mustRun(t, "apply FILES/a.yaml")
	want := result{0, `namespaces:
  - name: prod
services:
  - name: users
    urls:
      - http://a
    namespace: prod
modules:
  - name: hi
    namespace: prod
    payload: ZXhwb3J0IGNvbnN0IHJlcXVlc3RIYW5kbGVyID0gKCkgPT4ge30=
routes:
  - name: hi
    paths:
      - /hi
    methods:
      - GET
    service: users
    namespace: prod
    modules:
      - hi
`, ""}

	if diff := cmp.Diff(want, sh.run(t, "export -n prod")); diff != "" {
		t.Errorf("a namespace (-want +got):\n%s", diff)
	}
	got := sh.run(t, "export -n prod --dir FILES/new/out")
	if diff := cmp.Diff(result{0, "", "wrote 4 resources to FILES/new/out/resources.yaml\n"}, got); diff != "" {
		t.Errorf("a directory (-want +got):\n%s", diff)
	}

	code, err := os.ReadFile(filepath.Join(sh.dir, "new/out/modules/prod/hi.ts"))
	if err != nil || string(code) != gatewayFiles()["hi.ts"] {
		t.Errorf("the exported hi.ts = %q, %v, want %q", code, err, gatewayFiles()["hi.ts"])
	}
	for line, want := range map[string]string{
		"export -n none":  "404 error from server: namespace not found\n",
		"export -o table": "output of export must be one of json, yaml\n",
	} {
		if got := sh.run(t, line); got.Code != 1 || got.Stderr != want {
			t.Errorf("%s: exit code %d and %q, want 1 and %q", line, got.Code, got.Stderr, want)
		}
	}
}

// More resources than a server takes at once are exported, compared and applied in parts.
func TestLargeFileIsAppliedInBatches(t *testing.T) {
	mark.Bulky(t)
	mark.Long(t)
	if testing.Short() {
		t.Skip("applies a large set of resources")
	}

	var file strings.Builder
	file.WriteString("collections: [{name: c}]\ndocuments:\n")
	for i := range 10_050 {
		fmt.Fprintf(&file, "  - {id: '%d', collection: c, data: %d}\n", i, i)
	}

	file.WriteString("  - {id: old, collection: c, data: 0, expiresAt: '2020-01-01T00:00:00Z'}\n")
	sh := newShell(t, map[string]string{"many.yaml": file.String()})
	got := sh.run(t, "apply -f FILES/many.yaml")
	if got.Code != 0 {
		t.Fatalf("apply: exit code %d, want 0: %.200s", got.Code, got.Stderr)
	}
	if !strings.Contains(got.Stdout, "10052 to create, 0 to change") {
		end := got.Stdout[max(0, len(got.Stdout)-200):]
		t.Fatalf("the plan ends with %q, want 10052 to create, 0 to change", end)
	}
	if !strings.Contains(got.Stderr, "document old: its expiresAt is in the past") {
		t.Fatalf("apply warned %.200q, want a warning that the document old has expired", got.Stderr)
	}

	exported := sh.run(t, "export --documents")
	sh.stdin = exported.Stdout
	want := result{0, "nothing to change; 10052 resources are as listed\n", ""}
	if diff := cmp.Diff(want, sh.run(t, "diff --prune -f -")); diff != "" {
		t.Errorf("an export (-want +got):\n%s", diff)
	}
}

// The server knows by what means a change was made.
func TestChangesRecordTheirSource(t *testing.T) {
	sh := newShell(t, map[string]string{"a.yaml": "namespaces:\n  - name: b\n"})
	for line, want := range map[string]string{"ns mk a": "command", "apply -f FILES/a.yaml": "file"} {
		sh.mustRun(t, line)
		if got := sh.store.(*changetest.Store).Origin(); got != (state.Origin{Source: want}) {
			t.Errorf("%s recorded the origin %+v, want only the source %q", line, got, want)
		}
	}
}
