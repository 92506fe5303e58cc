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
		{"namespace set shop strictPaths=false tags=mine", 0, "mine"},
		{"import FILES/kong.yml -n shop", 0, "nothing to change"},
		{"namespace get shop", 0, "mine"},
		{"import FILES/kong.yml -n shop --dir FILES/out", 0, "wrote 5 resources"},
		{"import FILES/kong.yml -n shop --dir FILES/out", 1, "already exists"},
		{"diff -f FILES/out", 2, "0 to create, 5 to change"},
		// A conflict with an existing route stores none of the other resources.
		{"service create other urls=http://other", 0, "other"},
		{"route create taken paths=/* service=other", 0, "taken"},
		{"import FILES/kong.yml", 1, "kong.yml:5: route default/all: "},
		{"consumer get ada", 1, "not found"},
	} {
		got := sh.run(t, c.line)
		if all := got.Stdout + got.Stderr; got.Code != c.code || !strings.Contains(all, c.want) ||
			strings.Contains(all, "hidden") {
			t.Errorf("%s: exit code %d\n%s", c.line, got.Code, all)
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
			t.Errorf("%s: exit code %d, and the directory exists: %v", line, got.Code, err == nil)
		}
	}
	got := sh.run(t, "import - --dir FILES/out")
	if got.Code != 2 ||
		!strings.Contains(
			got.Stderr,
			"warning: -:9: not converted: plugin custom has no equivalent and may be a guard; route all responds 501 [kong-blocked]\n",
		) {
		t.Errorf("%+v", got)
	}
	if info, err := os.Stat(filepath.Join(out, "secrets", "bob-jwt.txt")); err != nil ||
		runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("the secret's file: %v, %v", info, err)
	}
}

func TestImportOpenAPIFromStandardInput(t *testing.T) {
	sh := newShell(t, nil)
	sh.stdin = `{"openapi": "3.0.0", "info": {"title": "a", "version": "1"}, "servers": [{"url": "http://a"}],
		"paths": {"/a": {"get": {"responses": {"200": {"description": "ok"}}}}}}`
	if got := sh.run(t, "import - --dry-run"); got.Code != 0 || !strings.Contains(got.Stdout, "+ route") {
		t.Errorf("%+v", got)
	}
}
