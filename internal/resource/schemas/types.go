// Package schemas derives JSON Schemas from the registries of kinds and policies, and from Go types. The schemas are
// valid in draft 7, which editors support best, and in OpenAPI 3.1.
package schemas

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Schema is a JSON Schema, or a map of them.
type Schema = map[string]any

// Set collects the named schemas of one document.
type Set struct {
	// Definitions holds the targets of references.
	Definitions Schema

	prefix   string
	forFiles bool // whether the schemas describe resource files, and not the admin API
}

// NewSet returns an empty set whose references begin with prefix.
func NewSet(prefix string) *Set { return &Set{Definitions: Schema{}, prefix: prefix} }

// Define returns a reference to a named schema, which it builds on first use.
func (s *Set) Define(name string, build func() Schema) Schema {
	if _, ok := s.Definitions[name]; !ok {
		s.Definitions[name] = nil // ends the recursion of a type that contains itself
		s.Definitions[name] = build()
	}
	return s.ref(name)
}

func (s *Set) ref(name string) Schema { return Schema{"$ref": s.prefix + name} }

// OutputSchemaOf describes what encoding/json writes for the type of v. Objects allow further properties, because later
// releases add some.
func (s *Set) OutputSchemaOf(v any) Schema { return s.schemaOfType(reflect.TypeOf(v)) }

// OutputSchemaWith is like [Set.OutputSchemaOf] for a struct, but adds or replaces properties.
func (s *Set) OutputSchemaWith(v any, properties Schema) Schema {
	schema := s.schemaOfStruct(reflect.Indirect(reflect.ValueOf(v)).Type())
	maps.Copy(schema["properties"].(Schema), properties)
	return schema
}

// InputSchemaOf is like [Set.OutputSchemaWith] for a request body, which needs only the given properties.
func (s *Set) InputSchemaOf(v any, properties Schema, required ...string) Schema {
	return Object(s.OutputSchemaWith(v, properties)["properties"].(Schema), required...)
}

// schemaOfType returns the schema of a Go type's JSON. A named struct becomes a named schema, and the result refers to
// it.
func (s *Set) schemaOfType(t reflect.Type) Schema {
	switch t {
	case reflect.TypeFor[time.Time](), reflect.TypeFor[resource.Time]():
		return Schema{"type": "string", "format": "date-time"}
	case reflect.TypeFor[time.Duration](), reflect.TypeFor[resource.Duration]():
		return Schema{"type": "integer", "format": "int64", "description": "In nanoseconds."}
	case reflect.TypeFor[[]byte]():
		return Schema{"type": "string", "contentEncoding": "base64"}
	case reflect.TypeFor[json.RawMessage]():
		return Schema{}
	}

	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return s.schemaOfType(t.Elem())
	case kind == reflect.String:
		return Schema{"type": "string"}
	case kind == reflect.Bool, t == reflect.TypeFor[resource.Toggle]():
		return Schema{"type": "boolean"}
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return Schema{"type": "integer", "format": "int64"}
	case kind == reflect.Float32, kind == reflect.Float64:
		return Schema{"type": "number"}
	case kind == reflect.Slice, kind == reflect.Array:
		return Array(s.schemaOfType(t.Elem()))
	case kind == reflect.Map:
		return Schema{"type": "object", "additionalProperties": s.schemaOfType(t.Elem())}
	case kind != reflect.Struct:
		return Schema{}
	case t.Name() == "", strings.Contains(t.Name(), "["): // an anonymous or generic struct
		return s.schemaOfStruct(t)
	}

	// The schema's name is that of the type with its package, such as TrafficQuery. The packages of the admin API get a
	// shorter prefix or none.
	pkg := strings.NewReplacer("adminext", "admin", "adminapi", "").Replace(path.Base(t.PkgPath()))
	return s.Define(PascalCase(pkg+"-"+t.Name()), func() Schema { return s.schemaOfStruct(t) })
}

// schemaOfStruct returns the schema of a struct's JSON. A field is required unless it can be omitted, or is promoted
// from an embedded pointer.
func (s *Set) schemaOfStruct(t reflect.Type) Schema {
	properties := Schema{}
	required := []string{}
	for _, f := range encodedFields(t) {
		name, flags, _ := strings.Cut(f.Tag.Get("json"), ",")
		name = cmp.Or(name, f.Name)

		omittable := strings.Contains(flags, "omit") // omitempty or omitzero
		inEmbeddedPointer := t.FieldByIndex(parentIndex(f)).Type.Kind() == reflect.Pointer
		if !omittable && !inEmbeddedPointer {
			required = append(required, name)
		}

		schema := s.schemaOfType(f.Type)
		kind := f.Type.Kind()
		mayBeNil := kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map
		if flags == "" && mayBeNil {
			schema = nullable(schema)
		}
		properties[name] = withDescription(schema, f.Tag.Get("help"), "")
	}
	return Schema{"type": "object", "properties": properties, "required": required}
}

// encodedFields returns the fields that JSON writes at the top level of the struct t, including promoted ones.
func encodedFields(t reflect.Type) (fields []reflect.StructField) {
	// These are the index paths of the structs whose fields are at the top level. The empty path is t itself.
	promotedStructs := [][]int{{}}
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		isParent := func(index []int) bool { return slices.Equal(index, parentIndex(f)) }
		switch {
		case name == "-", !slices.ContainsFunc(promotedStructs, isParent):
			// The field is not encoded, or is inside a struct that stays nested.
		case f.Anonymous && name == "":
			promotedStructs = append(promotedStructs, f.Index)
		case f.IsExported():
			fields = append(fields, f)
		}
	}
	return fields
}

// parentIndex returns the index path of the struct that declares f.
func parentIndex(f reflect.StructField) []int { return f.Index[:len(f.Index)-1] }

// Array describes a list.
func Array(items Schema) Schema { return Schema{"type": "array", "items": items} }

// Object describes an object that has no other properties.
func Object(properties Schema, required ...string) Schema {
	schema := Schema{"type": "object", "properties": properties, "additionalProperties": false}
	if len(required) > 0 {
		schema["required"] = required
	}
	return schema
}

// AnyObject describes an object with any properties. Without additionalProperties, client generators allow none.
func AnyObject() Schema { return Schema{"type": "object", "additionalProperties": true} }

// AnyOf describes a value that matches at least one of the schemas.
func AnyOf(schemas ...Schema) Schema { return Schema{"anyOf": schemas} }

// PascalCase turns "key-auth" into "KeyAuth".
func PascalCase(words string) string {
	var b strings.Builder
	for word := range strings.FieldsFuncSeq(words, func(r rune) bool { return r == '-' }) {
		b.WriteString(strings.ToUpper(word[:1]) + word[1:])
	}
	return b.String()
}

// nullable returns a schema that also allows null. It may modify its argument.
func nullable(schema Schema) Schema {
	if schema["$ref"] != nil {
		return AnyOf(schema, Schema{"type": "null"})
	}
	if name, ok := schema["type"].(string); ok {
		schema["type"] = []string{name, "null"}
	}
	return schema
}

// withDescription returns a copy of a schema whose description starts with help and the default value. Both may be
// empty.
func withDescription(schema Schema, help, defaultValue string) Schema {
	schema = maps.Clone(schema)
	if defaultValue != "" {
		help += " Default: " + defaultValue + "."
	}
	if existing, _ := schema["description"].(string); help != "" {
		schema["description"] = strings.TrimSpace(help + " " + existing)
	}
	return schema
}
