package kong

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// withField returns a file whose second line sets a field of an entity that the route r depends on.
func withField(kind, path, value string) []File {
	entry := "\n" + strings.ReplaceAll(path, ".", ": {") + ": " + value +
		strings.Repeat("}", strings.Count(path, ".")) + ",\n"
	name, isConfig := strings.CutPrefix(kind, "plugin ")
	if isConfig {
		kind = "config"
	} else {
		name = "key-auth"
	}

	required := map[string]string{
		"acl":            "allow: [g]",
		"ip-restriction": "deny: ['::1']",
		"rate-limiting":  "day: 1",
		"redirect":       "location: 'http://a'",
	}

	text := strings.Replace(
		`{_format_version: "3.0", certificates: [{<certificate> cert: c}], upstreams: [{<upstream> name: u, targets: [{<target> target: a}, {target: b}]}], `+
			`services: [{<service> host: u, routes: [{<route> name: r, paths: [/], plugins: [{<plugin> name: `+name+
			`, config: {<config> `+required[name]+`}}]}]}], `+
			`consumers: [{<consumer> username: ada, acls: [{<acls> group: g}], keyauth_credentials: [{<keyauth_credentials> key: k}], `+
			`jwt_secrets: [{<jwt_secrets> key: a, secret: 0123456789-0123456789-0123456789-}]}], <basic>}`,
		"<"+kind+
			">",
		entry,
		1,
	)
	if kind == basicList {
		text = strings.Replace(text, "<basic>", basicList+": [{"+entry+" consumer: ada}]", 1)
	}

	return []File{{Name: "kong.yml", Content: regexp.MustCompile(`<\w+>`).ReplaceAll([]byte(text), nil)}}
}

// Each field that the table does not convert, and each that it lacks, is reported with its line. One that may restrict
// access leaves no way in.
func TestFieldsAreAccountedFor(t *testing.T) {
	for kind, schema := range fieldsByKind() {
		classes := map[string]fieldClass{"zzzzzzzz": blocking}
		for path, f := range schema {
			if f.isRecord {
				classes[path+".zzzzzzzz"] = blocking
			} else if f.class != equivalent {
				classes[path] = f.class
			}
		}

		for path, class := range classes {
			value := "7"
			if path == "rename.headers" {
				value = "['a:b']"
			}

			result, err := Convert(withField(kind, path, value), Options{Namespace: "default"})
			if err != nil {
				t.Fatalf("%s: %s: %v", kind, path, err)
			}
			named := slices.ContainsFunc(result.Findings, func(f *Finding) bool {
				return f.Line == 2 && f.Severity > Differs && strings.Contains(f.Problem, path)
			})

			all := string(toJSON(result.Objects))
			closed := strings.Contains(all, `\" 501`) || (!strings.Contains(all, `"hash"`) && path != "ttl")

			if want := class >= omitted; named != want {
				t.Errorf("%s: %s: named in a finding = %v, want %v: %v", kind, path, named, want, result.Findings)
			}
			if counted := result.CountUnconverted() > 0; named != counted {
				t.Errorf("%s: %s: counted as unconverted = %v, want %v to agree with the findings: %v",
					kind, path, counted, named, result.Findings)
			}
			if want := class == blocking && kind != "certificate"; closed != want {
				t.Errorf("%s: %s: access closed = %v, want %v: %v", kind, path, closed, want, result.Findings)
			}
		}
	}
}

func TestDefaultsAreConverted(t *testing.T) {
	for _, c := range [][3]string{
		{"plugin key-auth", "identity_realms", "[{id: null, region: null, scope: cp}]"},
		{"plugin key-auth", "principals", "{enabled: false, directory: default, error_on_miss: true}"},
		{"plugin basic-auth", "brute_force_protection", `{strategy: "off", redis: {port: 6379}}`},
		{"plugin rate-limiting", "error_message", "API rate limit exceeded"},
		{"plugin proxy-cache", "request_method", "[HEAD, GET]"},
		{"plugin cors", "private_network", "no"},
		{
			"upstream",
			"healthchecks.active.unhealthy",
			"{http_failures: 0, http_statuses: [429, 404, 500, 501, 502, 503, 504, 505]}",
		},
	} {
		result, err := Convert(withField(c[0], c[1], c[2]), Options{Namespace: "default"})
		if err != nil || result.CountUnconverted() > 0 {
			t.Errorf("Convert with the default value %s = %v, %v, want nothing unconverted", c, result, err)
		}
	}
}
