package validate

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The keywords of JSON Schema, drafts 4 to 2020-12, by the kind of their value, and OpenAPI's annotations.
var (
	schemaKeywords = []string{
		"allOf", "anyOf", "oneOf", "not", "if", "then", "else", "items",
		"prefixItems", "additionalItems", "unevaluatedItems", "contains", "additionalProperties",
		"unevaluatedProperties", "propertyNames", "contentSchema",
	}
	mapKeywords = []string{
		"properties", "patternProperties", "dependentSchemas", "dependencies", "$defs", "definitions",
	}
	numberKeywords = []string{
		"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf",
	}
	// typeKeywords can give a parameter its type.
	typeKeywords  = []string{"type", "$ref", "allOf", "anyOf", "oneOf", "enum", "const"}
	otherKeywords = []string{
		"$schema", "$id", "$ref", "$anchor", "$dynamicRef", "$dynamicAnchor", "$recursiveRef", "$recursiveAnchor",
		"$vocabulary", "$comment", "type", "enum", "const", "minLength", "maxLength", "pattern",
		"format", "minItems", "maxItems", "uniqueItems", "minContains", "maxContains", "minProperties", "maxProperties",
		"required", "dependentRequired", "contentEncoding", "contentMediaType", "title", "description", "default",
		"deprecated",
		"readOnly", "writeOnly", "examples", "example", "discriminator", "xml", "externalDocs",
	}
)

// formats are those that are checked, and OpenAPI's, which only annotate.
var formats = []string{
	"date", "date-time", "time", "duration", "period", "email", "hostname", "ipv4",
	"ipv6", "uri", "uri-reference", "uri-template", "iri", "iri-reference", "uuid", "json-pointer",
	"relative-json-pointer", "regex", "semver", "int32", "int64", "float", "double", "byte",
	"binary", "password",
}

// maxPath bounds the paths in warnings, which would otherwise grow quadratically with nesting.
const maxPath = 200

// walkSchema visits a schema and its subschemas.
func walkSchema(path string, data json.RawMessage, visit func(path string, keywords map[string]any)) {
	var walk func(path string, node any)
	walk = func(path string, node any) {
		path = fmt.Sprintf("%.*s", maxPath, path)
		switch node := node.(type) {
		case []any:
			for i, item := range node {
				walk(fmt.Sprintf("%s[%d]", path, i), item)
			}
		case map[string]any:
			visit(path, node)
			for keyword, value := range node {
				if members, ok := value.(map[string]any); ok && slices.Contains(mapKeywords, keyword) {
					for name, member := range members {
						walk(path+"."+keyword+"."+name, member)
					}
				} else if slices.Contains(schemaKeywords, keyword) {
					walk(path+"."+keyword, value)
				}
			}
		}
	}
	var root any
	_ = json.Unmarshal(data, &root) // Provision reports invalid schemas
	walk(path, root)
}

// Lint implements [policy.Linter].
func (v *Validate) Lint(policy.LintContext) (warnings []string) {
	lint := func(part, option string, schema json.RawMessage) {
		typed := map[string]bool{} // by path
		walkSchema(option, schema, func(path string, keywords map[string]any) {
			typed[path] = typed[alternative.ReplaceAllString(path, "")] ||
				slices.ContainsFunc(typeKeywords, func(k string) bool { return keywords[k] != nil })
			warnings = append(warnings, v.lintKeywords(part, path, keywords, typed[path])...)
		})
	}
	for part, schema := range map[string]json.RawMessage{
		"body": v.Body, "query": v.Query, "headers": v.Headers, "cookies": v.Cookies, "path": v.Path,
	} {
		lint(part, part, schema)
	}
	for media, schema := range v.Content {
		lint("body", resource.MemberField("content", media), schema)
	}
	slices.Sort(warnings)
	if v.Body == nil && len(v.Content) == 0 && (v.MaxBody != 0 || v.OptionalBody) {
		warnings = append(
			warnings,
			"ignores max_body and optional_body without a body schema: add one, or limit the size with request_body in a caddy step",
		)
	}
	return warnings
}

// alternative matches the end of the path of a subschema that applies to the same value as its parent.
var alternative = regexp.MustCompile(`\.(all|any|one)Of\[\d+\]$`)

// capital matches an uppercase letter in a regular expression, other than a class such as \S.
var capital = regexp.MustCompile(`(^|[^\\])[A-Z]`)

func (v *Validate) lintKeywords(part, path string, keywords map[string]any, typed bool) (warnings []string) {
	known := slices.Concat(otherKeywords, numberKeywords, mapKeywords, schemaKeywords)
	for keyword, value := range keywords {
		var why string
		switch text, _ := value.(string); {
		case keyword == "id" && keywords["$schema"] != nil, strings.HasPrefix(keyword, "x-") && path != "headers":
		case v.OpenAPI && (keyword == "nullable" || keyword == "discriminator"):
		case keyword == "nullable":
			why = `add "null" to type instead, or set openapi: true`
		case keyword == "discriminator":
			why = "it needs openapi: true"
		case !slices.Contains(known, keyword):
			why = "unknown keyword; fields belong under properties"
			if nearest := resource.Nearest(keyword, known); nearest != "" {
				why = "unknown keyword; did you mean " + nearest + "?"
			}
		case keyword == "format" && !slices.Contains(formats, text):
			why = "unknown format" + resource.Hint(text, "the formats are", formats)
		case part != "body" && slices.Contains(numberKeywords, keyword) && !typed:
			why = "the value is a string unless its type is integer or number"
		case slices.Contains(numberKeywords, keyword) && (keywords["type"] == "string" || keywords["type"] == "array"):
			why = "it applies only to numbers"
		}
		if why != "" {
			warnings = append(warnings, fmt.Sprintf("ignores %s.%s: %s", path, keyword, why))
		}
	}
	for _, name := range stringsOf(keywords["required"]) {
		for char, option := range map[string]string{"_": "expected_underscore_headers", ".": "expected_dot_headers"} {
			if part == "headers" && strings.Contains(name, char) {
				warnings = append(warnings, fmt.Sprintf(
					"sees no header %s unless the global option servers has: %s %[1]s", name, option,
				))
			}
		}
	}
	patterns, _ := keywords["patternProperties"].(map[string]any)
	for pattern := range patterns {
		if part == "headers" && capital.MatchString(pattern) {
			warnings = append(warnings, fmt.Sprintf(
				"matches %q in %s.patternProperties against lowercase names: write it in lowercase", pattern, path,
			))
		}
	}
	return warnings
}
