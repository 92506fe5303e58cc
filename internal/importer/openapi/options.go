package openapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// checks are the options of validate for an operation, with converted schemas.
type checks struct {
	schemas      map[string]any // by option
	content      map[string]any // by media type: a schema, or sameAsBody
	styles       object
	otherOptions object
}

// optionOf has the option of validate for each location of parameters.
var optionOf = map[string]string{"query": "query", "header": "headers", "path": "path", "cookie": "cookies"}

// stylesOf has the styles that OpenAPI defines for each option, the default first.
var stylesOf = map[string][]string{
	"path": {"simple", "label", "matrix"}, "headers": {"simple"}, "cookies": {"form"},
	"query": {"form", "spaceDelimited", "pipeDelimited", "deepObject"},
	"body":  {"form", "spaceDelimited", "pipeDelimited", "deepObject"},
}

// collectionFormats has the styles for Swagger 2.0 that are not the default.
var collectionFormats = map[string]string{"ssv": "spaceDelimited", "pipes": "pipeDelimited", "tsv": "tabDelimited"}

// validateOptions returns the options of the validate step for an operation, or nil if there is nothing to check. place
// is the operation's location in the document, and ends with its method. inPath has the path parameters of the route,
// and credentials the fields that authentication removes, such as "headers.x-api-key".
func (r *reader) validateOptions(
	place string, op *openapi3.Operation, inPath, credentials map[string]bool,
) json.RawMessage {
	c := &checks{schemas: object{}, content: object{}, styles: object{}, otherOptions: object{}}
	for _, ref := range op.Parameters {
		p := ref.Value
		option := optionOf[p.In]
		name := p.Name
		if p.In == "header" {
			name = strings.ToLower(name)
		}
		// The OpenAPI specification says to ignore parameters that describe these headers.
		ignored := p.In == "header" && slices.Contains([]string{"accept", "content-type", "authorization"}, name)
		reachesValidation := !credentials[option+"."+name] && (p.In != "path" || inPath[name])
		if !ignored && reachesValidation {
			r.addParameter(c, option, name, p)
		}
	}

	if op.RequestBody != nil {
		r.addBody(c, place, op.RequestBody.Value)
	}

	if len(c.schemas)+len(c.content) == 0 {
		return nil
	}

	// validate requires the body of a DELETE request only if it has the option openapi.
	deleteNeedsBody := strings.HasSuffix(place, ".delete") && op.RequestBody != nil &&
		c.otherOptions["optional_body"] == nil
	return r.assemble(place, c, deleteNeedsBody)
}

// addParameter adds the schema and the style of a parameter to the checks. option is the option of validate for the
// parameter's location, such as "headers". The schema true, which it may assign, accepts every value.
func (r *reader) addParameter(c *checks, option, name string, p *openapi3.Parameter) {
	paramSource, _ := r.sourceOf(p.Extensions)
	schema, style := r.parameterSchemaAndStyle(p, paramSource, option)

	if option == "path" && style == nil && acceptsAnyString(schema) {
		return // there is nothing to check
	}
	if p.AllowEmptyValue && option == "query" && (style != nil || !acceptsAnyString(schema)) {
		style = mergeInto(style, object{"allow_empty": true})
	}
	if p.AllowReserved && option == "query" {
		style = mergeInto(style, object{"allow_reserved": true})
	}
	if style != nil {
		c.styles[option+"."+name] = style
	}

	locationSchema, ok := c.schemas[option].(object)
	if !ok {
		locationSchema = object{"type": "object", "properties": object{}}
		c.schemas[option] = locationSchema
	}
	locationSchema["properties"].(object)[name] = schema //nolint:forcetypeassert // see above

	required := p.Required && option != "path" // a match of the route implies its path parameters
	if option == "headers" && !r.checkHeaderParameter(name, required, paramSource.place) {
		return
	}
	if !required {
		return
	}
	if schema == true && isNestedArray(r.convertSchema(paramSource.schema, nil)) {
		return // an unchecked list of lists or objects can arrive in fields with any names, so none can be required
	}
	names, _ := locationSchema["required"].([]any)
	locationSchema["required"] = append(names, name)
}

// checkHeaderParameter warns about a header that may not reach validation as the document describes it, and so must
// not be required. It reports whether the header is free of such problems.
func (r *reader) checkHeaderParameter(name string, required bool, place string) bool {
	if strings.ContainsAny(name, "_.") {
		r.warn(lint.DroppedHeaderOption, place, fmt.Sprintf(
			"is the header %s, which Caddy drops unless the global option servers lists it in expected_underscore_headers "+
				"or expected_dot_headers; it is checked only if it arrives",
			name,
		))
		return false
	}
	if required && slices.Contains([]string{"connection", "content-length", "trailer", "transfer-encoding"}, name) {
		r.warn(lint.OpenAPIUnchecked, place, "is not required: the header depends on the HTTP version")
		return false
	}
	return true
}

// parameterSchemaAndStyle is like schemaAndStyleOf for a parameter, which may have media types instead of a style.
func (r *reader) parameterSchemaAndStyle(p *openapi3.Parameter, s source, option string) (schema any, style object) {
	schema = r.convertSchema(s.schema, nil) // nil: it is not a named definition
	if len(p.Content) == 0 {
		return r.schemaAndStyleOf(s, option, p.Style, p.Explode, schema)
	}

	// Only the first media type in alphabetical order counts.
	media := slices.Min(slices.Collect(maps.Keys(p.Content)))
	contentSource, _ := r.sourceOf(p.Content[media].Schema.Value.Extensions)
	schema = r.convertSchema(contentSource.schema, nil)
	switch {
	case isJSON(mediaType(media)):
		return schema, object{"style": "json"}
	case !allowsType(schema, "string"):
		r.warn(lint.OpenAPIUnchecked, s.place, "is not checked: its media type is not JSON")
		return true, nil
	}
	return schema, nil
}

// mergeInto copies the members of src into dst, and returns dst. src may be nil.
func mergeInto(src, dst object) object {
	maps.Copy(dst, src)
	return dst
}

// schemaAndStyleOf returns the schema to check a field with, and the field's entry in the option styles, or nil if it
// needs none. A style says how a value is serialized. If OpenAPI defines no serialization for the field, the returned
// schema is true, which accepts everything.
func (r *reader) schemaAndStyleOf(s source, option, styleName string, explode *bool, schema any) (any, object) {
	defaultStyle := stylesOf[option][0]
	styleName = cmp.Or(styleName, defaultStyle)
	if !slices.Contains(stylesOf[option], styleName) {
		suggestion := resource.SuggestionSuffix(styleName, "the styles are", stylesOf[option])
		r.warn(lint.OpenAPIUnchecked, s.place, "is not checked: its style is invalid"+suggestion)
		return true, nil
	}

	// Swagger 2.0 has collectionFormat instead of style and explode.
	if s.collectionFormat != "" && allowsType(schema, "array") {
		styleName = cmp.Or(collectionFormats[s.collectionFormat], defaultStyle)
		explode = new(s.collectionFormat == "multi")
	}

	if styleName == "deepObject" {
		return schema, object{"style": styleName}
	}
	if isNestedArray(schema) && option != "body" {
		r.warn(
			lint.OpenAPIUnchecked,
			s.place,
			"is not checked: only deepObject and JSON can serialize a list of lists or objects",
		)
		return true, nil
	}
	return schema, styleEntry(schema, styleName, defaultStyle, explode)
}

// styleEntry returns the entry in the option styles for a field with a style other than deepObject, or nil if it needs
// none. explode is nil if the document does not set it.
func styleEntry(schema any, styleName, defaultStyle string, explode *bool) object {
	explodesByDefault := styleName == "form"
	exploded := explodesByDefault
	if explode != nil {
		exploded = *explode
	}

	alwaysNeedsEntry := styleName == "label" || styleName == "matrix" || allowsType(schema, "object")
	usesRepeatedFields := exploded && defaultStyle == "form"
	if !alwaysNeedsEntry && (!allowsType(schema, "array") || usesRepeatedFields) {
		return nil
	}

	style := object{"style": styleName}
	if exploded != explodesByDefault {
		style["explode"] = exploded
	}
	return style
}

// assemble returns the options of validate as JSON, or nil if they cannot be used. needsDialect sets the option openapi
// even if no schema needs it.
func (r *reader) assemble(place string, c *checks, needsDialect bool) json.RawMessage {
	options := r.encodeToFit(place, c)
	if options == nil {
		return nil
	}

	for _, schema := range options.schemas {
		if _, err := resource.NewRequestSchema(schema, true); err != nil { // true: patterns are those of ECMAScript
			r.warn(lint.OpenAPIUnchecked, place, "is not checked: "+strings.ReplaceAll(err.Error(), "\n", "; "))
			return nil
		}
	}

	if needsDialect || slices.ContainsFunc(options.schemas, hasDialectKeyword) {
		options.all["openapi"] = true
	}
	return encode(options.all)
}

// encodeToFit encodes the options. If they are too large for a route, it warns, and leaves out the deepest levels of
// the schemas. It returns nil if even that is not enough.
func (r *reader) encodeToFit(place string, c *checks) *encodedOptions {
	attempt := &assembly{maxDepth: unlimited}
	options := c.encode(attempt)
	// If a subschema accepts more than the document says, keywords such as not and oneOf could reject valid values. A
	// loose assembly leaves those keywords out.
	if options != nil && attempt.acceptsTooMuch {
		options = c.encode(&assembly{maxDepth: unlimited, loose: true})
	}
	if options != nil {
		return options
	}

	options, depth := c.encodeDeepestFitting()
	if options == nil {
		r.warn(lint.OpenAPIUnchecked, place, "has schemas that are too large, so requests are not checked")
		return nil
	}
	r.warn(lint.OpenAPIUnchecked, place, fmt.Sprintf(
		"has schemas that are too large, so values nested deeper than level %d are not checked", max(depth-1, 0),
	))
	return options
}

// encodeDeepestFitting encodes the options with ever more levels of their schemas. It returns the last result that was
// not too large, or nil, and the depth at which it stopped.
func (c *checks) encodeDeepestFitting() (options *encodedOptions, depth int) {
	for ; ; depth++ {
		attempt := &assembly{maxDepth: depth, loose: true}
		next := c.encode(attempt)
		if next == nil {
			return options, depth
		}
		options = next
		if !attempt.truncated { // no level was left out, so a greater depth adds nothing
			return options, depth
		}
	}
}

// dialectKeywords are the keywords that need the option openapi of validate. Alternatives need it because a subtype may
// include the schema that lists the subtype, and URIs have it so that a repeated import changes no stored route.
var dialectKeywords = []string{
	`"nullable":`, `"readOnly":`, `"discriminator":`, `"pattern`, `"oneOf":`, `"anyOf":`, `"allOf":`, `"format":"uri`,
	`"format":"iri`,
}

func hasDialectKeyword(schema json.RawMessage) bool {
	return slices.ContainsFunc(dialectKeywords, func(keyword string) bool {
		return bytes.Contains(schema, []byte(keyword))
	})
}

// encodedOptions are options whose schemas are JSON.
type encodedOptions struct {
	all     object
	schemas []json.RawMessage
}

// encode assembles and encodes each schema of the options. It returns nil if the options are too large.
func (c *checks) encode(a *assembly) *encodedOptions {
	e := &encodedOptions{all: maps.Clone(c.otherOptions)}
	content := object{}
	if !e.addSchemas(e.all, c.schemas, a) || !e.addSchemas(content, c.content, a) {
		return nil
	}

	if len(content) > 0 {
		e.all["content"] = content
	}
	if len(c.styles) > 0 {
		e.all["styles"] = c.styles
	}
	if len(encode(e.all)) > maxOptions {
		return nil
	}
	return e
}

// addSchemas encodes each schema in from, and adds it to encoded and e.schemas. It reports whether they have all fit.
func (e *encodedOptions) addSchemas(encoded, from object, a *assembly) bool {
	for _, key := range slices.Sorted(maps.Keys(from)) {
		if from[key] == sameAsBody {
			encoded[key] = from[key]
			continue
		}

		selfContained := a.standalone(from[key])
		if a.size > maxOptions {
			return false
		}
		data := encode(selfContained)
		encoded[key] = data
		e.schemas = append(e.schemas, data)
	}
	return true
}
