package cli_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

const kongFile = `_format_version: "3.0"
services:
  - name: shop
    url: http://shop
    routes: [{ name: all, paths: [/], strip_path: false }]
consumers:
  - { username: ada, keyauth_credentials: [{ key: $KEY }] }
`

func TestImportKong(t *testing.T) {
	sh := newShell(t, map[string]string{"kong.yml": kongFile, "broken.yml": kongFile + "  - { usrname: bob }\n"})
	sh.env["KEY"] = "hidden-0123456789abcdef"
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{
			"import FILES/broken.yml -n shop",
			1,
			`broken.yml:8: consumer consumer: unknown field "usrname"; did you mean username?`,
		},
		{"import FILES/kong.yml --service x", 1, "--service is only for OpenAPI"},
		{"import FILES/kong.yml -n shop --dry-run", 0, "5 to create"},
		{"namespace get shop", 1, "not found"},
		{"import FILES/kong.yml -n shop", 0, "imported"},
		{"namespace get shop", 0, `"errors": "json"`},
		{"namespace set shop tags=mine", 0, "mine"},
		{"import FILES/kong.yml -n shop", 0, "nothing to change"},
		{"namespace get shop", 0, "mine"},
		{"import FILES/kong.yml -n shop --dir FILES/out", 0, "wrote 4 resources"},
		{"import FILES/kong.yml --dir FILES/out", 1, "was generated with --namespace=shop"},
		{"diff -f FILES/out", 2, "0 to create, 4 to change"},
		{"apply -f FILES/out", 0, "applied"},
		{"namespace get shop", 0, "mine"},
		// A conflict with an existing route stores none of the other resources.
		{"service create other urls=http://other", 0, "other"},
		{"route create taken paths=/* service=other", 0, "taken"},
		{"import FILES/kong.yml", 1, "kong.yml:5: route default/all: "},
		{"consumer get ada", 1, "not found"},
	} {
		got := sh.run(t, c.line)
		all := got.Stdout + got.Stderr
		if got.Code != c.code {
			t.Errorf("%s: exit code %d, want %d\n%s", c.line, got.Code, c.code, all)
		}
		if !strings.Contains(all, c.want) {
			t.Errorf("%s printed %q, want %q in it", c.line, all, c.want)
		}
		if strings.Contains(all, "hidden") {
			t.Errorf("%s printed the key's value, which must stay secret:\n%s", c.line, all)
		}
	}
}

func TestImportKongIncomplete(t *testing.T) {
	sh := newShell(t, nil)
	sh.stdin = kongFile +
		`  - { username: bob, jwt_secrets: [{ key: bob, secret: hidden-0123456789-0123456789-0123456789 }] }
plugins: [{ name: jwt }, { name: custom }]`

	out := filepath.Join(sh.dir, "out")
	for _, line := range []string{"import - --dir FILES/out --strict", "import - --dir FILES/out --dry-run"} {
		got := sh.run(t, line)
		if _, err := os.Stat(out); got.Code == 0 || err == nil {
			t.Errorf("%s: exit code %d, directory exists: %t; want a failure and none", line, got.Code, err == nil)
		}
	}

	got := sh.run(t, "import - --dir FILES/out")
	if got.Code != 2 ||
		!strings.Contains(
			got.Stderr,
			"warning: -:9: not converted: plugin custom has no equivalent and may be a guard; route all responds 501 [kong-blocked]\n",
		) {
		t.Errorf("import with an unknown plugin = %+v, want exit code 2 and the kong-blocked warning for line 9", got)
	}

	info, err := os.Stat(filepath.Join(out, "secrets", "bob-jwt.txt"))
	if err != nil {
		t.Fatalf("the import wrote no file for the secret: %v", err)
	}
	if runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("the secret's file has mode %#o, want 0600", info.Mode().Perm())
	}
}

func TestImportOpenAPIFromStandardInput(t *testing.T) {
	sh := newShell(t, nil)
	sh.stdin = `{"openapi": "3.0.0", "info": {"title": "a", "version": "1"}, "servers": [{"url": "http://a"}],
		"paths": {"/a": {"get": {"responses": {"200": {"description": "ok"}}}}}}`
	if got := sh.run(t, "import - --dry-run"); got.Code != 0 || !strings.Contains(got.Stdout, "+ route") {
		t.Errorf("import - --dry-run = %+v, want exit code 0 and a plan that adds a route", got)
	}
}

// teamFile is a Kong file with a guarded route and a key, which all have the team's name.
func teamFile(team, more string) string {
	return strings.ReplaceAll(`{_format_version: "3.0", `+more+`
  services: [{name: TEAM, host: a, plugins: [{name: key-auth}], routes: [{name: TEAM, paths: [/TEAM]}]}],
  consumers: [{username: guest}, {username: TEAM, keyauth_credentials: [{key: TEAM-0123456789abcdef}]}]}`, "TEAM", team)
}

func TestImportKongWorkspaces(t *testing.T) {
	sh := newShell(t, map[string]string{
		"partners.yml": teamFile("partners", "_workspace: TEAM,"),
		"payroll.yml":  teamFile("payroll", "_workspace: TEAM,"),
	})
	sh.expectOutput(t, "import FILES/partners.yml FILES/payroll.yml", 1, "into its own namespace")
	sh.expectOutput(t, "import FILES/partners.yml", 0, "[kong-workspace]")
	sh.expectOutput(t, "import FILES/partners.yml", 0, "nothing to change")
	sh.expectOutput(t, "import FILES/payroll.yml", 1, "route default/partners is from the workspace partners")
	sh.expectOutput(t, "import FILES/payroll.yml -n payroll", 0, "imported", "![kong-workspace]")
}

func TestImportKongRegenerates(t *testing.T) {
	const (
		command = "import FILES/kong.yml --dir FILES/out"
		module  = "out/modules/default/a-transformer.ts"
		head    = `{_format_version: "3.0",
  consumers: [{username: ada, basicauth_credentials: [{username: ada, password: secret}]}],
  services: [{name: a, host: a, routes: [{name: a, paths: [/a], plugins: [{name: basic-auth}`
		transformer = `, {name: request-transformer, config: {add: {querystring: ["a:b"]}}}`
	)

	sh := newShell(t, map[string]string{"kong.yml": head + transformer + "]}]}]}", "other.yml": teamFile("other", "")})
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(sh.dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	sh.mustRun(t, command)
	first := read("out/resources.yaml")
	sh.writeFile(t, "out/resources.yaml", strings.ReplaceAll(first, "\n", "\r\n"))
	sh.mustRun(t, command)
	if second := read("out/resources.yaml"); second != first {
		t.Errorf("first:\n%s\nsecond:\n%s", first, second)
	}

	sh.expectOutput(t, "import FILES/other.yml --dir FILES/out", 1, "was generated with kong.yml")
	for _, name := range []string{module, "out/resources.yaml"} {
		original := read(name)
		sh.writeFile(t, name, original+"mine")
		sh.expectOutput(t, command, 1, filepath.Base(name)+" already exists, and was edited")
		sh.writeFile(t, name, original)
	}

	sh.writeFile(t, "kong.yml", head+"]}]}]}")
	sh.mustRun(t, command, "apply -f FILES/out")
	if _, err := os.Stat(filepath.Join(sh.dir, module)); err == nil {
		t.Error("the module of a removed plugin remains")
	}
}
