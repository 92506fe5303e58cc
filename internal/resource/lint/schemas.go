package lint

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

var (
	ignoredKeyword = define("ignored-keyword",
		"A keyword in a schema of `validate` has no effect, so invalid requests can pass.",
		"Put fields under `properties`, give numbers their `type`, and begin your own keywords with `x-`. Write "+
			"patterns for header names in lower case.")
	bodyWithoutSchema = define("body-without-schema",
		"A `validate` step has no schema for the body, so `max_body` and `optional_body` have no effect.",
		"Add a schema, or limit the size with `request_body` in a `caddy` step.")
)

// The keywords of JSON Schema, drafts 4 to 2020-12, that hold no schemas, and OpenAPI's annotations.
var (
	numberKeywords = []string{"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"}
	// typeKeywords can give a parameter its type.
	typeKeywords = []string{"type", "$ref", "allOf", "anyOf", "oneOf", "enum", "const"}
	// checkingKeywords are the others that can reject a value.
	checkingKeywords = []string{
		"$ref", "$dynamicRef", "$recursiveRef", "type", "enum", "const", "minLength", "maxLength", "pattern", "format",
		"minItems", "maxItems", "uniqueItems", "minContains", "maxContains", "minProperties", "maxProperties",
		"required", "dependentRequired",
	}
	annotatingKeywords = []string{
		"$schema", "$id", "$anchor", "$dynamicAnchor", "$recursiveAnchor", "$vocabulary", "$comment",
		"contentEncoding", "contentMediaType", "title", "description", "default", "deprecated", "readOnly", "writeOnly",
		"examples", "example", "discriminator", "xml", "externalDocs",
	}
)

// The values of the keyword format.
var (
	checkedFormats = []string{
		"date", "date-time", "time", "duration", "period", "email", "hostname", "ipv4", "ipv6", "uri", "uri-reference",
		"uri-template", "iri", "iri-reference", "uuid", "json-pointer", "relative-json-pointer", "regex", "semver",
	}
	// annotatingFormats are those of OpenAPI.
	annotatingFormats = []string{"int32", "int64", "float", "double", "byte", "binary", "password"}
)

// Validate has the options of the policy validate.
type Validate struct {
	// Schemas has all schemas and subschemas, each before those that it contains.
	Schemas []Schema
	// SubschemaKeywords lists the keywords that hold subschemas.
	SubschemaKeywords []string
	OpenAPI           bool
	// HasBodySchema is true with body or content, and HasBodyOptions with max_body or optional_body.
	HasBodySchema, HasBodyOptions bool
}

// Schema is a schema or subschema in the options of validate.
type Schema struct {
	Part     string // of the request, such as body or headers
	Path     string // in the options, such as body.properties.id
	Keywords map[string]any
	Required []string
}

// alternativeSuffix matches the end of the path of a subschema that applies to the same value as its parent.
var alternativeSuffix = regexp.MustCompile(`\.(all|any|one)Of\[\d+\]$`)

// uppercaseLetter matches an uppercase letter in a regular expression, other than a class such as \S.
var uppercaseLetter = regexp.MustCompile(`(^|[^\\])[A-Z]`)

// Findings returns the warnings about the options.
func (v Validate) Findings() (f Findings) {
	knownKeywords := slices.Concat(checkingKeywords, annotatingKeywords, numberKeywords, v.SubschemaKeywords)
	hasTypeByPath := map[string]bool{}
	for _, s := range v.Schemas {
		hasOwnType := slices.ContainsFunc(typeKeywords, func(k string) bool { return s.Keywords[k] != nil })
		// An alternative under allOf, anyOf or oneOf also has the type of its parent.
		hasTypeByPath[s.Path] = hasOwnType || hasTypeByPath[alternativeSuffix.ReplaceAllString(s.Path, "")]
		for keyword := range s.Keywords {
			reason := v.whyIgnored(s, keyword, knownKeywords, hasTypeByPath[s.Path])
			if reason == "" {
				continue
			}

			rule := ignoredKeyword
			if s.misspellsCheck(keyword, knownKeywords) {
				rule = Defect
			}
			f.Add(rule, s.Path+"."+keyword, "ignores %s.%s: %s", s.Path, keyword, reason)
		}

		if s.Part == "headers" {
			f = append(f, headerSchemaFindings(s)...)
		}
	}

	slices.SortFunc(f, func(a, b Finding) int { // map iteration has left them in random order
		return cmp.Or(cmp.Compare(a.Message, b.Message), cmp.Compare(a.Field, b.Field))
	})

	f.addIf(
		v.HasBodyOptions && !v.HasBodySchema,
		bodyWithoutSchema,
		"",
		"ignores max_body and optional_body without a body schema: add one, or limit the size with request_body in a caddy step",
	)
	return f
}

// headerSchemaFindings returns the warnings that apply only to a schema for headers.
func headerSchemaFindings(s Schema) Findings {
	f := droppedHeaderFindings(DroppedHeaderOption, s.Path+".required", s.Required...)
	patterns, _ := s.Keywords["patternProperties"].(map[string]any)
	for pattern := range patterns {
		f.addIf(uppercaseLetter.MatchString(pattern), ignoredKeyword, s.Path+".patternProperties",
			"matches %q in %s.patternProperties against lowercase names: write it in lowercase", pattern, s.Path)
	}
	return f
}

// whyIgnored says why a keyword of s has no effect, or returns "". hasType is true if s gives its value a type.
func (v Validate) whyIgnored(s Schema, keyword string, knownKeywords []string, hasType bool) string {
	format, _ := s.Keywords["format"].(string)
	formats := slices.Concat(checkedFormats, annotatingFormats)
	forNumbers := slices.Contains(numberKeywords, keyword)
	switch {
	case keyword == "id" && s.Keywords["$schema"] != nil, strings.HasPrefix(keyword, "x-") && s.Path != "headers":
		// Draft 4's id and extensions are meant to have no effect. Under headers, an x- name is probably a misplaced
		// header.
	case v.OpenAPI && (keyword == "nullable" || keyword == "discriminator"):
		// With openapi, both have an effect.
	case keyword == "nullable":
		return `add "null" to type instead, or set openapi: true`
	case keyword == "discriminator":
		return "it needs openapi: true"
	case !slices.Contains(knownKeywords, keyword):
		if nearest := resource.ClosestMatch(keyword, knownKeywords); nearest != "" {
			return "unknown keyword; did you mean " + nearest + "?"
		}
		return "unknown keyword; fields belong under properties"
	case keyword == "format" && !slices.Contains(formats, format):
		return "unknown format" + resource.SuggestionSuffix(format, "the formats are", formats)
	case forNumbers && s.Part != "body" && !hasType:
		return "the value is a string unless its type is integer or number"
	case forNumbers && (s.Keywords["type"] == "string" || s.Keywords["type"] == "array"):
		return "it applies only to numbers"
	}
	return ""
}

// misspellsCheck reports whether an ignored keyword of s, or its format, is a misspelling of one that would reject some
// requests. Other unknown words may be meant for another tool, as JSON Schema allows.
func (s Schema) misspellsCheck(keyword string, knownKeywords []string) bool {
	if keyword == "format" {
		format, _ := s.Keywords[keyword].(string)
		intended := resource.ClosestMatch(format, slices.Concat(checkedFormats, annotatingFormats))
		return slices.Contains(checkedFormats, intended) && isMisspelledKeyword(format, intended)
	}

	intended := resource.ClosestMatch(keyword, knownKeywords)
	_, hasIntended := s.Keywords[intended]
	return !hasIntended && !slices.Contains(annotatingKeywords, intended) && isMisspelledKeyword(keyword, intended)
}

// isMisspelledKeyword reports whether word is too close to a keyword or format to be another word. Short ones must be
// closer: "note" is not meant as "not", nor "ulid" as "uuid".
func isMisspelledKeyword(word, intended string) bool {
	const short, long = 3, 7
	switch {
	case strings.EqualFold(word, intended):
		return true
	case len(word) <= short || len(intended) <= short:
		return false
	case len(intended) < long:
		return isMisspelling(word, intended)
	}
	return resource.EditDistance(strings.ToLower(word), strings.ToLower(intended)) <= 2
}
