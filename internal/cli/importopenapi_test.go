package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const apiDocument = `openapi: 3.1.0
info: { title: Orders }
servers: [{ url: "http://orders.internal:8080/v1" }]
paths:
  /orders:
    get:
      operationId: listOrders
      parameters:
        - { name: limit, in: query, schema: { type: integer } }
        - { name: a, in: cookie, schema: { format: isbn } }
        - { name: b, in: cookie, schema: { format: isbn } }
`

func TestImportOpenAPI(t *testing.T) {
	sh := newShell(t, map[string]string{
		"api.yaml":     apiDocument,
		"old.json":     `{"swagger": "1.2"}`,
		"wrong.yaml":   "openapi: 3.1.0\n a: b",
		"nowhere.yaml": "{openapi: 3.1.0, paths: {/a: {get: {}}}}",
		"typo.yaml":    "{openapi: 3.1.0, paths: {a: {}, b: {}}}",
	})

	sh.mustRun(t, "ns mk shop")
	warning := "warning: FILES/api.yaml: paths./orders.get.parameters[1].schema.format is not checked: it is an unknown format (and 1 more) [openapi-unchecked]\n" +
		"note: browsers on other origins need a cors step, or --preflight if the API handles CORS itself\n"
	plan := "+ service shop/Orders\n+ route shop/listOrders\n2 to create, 0 to change, 0 to delete; 0 resources are as listed\nimported\n"
	if diff := cmp.Diff(result{0, plan, warning}, sh.run(t, "import FILES/api.yaml -n shop")); diff != "" {
		t.Fatalf("the first import (-want +got):\n%s", diff)
	}

	if got := sh.run(t, "import FILES/api.yaml -n shop --verbose"); !strings.Contains(
		got.Stderr, "parameters[2].schema.format is not checked",
	) {
		t.Errorf("import --verbose warned %q, want the unchecked format of parameters[2] too", got.Stderr)
	}

	// Another API with the same title must not go to the first one's service in silence.
	sh.stdin = "{openapi: 3.1.0, info: {title: Orders}, servers: [{url: 'http://other.internal'}], paths: {/other: {get: {}}}}"
	if got := sh.run(t, "import - -n shop"); !strings.Contains(
		got.Stderr, "service Orders, which does not lead to http://other.internal",
	) {
		t.Errorf("import of another API named Orders = %+v, want a warning that the service leads elsewhere", got)
	}

	sh.mustRun(t, "import FILES/api.yaml -n new")
	if got := sh.run(t, "namespace get new").Stdout; !strings.Contains(got, `"errors"`) {
		t.Errorf("the import created the namespace %s, want errors set", got)
	}

	sh.stdin = "{openapi: 3.1.0, paths: {/a: {get: {}}, /b*c: {get: {}}}}"
	partial := sh.run(t, "import - --service Orders -n shop")
	if partial.Code != 2 {
		t.Errorf("import with an unusable path = %+v, want exit code 2", partial)
	}
	if !strings.Contains(partial.Stderr, "paths./b*c.get cannot be a route") {
		t.Errorf("import with an unusable path reported %q, want that /b*c cannot be a route", partial.Stderr)
	}
	if !strings.Contains(partial.Stdout, "+ route shop/get-a") {
		t.Errorf("import with an unusable path planned %q, want the other route, get-a, added", partial.Stdout)
	}

	mistakes := map[string]string{
		"import FILES/old.json":                      "FILES/old.json: not an OpenAPI document",
		"import FILES/wrong.yaml":                    "FILES/wrong.yaml:2: ",
		"import FILES/none.yaml":                     "no such file",
		"import FILES/typo.yaml":                     "FILES/typo.yaml: paths.a must begin with /\nFILES/typo.yaml: paths.b must begin with /\n",
		"import FILES/api.yaml --audience shop":      "input error: --issuer and --audience need --security\n",
		"import FILES/nowhere.yaml":                  "create the service api first, or select one with --service\n",
		"import FILES/api.yaml --service users":      "service users not found; create it first\n",
		"import FILES/api.yaml --from http://a.test": "input error: import takes a file or --from, not both\n",
	}

	for line, want := range mistakes {
		if got := sh.run(t, line); got.Code != 1 || !strings.Contains(got.Stderr, want) {
			t.Errorf("%s: exit code %d and %q, want 1 and %q", line, got.Code, got.Stderr, want)
		}
	}
}

func TestImportOpenAPIToFiles(t *testing.T) {
	sh := newShell(t, map[string]string{"api.yaml": apiDocument})
	sh.mustRun(t, "import FILES/api.yaml --dir FILES/out", "apply -f FILES/out", "route get listOrders")
	file := filepath.Join(sh.dir, "out/resources.yaml")
	if err := os.WriteFile(file, []byte("# edited"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := sh.run(t, "import FILES/api.yaml --dir FILES/out"); got.Code != 1 ||
		!strings.Contains(got.Stderr, "already exists") {
		t.Errorf("import over an edited file: exit code %d and %q, want 1 and 'already exists'", got.Code, got.Stderr)
	}

	if text, err := os.ReadFile(file); err != nil || string(text) != "# edited" {
		t.Errorf("resources.yaml after the refused import = %q, %v, want '# edited' kept", text, err)
	}
}

// An import that exceeds one transaction is stored in several.
func TestImportManyOperations(t *testing.T) {
	mark.Bulky(t)
	mark.Long(t)
	if testing.Short() {
		t.Skip("takes seconds")
	}

	paths := make([]string, 10_000)
	for i := range paths {
		paths[i] = fmt.Sprintf(`"/p%d": {"get": {}}`, i)
	}
	sh := newShell(t, map[string]string{
		"api.json": `{"swagger": "2.0", "host": "a.test", "paths": {` + strings.Join(paths, ",") + `}}`,
	})

	sh.mustRun(t, "import FILES/api.json", "route get get-p0", "route get get-p9999")
}
