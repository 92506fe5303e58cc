package adminext_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
)

const (
	importPath     = "/dgate/api/v1/import"
	uploadedFile   = "services: [{name: shop, urls: ['http://shop']}]\nroutes: [{name: tea, paths: [/tea], methods: [GET], service: shop}]\n"
	uploadedAPI    = "openapi: 3.0.3\ninfo: {title: shop, version: '1'}\npaths: {/tea: {get: {operationId: tea}}}\n"
	uploadedKong   = "_format_version: '3.0'\nservices: [{name: shop, url: 'http://shop', routes: [{name: tea, paths: [/tea]}]}]\n"
	uploadedServer = "servers: [{url: 'http://shop'}]\n"
)

// importBody returns the body of an import; more are further members.
func importBody(content, more string) string {
	return `{"name":"f.yaml","content":"` + base64Of(content) + `"` + more + `}`
}

func TestImportFormats(t *testing.T) {
	for name, tt := range map[string]struct{ format, body string }{
		"resource file": {"resources", importBody(uploadedFile, "")},
		"OpenAPI":       {"openapi", importBody(uploadedAPI+uploadedServer, "")},
		"upstream":      {"openapi", importBody(uploadedAPI, `,"upstream":"http://shop"`)},
		"Kong":          {"kong", importBody(uploadedKong, "")},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			stored := func() bool {
				return s.send(t, "GET", "/dgate/api/v1/route/default/tea", "").status == http.StatusOK
			}
			got := s.send(t, "POST", importPath+"?dryRun=true", tt.body)
			if !strings.Contains(got.body, `"format":"`+tt.format+`"`) || stored() {
				t.Fatalf(
					"dry run = %s, route stored: %t; want the format %s and no route",
					got.body, stored(), tt.format,
				)
			}
			if got := s.send(t, "POST", importPath, tt.body); !stored() {
				t.Fatalf("the import did not store the route tea; it responded with %d %s", got.status, got.body)
			}

			if got := s.send(
				t, "GET", "/dgate/api/v1/service/default/shop", "",
			); !strings.Contains(got.body, `"http://shop`) {
				t.Errorf("imported service = %s, want a URL that begins with http://shop", got.body)
			}
			if got := s.send(t, "POST", importPath, tt.body); got.status != http.StatusPreconditionFailed ||
				!strings.Contains(got.body, "dgate-cli import") {
				t.Errorf("second import = %d %s, want 412 with a hint at dgate-cli import", got.status, got.body)
			}
		})
	}
}

// An upload that refers to a file or a variable of the server is rejected, although both exist.
func TestImportErrors(t *testing.T) {
	const secret = "only-on-the-server"
	file := filepath.Join(t.TempDir(), "server.json")
	if err := os.WriteFile(file, []byte(`{"get":{"operationId":"`+secret+`"}}`), 0o600); err != nil {
		t.Fatal(err)
	}

	t.Chdir(filepath.Dir(file))
	t.Setenv("UPLOAD_TEST", secret)
	s := newServer(t)
	for _, tt := range []struct{ content, more, want string }{
		{
			fmt.Sprintf("modules: [{name: m, payloadFile: %q}]", file),
			"",
			"f.yaml:1: module: payloadFile: an uploaded file cannot refer",
		},
		{"modules: [{name: m, payload_file: server.json}]", "", "an uploaded file cannot refer"},
		{"secrets: [{name: s, data: '{file.server.json}'}]", "", "an uploaded file cannot refer"},
		{"secrets: [{name: s, data: '{env.UPLOAD_TEST}'}]", "", "an uploaded file cannot refer"},
		{"services: [{name: s, urls: ['http://{env.UPLOAD_TEST}']}]", "", "an uploaded file cannot refer"},
		{"openapi: 3.0.3\npaths: {/a: {$ref: server.json}}\n" + uploadedServer, "", "cannot refer to other files"},
		{
			strings.Replace(uploadedKong, "'http://shop'", "'http://${UPLOAD_TEST}'", 1),
			"",
			"has no environment variables",
		},
		{uploadedAPI, "", "upstream is required"},
		{uploadedFile, `,"upstream":"http://other"`, "only for OpenAPI"},
		{
			"routes: [{name: r, paths: [/r], methods: [GET], service: none}]\nservices: [{name: s, urls: ['http://s']}]",
			"",
			"service not found",
		},
		{"a: [", "", "f.yaml"},
		{"", "", "has no resources"},
		{strings.Repeat("#", 4<<20+1), "", "larger than 4 MiB"},
	} {
		got := s.send(t, "POST", importPath, importBody(tt.content, tt.more))
		if got.status/100 != 4 {
			t.Errorf("import of %.80q = %d %s, want a 4xx status", tt.content, got.status, got.body)
		}
		if !strings.Contains(got.body, tt.want) {
			t.Errorf("import of %.80q = %s, want an error with %q", tt.content, got.body, tt.want)
		}
		if strings.Contains(got.body, secret) {
			t.Errorf("import of %.80q = %s, want a response without the server's secret", tt.content, got.body)
		}
	}

	var services struct{ Count int }
	err := json.Unmarshal([]byte(s.send(t, "GET", "/dgate/api/v1/service", "").body), &services)
	if err != nil || services.Count != 0 {
		t.Errorf("services after the failed imports = %d (error %v), want 0", services.Count, err)
	}
}

func TestImportStaysInTheNamespacesOfTheToken(t *testing.T) {
	s := serveSite(t, admintest.New(t), &adminext.Site{RequireToken: true})
	local := s.serveLocally(t)
	local.setUp(t, `PUT /dgate/api/v1/namespace/a {}`)
	local.putTokens(t, "writer: write a")

	for body, want := range map[string]int{
		importBody(uploadedFile, `,"namespace":"a"`): http.StatusOK,
		importBody(
			uploadedKong, `,"namespace":"default"`,
		): http.StatusForbidden,
		importBody(
			"services: [{name: s, namespace: default, urls: ['http://s']}]", `,"namespace":"a"`,
		): http.StatusForbidden,
		importBody(
			"tokens: [{name: t, role: admin, value: "+tokenValue("t")+"}]", `,"namespace":"a"`,
		): http.StatusForbidden,
	} {
		if got := s.send(
			t,
			"POST",
			importPath,
			body,
			"Authorization",
			"Bearer "+tokenValue("writer"),
		); got.status != want {
			t.Errorf("%s: %d %s, want %d", body, got.status, got.body, want)
		}
	}
}

func TestImportSecondWorkspace(t *testing.T) {
	s := newServer(t)
	s.send(t, "POST", importPath, importBody(uploadedKong+"_workspace: shop\n", ""))
	got := s.send(
		t,
		"POST",
		importPath,
		importBody("{_format_version: '3.0', _workspace: b, routes: [{paths: [/b]}]}", ""),
	)
	if got.status != http.StatusBadRequest || !strings.Contains(got.body, "is from the workspace shop") {
		t.Errorf("import of a second workspace = %d %s, want 400 that names the workspace shop", got.status, got.body)
	}
}
