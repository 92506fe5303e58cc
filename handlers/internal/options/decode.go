package options

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Notes are what decoding found out about valid options.
type Notes struct {
	// Warnings name values that probably do not mean what was intended.
	Warnings lint.Findings
}

// Decode reads JSON options into the struct that handler points to, converting scalars to the types of its fields.
// field is the path of the options, such as "cors". An error names its option below that path: "cors.origins".
func Decode(field string, data json.RawMessage, handler any) (Notes, error) {
	d := decoder{root: field}
	converted, err := d.decodeObject(field, data, reflect.TypeOf(handler).Elem())
	if err == nil {
		err = decodeStrict(field, converted, handler)
	}

	if err != nil {
		if invalid, ok := errors.AsType[*resource.FieldError](err); ok {
			if hint := UnexpandedEnvHint(string(data)); hint != "" {
				invalid.Problem += " (" + hint + ")"
			}
		}
		return Notes{}, err
	}

	if err := checkRequired(field, data, handler); err != nil {
		return d.Notes, err
	}
	return d.Notes, checkUnits(field, handler)
}

// checkRequired returns an error if an option whose struct field has a "required" tag is absent from data, null or the
// empty string.
func checkRequired(field string, data json.RawMessage, handler any) error {
	isRequired := func(f reflect.StructField) bool { return f.Tag.Get("required") != "" }
	if !slices.ContainsFunc(fieldsOf(reflect.TypeOf(handler).Elem()), isRequired) {
		return nil
	}

	var members map[string]any
	_ = json.Unmarshal(data, &members) // null has no members
	for _, option := range Describe(handler) {
		if option.Required && !hasValue(members, option.Name) {
			return resource.Invalid(field+"."+option.Name, "", "is required")
		}
	}
	return nil
}

// hasValue reports whether the member for an option is present, and neither null nor the empty string. Like
// encoding/json, it ignores the case of names.
func hasValue(members map[string]any, option string) bool {
	for name, value := range members {
		if strings.EqualFold(name, option) && value != nil && value != "" {
			return true
		}
	}
	return false
}

// SiteWarnings returns the warnings for a handler that Caddy has decoded.
func SiteWarnings(handler any) lint.Findings {
	d := decoder{forSite: true}
	if data, err := json.Marshal(handler); err == nil {
		_, _ = d.decodeObject("", data, reflect.TypeOf(handler).Elem()) // Provision reports invalid options
	}
	return d.Warnings
}

// decoder walks JSON options alongside their Go type. It converts scalars where necessary, and collects [Notes].
type decoder struct {
	Notes
	root    string // the field that contains the options
	forSite bool   // the options are those of a site's handler, not of a step

	hasConverted bool // a value had to be converted to its option's type, such as "5" to 5
}

func (d *decoder) warn(rule lint.Rule, field, format string, args ...any) {
	option := strings.TrimPrefix(field, d.root+".")
	d.Warnings.Add(rule, option, "reads %s as %s", option, fmt.Sprintf(format, args...))
}

// decodeValue returns data in a form that encoding/json can decode into t, converting scalars if necessary. field is
// the value's path, for errors and warnings.
func (d *decoder) decodeValue(field string, data json.RawMessage, t reflect.Type) (json.RawMessage, error) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}

	// A type with its own UnmarshalJSON is not walked, except a string list, whose items may need conversion.
	decodesItself := reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) &&
		t.String() != stringListTypeName
	takesObject := t.Kind() == reflect.Struct || t.Kind() == reflect.Map
	switch {
	case !decodesItself && data[0] == '{' && takesObject:
		return d.decodeObject(field, data, t)
	case !decodesItself && data[0] == '[' && t.Kind() == reflect.Slice:
		return d.decodeArray(field, data, t.Elem())
	}

	err := decodeStrict(field, data, reflect.New(t).Interface())
	if err == nil {
		d.warnIfSuspicious(field, data, t)
		return data, nil
	}

	// The value does not decode as it is, so try to convert it.
	if t == durationType {
		span, err := duration.Parse(scalarText(data))
		if err != nil {
			return nil, resource.Invalid(field, "", "%s", err)
		}
		d.hasConverted = true
		return json.Marshal(span.String())
	}

	if converted := convertScalar(data, t); json.Unmarshal(converted, reflect.New(t).Interface()) == nil {
		d.hasConverted = true
		return converted, nil
	}
	return nil, err
}

// decodeObject is like decodeValue for an object, whose members it converts.
func (d *decoder) decodeObject(field string, data json.RawMessage, t reflect.Type) (_ json.RawMessage, err error) {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(data, &members) // a handler may decode itself from a string
	for _, name := range slices.Sorted(maps.Keys(members)) {
		member, tag := memberType(t, name)
		switch {
		case member == nil:
		case tag.Get("allowlist") != "" && string(members[name]) == "null":
			d.reportNullAllowlist(field+"."+name, member)
		default:
			if members[name], err = d.decodeValue(field+"."+name, members[name], member); err != nil {
				return nil, err
			}
		}
	}

	if !d.hasConverted {
		return data, nil
	}
	return json.Marshal(members)
}

// reportNullAllowlist reports the defect of an option with the tag allowlist that is null, as after "claims:" in YAML.
func (d *decoder) reportNullAllowlist(field string, t reflect.Type) {
	rule := lint.Defect // a list gets one empty entry, which still keeps clients out
	if t.Kind() == reflect.Map {
		rule = lint.OpenGuard
	}
	d.warn(rule, field, "empty: indent its entries below it, or remove it")
}

// decodeArray is like decodeValue for an array whose items have the type t.
func (d *decoder) decodeArray(field string, data json.RawMessage, t reflect.Type) (_ json.RawMessage, err error) {
	var items []json.RawMessage
	if err := json.Unmarshal(data, &items); err != nil {
		return nil, err
	}

	for i := range items {
		if items[i], err = d.decodeValue(fmt.Sprintf("%s[%d]", field, i), items[i], t); err != nil {
			return nil, err
		}
	}
	return json.Marshal(items)
}

// memberType returns the type and the tag of a member of a map or struct, or nil to leave it to encoding/json.
func memberType(t reflect.Type, name string) (reflect.Type, reflect.StructTag) {
	if t.Kind() == reflect.Map {
		return t.Elem(), ""
	}
	for _, f := range fieldsOf(t) {
		tag, flags, _ := strings.Cut(f.Tag.Get("json"), ",")
		if tag != "" && strings.EqualFold(tag, name) && !strings.Contains(flags, "string") {
			return f.Type, f.Tag
		}
	}
	return nil, ""
}

// decodeStrict decodes JSON without conversions. It rewords the errors of encoding/json, such as an unknown field or a
// wrong type, as errors about an option.
func decodeStrict(field string, data json.RawMessage, target any) error {
	err := UnmarshalStrict(data, target)
	if err == nil {
		return nil
	}

	t := reflect.TypeOf(target).Elem()
	unknown, isUnknown := errors.AsType[*unknownOptionError](err)
	if isUnknown && t.Kind() == reflect.Struct {
		var known []string
		for _, option := range Describe(target) {
			known = append(known, option.Name)
		}
		suggestion := resource.SuggestionSuffix(unknown.name, "there are", known)
		return resource.Invalid(field+"."+unknown.name, "", "is an unknown option%s", suggestion)
	}

	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		// The message should ask for a size, not for its underlying type.
		if t.String() == sizeTypeName {
			typeErr.Type = t
		}
		option := strings.TrimSuffix(field+"."+typeErr.Field, ".")
		return resource.Invalid(option, "", "must be %s, not %s", describeType(typeErr.Type), typeErr.Value)
	}
	return resource.Invalid(field, "", "is invalid: %s", err)
}

// checkUnits rejects durations below a millisecond, which probably lack their unit: 5 would be 5 ns.
func checkUnits(field string, handler any) error {
	v := reflect.ValueOf(handler).Elem()
	for _, f := range fieldsOf(v.Type()) {
		if f.Type != durationType {
			continue
		}
		if n := v.FieldByIndex(f.Index).Int(); n > 0 && time.Duration(n) < time.Millisecond {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			return resource.Invalid(field+"."+name, "", needsUnitFormat, n)
		}
	}
	return nil
}

// describeType describes the JSON values that a type accepts, for an error message.
func describeType(t reflect.Type) string {
	switch typeName(t) {
	case "size":
		return "a size such as 64MiB"
	case "integer":
		return "an integer"
	case "integer or unlimited":
		return "an integer or unlimited"
	case "list of string":
		return "a list of strings"
	}

	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Slice, reflect.Array:
		return "a list"
	default:
		return "an object"
	}
}
