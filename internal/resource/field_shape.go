package resource

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// shape describes the JSON that a field accepts, both as a JSON Schema and as a function that validates it. The
// functions in this file build shapes from simpler ones.
type shape struct {
	// schema accepts everything that check does, and perhaps more.
	schema jsonSchema
	// check returns all errors in the decoded value v, whose path is at. Numbers are of type [json.Number].
	check func(at string, v any) []error
}

type jsonSchema = map[string]any

func (s shape) properties() jsonSchema { return s.schema["properties"].(jsonSchema) }

// FieldSchema returns the JSON Schema of a field that is an object with known members, or nil. Do not modify it.
func (k *Kind) FieldSchema(field string) map[string]any {
	shapes := map[string]shape{
		"service.proxy":           proxyShape,
		"service.credential":      credentialShape(),
		"service.identityHeaders": identityHeadersShape(),
		"route.split":             splitShape(),
		"module.limits":           limitsShape(),
	}
	return shapes[k.Name+"."+field].schema
}

// errorListAt returns a list with one error, for the value at a path.
func errorListAt(at, format string, args ...any) []error {
	return []error{Invalid(at, "", format, args...)}
}

// objectShape returns the shape of an object with known members, all of which are optional.
func objectShape(members map[string]shape) shape {
	properties := jsonSchema{}
	for name, member := range members {
		properties[name] = member.schema
	}
	schema := jsonSchema{"type": "object", "properties": properties, "additionalProperties": false}
	check := func(at string, v any) []error { return checkObjectMembers(members, at, v) }
	return shape{schema: schema, check: check}
}

// checkObjectMembers is the check of [objectShape].
func checkObjectMembers(members map[string]shape, at string, v any) []error {
	m, ok := v.(map[string]any)
	if !ok {
		return errorListAt(at, "must be an object")
	}

	var errs []error
	for _, name := range sortedKeys(m) {
		path := at + memberSelector(name)
		if check := members[name].check; check != nil {
			errs = append(errs, check(path, m[name])...)
		} else {
			hint := SuggestionSuffix(name, "available:", sortedKeys(members))
			errs = append(errs, Invalid(path, "", "is not a field of %s%s", at, hint))
		}
	}
	return errs
}

// taggedUnionShape returns the shape of an object whose member named tag selects one of the variants, which defines the
// other members.
func taggedUnionShape(tag string, variants map[string]shape) shape {
	properties := jsonSchema{tag: enumShape(sortedKeys(variants)...).schema}
	for _, variant := range variants {
		maps.Copy(properties, variant.properties())
	}
	schema := jsonSchema{
		"type": "object", "properties": properties, "additionalProperties": false, "required": []string{tag},
	}
	check := func(at string, v any) []error { return checkTaggedUnion(tag, variants, at, v) }
	return shape{schema: schema, check: check}
}

// checkTaggedUnion is the check of [taggedUnionShape].
func checkTaggedUnion(tag string, variants map[string]shape, at string, v any) []error {
	m, ok := v.(map[string]any)
	if !ok {
		return errorListAt(at, "must be an object")
	}

	variantName, hasTag := m[tag].(string)
	variant := variants[variantName]
	if variant.check == nil { // the tag is missing or unknown
		if !hasTag {
			return errorListAt(at+"."+tag, "is required; available: %s", strings.Join(sortedKeys(variants), ", "))
		}
		hint := SuggestionSuffix(variantName, "available:", sortedKeys(variants))
		return []error{Invalid(at+"."+tag, variantName, "is not supported here%s", hint)}
	}

	rest := maps.Clone(m)
	delete(rest, tag)
	return variant.check(at, rest)
}

// sortedKeys returns the keys of a map in ascending order.
func sortedKeys[V any](m map[string]V) []string {
	return slices.Sorted(maps.Keys(m))
}

// listShape returns the shape of a list whose items all have one shape.
func listShape(item shape) shape {
	schema := jsonSchema{"type": "array", "items": item.schema}
	return shape{schema: schema, check: func(at string, v any) []error {
		values, ok := v.([]any)
		if !ok {
			return errorListAt(at, "must be a list")
		}

		var errs []error
		for i, value := range values {
			errs = append(errs, item.check(indexPath(at, i), value)...)
		}
		return errs
	}}
}

// mapShape returns the shape of an object whose members all have one shape, and names that the user chooses.
// nameProblem returns what is wrong with a name, or "".
func mapShape(nameProblem func(string) string, value shape) shape {
	schema := jsonSchema{"type": "object", "additionalProperties": value.schema}
	return shape{schema: schema, check: func(at string, v any) []error {
		m, ok := v.(map[string]any)
		if !ok {
			return errorListAt(at, "must be an object")
		}

		var errs []error
		for _, key := range sortedKeys(m) {
			if problem := nameProblem(key); problem != "" {
				errs = append(errs, errorListAt(at+memberSelector(key), "%s", problem)...)
				continue
			}
			errs = append(errs, value.check(at+memberSelector(key), m[key])...)
		}
		return errs
	}}
}

// stringShape returns the shape of a string. problemOf returns what is wrong with the string, or "".
func stringShape(problemOf func(string) string) shape {
	return shape{schema: jsonSchema{"type": "string"}, check: func(at string, v any) []error {
		s, ok := v.(string)
		if !ok {
			return errorListAt(at, "must be a string")
		}
		if problem := problemOf(s); problem != "" {
			return []error{Invalid(at, s, "%s", problem)}
		}
		return nil
	}}
}

// enumShape returns the shape of a string that must be one of the choices.
func enumShape(choices ...string) shape {
	enum := stringShape(func(s string) string {
		if !slices.Contains(choices, s) {
			return "must be " + strings.Join(choices, " or ")
		}
		return ""
	})
	enum.schema["enum"] = choices
	return enum
}

func checkBoolean(at string, v any) []error {
	if _, ok := v.(bool); !ok {
		return errorListAt(at, "must be true or false")
	}
	return nil
}

// intRangeShape returns the shape of an integer from low to high, inclusive.
func intRangeShape(low, high int64) shape {
	schema := jsonSchema{"type": "integer", "minimum": low, "maximum": high}
	return shape{schema: schema, check: func(at string, v any) []error {
		number, ok := v.(json.Number)
		n, err := strconv.ParseInt(number.String(), 10, 64)
		if !ok || err != nil {
			return errorListAt(at, "must be an integer")
		}
		if n < low || n > high {
			return []error{Invalid(at, number.String(), "must be from %d to %d", low, high)}
		}
		return nil
	}}
}

// durationShape returns the shape of a duration of at least low: a string such as "5s", or a number of nanoseconds. It
// also accepts 0, which stands for the default.
func durationShape(low time.Duration) shape {
	schema := jsonSchema{"type": []string{"string", "integer"}}
	return shape{schema: schema, check: func(at string, v any) []error {
		var d time.Duration
		var err error
		shown := fmt.Sprint(v)
		switch v := v.(type) {
		case json.Number:
			var n int64
			n, err = strconv.ParseInt(v.String(), 10, 64)
			d = time.Duration(n)
		case string:
			d, err = time.ParseDuration(v) //nolint:forbidigo // the stored form, see respellDurations
		default:
			return errorListAt(at, "must be %s", typeDescriptions["duration"])
		}

		if err != nil {
			return []error{Invalid(at, shown, "must be %s", typeDescriptions["duration"])}
		}
		if d != 0 && d < low {
			return []error{Invalid(at, shown, "must be at least %s", low)}
		}
		return nil
	}}
}
