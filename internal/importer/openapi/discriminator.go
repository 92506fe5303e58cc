package openapi

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// convertDiscriminator converts the discriminator of a schema, and stores it in converted. If subtypes include the
// schema with allOf, it adds them to the mapping. definedAt is where the schema is defined, or nil.
func (r *reader) convertDiscriminator(schema node, definedAt *target, converted object) {
	property := discriminatorProperty(schema)
	if property == "" {
		r.warn(lint.OpenAPIIgnored, schema.member("discriminator").place, "is ignored: it has no propertyName")
		return
	}

	mapping := object{}
	for _, entry := range r.mappingOf(schema) {
		def := r.ensureDefinition(entry.node, entry.ref, wholeSchema)
		if def == nil { // the reference is broken
			converted[lossyKeyword] = true // the result accepts more than the description does
			return
		}
		mapping[entry.value] = def
	}

	if definedAt != nil && schema.member("oneOf").value == nil && schema.member("anyOf").value == nil {
		r.addSubtypes(mapping, *definedAt) // the schema lists no alternatives, so its subtypes are those
	}

	discriminator := object{"propertyName": property}
	if len(mapping) > 0 {
		discriminator["mapping"] = mapping
	}
	converted["discriminator"] = discriminator
}

// addSubtypes adds the subtypes of the schema at base, and their subtypes in turn, to a discriminator's mapping. It
// keeps the existing entries.
func (r *reader) addSubtypes(mapping object, base target) {
	seen := map[string]bool{}
	for queue := slices.Clone(r.schemas.subtypes[base]); len(queue) > 0; queue = queue[1:] {
		name := queue[0]
		if seen[name] {
			continue
		}
		seen[name] = true

		subtype, subtypeTarget, _ := r.resolveRef("", r.refToNamed(name)) // "": the main file
		queue = append(queue, r.schemas.subtypes[subtypeTarget]...)
		if value := discriminatorValue(subtype, name); mapping[value] == nil {
			mapping[value] = r.ensureDefinition(subtype, r.refToNamed(name), wholeSchema)
		}
	}
}

// discriminatorProperty returns the name of a schema's discriminator property, or "".
func discriminatorProperty(schema node) string {
	n := schema.member("discriminator")
	return cmp.Or(n.text(), n.member("propertyName").text())
}

// discriminatorValue returns the value that selects a subtype without a mapping.
func discriminatorValue(subtype node, name string) string {
	return cmp.Or(
		subtype.member("x-discriminator-value").text(), subtype.member("x-ms-discriminator-value").text(), name,
	)
}

// mappingEntry is an entry of a discriminator's mapping.
type mappingEntry struct {
	node       node
	value, ref string
}

// mappingOf returns the mapping of a schema's discriminator. An entry may be a reference or the name of a schema, which
// is turned into a reference.
func (r *reader) mappingOf(schema node) (entries []mappingEntry) {
	mapping := schema.member("discriminator").member("mapping")
	for _, value := range slices.Sorted(maps.Keys(mapping.object())) {
		entry := mapping.member(value)
		ref := entry.text()
		// It is a name if a schema of the main file ("") has that name, or if it does not look like a reference.
		if _, _, err := r.resolveRef("", r.refToNamed(ref)); err == nil || !strings.ContainsAny(ref, "#/.") {
			ref = r.refToNamed(ref)
			entry.file = ""
		}
		entries = append(entries, mappingEntry{node: entry, value: value, ref: ref})
	}
	return entries
}

// inheritDiscriminator rewrites the oneOf in converted, the conversion of schema, if its alternatives all extend
// schemas with the same discriminator, as springdoc writes it. Otherwise most objects would match several of the
// alternatives, and be rejected.
func (r *reader) inheritDiscriminator(schema node, converted object) {
	property := ""
	mapping := object{}
	for _, alternative := range schema.member("oneOf").items() {
		ref := alternative.member("$ref").text()
		subtype, subtypeTarget, err := r.resolveRef(alternative.file, ref)
		parent := r.nearestWithDiscriminator(subtype)
		isSubtype := ref != "" && err == nil && parent.value != nil
		if !isSubtype || (property != "" && property != discriminatorProperty(parent)) {
			return
		}

		definition := r.ensureDefinition(alternative, ref, wholeSchema)
		property = discriminatorProperty(parent)
		subtypeName := definition.name[strings.LastIndexByte(definition.name, '/')+1:]
		if value := discriminatorValue(subtype, subtypeName); mapping[value] == nil {
			mapping[value] = definition
		}
		// The parent's mapping may select this subtype by other values too.
		for _, entry := range r.mappingOf(parent) {
			if _, entryTarget, _ := r.resolveRef(entry.node.file, entry.ref); entryTarget == subtypeTarget {
				mapping[entry.value] = definition
			}
		}
	}

	// oneOf becomes anyOf, so that an object may match several alternatives, and the discriminator selects one.
	allOf, _ := converted["allOf"].([]any)
	converted["allOf"] = append(allOf, object{"anyOf": converted["oneOf"]})
	converted["discriminator"] = object{"propertyName": property, "mapping": mapping}
	delete(converted, "oneOf")
}

// nearestWithDiscriminator returns the nearest schema with a discriminator among a schema and those that it includes.
func (r *reader) nearestWithDiscriminator(schema node) node {
	seen := map[target]bool{}
	for queue := []node{schema}; len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		if discriminatorProperty(n) != "" {
			return n
		}
		queue = append(queue, n.member("allOf").items()...)
		if ref := n.member("$ref").text(); ref != "" {
			if parent, at, err := r.resolveRef(n.file, ref); err == nil && !seen[at] {
				queue = append(queue, parent)
				seen[at] = true
			}
		}
	}
	return node{}
}
