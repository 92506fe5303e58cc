package openapi

import (
	"encoding/json"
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

// convertAssertion copies a keyword that has no subschemas from one schema to another. If the keyword cannot be
// checked, it returns the reason.
//
// A case that returns early leaves the keyword out without losing a check. A case that sets problem instead also marks
// the converted schema with lossyKeyword, which says that it accepts more than the description does.
func (r *reader) convertAssertion(keyword string, from, to object) (problem string) {
	value := from[keyword]
	text, isText := value.(string)
	number, isNumber := value.(json.Number)
	flag, isFlag := value.(bool)
	rawContent := from["contentMediaType"] != nil && from["contentEncoding"] == nil
	isBinary := from["format"] == "binary" || from["type"] == "file" || rawContent

	switch keyword {
	case "type":
		if text == "file" {
			to["format"] = "binary"
			value = "string"
		}
		listed, ok := distinctStrings(value)
		isUnknown := func(typ any) bool {
			return !slices.Contains(schemaTypes, typ.(string)) //nolint:forcetypeassert // see distinctStrings
		}
		isValid := ok && len(listed) > 0 && !slices.ContainsFunc(listed, isUnknown)
		problem = problemUnless(isValid, "it is not a type of JSON Schema")
		if !isText {
			value = listed
		}
	case "format":
		switch {
		case slices.Contains(annotatingFormats, text):
			return ""
		case text == "time" && !r.isVersion31:
			// The schema's own pattern is converted later, and replaces this one.
			keyword = "pattern"
			value = timeOfDay
		case text != "binary" && !slices.Contains(checkedFormats, text):
			return "it is an unknown format"
		}
	case "contentMediaType", "contentEncoding", "contentSchema":
		if isBinary && from["format"] == nil {
			to["format"] = "binary"
		}
		return problemUnless(keyword != "contentSchema", "the content of strings is not read")
	case "required":
		var ok bool
		value, ok = distinctStrings(value)
		//nolint:forcetypeassert // see distinctStrings
		if (isFlag && !flag) || (ok && len(value.([]any)) == 0) {
			return ""
		}
		problem = problemUnless(ok && !isText, "it must be a list of names")
	case "dependentRequired":
		members, ok := value.(object)
		for _, names := range members {
			list, _ := names.([]any)
			unique, valid := distinctStrings(names)
			ok = ok && valid && len(unique) == len(list)
		}
		problem = problemUnless(ok, "it must have lists of names")
	case "enum":
		list, _ := value.([]any)
		problem = problemUnless(
			len(list) > 0 && !slices.ContainsFunc(list, func(v any) bool { return !fitsType(v, from["type"]) }),
			"it must list values of the schema's type",
		)
	case "const": // any value is valid
	case "pattern":
		problem = problemUnless(isText, "it must be a string")
		if isText {
			problem = r.checkPattern(text)
		}
	case "exclusiveMinimum", "exclusiveMaximum":
		if isFlag { // before version 3.1, it modifies the limit
			return ""
		}
		problem = problemUnless(isNumber, "it must be a number")
	case "minimum", "maximum":
		// Before version 3.1, exclusiveMinimum and exclusiveMaximum are flags that modify these limits.
		if exclusive := "exclusiveM" + keyword[1:]; from[exclusive] == true { // for example, exclusiveMinimum
			keyword = exclusive
		}
		problem = problemUnless(isNumber, "it must be a number")
	case "multipleOf":
		factor, _ := number.Float64()
		problem = problemUnless(factor > 0, "it must be a positive number")
	case "minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties", "minContains",
		"maxContains":
		count, err := number.Float64()
		if strings.HasPrefix(keyword, "max") && count >= 1<<31-1 { // how generators write "no limit"
			return ""
		}
		problem = problemUnless(
			err == nil && count >= 0 && count == float64(int32(count)), "it must be an integer that is not negative",
		)
		value = json.Number(strconv.Itoa(int(count)))
	case "uniqueItems":
		if isFlag && !flag {
			return ""
		}
		problem = problemUnless(isFlag, "it must be true or false")
	case "$dynamicRef", "$recursiveRef":
		problem = "only $ref is supported"
	default:
		if !slices.Contains(slices.Concat(schemaListKeywords, schemaMapKeywords), keyword) {
			return "it is an unknown keyword"
		}
		problem = "it must hold schemas"
	}

	if (from["type"] == "string" || from["type"] == "array") && slices.Contains(numericKeywords, keyword) {
		return "it applies only to numbers"
	}
	if isBinary && slices.Contains([]string{"minLength", "maxLength", "pattern"}, keyword) {
		problem = "the content of files is not read"
	}

	if problem != "" {
		keyword = lossyKeyword
		value = true
	}
	to[keyword] = value
	return problem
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
