package openapi

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestServersAndVariants(t *testing.T) {
	found := readWith(t, withFiles(t, nil), `{openapi: 3.0.3, servers: [{url: "http://a/v1"}], paths: {
  /a: {servers: [{url: /upload}], get: {}, put: {servers: [{url: "http://{h}:81/x", variables: {h: {default: b}}}]}},
  /b: {get: {}}, "/b?acl": {get: {}}, "/b?acl&v=2": {get: {}}}}`)
	var got []string
	for _, r := range found.Routes {
		got = append(got, strings.TrimSpace(fmt.Sprint(r.Service, " ", r.Paths, " ", r.When)))
	}

	const both = "query({'acl': '*'}) && query({'v': '2'})"
	want := []string{
		"api [/upload/a]",
		"api-b-81 [/x/a]",
		"api [/v1/b]",
		"api [/v1/b] query({'acl': '*'}) && !(" + both + ")",
		"api [/v1/b] " + both,
		"http://b:81",
	}

	if diff := cmp.Diff(want, append(got, found.Services()[1].URLs...)); diff != "" {
		t.Errorf("imported routes and the second service's URLs (-want +got):\n%s", diff)
	}
	if found.Warnings != nil {
		t.Errorf("Read gave the warnings %v, want none", found.Warnings)
	}
}

func TestKongExtensions(t *testing.T) {
	closed := "[{caddy: '" + closedByKongDirective + "'}]"
	for _, c := range []struct{ extension, use, warning string }{
		{"x-kong-plugin-key-auth: null", closed, "x-kong-plugin-key-auth is not converted and may be a guard"},
		{"x-kong-route-defaults: {protocols: [https]}", closed, "may be a guard"},
		{"x-kong-service-defaults: {retries: 1}", "null", "is not converted;"},
		{"x-kong-plugin-acl: {enabled: false}, x-kong-name: a", "null", ""},
	} {
		for _, form := range []string{
			"%s, paths: {/a: {get: {}}}", "paths: {/a: {%s, get: {}}}", "paths: {/a: {get: {%s}}}",
			"x-item: {%s, get: {}}, paths: {/a: {$ref: '#/x-item'}}",
		} {
			text := "{openapi: 3.0.3, " + fmt.Sprintf(form, c.extension) + "}"
			found := readWith(t, withFiles(t, nil), text)
			checkUse(t, text, found, c.use, c.warning)
			if found.IsIncomplete != (c.warning != "") {
				t.Errorf("%s: incomplete is %v", text, found.IsIncomplete)
			}
		}
	}
}

func TestKongExtensionOfReferencedScheme(t *testing.T) {
	found := readWith(t, withFiles(t, nil), `{openapi: 3.0.3, paths: {/a: {get: {security: [{k: []}]}}},
  components: {securitySchemes: {k: {$ref: '#/x-scheme'}}}, x-scheme: {type: http, scheme: basic, x-kong-security-basic-auth: {}}}`)
	if !found.IsIncomplete {
		t.Errorf("the extension is not reported: %v", found.Warnings)
	}
}

func TestTimeAndReservedCharacters(t *testing.T) {
	for version, want := range map[string]string{"3.0.3": `"pattern":`, "3.1.0": `"format":"time"`} {
		use := string(
			read(
				t,
				version,
				`paths: {/a: {get: {parameters: [{name: t, in: query, allowReserved: true, schema: {format: time}}]}}}`,
			).Routes[0].Use,
		)
		if !strings.Contains(use, want) || !strings.Contains(use, `"query.t":{"allow_reserved":true}`) {
			t.Errorf("steps from OpenAPI %s = %s, want %s in them, and allow_reserved for query.t", version, use, want)
		}
	}

	for text, valid := range map[string]bool{
		"09:00": true, "09:00:00": true, "23:59:60.5+01:00": true, "24:00:00": false, "noon": false,
	} {
		if regexp.MustCompile(timeOfDay).MatchString(text) != valid {
			t.Errorf("timeOfDay matches %q = %v, want %v", text, !valid, valid)
		}
	}
}

func TestRelativeServers(t *testing.T) {
	for _, c := range []struct {
		url, path string
		warnings  int
	}{
		{"./v2", "/v2/a", 0},
		{".", "/a", 0},
		{"v1.0/", "/v1.0/a", 0},
		{"index.php/v2", "/index.php/v2/a", 0},
		{"localhost:81/v2", "/v2/a", 1},
		{"api.example.com/v2", "/v2/a", 1},
		{"{base}", "/{base}/a", 1},
	} {
		found := readWith(
			t, withFiles(t, nil), `{openapi: 3.0.3, servers: [{url: "`+c.url+`"}], paths: {/a: {get: {}}}}`,
		)
		if got := found.Routes[0].Paths[0]; got != c.path || len(found.Warnings) != c.warnings {
			t.Errorf("%s: path %s, warnings %v", c.url, got, found.Warnings)
		}
	}
}
