package validate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// maxTranslated bounds the subschemas of a translated schema. One definition can have several translations.
const maxTranslated = 50_000

// inPlaceKeywords are the keywords whose subschemas apply to the same value as their parent.
var inPlaceKeywords = []string{"allOf", "anyOf", "oneOf", "then", "else", "dependentSchemas"}

// translator rewrites OpenAPI's keywords nullable, readOnly and discriminator in plain JSON Schema.
type translator struct {
	root            any                        // the schema as written
	defs            object                     // the translated definitions, which become $defs
	names           map[refContext]string      // the name of each translation in defs
	inclusionsByRef map[string]inclusions      // caches inclusionsOfRef
	subtypes        map[string]map[string]bool // caches subtypesOf
	count           int                        // the subschemas translated so far
	err             error                      // the first error
}

// refContext is a definition in the context of a reference to it. Each context needs its own translation.
type refContext struct {
	ref        string
	asBaseType bool   // a subtype inherits from it, so it does not select a subtype again
	readOnly   string // the properties that other subschemas of the same value mark as readOnly, joined by NUL
}

// scope is the context in which a subschema is translated.
type scope struct {
	ownerRef   string // the $ref of the definition being translated, or "" if the subschema is for a nested value
	asBaseType bool   // a subtype inherits from the schema, so it must not select a subtype again
	// inAlternative is true below a keyword such as oneOf, where the owner may not include the subschema.
	inAlternative bool
	readOnly      []string // the properties that need not be present
}

// translateOpenAPI returns a JSON Schema that accepts the requests that an OpenAPI schema accepts.
func translateOpenAPI(root any) (any, error) {
	t := &translator{
		root:            root,
		defs:            object{},
		names:           map[refContext]string{},
		inclusionsByRef: map[string]inclusions{},
		subtypes:        map[string]map[string]bool{},
	}
	translated := t.translateSchema(root, scope{ownerRef: "#"})
	if node, ok := translated.(object); ok && len(t.defs) > 0 {
		node["$defs"] = t.defs
	}
	return translated, t.err
}

// translateSchema returns the translation of one subschema. It copies the keywords one by one, translates their
// subschemas, and drops readOnly properties from required. An error is recorded in t.err. The owner is the definition
// that the subschema belongs to.
func (t *translator) translateSchema(schema any, in scope) any {
	source, ok := schema.(object)
	t.count++
	if t.count > maxTranslated {
		t.err = cmp.Or(t.err, errors.New("has too many combinations of readOnly properties and references"))
	}
	if !ok || t.err != nil {
		return schema
	}

	in.readOnly = slices.Concat(in.readOnly, t.readOnlyOf(source))
	asBaseType := in.asBaseType
	in.asBaseType = false // it applies to this schema only, not to its subschemas
	mayListSubtypes := asBaseType || source["discriminator"] != nil

	result := object{}
	for _, keyword := range slices.Sorted(maps.Keys(source)) {
		if mayListSubtypes && keyword == subtypesKeywordOf(source) {
			continue // this oneOf or anyOf is left to translateDiscriminator, and is dropped from a base type
		}
		if value, keep := t.translateKeyword(keyword, source[keyword], in); keep {
			result[keyword] = value
		}
	}

	if source["discriminator"] != nil && !asBaseType {
		result["allOf"] = append(listOf(result["allOf"]), t.translateDiscriminator(source, in))
	}
	if source["nullable"] == true {
		allowNull(result)
	}
	return result
}

// translateKeyword returns the translated value of a keyword, and whether the translated schema keeps the keyword.
func (t *translator) translateKeyword(keyword string, value any, in scope) (translated any, keep bool) {
	switch keyword {
	case "$defs", "definitions": // a definition is translated when a $ref refers to it
		return nil, false
	case "nullable", "discriminator": // translateSchema applies these to the whole result
		return nil, false
	case "$id", "$anchor", "$dynamicAnchor": // all references are rewritten to point into $defs
		return nil, false
	case "$dynamicRef", "$recursiveRef":
		t.err = cmp.Or(t.err, fmt.Errorf("cannot have %s with openapi: true; use $ref", keyword))
		return nil, false
	case "$ref":
		ref, _ := value.(string)
		if t.isRedundantRef(ref, in) {
			return nil, false
		}
		ownerInheritsFromTarget := t.subtypesOf(ref)[in.ownerRef]
		return t.translateRef(ref, ownerInheritsFromTarget, in.readOnly), true
	case "required":
		isReadOnly := func(name any) bool { return slices.Contains(in.readOnly, fmt.Sprint(name)) }
		return slices.DeleteFunc(slices.Clone(listOf(value)), isReadOnly), true
	}
	return t.translateSubschemas(keyword, value, in.below(keyword)), true
}

// isRedundantRef reports whether a reference would only make the owner include itself. That is so if its target is the
// owner, or if it includes the owner and is not just one alternative.
func (t *translator) isRedundantRef(ref string, in scope) bool {
	return ref == in.ownerRef || (!in.inAlternative && t.inclusionsOfRef(ref).refs[in.ownerRef])
}

// below returns the scope of the subschemas of a keyword. Those for a nested value, such as a property, start with an
// empty scope.
func (s scope) below(keyword string) scope {
	if !slices.Contains(inPlaceKeywords, keyword) {
		return scope{}
	}
	s.inAlternative = s.inAlternative || keyword != "allOf"
	return s
}

// translateSubschemas translates the subschemas in the value of a keyword. A value without any is returned as it is.
func (t *translator) translateSubschemas(keyword string, value any, in scope) any {
	switch {
	case slices.Contains(keywordsWithSchemaMaps, keyword):
		return t.translateMap(objectOf(value), in)
	case !slices.Contains(keywordsWithSubschemas, keyword):
		return value
	case listOf(value) != nil:
		return t.translateList(listOf(value), in)
	}
	return t.translateSchema(value, in)
}

// translateMap translates each member of a keyword such as properties.
func (t *translator) translateMap(schemas object, in scope) object {
	members := object{}
	for _, name := range slices.Sorted(maps.Keys(schemas)) {
		members[name] = t.translateSchema(schemas[name], in)
	}
	return members
}

func (t *translator) translateList(schemas []any, in scope) []any {
	list := make([]any, len(schemas))
	for i, schema := range schemas {
		list[i] = t.translateSchema(schema, in)
	}
	return list
}

// translateRef translates the target of a reference, and returns the reference to the result. asBaseType is true if a
// subtype inherits from the target, and readOnly names the properties that need not be present.
func (t *translator) translateRef(ref string, asBaseType bool, readOnly []string) string {
	target := resolveRef(t.root, ref)
	if target == nil {
		t.err = cmp.Or(t.err, fmt.Errorf(
			"refers to %s; with openapi: true, a reference must be a JSON pointer such as #/$defs/name", ref,
		))
		return ""
	}

	// Each set of readOnly names needs its own translation, so keep only the names that change the result: those that
	// the target requires, and does not mark as readOnly itself.
	if len(readOnly) > 0 {
		markedByTarget := t.readOnlyOf(objectOf(target))
		targetShape := newShape(t.root, target)
		readOnly = slices.DeleteFunc(slices.Clone(readOnly), func(name string) bool {
			return slices.Contains(markedByTarget, name) || !targetShape.requires(name)
		})
	}

	slices.Sort(readOnly)
	readOnly = slices.Compact(readOnly)
	key := refContext{ref: ref, asBaseType: asBaseType, readOnly: strings.Join(readOnly, "\x00")}
	name, ok := t.names[key]
	if !ok {
		name = strconv.Itoa(len(t.names))
		t.names[key] = name // before the translation, so that a recursive reference finds it
		t.defs[name] = t.translateSchema(target, scope{ownerRef: ref, asBaseType: asBaseType, readOnly: readOnly})
	}
	return "#/$defs/" + name
}

// inclusions is a schema with those that it includes through $ref and allOf. All of them apply to a value.
type inclusions struct {
	nodes []object
	refs  map[string]bool
}

// collectInclusions returns a schema with all that it includes, directly or not.
func (t *translator) collectInclusions(schema any) inclusions {
	c := inclusions{refs: map[string]bool{}}
	for queue := []any{schema}; len(queue) > 0; queue = queue[1:] {
		node := objectOf(queue[0])
		c.nodes = append(c.nodes, node)
		if ref, ok := node["$ref"].(string); ok && !c.refs[ref] {
			c.refs[ref] = true
			queue = append(queue, resolveRef(t.root, ref))
		}
		queue = append(queue, listOf(node["allOf"])...)
	}
	return c
}

// inclusionsOfRef returns the inclusions of the target of a reference, which contain that reference itself.
func (t *translator) inclusionsOfRef(ref string) inclusions {
	c, ok := t.inclusionsByRef[ref]
	if !ok {
		c = t.collectInclusions(object{"$ref": ref})
		t.inclusionsByRef[ref] = c
	}
	return c
}

// readOnlyOf returns the properties that a schema marks as readOnly. A request need not have them.
func (t *translator) readOnlyOf(schema object) (names []string) {
	isReadOnly := func(node object) bool { return node["readOnly"] == true }
	for _, node := range t.collectInclusions(schema).nodes {
		for name, property := range objectOf(node["properties"]) {
			if slices.ContainsFunc(t.collectInclusions(property).nodes, isReadOnly) {
				names = append(names, name)
			}
		}
	}
	return names
}

// allowNull changes a schema so that it also accepts null.
func allowNull(schema object) {
	if types := stringsOf(schema["type"]); types != nil && !slices.Contains(types, "null") {
		var list []any
		for _, typ := range types {
			list = append(list, typ)
		}
		schema["type"] = append(list, "null")
	}
	isNull := func(v any) bool { return v == nil }
	if values := listOf(schema["enum"]); values != nil && !slices.ContainsFunc(values, isNull) {
		schema["enum"] = append(slices.Clip(values), nil)
	}

	// Keywords that could still reject null move into a branch for all other values.
	nonNullSchema := object{}
	for _, keyword := range []string{"$ref", "allOf", "anyOf", "oneOf", "not", "const", "if", "then", "else"} {
		if value, ok := schema[keyword]; ok {
			nonNullSchema[keyword] = value
			delete(schema, keyword)
		}
	}
	if len(nonNullSchema) > 0 {
		schema["if"] = object{"type": "null"}
		schema["else"] = nonNullSchema
	}
}
