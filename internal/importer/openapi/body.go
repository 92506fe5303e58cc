package openapi

import (
	"maps"
	"mime"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

const (
	urlEncoded    = "application/x-www-form-urlencoded"
	multipartForm = "multipart/form-data"

	// sameAsBody stands for the option body in the option content.
	sameAsBody = "body"
	// maxUpload is the option max_body for multipart forms, which are held in memory to be checked.
	maxUpload = "32MiB"
)

// mediaType returns a media type in lowercase and without parameters, or "" if it is invalid.
func mediaType(text string) string {
	text, _, _ = strings.Cut(text, ";")
	media, _, err := mime.ParseMediaType(text)
	if err != nil || !strings.Contains(media, "/") {
		return ""
	}
	return media
}

func isJSON(media string) bool {
	return strings.HasSuffix(media, "/json") || strings.HasSuffix(media, "+json")
}

func isForm(media string) bool { return media == urlEncoded || media == multipartForm }

// addBody adds the checks for a request body to c, with a schema for each of its media types. The schema true accepts
// everything, and stands for a body that is not checked.
func (r *reader) addBody(c *checks, place string, body *openapi3.RequestBody) {
	required := body.Required
	for _, key := range slices.Sorted(maps.Keys(body.Content)) {
		content := body.Content[key]
		// kin-openapi makes one schema of Swagger's formData parameters. Only that schema has no source in the
		// description.
		src, hasSource := r.sourceOf(content.Schema.Value.Extensions)
		if !hasSource {
			required = r.addSwaggerForm(c, body.Content, content.Schema.Value)
			break
		}

		media, schema := r.convertContent(c, src, mediaType(key), content.Encoding)
		if media == multipartForm && r.sharesSchema(src, body.Content) {
			schema = r.allowFilesForURIs(src.place, schema)
		}
		c.addContent(media, schema)
	}

	if !required && len(c.content) > 0 {
		c.otherOptions["optional_body"] = true
	}
	if schema := c.content[multipartForm]; schema != nil && schema != true {
		c.otherOptions["max_body"] = maxUpload
		r.warn(
			lint.OpenAPIUnchecked,
			place,
			"accepts uploads of at most "+maxUpload+" unless its route has another max_body",
		)
	}

	c.moveJSONSchemaToBody()
}

// convertContent returns the media type and schema with which to check one entry of a request body's content, and
// warns about what stays unchecked. media is "" if the entry's key is invalid. For a form, it adds the styles of the
// fields to c.
func (r *reader) convertContent(c *checks, src source, media string, encodings openapi3.Encodings) (string, any) {
	schema := r.convertSchema(src.schema, nil) // nil: the schema is inline, not a definition
	isRange := strings.HasSuffix(media, "/*")
	switch {
	case media == "":
		r.warn(lint.OpenAPIUnchecked, src.place, "is not a media type, so other media types pass unchecked")
		return "*/*", true
	case src.schema.value == nil && (isJSON(media) || isForm(media)):
		r.warn(lint.OpenAPIUnchecked, src.place, "has no schema, so the body is not checked")
	case acceptsAnyString(schema) && (!isJSON(media) || isBinary(schema)):
		return media, true
	case isRange:
		r.warn(lint.OpenAPIUnchecked, src.place, "accepts any media type, but only JSON and forms are checked")
	case isForm(media):
		r.addEncoding(c, src, media, schema, encodings)
	case !isJSON(media):
		r.warn(lint.OpenAPIUnchecked, src.place, "is not checked, because only JSON and forms are")
		return media, true
	}
	return media, schema
}

// addContent sets the schema for a media type. Two entries have the same media type if they differ only in their
// parameters. The body may then match either schema.
func (c *checks) addContent(media string, schema any) {
	other, exists := c.content[media]
	switch {
	case !exists || string(encode(other)) == string(encode(schema)):
		c.content[media] = schema
	case isJSON(media) || isForm(media):
		c.content[media] = object{"anyOf": []any{other, schema}}
	default:
		c.content[media] = true
	}
}

// moveJSONSchemaToBody moves the schema for JSON to the option body, which stands for application/json and all types
// with +json.
func (c *checks) moveJSONSchemaToBody() {
	// The first media type with a real schema provides the body, and application/json has priority.
	for _, media := range append([]string{"application/json"}, slices.Sorted(maps.Keys(c.content))...) {
		schema := c.content[media]
		constrainsBody := schema != nil && schema != true
		coversJSON := isJSON(media) || media == "*/*"
		if c.schemas["body"] == nil && constrainsBody && coversJSON {
			c.schemas["body"] = schema
		}
	}

	if c.schemas["body"] == nil {
		return
	}

	// Media types with the same schema are now covered by body, or refer to it.
	bodySchema := string(encode(c.schemas["body"]))
	jsonSuffixDiffers := c.content["application/*+json"] != nil && // if so, the types with +json must stay listed
		string(encode(c.content["application/*+json"])) != bodySchema
	for media, schema := range c.content {
		if string(encode(schema)) != bodySchema {
			continue
		}
		if media == "application/json" || (strings.HasSuffix(media, "+json") && !jsonSuffixDiffers) {
			delete(c.content, media)
		} else {
			c.content[media] = sameAsBody
		}
	}
}

// isBinary reports whether a converted schema describes a file, or a list of files.
func isBinary(schema any) bool { return hasFormat(schema, "binary") }

// hasFormat reports whether a converted schema, or that of its items, names a format.
func hasFormat(schema any, format string) bool {
	return slices.ContainsFunc(applicableSchemas(schema), func(keywords object) bool {
		return keywords["format"] == format ||
			slices.ContainsFunc(applicableSchemas(keywords["items"]), func(item object) bool {
				return item["format"] == format
			})
	})
}

// addEncoding adds the styles of the fields of a form, which say how their arrays and objects are serialized.
func (r *reader) addEncoding(c *checks, src source, media string, schema any, encodings openapi3.Encodings) {
	for _, keywords := range applicableSchemas(schema) {
		properties, _ := keywords["properties"].(object)
		for _, name := range slices.Sorted(maps.Keys(properties)) {
			place := src.place + ".encoding." + name
			if style := r.styleOfFormField(place, media, properties[name], encodings[name]); style != nil {
				c.styles["body."+name] = style
			}
		}
	}
}

// styleOfFormField returns the style of a field with the schema property, or nil if it needs none. encoding may be nil.
func (r *reader) styleOfFormField(place, media string, property any, encoding *openapi3.Encoding) object {
	if encoding == nil {
		encoding = new(openapi3.Encoding)
	}

	var style object
	switch {
	case isJSON(mediaType(encoding.ContentType)):
		if allowsType(property, "array") && !isNestedArray(property) { // objects are JSON anyway
			style = object{"style": "json"}
		}
	case media == urlEncoded || encoding.Style != "" || encoding.Explode != nil:
		_, style = r.schemaAndStyleOf(source{place: place}, "body", encoding.Style, encoding.Explode, property)
	}

	if encoding.AllowReserved && media == urlEncoded {
		style = mergeInto(style, object{"allow_reserved": true})
	}
	return style
}

// addSwaggerForm adds the form that kin-openapi has made of Swagger's formData parameters, and reports whether it is
// required.
func (r *reader) addSwaggerForm(c *checks, content openapi3.Content, form *openapi3.Schema) (required bool) {
	properties := object{}
	for _, name := range slices.Sorted(maps.Keys(form.Properties)) {
		src, _ := r.sourceOf(form.Properties[name].Value.Extensions)
		// Swagger has neither style nor explode. Its collectionFormat, which src has, decides instead.
		schema, style := r.schemaAndStyleOf(src, "body", "", nil, r.convertSchema(src.schema, nil))
		if isBinary(schema) {
			style = nil
		}
		if form.Properties[name].Value.AllowEmptyValue {
			style = mergeInto(style, object{"allow_empty": true})
		}
		properties[name] = schema
		if style != nil {
			c.styles["body."+name] = style
		}
	}

	schema := object{"type": "object", "properties": properties}
	if len(form.Required) > 0 {
		schema["required"] = form.Required
	}

	for key := range content {
		if media := mediaType(key); isForm(media) {
			c.content[media] = schema
		}
	}
	if len(c.content) == 0 { // Swagger's field "consumes" often lists only the JSON of other operations
		c.content[urlEncoded] = schema
		c.content[multipartForm] = schema
	}
	return len(form.Required) > 0
}
