package cli_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient/original/originaltest"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// someOf calls item for at least one of the names, in random order, and returns the results as the items of a list.
func someOf(random *rand.Rand, names string, item func(i int, name string) string) string {
	all := strings.Fields(names)
	var items []string
	for i, n := range random.Perm(len(all))[:1+random.IntN(len(all))] {
		items = append(items, item(i, all[n]))
	}
	return strings.Join(items, ", ")
}

// randomKong returns a file in which paths and keys go by position, so that they pass between names.
func randomKong(random *rand.Rand) string {
	plugins := func() string {
		return []string{
			"", "{name: key-auth}", "{name: jwt}",
			`{name: request-transformer, config: {add: {headers: ["Authorization:a"]}}}`,
			`{name: request-transformer, config: {add: {querystring: ["a:b"]}}}`,
		}[random.IntN(5)]
	}

	var names []string
	services := someOf(random, "s t u", func(_ int, name string) string {
		names = append(names, name)
		return fmt.Sprintf("{name: %s, host: h%d, plugins: [%s]}", name, random.IntN(2), plugins())
	})

	routes := someOf(random, "a b c null", func(i int, name string) string {
		paths := someOf(random, "x y", func(_ int, path string) string { return fmt.Sprint("/", path, i) })
		service := names[random.IntN(len(names))]
		return fmt.Sprintf("{name: %s, paths: [%s], service: %s, plugins: [%s]}", name, paths, service, plugins())
	})

	consumers := someOf(random, "ada bob α β", func(i int, name string) string {
		keys := someOf(random, "k l", func(_ int, key string) string { return fmt.Sprintf("{key: %s%016d}", key, i) })
		return fmt.Sprintf(
			"{username: %s, keyauth_credentials: [%s], jwt_secrets: [{key: i%d, secret: s%032d}]}", name, keys, i, i,
		)
	})

	return fmt.Sprintf(
		`{_format_version: "3.0", services: [%s], routes: [%s], consumers: [%s]}`, services, routes, consumers,
	)
}

func randomAPI(random *rand.Rand) string {
	paths := someOf(random, "a b c d", func(i int, name string) string {
		server := []string{"", `servers: [{url: "http://b"}]`}[random.IntN(2)]
		return fmt.Sprintf("/p%d: {get: {operationId: %s, %s}}", i, name, server)
	})
	return apiFile(fmt.Sprint("API", random.IntN(2)), fmt.Sprint("http://a/v", random.IntN(2)), paths)
}

// After any sequence of files, a gateway has the same resources as one that has imported only the last. When the
// project is emptied, it has what it had at the start.
func TestImportProjectForgetsEarlierVersions(t *testing.T) {
	mark.Thorough(t)
	for seed := range uint64(8) {
		random := seedtest.Rand(seed, 63)
		generate, flags := randomKong, ""
		if seed%4 == 3 {
			generate, flags = randomAPI, " --preflight"
		}

		start := func() *shell {
			sh := newShell(t, map[string]string{"api.yml": teamFile("other", "")})
			sh.mustRun(
				t,
				"import FILES/api.yml --project other",
				"key create ada-2 consumer=guest value=0123456789abcdef",
			)
			return sh
		}

		load := func(sh *shell, text string) string {
			sh.writeFile(t, "api.yml", text)
			commands := []string{"import FILES/api.yml --project shop" + flags}
			if seed >= 5 {
				commands = []string{commands[0] + " --dir FILES/out", "apply --prune -f FILES/out"}
			}
			for _, command := range commands {
				if got := sh.run(t, command); got.Code == 1 {
					t.Fatalf("seed %d: %s: %s\n%s", seed, command, got.Stderr, text)
				}
			}
			return sh.run(t, "export").Stdout
		}

		sh := start()
		before := sh.run(t, "export").Stdout
		for range 4 {
			text := generate(random)
			want, got := load(start(), text), load(sh, text)
			if diff := cmp.Diff(want, got); diff != "" || got == before {
				t.Fatalf("seed %d: %s\n(-new +edited gateway):\n%s", seed, text, diff)
			}
		}

		sh.writeFile(t, "api.yml", `_format_version: "3.0"`)
		sh.expectOutput(t, "import FILES/api.yml --project shop", 1, "has no services")
		sh.mustRun(t, "import FILES/api.yml --project shop --prune")
		if diff := cmp.Diff(before, sh.run(t, "export").Stdout); diff != "" {
			t.Fatalf("seed %d: outside the project (-before +after):\n%s", seed, diff)
		}
	}
}

func TestImportProjectAdopts(t *testing.T) {
	file := strings.Replace(shopFile("{name: a, paths: [/a]}", "{key: one}"), "ada", "ada@shop", 1)
	sh := newShell(t, map[string]string{"kong.yml": strings.Replace(file, "{", "{_info: {select_tags: [shop]}, ", 1)})
	sh.expectOutput(t, "import FILES/kong.yml", 0, "--project shop")
	sh.mustRun(t, "key set ada-shop expiresAt=2020-01-01T00:00:00Z", "consumer set ada-shop plan=gold")
	sh.expectOutput(t, "import FILES/kong.yml --project shop", 0, "key default/ada-shop stays expired", "0 to create")

	sh.expectOutput(t, "import FILES/kong.yml --project shop", 0, "nothing to change")
	sh.expectOutput(t, "export", 0, "plan: gold", "!import:")
	sh.expectOutput(t, "import FILES/kong.yml", 1, "belongs to the project shop")
	sh.expectOutput(t, "import FILES/kong.yml --project other", 1, "belongs to the project shop")
	sh.mustRun(t, "import FILES/kong.yml --project other --adopt")
	sh.expectOutput(t, "route get a", 0, `"project": "other"`)
}

func TestImportProjectConsumerNames(t *testing.T) {
	const head = `{_format_version: "3.0", consumers: [`
	sh := newShell(t, map[string]string{"kong.yml": head + "{username: α}, {username: β, acls: [{group: b}]}]}"})
	sh.mustRun(t, "import FILES/kong.yml --project shop")
	sh.writeFile(t, "kong.yml", head+"{username: β, acls: [{group: b}]}]}")
	sh.expectOutput(t, "import FILES/kong.yml --project shop", 0, "0 to create, 0 to change, 1 to delete")
}

func TestImportProjectNamespaces(t *testing.T) {
	sh := newShell(t, map[string]string{
		"kong.yml": teamFile("a", ""), "api.yml": apiDocument, "workspace.yml": teamFile("b", "_workspace: b,"),
	})
	sh.mustRun(t, "namespace create prod")

	for _, name := range []string{"kong", "api"} {
		command := fmt.Sprintf("import FILES/%s.yml -n staging --project %[1]s", name)
		sh.mustRun(t, command, command+" --dir FILES/"+name)
		sh.expectOutput(t, "apply --prune -n prod -f FILES/"+name, 0, "+ route prod/", "!staging")
	}

	sh.expectOutput(t, "namespace get staging", 0, "!project")
	sh.expectOutput(t, "route get a -n prod", 0, `"project": "prod/kong"`)
	sh.expectOutput(t, "import FILES/workspace.yml --project b", 1, "_workspace is b, but the namespace is default")
	sh.mustRun(t, "import FILES/workspace.yml --project b -n b --dir FILES/b", "namespace create b", "apply -f FILES/b")
	sh.expectOutput(t, "route get b -n b", 0, `"project": "b/b"`)
	sh.expectOutput(t, "import FILES/kong.yml --project=", 1, "project")
	sh.expectOutput(t, "import FILES/kong.yml --adopt", 1, "--adopt needs --project")
}

func TestImportProjectRejectsReferences(t *testing.T) {
	const name = "aNameThatIsLongEnoughForAnyCredential"
	sh := newShell(t, nil)
	sh.env["SET"] = "op://" + name
	for _, rest := range []string{
		`{name: key-auth}], consumers: [{username: a, keyauth_credentials: [{key: 'REF'}]}]}`,
		`{name: jwt}], consumers: [{username: a, jwt_secrets: [{key: a, secret: 'REF'}]}]}`,
		`{name: basic-auth}], consumers: [{username: a, basicauth_credentials: [{username: a, password: 'REF'}]}]}`,
		`{name: request-transformer, config: {add: {headers: ['Authorization:Bearer REF']}}}]}`,
	} {
		for reference, code := range map[string]int{
			"$N": 1, "$a-N": 1, `${{ env "N" }}`: 1, "${{ secrets.N }}": 1, "op://prod/N": 1, "{vault://aws/N}": 1,
			"{vault://env/N}": 1, "{{ .Values.N }}": 1, "<path:N>": 1, "N": 0, "${SET}": 0,
		} {
			sh.stdin = `{_format_version: "3.0", services: [{host: a, routes: [{paths: [/]}]}], plugins: [` +
				strings.Replace(rest, "REF", strings.Replace(reference, "N", name, 1), 1)
			if got := sh.run(t, "import - --project shop --dir FILES/out"); got.Code != code {
				t.Errorf("%s: want exit code %d, got %+v", sh.stdin, code, got)
			}
		}
	}
}

func TestImportProjectForgottenSecurity(t *testing.T) {
	sh := newShell(t, map[string]string{"api.yml": `{openapi: 3.0.3, servers: [{url: "http://a"}], security: [{k: []}],
  components: {securitySchemes: {k: {type: apiKey, in: header, name: K}}}, paths: {/a: {get: {}}}}`})
	for _, command := range []string{
		"import FILES/api.yml --project a", "import FILES/api.yml --project a --dir FILES/out",
	} {
		sh.mustRun(t, command, command+" --security", command+" --security")
		sh.expectOutput(t, command, 1, "--security")
	}
}

func TestImportProjectFromOriginal(t *testing.T) {
	sh, from := newShell(t, nil), originaltest.Start(t)
	command := "import --from " + from.URL() + " --project old"
	sh.expectOutput(t, command, 2, "route shop/never: paths", "imported\n")
	from.Resources["shop"]["route"], from.Documents["shop"]["carts"] = nil, from.Documents["shop"]["carts"][:1]
	sh.expectOutput(t, command, 2, "- route shop/users", "0 to change, 1 to delete")
	sh.expectOutput(t, command+"er --adopt", 2, "imported\n")
	sh.expectOutput(t, "service get users -n shop", 0, `"project": "older"`)
	sh.expectOutput(t, "document get c1202 collection=carts -n shop", 0, "!project")
}
