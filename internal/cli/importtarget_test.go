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

func TestImportLeftovers(t *testing.T) {
	sh := newShell(t, nil)
	sh.writeFile(
		t,
		"shop/kong.yml",
		shopFile("{name: a, paths: [/a]}, {name: b, paths: [/b]}", "{key: old}, {key: new}"),
	)
	sh.writeFile(
		t, "blog/kong.yml", `{_format_version: "3.0", services: [{name: blog, host: b, routes: [{paths: [/blog]}]}]}`,
	)

	sh.mustRun(t, "import FILES/shop/kong.yml", "route create mine paths=/mine service=shop")
	sh.expectOutput(t, "import FILES/blog/kong.yml --prune", 0, "0 to delete", "other imports: shop/kong.yml")

	const limited = "{name: a, paths: [/a], plugins: [{name: rate-limiting, config: {minute: 1}}]}"
	sh.writeFile(t, "moved.yml", shopFile(limited, "{key: new}"))
	sh.expectOutput(
		t,
		"import FILES/moved.yml",
		0,
		"route default/b is left over from an earlier import, and still serves",
		"key default/ada is left over from an earlier import, and is revoked",
		"route default/mine is not from this import",
		"!ada-2",
		"!blog",
	)

	sh.expectOutput(t, "route get mine", 0, "key-auth", "!import:")
	sh.expectOutput(t, "import FILES/moved.yml", 0, "nothing to change")
	sh.writeFile(t, "moved.yml", shopFile(limited, "{key: newer}, {key: new}"))
	sh.expectOutput(
		t, "import FILES/moved.yml", 2, "now responds 501, because it would admit new keys", "+ key default/ada-3",
	)

	sh.expectOutput(t, "import FILES/moved.yml --prune", 0, "- route default/b", "- key default/ada\n", "2 to delete")
	sh.writeFile(t, "shop/kong.yml", `_format_version: "3.0"`)
	sh.expectOutput(
		t, "import FILES/shop/kong.yml --prune", 0, "stays because another resource uses it", "- consumer",
		"!- service", "!- route default/mine",
	)
}

// Releases before 0.4.0 did not mark resources, so theirs look like those of a user.
func TestImportLeavesUnmarked(t *testing.T) {
	sh := newShell(t, map[string]string{"kong.yml": shopFile("{name: a, paths: [/a]}", "")})
	sh.mustRun(
		t, "service create shop urls=http://a", "route create a paths=/a* service=shop",
		"route create b paths=/b* service=shop", "consumer create ada", "key create old consumer=ada",
	)
	sh.expectOutput(
		t,
		"import FILES/kong.yml --prune",
		0,
		"uncertain: route default/b, key default/old;",
		"0 to delete",
	)
}

func TestImportOtherFileAtSamePath(t *testing.T) {
	for _, command := range []string{"import FILES/kong.yml", "import FILES/kong.yml --prune"} {
		sh := newShell(t, map[string]string{"kong.yml": teamFile("orders", "")})
		sh.mustRun(t, command)
		for _, turn := range [][2]string{{"billing", "orders"}, {"orders", "billing"}, {"billing", "orders"}} {
			sh.writeFile(t, "kong.yml", teamFile(turn[0], ""))
			sh.expectOutput(t, command, 0, "uncertain: route default/"+turn[1], "!~ route", "!~ key", "0 to delete")
		}
		sh.writeFile(t, "kong.yml", strings.ReplaceAll(teamFile("billing", ""), "abcdef", "fedcba"))
		sh.expectOutput(t, "import FILES/kong.yml --prune", 0, "- key default/billing", "1 to delete")
		sh.writeFile(t, "kong.yml", `_format_version: "3.0"`)
		sh.expectOutput(t, "import FILES/kong.yml --prune", 0, "nothing to change")
	}
}

func apiFile(title, server, paths string) string {
	return `{openapi: 3.0.3, info: {title: ` + title + `}, servers: [{url: "` + server + `"}], paths: {` + paths + `}}`
}

// Imports stay apart although they have a file name, a route, a consumer or operation IDs in common.
func TestImportKeepsOtherImports(t *testing.T) {
	const consumers = `_format_version: "3.0", consumers: [{username: guest}, {username: NAME, keyauth_credentials: [{key: NAME}]}]`
	sh := newShell(t, nil)
	for _, c := range []struct{ namespace, file, text string }{
		{
			"path",
			"NAME/config/kong.yml",
			`{` + consumers + `, services: [{name: NAME, host: a, routes: [{paths: [/NAME]}]}]}`,
		},
		{
			"route",
			"NAME.yml",
			`{` + consumers + `, routes: [{name: health, paths: [/health]}, {name: NAME, paths: [/NAME]}]}`,
		},
		{"consumer", "NAME.yml", `{` + consumers + `}`},
		{"version", "NAME.yml", apiFile("Shop", "http://a/NAME", "/a: {get: {operationId: a}}")},
		{"api", "NAME/docs/openapi.yml", apiFile("NAME", "http://NAME", "/NAME: {get: {}}")},
	} {
		for _, name := range []string{"one", "two", "one"} {
			file := strings.ReplaceAll(c.file, "NAME", name)
			sh.writeFile(t, file, strings.ReplaceAll(c.text, "NAME", name))
			sh.expectOutput(t, "import --prune FILES/"+file+" -n "+c.namespace, 0, "!- route", "!- key")
		}
	}
}

func TestImportKeepsServiceGuard(t *testing.T) {
	sh := newShell(t, map[string]string{"api.yml": apiFile("Old", "http://a", "/a: {get: {}}")})
	sh.mustRun(t, "import FILES/api.yml", `service set Old use:=[{"key-auth":{}}]`)
	sh.writeFile(t, "api.yml", apiFile("New", "http://a", `/a: {get: {}}, /b: {get: {}, servers: [{url: "http://b"}]}`))
	sh.expectOutput(t, "import FILES/api.yml --prune", 0, "0 to delete", "!no longer requires")
	sh.expectOutput(t, "service get New-b", 0, "key-auth")
}

// With the old password as well as the new one, the route would admit nobody.
func TestImportOwnRouteFollowsConsumers(t *testing.T) {
	const file = `{_format_version: "3.0", services: [{name: shop, host: a, plugins: [{name: basic-auth}], routes: [{paths: [/a]}]}],
  consumers: [{username: ada, custom_id: old, basicauth_credentials: [{username: ada, password: old}]}]}`
	sh := newShell(t, map[string]string{"kong.yml": file})
	sh.mustRun(t, "import FILES/kong.yml", "route create mine paths=/mine service=shop")
	sh.writeFile(t, "kong.yml", strings.ReplaceAll(file, "old", "new"))
	sh.expectOutput(t, "import FILES/kong.yml", 0, "~ service default/shop", "!default/mine")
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
	sh.expectOutput(
		t, "import FILES/api.yml -n shop --security --preflight", 0, "get-silent becomes public",
		"+ route shop/get-secured-preflight",
	)

	sh.expectOutput(t, "route get get-secured -n shop", 0, `!"public"`, `!" 501`, "key-auth")
	sh.expectOutput(t, "import FILES/api.yml -n shop --security --preflight --strict", 0, "nothing to change")
	sh.writeFile(t, "api.yml", `{openapi: 3.0.3, servers: [{url: "http://b"}], paths: {/open: {get: {}}}}`)
	sh.expectOutput(t, "import FILES/api.yml -n shop --prune", 2, "http://a → http://b", "5 to delete")
	sh.expectOutput(t, "route get get-open -n shop", 0, `!"public"`)
}

func TestImportUnsetKey(t *testing.T) {
	sh := newShell(t, map[string]string{"kong.yml": shopFile("{paths: [/a]}", "{key: old}, {key: $UNSET}")})
	sh.expectOutput(t, "import FILES/kong.yml", 2, "+ key")
	sh.writeFile(t, "kong.yml", shopFile("{paths: [/a]}", "{key: new}, {key: $UNSET}"))
	sh.expectOutput(t, "import FILES/kong.yml", 2, "is revoked")
	sh.writeFile(t, "kong.yml", shopFile("{paths: [/a]}", "{key: $UNSET}"))
	sh.expectOutput(t, "import FILES/kong.yml", 1, "ada would lose a key")
	sh.expectOutput(t, "import FILES/kong.yml --prune", 1, "ada would lose a key")
}

func TestImportMovesPreflight(t *testing.T) {
	sh := newShell(t, map[string]string{"api.yml": apiFile("API", "http://a", "/a: {get: {}}, /b: {get: {}}")})
	sh.mustRun(t, "import FILES/api.yml --preflight")
	sh.writeFile(t, "api.yml", apiFile("API", "http://a", `/a: {get: {}}, /b: {get: {}, servers: [{url: "http://b"}]}`))
	sh.mustRun(t, "import FILES/api.yml --preflight --prune")
	sh.expectOutput(t, "route get get-b-preflight", 0, "API-b")
}

func TestImportKeepsExpiryAndPlan(t *testing.T) {
	sh := newShell(t, map[string]string{"kong.yml": shopFile("{paths: [/a]}", "{key: old}")})
	sh.mustRun(t, "import FILES/kong.yml", "key set ada expiresAt=2020-01-01T00:00:00Z", "consumer set ada plan=free")
	sh.expectOutput(t, "import FILES/kong.yml", 0, "nothing to change", "key default/ada stays expired")

	// Usernames without a valid character are numbered, so the second gets the name of a removed first.
	const first, second = `{username: α, keyauth_credentials: [{key: a}]}, `, `{username: β, keyauth_credentials: [{key: b}]}]}`
	sh.writeFile(t, "more.yml", `{_format_version: "3.0", consumers: [`+first+second)
	sh.mustRun(t, "import FILES/more.yml", "consumer set consumer plan=gold")
	sh.writeFile(t, "more.yml", `{_format_version: "3.0", consumers: [`+second)
	sh.expectOutput(t, "import FILES/more.yml", 0, "gets a key of another consumer")
	sh.expectOutput(t, "consumer get consumer", 0, "!gold")
}

func TestImportForgottenSecurity(t *testing.T) {
	const head = `{openapi: 3.0.3, servers: [{url: "http://a"}], security: [{k: []}],
  components: {securitySchemes: {k: {type: apiKey, in: header, name: K}}}, paths: {/a: {get: {}}`
	sh := newShell(t, map[string]string{"api.yml": head + "}}"})
	sh.mustRun(t, "import FILES/api.yml --security", "import FILES/api.yml")
	sh.writeFile(t, "api.yml", head+", /b: {get: {}}}}")
	sh.expectOutput(t, "import FILES/api.yml", 1, "get-b would have no authentication")
	sh.expectOutput(t, "import FILES/api.yml --security", 0, "+ route default/get-b")

	basic := strings.Replace(head, "type: apiKey, in: header, name: K", "type: http, scheme: basic", 1)
	sh.writeFile(t, "api.yml", basic+", /b: {get: {security: []}}}}")
	sh.expectOutput(t, "import FILES/api.yml -n basic --security", 2, "responds 501")
	sh.expectOutput(t, "import FILES/api.yml -n basic --prune", 1, "get-a would have no authentication")
	for _, name := range []string{"b", "c"} {
		sh.writeFile(t, "api.yml", basic+", /"+name+": {get: {}}}}")
		sh.expectOutput(t, "import FILES/api.yml -n basic", 1, "get-"+name+" would have no authentication")
	}
}

func TestImportNameOfOtherImport(t *testing.T) {
	const head = `{_format_version: "3.0", routes: [{name: NAME, paths: [/NAME/a, /NAME/b]}, {name: NAME2, paths: [/NAME/c]}`
	sh := newShell(t, nil)
	for kind, rest := range map[string]string{
		"route":    `, {name: admin, paths: [/NAME/admin]}]}`,
		"service":  `], services: [{host: NAME}]}`,
		"module":   `], plugins: [{name: request-transformer, config: {add: {querystring: ["a:NAME"]}}}]}`,
		"secret":   `], plugins: [{name: request-transformer, config: {add: {headers: ["Authorization:NAME"]}}}]}`,
		"consumer": `], consumers: [{username: ada, acls: [{group: NAME}]}]}`,
	} {
		sh.writeFile(t, "one.yml", strings.ReplaceAll(head+rest, "NAME", "one"))
		sh.writeFile(t, "two.yml", strings.ReplaceAll(head+rest, "NAME", "two"))
		sh.mustRun(t, "import FILES/one.yml -n "+kind)
		sh.expectOutput(t, "import FILES/two.yml -n "+kind, 1, kind+" "+kind+"/", "would replace a different one")
	}

	sh.writeFile(
		t,
		"one.yml",
		apiFile(
			"One",
			"http://a",
			"/a: {get: {parameters: [{name: q, in: query, required: true, schema: {type: integer}}]}}",
		),
	)

	sh.writeFile(t, "two.yml", apiFile("Two", "http://b", "/a: {get: {}}, /b: {get: {}}"))
	sh.mustRun(t, "import FILES/one.yml")
	sh.expectOutput(t, "import FILES/two.yml", 2, "paths./a is skipped", "+ route default/get-b", "!~ route")
}

func TestImportRenumberedConsumer(t *testing.T) {
	sh := newShell(t, map[string]string{
		"kong.yml": `{_format_version: "3.0", consumers: [{username: α}, {username: β}]}`,
	})
	sh.mustRun(t, "import FILES/kong.yml", "consumer set consumer plan=gold", "key create mine consumer=consumer")
	sh.expectOutput(t, "import FILES/kong.yml", 0, "nothing to change")
	sh.writeFile(t, "kong.yml", `{_format_version: "3.0", consumers: [{username: β}]}`)
	sh.expectOutput(t, "import FILES/kong.yml", 1, "key default/mine would pass to another username")
	sh.mustRun(t, "key delete mine", "import FILES/kong.yml")
	sh.expectOutput(t, "consumer get consumer", 0, "β", "!gold")
}
