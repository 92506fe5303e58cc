package openapi

import (
	"maps"
	"reflect"
	"slices"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// sharesSchema reports whether the schema of an entry of a body's content may also describe JSON: that of another
// entry, or that of responses, if it is a named schema.
func (r *reader) sharesSchema(src source, content openapi3.Content) bool {
	if src.schema.member("$ref").text() != "" {
		return true
	}

	for key, entry := range content {
		other, _ := r.sourceOf(entry.Schema.Value.Extensions)
		if isJSON(mediaType(key)) && reflect.DeepEqual(other.schema.value, src.schema.value) {
			return true
		}
	}
	return false
}

// allowFilesForURIs returns the converted schema of a multipart form, with its fields of the format uri as files.
// Django REST framework describes an upload in that way, because the field is the file's URL in JSON. A schema that
// declares any file is taken at its word.
func (r *reader) allowFilesForURIs(place string, schema any) any {
	var uriFields []string
	for _, keywords := range applicableSchemas(schema) {
		properties, _ := keywords["properties"].(object)
		for _, name := range slices.Sorted(maps.Keys(properties)) {
			if isBinary(properties[name]) {
				return schema
			}
			if isWritableURI(properties[name]) {
				uriFields = append(uriFields, name)
			}
		}
	}
	if uriFields == nil {
		return schema
	}

	for _, name := range uriFields {
		r.warn(lint.OpenAPIUnchecked, place, "does not check that "+name+" is a URI, because it may be a file")
	}
	return fileCopier{fields: uriFields, copies: map[*definition]*definition{}}.copySchema(schema)
}

// isWritableURI reports whether a converted schema describes a URI, or a list of them, that clients may send.
func isWritableURI(schema any) bool {
	isReadOnly := func(keywords object) bool { return keywords["readOnly"] == true }
	return hasFormat(schema, "uri") && !slices.ContainsFunc(applicableSchemas(schema), isReadOnly)
}

// fileCopier copies the converted schema of a form, and makes files of some fields. The original remains for JSON and
// for nested objects.
type fileCopier struct {
	fields []string
	copies map[*definition]*definition // by original
}

func (c fileCopier) copySchema(schema any) any {
	original, ok := schema.(object)
	if !ok {
		return schema
	}

	result := maps.Clone(original)
	for keyword, value := range original {
		switch keyword {
		case "properties":
			result[keyword] = c.copyProperties(value)
		case "$ref":
			result[keyword] = c.copyDefinition(value)
		case "discriminator":
			result[keyword] = c.copyDiscriminator(value)
		case "allOf", "anyOf", "oneOf":
			list, _ := value.([]any)
			copied := make([]any, len(list))
			for i, each := range list {
				copied[i] = c.copySchema(each)
			}
			result[keyword] = copied
		}
	}
	return result
}

func (c fileCopier) copyProperties(value any) object {
	original, _ := value.(object)
	properties := maps.Clone(original)
	file := object{"type": "string", "format": "binary"}
	for _, name := range c.fields {
		switch {
		case !isWritableURI(properties[name]): // another part of the schema declares it
		case allowsType(properties[name], "array"):
			properties[name] = object{"type": "array", "items": file}
		default:
			properties[name] = file
		}
	}
	return properties
}

func (c fileCopier) copyDefinition(value any) *definition {
	original, _ := value.(*definition)
	if c.copies[original] == nil {
		// The last segment of the name stays, because a discriminator reads it.
		copied := &definition{name: "form/" + original.name}
		c.copies[original] = copied // before the schema, which may refer to itself
		copied.schema = c.copySchema(original.schema)
	}
	return c.copies[original]
}

func (c fileCopier) copyDiscriminator(value any) object {
	original, _ := value.(object)
	discriminator := maps.Clone(original)
	if mapping, ok := original["mapping"].(object); ok {
		copied := object{}
		for name, subtype := range mapping {
			copied[name] = c.copyDefinition(subtype)
		}
		discriminator["mapping"] = copied
	}
	return discriminator
}
