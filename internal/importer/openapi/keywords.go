package openapi

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

var (
	schemaTypes     = []string{"string", "number", "integer", "boolean", "array", "object", "null"}
	numericKeywords = []string{"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"}

	// checkedFormats are those that validate asserts.
	checkedFormats = []string{
		"date", "date-time", "time", "duration", "email", "hostname", "ipv4", "ipv6", "uri", "uri-reference",
		"uri-template", "iri", "iri-reference", "uuid", "json-pointer", "relative-json-pointer", "semver",
	}
	// annotatingFormats only say how programs store or show a value.
	annotatingFormats = []string{
		"", "int8", "int16", "int32", "int64", "uint8", "uint16", "uint32", "uint64", "float", "double", "decimal",
		"byte", "password", "string", "text", "integer", "boolean",
	}
)

// timeOfDay is the pattern that replaces the format "time" before OpenAPI 3.1, which does not define that format.
// Generators mean a time that needs no zone.
const timeOfDay = `^([01]\d|2[0-3]):[0-5]\d(:([0-5]\d|60)(\.\d+)?)?([Zz]|[+-]([01]\d|2[0-3]):[0-5]\d)?$`

// assertion is the converted form of a keyword that has no subschemas.
type assertion struct {
	keyword string
	value   any
	problem string // why the keyword cannot be checked, or ""
	// isDropped leaves the keyword out without losing a check. Otherwise a problem marks the converted schema with
	// lossyKeyword, which says that it accepts more than the description does.
	isDropped bool
}

// convertAssertion copies a keyword that has no subschemas from one schema to another. If the keyword cannot be
// checked, it returns the reason.
func (r *reader) convertAssertion(keyword string, from, to object) (problem string) {
	if impliesBinaryFormat(keyword, from) {
		to["format"] = "binary"
	}

	a := r.assertionFor(keyword, from)
	if a.isDropped {
		return a.problem
	}
	if (from["type"] == "string" || from["type"] == "array") && slices.Contains(numericKeywords, a.keyword) {
		return "it applies only to numbers"
	}
	if describesBinary(from) && slices.Contains([]string{"minLength", "maxLength", "pattern"}, a.keyword) {
		a.problem = "the content of files is not read"
	}

	if a.problem != "" {
		to[lossyKeyword] = true
		return a.problem
	}
	to[a.keyword] = a.value
	return ""
}

// describesBinary reports whether a schema of the description is that of a file.
func describesBinary(schema object) bool {
	rawContent := schema["contentMediaType"] != nil && schema["contentEncoding"] == nil
	return schema["format"] == "binary" || schema["type"] == "file" || rawContent
}

// impliesBinaryFormat reports whether a keyword of schema is another way to write the format binary.
func impliesBinaryFormat(keyword string, schema object) bool {
	switch keyword {
	case "type":
		return schema[keyword] == "file"
	case "contentMediaType", "contentEncoding", "contentSchema":
		return describesBinary(schema) && schema["format"] == nil
	}
	return false
}

// assertionFor converts one keyword of schema, and checks its value.
func (r *reader) assertionFor(keyword string, schema object) assertion {
	value := schema[keyword]
	number, isNumber := value.(json.Number)
	flag, isFlag := value.(bool)

	a := assertion{keyword: keyword, value: value}
	switch keyword {
	case "type":
		return typeAssertion(value)
	case "format":
		return r.formatAssertion(value)
	case "required":
		return requiredAssertion(value)
	case "minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties", "minContains",
		"maxContains":
		return countAssertion(keyword, number)
	case "contentMediaType", "contentEncoding", "contentSchema":
		a.isDropped = true
		a.problem = problemUnless(keyword != "contentSchema", "the content of strings is not read")
	case "dependentRequired":
		a.problem = problemUnless(hasListsOfNames(value), "it must have lists of names")
	case "enum":
		list, _ := value.([]any)
		hasOtherType := slices.ContainsFunc(list, func(v any) bool { return !fitsType(v, schema["type"]) })
		a.problem = problemUnless(len(list) > 0 && !hasOtherType, "it must list values of the schema's type")
	case "const": // any value is valid
	case "pattern":
		a.problem = "it must be a string"
		if text, ok := value.(string); ok {
			a.problem = r.checkPattern(text)
		}
	case "exclusiveMinimum", "exclusiveMaximum":
		if isFlag { // before version 3.1, it modifies the limit
			return assertion{isDropped: true}
		}
		a.problem = problemUnless(isNumber, "it must be a number")
	case "minimum", "maximum":
		// Before version 3.1, exclusiveMinimum and exclusiveMaximum are flags that modify these limits.
		if exclusive := "exclusiveM" + keyword[1:]; schema[exclusive] == true { // for example, exclusiveMinimum
			a.keyword = exclusive
		}
		a.problem = problemUnless(isNumber, "it must be a number")
	case "multipleOf":
		factor, _ := number.Float64() // 0 if it is not a number
		a.problem = problemUnless(factor > 0, "it must be a positive number")
	case "uniqueItems":
		a.isDropped = isFlag && !flag
		a.problem = problemUnless(isFlag, "it must be true or false")
	case "$dynamicRef", "$recursiveRef":
		a.problem = "only $ref is supported"
	default:
		if !slices.Contains(slices.Concat(schemaListKeywords, schemaMapKeywords), keyword) {
			return assertion{isDropped: true, problem: "it is an unknown keyword"}
		}
		a.problem = "it must hold schemas"
	}
	return a
}

// typeAssertion converts the keyword type. Swagger's file becomes string.
func typeAssertion(value any) assertion {
	if value == "file" {
		value = "string"
	}

	listed, ok := distinctStrings(value)
	isUnknown := func(typ any) bool {
		return !slices.Contains(schemaTypes, typ.(string)) //nolint:forcetypeassert // see distinctStrings
	}
	isValid := ok && len(listed) > 0 && !slices.ContainsFunc(listed, isUnknown)

	a := assertion{keyword: "type", value: listed, problem: problemUnless(isValid, "it is not a type of JSON Schema")}
	if _, isText := value.(string); isText {
		a.value = value
	}
	return a
}

// formatAssertion converts the keyword format.
func (r *reader) formatAssertion(value any) assertion {
	format, _ := value.(string)
	switch {
	case slices.Contains(annotatingFormats, format):
		return assertion{isDropped: true}
	case format == "time" && !r.isVersion31:
		// The schema's own pattern is converted later, and replaces this one.
		return assertion{keyword: "pattern", value: timeOfDay}
	case format != "binary" && !slices.Contains(checkedFormats, format):
		return assertion{isDropped: true, problem: "it is an unknown format"}
	}
	return assertion{keyword: "format", value: value}
}

// requiredAssertion converts the keyword required. It is dropped if it is false or empty.
func requiredAssertion(value any) assertion {
	names, ok := distinctStrings(value)
	if value == false || (ok && len(names) == 0) {
		return assertion{isDropped: true}
	}

	_, isText := value.(string)
	problem := problemUnless(ok && !isText, "it must be a list of names")
	return assertion{keyword: "required", value: names, problem: problem}
}

// countAssertion converts a keyword that limits a length or a count. number is "" if its value is not a number.
func countAssertion(keyword string, number json.Number) assertion {
	count, err := number.Float64()
	if strings.HasPrefix(keyword, "max") && count >= math.MaxInt32 { // how generators write "no limit"
		return assertion{isDropped: true}
	}

	isValid := err == nil && count >= 0 && count == float64(int32(count))
	return assertion{
		keyword: keyword,
		value:   json.Number(strconv.Itoa(int(count))),
		problem: problemUnless(isValid, "it must be an integer that is not negative"),
	}
}

// hasListsOfNames reports whether value is an object whose members are lists of distinct strings.
func hasListsOfNames(value any) bool {
	members, ok := value.(object)
	for _, names := range members {
		list, _ := names.([]any)
		if unique, valid := distinctStrings(names); !valid || len(unique) != len(list) {
			return false
		}
	}
	return ok
}

// problemUnless returns problem, or "" if ok is true.
func problemUnless(ok bool, problem string) string {
	if ok {
		return ""
	}
	return problem
}

// distinctStrings returns a string or a list of strings as a list without duplicates.
func distinctStrings(value any) (unique []any, ok bool) {
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}

	seen := map[string]bool{}
	for _, each := range list {
		text, ok := each.(string)
		if !ok {
			return nil, false
		}
		if !seen[text] {
			unique = append(unique, text)
			seen[text] = true
		}
	}
	return unique, true
}

// fitsType reports whether a value of an enum has the schema's type. If not, no request could use it.
func fitsType(value, typ any) bool {
	name, _ := typ.(string)
	if !slices.Contains(schemaTypes, name) {
		return true
	}

	switch value.(type) {
	case string:
		return name == "string"
	case json.Number:
		return name == "number" || name == "integer"
	case bool:
		return name == "boolean"
	case []any:
		return name == "array"
	case object:
		return name == "object"
	}
	return true
}

// checkPattern returns the reason why a pattern cannot be used, or "".
func (r *reader) checkPattern(pattern string) string {
	if strings.HasPrefix(pattern, "/^") {
		return "it would match nothing; remove the slashes around it"
	}

	err, known := r.schemas.patterns[pattern]
	if !known {
		err = resource.CheckECMAScriptPattern(pattern)
		r.schemas.patterns[pattern] = err
	}
	if err != nil {
		return "it is not a valid regular expression: " + err.Error()
	}
	return ""
}
