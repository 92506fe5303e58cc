package openapi

import (
	"encoding/json"
	"maps"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Keywords whose values are schemas.
var (
	schemaKeywords = []string{
		"items", "additionalProperties", "not", "contains", "propertyNames", "if", "then", "else", "unevaluatedItems",
		"unevaluatedProperties",
	}
	schemaListKeywords = []string{"allOf", "anyOf", "oneOf", "prefixItems"}
	schemaMapKeywords  = []string{"properties", "patternProperties", "dependentSchemas"}
)

// annotations are keywords that reject nothing.
var annotations = []string{
	"title", "description", "summary", "default", "example", "examples", "deprecated", "writeOnly", "xml",
	"externalDocs", "$comment",
	"$id", "$schema", "$anchor", "$dynamicAnchor", "$vocabulary", "$defs", "definitions", "collectionFormat",
}

// lossyKeyword marks a converted schema that accepts more than the description does.
const lossyKeyword = "x-lossy"

// definition is a schema that others refer to. Converted schemas have it as the value of $ref and in mappings.
type definition struct {
	name   string // in $defs
	schema any
}

func (d *definition) ref() string {
	return "#/$defs/" + url.PathEscape(strings.NewReplacer("~", "~0", "/", "~1").Replace(d.name))
}

// MarshalJSON implements [json.Marshaler].
func (d *definition) MarshalJSON() ([]byte, error) { return json.Marshal(d.ref()) }

// definitionKey identifies a definition, or the part of it that its subtypes inherit.
type definitionKey struct {
	target
	inheritedOnly bool
}

// schemas is the state of the conversion of schemas. Each definition is converted once, whichever operations use it.
type schemas struct {
	defs       map[definitionKey]*definition
	nameCounts map[string]int      // how many definitions have a name
	prefix     string              // of references to the named schemas of the main file
	subtypes   map[target][]string // the named schemas that include a schema with allOf
	patterns   map[string]error    // the result of compiling each regular expression
}

// indexSchemas initializes r.schemas, and records which named schemas include which others with allOf.
func (r *reader) indexSchemas(root node) {
	r.schemas = schemas{
		defs:       map[definitionKey]*definition{},
		nameCounts: map[string]int{},
		prefix:     "#/components/schemas/",
		subtypes:   map[target][]string{},
		patterns:   map[string]error{},
	}

	definitions := root.member("components").member("schemas")
	if r.isSwagger {
		definitions = root.member("definitions")
		r.schemas.prefix = "#/definitions/"
	}

	for _, name := range slices.Sorted(maps.Keys(definitions.object())) {
		for _, part := range definitions.member(name).member("allOf").items() {
			const mainFile = ""
			_, parent, err := r.resolveRef(mainFile, part.member("$ref").text())
			if err == nil && parent != (target{}) {
				r.schemas.subtypes[parent] = append(r.schemas.subtypes[parent], name)
			}
		}
	}
}

// refToNamed returns the reference to a named schema.
func (r *reader) refToNamed(name string) string {
	return r.schemas.prefix + url.PathEscape(strings.NewReplacer("~", "~0", "/", "~1").Replace(name))
}

// Values of the parameter inherits of [reader.ensureDefinition].
const (
	wholeSchema   = false
	inheritedPart = true
)

// ensureDefinition returns the definition for the schema that ref points to, and converts that schema on first use.
// from is the node that has the reference. If the reference is broken, it warns and returns nil.
//
// inherits is true if the reference is that of a subtype to its parent. The parent's discriminator is then left out,
// because it would bring all other subtypes along.
func (r *reader) ensureDefinition(from node, ref string, inherits bool) *definition {
	schema, location, err := r.resolveRef(from.file, ref)
	if err != nil {
		r.warn(lint.OpenAPIUnchecked, from.place, "is not checked: it "+err.Error())
		return nil
	}

	keywords := schema.object()
	listsSubtypes := keywords["oneOf"] != nil || keywords["anyOf"] != nil
	key := definitionKey{
		target:        location,
		inheritedOnly: inherits && keywords["discriminator"] != nil && !listsSubtypes,
	}
	if d := r.schemas.defs[key]; d != nil {
		return d
	}

	d := &definition{name: r.schemas.reserveName(location)}
	r.schemas.defs[key] = d // before the conversion, because a schema may refer to itself

	if key.inheritedOnly {
		keywords = maps.Clone(keywords)
		delete(keywords, "discriminator")
		schema.value = keywords
	}
	d.schema = r.convertSchema(schema, &location)
	return d
}

// reserveName returns an unused name for the definition at a location: the last segment of its JSON pointer, or else
// the name of its file. It is made unique with a number, as in "2/Pet". That goes in front, because a discriminator
// reads the last segment.
func (s *schemas) reserveName(location target) string {
	base := strings.TrimSuffix(path.Base(location.file), path.Ext(location.file))
	if location.pointer != "" {
		base = pointerEscapes.Replace(location.pointer[strings.LastIndexByte(location.pointer, '/')+1:])
	}

	name := base
	for s.nameCounts[name] > 0 {
		s.nameCounts[base]++
		name = strconv.Itoa(s.nameCounts[base]) + "/" + base
	}
	s.nameCounts[name] = 1
	return name
}

// convertSchema converts an OpenAPI schema to the dialect of the validate policy. definedAt is the location of the
// schema if it is a definition, and nil if it is inline. What cannot be checked is left out, with a warning.
func (r *reader) convertSchema(n node, definedAt *target) any {
	source := n.object()
	if source == nil {
		if n.value == nil { // a missing schema accepts everything
			return true
		}
		if acceptsAll, ok := n.value.(bool); ok {
			return acceptsAll
		}
		r.warn(lint.OpenAPIUnchecked, n.place, "is not checked: it is not a schema")
		return object{lossyKeyword: true}
	}

	converted := object{}
	if source["nullable"] == true || source["x-nullable"] == true {
		converted["nullable"] = true
	}
	if source["readOnly"] == true {
		converted["readOnly"] = true
	}

	if ref, ok := source["$ref"].(string); ok {
		if d := r.ensureDefinition(n, ref, wholeSchema); d != nil {
			converted["$ref"] = d
		} else {
			converted[lossyKeyword] = true
		}
		if !r.isVersion31 { // before 3.1, keywords beside $ref do not count
			return converted
		}
	}

	for _, keyword := range slices.Sorted(maps.Keys(source)) {
		r.convertKeyword(n, keyword, definedAt, converted)
	}

	// A oneOf without a discriminator of its own may get one from its alternatives.
	if converted["oneOf"] != nil && converted["anyOf"] == nil && source["discriminator"] == nil {
		r.inheritDiscriminator(n, converted)
	}
	droppedProperties := converted["properties"] == nil && source["properties"] != nil
	if converted[lossyKeyword] != nil && (converted["patternProperties"] != nil || droppedProperties) {
		delete(converted, "additionalProperties") // it would apply to the properties that were left out
	}
	return converted
}

// convertKeyword adds one keyword of the schema n to converted. It skips $ref, nullable and readOnly, which
// convertSchema handles, and keywords that reject nothing.
func (r *reader) convertKeyword(n node, keyword string, definedAt *target, converted object) {
	source := n.object()
	value := n.member(keyword)
	isHandled := (keyword == "$ref" && value.text() != "") || keyword == "nullable" || keyword == "readOnly"
	rejectsNothing := strings.HasPrefix(keyword, "x-") || slices.Contains(annotations, keyword) ||
		(value.value == nil && keyword != "const")
	if isHandled || rejectsNothing {
		return
	}

	switch {
	case slices.Contains(schemaKeywords, keyword):
		converted[keyword] = r.convertSchema(value, nil)
	case slices.Contains(schemaListKeywords, keyword) && len(value.items()) > 0:
		// A definition that combines a reference with more in allOf is a subtype, and inherits from that reference.
		hasSeveralParts := len(value.items()) > 1 || source["properties"] != nil
		inherits := keyword == "allOf" && definedAt != nil && hasSeveralParts
		converted[keyword] = r.convertList(value, inherits)
	case keyword == "properties" && value.member("$ref").text() != "":
		r.warn(
			lint.OpenAPIUnchecked,
			value.place,
			"is not checked: a reference must stand for a schema, not for several",
		)
		converted[lossyKeyword] = true
	case slices.Contains(schemaMapKeywords, keyword) && value.object() != nil:
		converted[keyword] = r.convertMap(value, keyword, converted)
	case keyword == "discriminator":
		r.convertDiscriminator(n, definedAt, converted)
	default:
		if problem := r.convertAssertion(keyword, source, converted); problem != "" {
			r.warn(lint.OpenAPIUnchecked, value.place, "is not checked: "+problem)
		}
	}
}

func (r *reader) convertList(list node, inherits bool) (converted []any) {
	for _, item := range list.items() {
		converted = append(converted, r.convertReference(item, inherits))
	}
	return converted
}

// convertReference is like convertSchema. With inherits, a plain reference leads only to what a subtype inherits.
func (r *reader) convertReference(n node, inherits bool) any {
	if ref := n.member("$ref").text(); inherits && ref != "" && len(n.object()) == 1 {
		if d := r.ensureDefinition(n, ref, inheritedPart); d != nil {
			return object{"$ref": d}
		}
	}
	return r.convertSchema(n, nil)
}

// convertMap converts the value of a keyword such as properties, which maps names to schemas. It leaves out an
// unsupported pattern of patternProperties, and then marks parent, the converted schema, as lossy.
func (r *reader) convertMap(n node, keyword string, parent object) object {
	members := object{}
	for _, name := range slices.Sorted(maps.Keys(n.object())) {
		if keyword == "patternProperties" {
			if problem := r.checkPattern(name); problem != "" {
				r.warn(lint.OpenAPIUnchecked, n.member(name).place, "is not checked: "+problem)
				parent[lossyKeyword] = true
				continue
			}
		}
		members[name] = r.convertSchema(n.member(name), nil)
	}
	return members
}
