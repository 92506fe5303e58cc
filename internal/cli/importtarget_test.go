package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// expectOutput checks the exit code of a command and parts of its output. Those that begin with ! must be absent.
func (sh *shell) expectOutput(t *testing.T, line string, code int, parts ...string) {
	t.Helper()
	got := sh.run(t, line)
	for _, part := range parts {
		if text, absent := strings.CutPrefix(part, "!"); got.Code != code ||
			strings.Contains(got.Stdout+got.Stderr, text) == absent {
			t.Fatalf("%s: want exit code %d and %q, got %+v", line, code, part, got)
		}
	}
}

func (sh *shell) writeFile(t *testing.T, name, text string) {
	t.Helper()
	name = filepath.Join(sh.dir, name)
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func shopFile(routes, keys string) string {
	return `{_format_version: "3.0", services: [{name: shop, host: a, plugins: [{name: key-auth}], routes: [` + routes +
		`]}], consumers: [{username: ada, keyauth_credentials: [` + keys + `]}]}`
}

func apiFile(title, server, paths string) string {
	return `{openapi: 3.0.3, info: {title: ` + title + `}, servers: [{url: "` + server + `"}], paths: {` + paths + `}}`
}

func TestImportKongDirectory(t *testing.T) {
	sh := newShell(t, nil)
	sh.writeFile(
		t,
		"deck/a.yaml",
		`{_format_version: "3.0", services: [{name: shop, host: a, routes: [{name: r, paths: [/]}]}]}`,
	)

	sh.writeFile(t, "deck/empty.yaml", "# nothing\n")
	sh.writeFile(
		t,
		"deck/more/b.yml",
		"_format_version: '3.0'\nconsumers: [{username: ada}]\nplugins:\n- {name: key-auth, config: {realm: x}}",
	)

	sh.expectOutput(
		t, "import FILES/deck/more/b.yml --dry-run", 2, "b.yml:4: not converted: plugin key-auth applies to no route",
	)
	sh.expectOutput(t, "import FILES/deck", 2, "b.yml:4: not converted: plugin key-auth: realm", "!no route")
	sh.expectOutput(t, "service get shop", 0, "key-auth")
	sh.expectOutput(t, "import FILES/deck/more FILES/deck/a.yaml --prune", 2, "nothing to change")
	sh.writeFile(t, "deck/old.yml", "\n_format_version: '2.1'")
	sh.expectOutput(t, "import FILES/deck", 1, "old.yml:2: the file: _format_version differs from that at ")
}

func TestImportOpenAPIDenyByDefault(t *testing.T) {
	sh := newShell(t, map[string]string{
		"api.yml": `{openapi: 3.0.3, servers: [{url: "http://a"}], components: {securitySchemes: {k: {type: apiKey, in: header, name: K}}},
  paths: {/open: {get: {security: []}}, /silent: {get: {}}, /secured: {get: {security: [{k: []}]}}}}`,
	})

	sh.mustRun(t, "namespace create shop denyByDefault=true")
	sh.expectOutput(
		t, "import FILES/api.yml -n shop", 2, "responds 501, because the namespace has denyByDefault", "!not imported:",
	)
	sh.expectOutput(t, "route get get-open -n shop", 0, `"public"`)
	sh.expectOutput(t, "route get get-silent -n shop", 0, `!"public"`, `" 501`)

	const secured = "import FILES/api.yml -n shop --security --preflight --project shop"
	sh.expectOutput(t, secured, 0, "+ route shop/get-secured-preflight")
	sh.expectOutput(t, "route get get-silent -n shop", 0, `"public"`)
	sh.expectOutput(t, "route get get-secured -n shop", 0, `!"public"`, `!" 501`, "key-auth")
	sh.expectOutput(t, secured+" --strict", 0, "nothing to change")
}
