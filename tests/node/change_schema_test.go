package node

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/schemas"
)

// fileValidator returns a function that checks a resource file against the schema.
func fileValidator(t *testing.T) func(string) error {
	t.Helper()
	data, err := schemas.File()
	if err != nil {
		t.Fatal(err)
	}

	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("urn:file", jsonInstance(t, data)); err != nil {
		t.Fatal(err)
	}
	schema := compiler.MustCompile("urn:file")

	return func(text string) error {
		data, err := manifest.ToJSON([]byte(text))
		if err != nil {
			t.Fatalf("%v in %s", err, text)
		}
		return schema.Validate(jsonInstance(t, data))
	}
}

func jsonInstance(t *testing.T, data []byte) any {
	t.Helper()
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		t.Fatalf("%v in %s", err, data)
	}
	return v
}

func TestSchemaAcceptsExamples(t *testing.T) {
	t.Parallel()
	const service = "services:\n- name: s\n  urls: [http://a]\n  "
	files := []string{
		"routes:",
		"edition: 2027\nnamespaces: [{errors: null, preserveHost: null}]",
		"namespaces: [{denyByDefault: '{env.DENY}'}]",
		"services: [{name: {env.NAME}, urls: '{env.URLS}', retries: {env.N}, retryOn: [{env.CODES...}]}]",
		service + "proxy: {health_checks: {passive: {max_fails: {env.N}}}}",
		"modules: [{name: 2024, payload_file: a.ts, type: javascript, literal: true, version: 3}]",
		service + "use:\n  - key-auth:\n  - rate-limit: {limit: {env.N}, burst: '{env.N}', window: day}",
		"x-a: &a [key-auth: {}]\nx-b: &b [*a]\n" + service + "use: [*b, cache: {}]",
		"x-a: &a [key-auth: {}]\nroutes: [{name: r, paths: [/], split: [{weight: 1, use: [*a, cache: {}]}]}]",
	}

	policies, _ := policyinfo.List()
	for _, p := range policies {
		files = append(files, service+"use:\n  - "+p.Example)
	}
	fence := regexp.MustCompile("(?s)```yaml[^\n]*\n((?:#[^\n]*\n)*(\\w+):.*?)```")

	for _, pattern := range []string{
		"../../examples/*/resources.yaml", "../../caddymodule/command/template/*.yaml", "../testdata/formats/*.yaml",
		"../../docs/*.md", "../../docs/reference/*.md", "../stories/testdata/pages/*.md",
	} {
		before := len(files)
		names, _ := filepath.Glob(pattern)
		for _, name := range names {
			if strings.Contains(name, "go-policy") || filepath.Base(name) == "go-policies.md" {
				continue // needs its plugin: see TestGoPolicyCommands
			}
			text, _ := os.ReadFile(name)
			if filepath.Ext(name) == ".yaml" {
				files = append(files, string(text))
			}

			for _, block := range fence.FindAllStringSubmatch(string(text), -1) {
				if kind, ok := resource.KindByName(block[2]); (ok && kind.Plural == block[2]) || block[2] == "project" {
					files = append(files, block[1])
				} else if block[2] == "use" || block[2] == "proxy" {
					files = append(files, service+strings.ReplaceAll(block[1], "\n", "\n  "))
				}
			}
		}
		if len(files) == before {
			t.Errorf("no examples in %s", pattern)
		}
	}

	validate := fileValidator(t)
	for _, text := range files {
		if err := validate(text); err != nil {
			t.Errorf("%v\n%s", err, text)
		}
	}

	t.Log(len(files), "examples")
}

// The YAML language server needs these keywords for its help, completions and messages.
func TestSchemaGuidesEditors(t *testing.T) {
	t.Parallel()
	data, _ := schemas.File()
	wants := map[string]string{
		"TokenInput.properties.role.examples":       "admin",
		"KeyAuthPolicy.properties.forward.examples": "true",
		"Step.oneOf.0.errorMessage":                 "key-auth",
	}

	policies, _ := policyinfo.List()
	for _, p := range policies {
		for _, o := range p.Options {
			wants[schemas.PascalCase(p.Name)+"Policy.properties."+o.Name+".description"] = o.Help
		}
	}

	for path, want := range wants {
		if got := gjson.GetBytes(data, "definitions."+path).String(); !strings.Contains(got, want) {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
}

// Each file is valid with the right text, and invalid with the wrong one, for which the loader may have a hint.
func TestSchemaFlagsWrongFields(t *testing.T) {
	t.Parallel()
	const route, service = "routes: [{name: r, paths: [/], ", "services: [{name: s, urls: [http://a], "
	validate := fileValidator(t)
	for _, c := range []struct{ file, right, wrong, hint string }{
		{route + "@: [key-auth: {}]", "use", "policies", "did you mean use?"},
		{route + "@: s", "service", "upstream", "did you mean service?"},
		{route + "@: []", "use", "rateLimit", "rate-limit is a policy: list it in use"},
		{route + "methods: @", "[GET]", "GET", "must be a list"},
		{route + "use: [@: {}]", "key-auth", "key_auth", ""},
		{route + "use: [[@: {}]]", "key-auth", "key_auth", ""},
		{"@: []\nnamespaces: [{name: n", "x-steps", "steps", "is not a kind of resource"},
		{route + "use: [key-auth: {@: X-Key}]", "key_header", "keyHeader", ""},
		{route + "use: [auth: {any: [key-auth: {@: a}]}]", "plans", "namespace", ""},
		{route + "use: [llm: {models: {fast: [@: s]}}]", "service", "upstream", ""},
		{route + "use: [jwt: {@: s}]", "secret", "shared_secret", ""},
		{route + "use: [rate-limit: {limit: @, window: 1m}]", "5", "many", ""},
		{route + "use: [rate-limit: {limit: 5, @: day}]", "window", "name", ""},
		{route + "use: [{cache: {}, @}]", "when: 'true'", "ip: {}", "must name one policy"},
		{"modules: [{name: m, @: m.ts", "payloadFile", "file", "did you mean payloadFile?"},
		{"modules: [{name: m, @: m.ts", "payloadFile", "source", "did you mean payloadFile?"},
		{"modules: [{name: m, @: m.ts", "payloadFile", "zzzzz", "payload, payloadFile, "},
		{"secrets: [{name: s, @: x", "data", "value", "did you mean data?"},
		{"keys: [{name: k, consumer: c, @: x", "value", "data", "did you mean value?"},
		{"domains: [{name: d, @: [a.test]", "patterns", "hosts", "did you mean patterns?"},
		{"tokens: [{name: t, value: x, role: @", "read", "reader", "role"},
		{"@: [{name: n", "namespaces", "namespace", "did you mean namespaces?"},
		{service + "@: 5s", "requestTimeout", "timeout", "did you mean requestTimeout?"},
		{service + "@: {}", "proxy", "healthCheck", "did you mean health_checks in proxy?"},
		{service + "proxy: {@: {active: {uri: /}}}", "health_checks", "healthChecks", "did you mean health_checks?"},
		{service + "credential: {@: s}", "secret", "value", "credential.secret is required"},
	} {
		if err := validate(strings.Replace(c.file, "@", c.right, 1) + "}]"); err != nil {
			t.Errorf("the schema rejects %s with %s: %v, want it accepted", c.file, c.right, err)
		}
		wrong := strings.Replace(c.file, "@", c.wrong, 1) + "}]"
		if validate(wrong) == nil {
			t.Errorf("the schema accepts %s, want an error", wrong)
		}

		_, err := manifest.ReadUpload("f.yaml", []byte(wrong), "")
		if c.hint == "" {
			continue
		}
		if err == nil || !strings.Contains(err.Error(), c.hint) {
			t.Errorf("ReadUpload(%s) = %v, want an error with %q", wrong, err, c.hint)
		}
	}
}
