package validate

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// partSchema is the compiled schema for one part of a request.
type partSchema struct {
	part       string // path, query, headers, cookies or body
	schema     *resource.RequestSchema
	shape      *shape                   // the types to which fields are converted
	properties map[string]*shape        // those that the schema declares
	styles     map[string]serialization // by property, with their defaults filled in
	spellings  map[string][]string      // the spellings of property names, by their lowercase form
}

// newPartSchema compiles the schema that an option of the policy gives for a part of a request, such as "query". If
// openAPI is set, the schema is in OpenAPI's dialect, and is translated to plain JSON Schema. It returns nil if there
// is no schema.
func newPartSchema(option, part string, schema json.RawMessage, openAPI bool) (*partSchema, error) {
	if len(schema) == 0 {
		return nil, nil
	}
	if string(schema) == "null" {
		schema = json.RawMessage("true") // the schema that accepts everything
	}

	var compact bytes.Buffer
	if err := json.Compact(&compact, schema); err != nil || compact.Len() > resource.MaxSchemaSize {
		return nil, resource.Invalid(option, "", "must be JSON of at most %d bytes", resource.MaxSchemaSize)
	}
	schema = compact.Bytes()

	compiled, root, err := compileSchema(option, schema, openAPI)
	if err != nil {
		return nil, err
	}

	s := &partSchema{
		part:       part,
		schema:     compiled,
		shape:      newShape(root, root), // the shape of the root itself, within which $ref is resolved
		properties: map[string]*shape{},
		styles:     map[string]serialization{},
	}

	for _, name := range s.shape.propertyNames() {
		s.properties[name] = s.shape.property(name)
	}
	if part == "headers" || part == "path" {
		s.spellings = spellingsOf(schema)
	}
	return s, nil
}

// compileSchema returns a schema in compiled and in decoded form. If openAPI is set, both are translated to plain JSON
// Schema. Errors name the option.
func compileSchema(
	option string, schema json.RawMessage, openAPI bool,
) (compiled *resource.RequestSchema, root any, err error) {
	// Compile the schema as it was written, even if it is translated below, so that errors name the right place.
	if compiled, err = resource.NewRequestSchema(schema, openAPI); err != nil {
		return nil, nil, schemaError(option, schema, openAPI, err)
	}

	dec := json.NewDecoder(bytes.NewReader(schema))
	dec.UseNumber()
	_ = dec.Decode(&root) // cannot fail, because the schema has compiled
	if !openAPI {
		return compiled, root, nil
	}

	if root, err = translateOpenAPI(root); err != nil {
		return nil, nil, errors.New(option + " " + err.Error())
	}
	translated, _ := resource.MarshalUnescaped(root) // cannot fail for a value that was decoded from JSON
	if compiled, err = resource.NewRequestSchema(translated, openAPI); err != nil {
		return nil, nil, schemaError(option, translated, openAPI, err)
	}
	return compiled, root, nil
}

// schemaError returns the first error of a schema, with the option's name in its message.
func schemaError(option string, schema json.RawMessage, openAPI bool, err error) error {
	fields := resource.FieldErrors(err)
	if len(fields) == 0 {
		return err
	}
	text := option + strings.TrimPrefix(fields[0].Error(), "schema")
	if !openAPI {
		if _, err := resource.NewRequestSchema(schema, true); err == nil {
			text += "; ECMAScript patterns need openapi: true"
		}
	}
	return errors.New(text)
}

// violation is a validation error in one field of a request.
type violation struct {
	Field   string `json:"field"`
	Problem string `json:"problem"`
}

// nestedField matches the word "data" where a message about alternatives uses it as the root of a field, as in "(1)
// data.id".
var nestedField = regexp.MustCompile(`(\(\d+\) |, )data([.\[])`)

// check returns the violations of the schema. The validator calls the root of every field "data", which is replaced
// with the name of the part.
func (s *partSchema) check(data []byte) []violation {
	var all []violation
	err := s.schema.Check(data)
	for _, fe := range resource.FieldErrors(err) {
		all = append(all, violation{
			Field:   s.part + strings.TrimPrefix(fe.Field, "data"),
			Problem: nestedField.ReplaceAllString(fe.Problem, "${1}"+s.part+"$2"),
		})
	}
	if err != nil && all == nil {
		all = append(all, violation{s.part, "cannot be checked"})
	}
	return all
}

// checkFields converts fields that arrive as strings to JSON, and returns their violations of the schema. If the schema
// allows both types, a value such as 5 is first tried as a number, and then as a string. If both attempts fail, the
// violations are those of the first.
func (s *partSchema) checkFields(fields map[string][]string) []violation {
	asTyped := s.decode(fields, nil) // no field is preferred as a string
	if asTyped.violations != nil {
		return asTyped.violations
	}

	violations := asTyped.dropAllowedEmptyViolations(s.check(asTyped.data))
	if violations == nil {
		return nil
	}

	// Try again with strings for the fields that have violations.
	asStrings := s.decode(fields, func(name string) bool { return s.anyConcerns(violations, name) })
	if asStrings.violations != nil || bytes.Equal(asTyped.data, asStrings.data) {
		return violations
	}
	if asStrings.dropAllowedEmptyViolations(s.check(asStrings.data)) != nil {
		return violations
	}
	return nil
}

// anyConcerns reports whether one of the violations is about the named field, something within it, or the whole part.
func (s *partSchema) anyConcerns(violations []violation, name string) bool {
	field := resource.MemberField(s.part, name)
	return slices.ContainsFunc(violations, func(v violation) bool {
		rest, hasPrefix := strings.CutPrefix(v.Field, field)
		atBoundary := rest == "" || rest[0] == '.' || rest[0] == '[' // a.b and a[0] are within a, but ab is not
		return v.Field == s.part || (hasPrefix && atBoundary)
	})
}

// property returns the shape of a field.
func (s *partSchema) property(name string) *shape {
	if p, ok := s.properties[name]; ok {
		return p
	}
	return s.shape.property(name)
}
