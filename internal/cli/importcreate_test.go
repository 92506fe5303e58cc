package cli_test

import (
	"regexp"
	"strings"
	"testing"
)

var suggestedCommand = regexp.MustCompile(`(?m)^  dgate-cli (import .*)$`)

// expectRefusedImport checks that an import fails with a message, and changes nothing. It returns the command that the
// message suggests.
func (sh *shell) expectRefusedImport(t *testing.T, line, wantMessage string) string {
	t.Helper()
	before := sh.run(t, "export").Stdout
	got := sh.run(t, line)
	match := suggestedCommand.FindStringSubmatch(got.Stderr)
	if got.Code != 1 || match == nil || !strings.Contains(got.Stderr, wantMessage) {
		t.Fatalf("%s = %+v, want exit code 1, %q and a command", line, got, wantMessage)
	}
	if after := sh.run(t, "export").Stdout; after != before {
		t.Fatalf("%s changed the resources from\n%s\nto\n%s", line, before, after)
	}
	return strings.ReplaceAll(match[1], "'", "") // the test's shell knows no quotes
}

func TestImportWithoutProjectReplacesNothing(t *testing.T) {
	const (
		routeA  = "{name: a, paths: [/a]}"
		routeB  = "{name: b, paths: [/b]}"
		oldKey  = "{key: old}"
		getA    = "/a: {get: {operationId: a}}"
		secretA = `{name: a, paths: [/a], plugins: [{name: request-transformer, config: {add: {headers: ["Authorization:`
	)

	for name, tt := range map[string]struct {
		first, edit, second, flags string
		wantRefusal                string
		wantOfProject              string // in the output of the suggested command
	}{
		"changed route": {
			first: shopFile(routeA, ""), second: shopFile("{name: a, paths: [/b]}", ""),
			wantRefusal: "replace route default/a", wantOfProject: "~ route default/a",
		},
		"renamed route": {
			first: shopFile(routeA, ""), second: shopFile("{name: b, paths: [/a]}", ""),
			wantRefusal: "replace route default/a", wantOfProject: "- route default/a",
		},
		"removed route with --prune": {
			first: shopFile(routeA+", "+routeB, ""), second: shopFile(routeA, ""), flags: " --prune",
			wantRefusal: "remove route default/b", wantOfProject: "- route default/b",
		},
		"changed secret": {
			first: shopFile(secretA+`one"]}}}]}`, ""), second: shopFile(secretA+`two"]}}}]}`, ""),
			wantRefusal: "replace secret default/", wantOfProject: "~ secret default/",
		},
		"new key before the old one": {
			first: shopFile(routeA, oldKey), second: shopFile(routeA, "{key: new}, "+oldKey),
			wantRefusal: "replace key default/ada", wantOfProject: "+ key default/ada-",
		},
		"replaced key": {
			first: shopFile(routeA, oldKey), second: shopFile(routeA, "{key: new}"),
			wantRefusal: "replace key default/ada", wantOfProject: "- key default/ada",
		},
		"removed key": {
			first: shopFile(routeA, oldKey), second: shopFile(routeA, ""),
			wantRefusal: "remove key default/ada", wantOfProject: "- key default/ada",
		},
		"name of a consumer passes to another": {
			first:       `{_format_version: "3.0", consumers: [{username: α}, {username: β}]}`,
			second:      `{_format_version: "3.0", consumers: [{username: β}]}`,
			wantRefusal: "replace consumer default/consumer", wantOfProject: "consumer default/consumer is from an import",
		},
		"new server": {
			first: apiFile("Shop", "http://a", getA), second: apiFile("Shop", "http://b", getA),
			wantRefusal: "replace service default/Shop", wantOfProject: "http://a → http://b",
		},
		"renamed operation": {
			first:       apiFile("Shop", "http://a", getA),
			second:      apiFile("Shop", "http://a", "/a: {get: {operationId: b}}"),
			wantRefusal: "replace route default/a", wantOfProject: "- route default/a",
		},
		"edited route": {
			first: apiFile("Shop", "http://a", getA), edit: "route set a tags=mine", flags: " --preflight=false -y",
			second:      apiFile("Shop", "http://a", getA),
			wantRefusal: "replace route default/a", wantOfProject: "~ route default/a",
		},
		"operation ID of another API": {
			first:       apiFile("Shop", "http://a/shop", getA),
			second:      apiFile("Shop", "http://b/blog", getA),
			wantRefusal: "replace ", wantOfProject: "http://b",
		},
	} {
		t.Run(name, func(t *testing.T) {
			sh := newShell(t, map[string]string{"api.yml": tt.first})
			command := "import FILES/api.yml" + tt.flags
			sh.mustRun(t, command)
			sh.expectOutput(t, command, 0, "nothing to change")
			if tt.edit != "" {
				sh.mustRun(t, tt.edit)
			}

			sh.writeFile(t, "api.yml", tt.second)
			suggested := sh.expectRefusedImport(t, command, tt.wantRefusal)
			sh.expectOutput(t, suggested+" --show-values", 0, tt.wantOfProject, "imported")
			sh.expectOutput(t, suggested, 0, "nothing to change")
		})
	}
}

// Quotas and usage belong to a consumer's name, so a project keeps the names of the import that it adopts.
func TestProjectKeepsNamesOfImportedConsumers(t *testing.T) {
	const consumers = `{username: ada@example.com, keyauth_credentials: [{key: a}]}, {custom_id: c42}`
	sh := newShell(t, map[string]string{"kong.yml": `{_format_version: "3.0", consumers: [` + consumers + `]}`})
	sh.mustRun(t, "import FILES/kong.yml")

	const command = "import FILES/kong.yml --project kong"
	sh.expectOutput(t, command, 0, "0 to create", "0 to delete", "!stays until")
	sh.expectOutput(t, command, 0, "nothing to change")

	// Someone whose username happens to be that name does not inherit it.
	sh.writeFile(t, "kong.yml", `{_format_version: "3.0", consumers: [{username: ada-example.com}, `+consumers+`]}`)
	sh.expectOutput(t, command, 0, "+ consumer default/ada-example.com-", "1 to create, 0 to change, 0 to delete")
	sh.expectOutput(t, command, 0, "nothing to change")
}

func TestImportWithoutProjectAddsAndNamesLeftovers(t *testing.T) {
	sh := newShell(t, map[string]string{"kong.yml": shopFile("{name: a, paths: [/a]}, {name: b, paths: [/b]}", "")})
	sh.mustRun(t, "import FILES/kong.yml")
	sh.writeFile(t, "kong.yml", shopFile("{name: a, paths: [/a]}, {name: c, paths: [/c]}", ""))
	sh.expectOutput(
		t, "import FILES/kong.yml", 0,
		"1 to create, 0 to change, 0 to delete", "route default/b is from an import without a project",
	)
}

// Settings that the files cannot express, and the tags of imports, are no difference.
func TestImportWithoutProjectRepeatsUnchangedFiles(t *testing.T) {
	sh := newShell(t, map[string]string{
		"kong.yml": shopFile("{paths: [/a]}", "{key: old}"),
		"team.yml": `{_format_version: "3.0", consumers: [{username: ada}, {username: bob}]}`,
		"api.yml":  apiFile("API", "http://a", "/b: {get: {}}"),
	})
	sh.mustRun(t, "import FILES/kong.yml", "key set ada expiresAt=2020-01-01T00:00:00Z", "consumer set ada plan=free")
	sh.expectOutput(t, "import FILES/kong.yml", 0, "nothing to change", "key default/ada stays expired")
	sh.expectOutput(t, "import FILES/team.yml", 0, "1 to create, 0 to change")

	sh.mustRun(t, "import FILES/api.yml", "route set get-b tags=import-public,import:openapi:old/api.yml:01234567")
	sh.expectOutput(t, "import FILES/api.yml", 0, "nothing to change")
}

// The command must neither empty another project, nor replace the user's service, nor show a credential.
func TestImportSuggestsSafeCommand(t *testing.T) {
	sh := newShell(t, map[string]string{
		"api.yml":   apiFile("Shop", "http://a", "/a: {get: {}}"),
		"other.yml": teamFile("other", ""),
	})
	sh.mustRun(
		t,
		"import FILES/other.yml -n eu --project shop",
		`service create Shop -n eu urls=http://a use:=[{"key-auth":{}}]`,
		"import FILES/api.yml -n eu",
		"route set get-a -n eu tags=mine",
	)

	const command = "import FILES/api.yml -n eu --ignore import-leftover --strict" // a retired warning
	const want = "import FILES/api.yml --accept=import-leftover --namespace=eu --strict --service Shop --project shop-2"
	if got := sh.expectRefusedImport(t, command, "replace route eu/get-a"); got != want {
		t.Fatalf("the suggested command is %q, want %q", got, want)
	}
	sh.expectOutput(t, command+" --auth ada:hunter2", 1, "--auth=…", "!hunter2")

	sh.mustRun(t, "import FILES/api.yml -n eu --service Shop --project shop-2")
	sh.expectOutput(t, "service get Shop -n eu", 0, "key-auth")
}

func TestImportKeepsServiceGuard(t *testing.T) {
	const paths = `/a: {get: {}}, /b: {get: {}, servers: [{url: "http://b"}]}`
	sh := newShell(t, map[string]string{"api.yml": apiFile("Shop", "http://a", paths)})
	sh.mustRun(t, `service create Shop urls=http://a use:=[{"key-auth":{}}]`)
	sh.expectOutput(t, "import FILES/api.yml", 0, "gets the steps of Shop")
	sh.expectOutput(t, "service get Shop-b", 0, "key-auth")
	sh.expectOutput(t, "import FILES/api.yml", 0, "nothing to change")
}

func TestImportForgottenSecurity(t *testing.T) {
	const head = `{openapi: 3.0.3, servers: [{url: "http://a"}], security: [{k: []}],
  components: {securitySchemes: {k: {type: apiKey, in: header, name: K}}}, paths: {`
	sh := newShell(t, map[string]string{"api.yml": head + "/a: {get: {}}}}"})
	sh.mustRun(t, "import FILES/api.yml --security")
	sh.expectOutput(t, "import FILES/api.yml", 1, "get-a would have no authentication")

	sh.writeFile(t, "api.yml", head+"/b: {get: {}}}}")
	sh.expectOutput(t, "import FILES/api.yml", 1, "get-b would have no authentication")
	sh.expectOutput(t, "import FILES/api.yml --security", 0, "+ route default/get-b")
}
