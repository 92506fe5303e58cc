package validate

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// spellingsOf returns the property names that a schema mentions, in any keyword and subschema, keyed by their lowercase
// form. For example, "x-id" may map to "X-ID" and "X-Id".
func spellingsOf(schema json.RawMessage) map[string][]string {
	spellings := map[string][]string{}
	walkSchema("", schema, func(_ string, keywords map[string]any) {
		for _, name := range propertyNamesIn(keywords) {
			text, _ := name.(string)
			if lower := strings.ToLower(text); !slices.Contains(spellings[lower], text) {
				spellings[lower] = append(spellings[lower], text)
			}
		}
	})
	return spellings
}

// propertyNamesIn returns the property names in the keywords of one schema, without its subschemas. They are JSON
// values, whose type is not checked.
func propertyNamesIn(keywords map[string]any) []any {
	required, _ := keywords["required"].([]any)
	names := slices.Clone(required)
	for _, keyword := range []string{"properties", "dependentRequired", "dependentSchemas", "dependencies"} {
		members, _ := keywords[keyword].(map[string]any)
		for name, member := range members {
			dependents, _ := member.([]any) // in dependentRequired and dependencies: a list of further names
			names = append(names, name)
			names = append(names, dependents...)
		}
	}
	return names
}

// headersOf returns the headers of a request, spelled as in the schema or else in lowercase.
func (s *partSchema) headersOf(r *http.Request) map[string][]string {
	headers := make(map[string][]string, len(r.Header))
	for name, values := range r.Header {
		name = strings.ToLower(name)
		if s.spellings[name] == nil {
			headers[name] = values
		}
		for _, spelling := range s.spellings[name] {
			headers[spelling] = values
		}
	}

	for _, spelling := range s.spellings["host"] { // net/http keeps it out of r.Header
		headers[spelling] = []string{r.Host}
	}
	return headers
}

// cookiesOf returns the cookies of a request, unquoted and percent-decoded. It does its own parsing, because net/http
// skips invalid cookies, which the upstream may still read.
func cookiesOf(r *http.Request) map[string][]string {
	cookies := map[string][]string{}
	for _, line := range r.Header["Cookie"] {
		for pair := range strings.SplitSeq(line, ";") {
			name, value, _ := strings.Cut(pair, "=")
			name = strings.TrimSpace(name)
			value = strings.TrimSpace(value)

			if len(value) > 1 && value[0] == '"' && value[len(value)-1] == '"' {
				value = value[1 : len(value)-1]
			}
			if decoded, err := url.PathUnescape(value); err == nil {
				value = decoded
			}
			if name != "" {
				cookies[name] = append(cookies[name], value)
			}
		}
	}
	return cookies
}

// pathParamsOf returns the path parameters that the schema names.
func (s *partSchema) pathParamsOf(r *http.Request) map[string][]string {
	params := map[string][]string{}
	for _, names := range s.spellings {
		for _, name := range names {
			if value := policy.PathParam(r, name); value != "" {
				params[name] = []string{value}
			}
		}
	}
	return params
}
