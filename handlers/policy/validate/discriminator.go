package validate

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// subtypesKeywordOf returns the keyword that lists the subtypes of a schema.
func subtypesKeywordOf(schema object) string {
	if schema["oneOf"] != nil {
		return "oneOf"
	}
	return "anyOf"
}

// mappingOf returns the references of a discriminator by the values that select them. A plain name stands for an entry
// of $defs.
func mappingOf(schema object) map[string]string {
	mapping := map[string]string{}
	for value, target := range objectOf(objectOf(schema["discriminator"])["mapping"]) {
		ref, _ := target.(string)
		if !strings.HasPrefix(ref, "#") {
			ref = "#/$defs/" + url.PathEscape(ref)
		}
		mapping[value] = ref
	}
	return mapping
}

// subtypesOf returns the subtypes of the definition that ref points to, and the definitions that they include through
// $ref and allOf. The keys of the result are references. A value is true if that definition includes ref, and so
// inherits from it. Results are cached.
func (t *translator) subtypesOf(ref string) map[string]bool {
	if found, ok := t.subtypes[ref]; ok {
		return found
	}

	schema := objectOf(resolveRef(t.root, ref))
	subtypes := slices.Collect(maps.Values(mappingOf(schema)))
	for _, alternative := range listOf(schema[subtypesKeywordOf(schema)]) {
		subtypes = slices.AppendSeq(subtypes, maps.Keys(t.collectInclusions(alternative).refs))
	}

	inheritsByRef := map[string]bool{}
	for _, subtype := range subtypes {
		for included := range t.inclusionsOfRef(subtype).refs {
			inheritsByRef[included] = inheritsByRef[included] ||
				(included != ref && t.inclusionsOfRef(included).refs[ref])
		}
	}
	t.subtypes[ref] = inheritsByRef
	return inheritsByRef
}

// translateDiscriminator translates the OpenAPI discriminator of source to plain JSON Schema. The result validates an
// object against the subtype that its discriminator property names, with one if/then clause for each value.
func (t *translator) translateDiscriminator(source object, within scope) any {
	property, _ := objectOf(source["discriminator"])["propertyName"].(string)
	if property == "" {
		t.err = cmp.Or(t.err, errors.New("has a discriminator without propertyName"))
		return true // the schema that accepts everything
	}

	// Find the schemas that each value selects: first by the mapping, and then by the alternatives themselves.
	mapping := mappingOf(source)
	schemasByValue := map[string][]any{}
	for _, value := range slices.Sorted(maps.Keys(mapping)) {
		if mapping[value] == within.ownerRef {
			// A base type may name itself. Its schema applies to the object already, so nothing more is checked.
			schemasByValue[value] = []any{true}
			continue
		}
		const asBaseType = false
		schemasByValue[value] = []any{object{"$ref": t.translateRef(mapping[value], asBaseType, within.readOnly)}}
	}

	alternatives := listOf(source[subtypesKeywordOf(source)])
	within.inAlternative = true
	translated := t.translateList(alternatives, within)
	var unselected []any // the alternatives that no value selects
	for i, alternative := range alternatives {
		// The translation is used more than once, so it becomes a definition.
		name := "alternative" + strconv.Itoa(len(t.defs))
		t.defs[name] = translated[i]
		translated[i] = object{"$ref": "#/$defs/" + name}
		values := t.selectingValues(alternative, property)
		if values == nil {
			unselected = append(unselected, translated[i])
		}
		for _, value := range values {
			if mapping[value] == "" {
				schemasByValue[value] = append(schemasByValue[value], translated[i])
			}
		}
	}

	hasValueIn := func(values ...any) object {
		return object{
			"type": "object", "required": []any{property}, "properties": object{property: object{"enum": values}},
		}
	}

	var knownValues []any
	cases := []any{true} // allOf must not be empty, and true accepts all
	for _, value := range slices.Sorted(maps.Keys(schemasByValue)) {
		knownValues = append(knownValues, value)
		cases = append(cases, object{"if": hasValueIn(value), "then": anyOf(schemasByValue[value])})
	}

	switch {
	case alternatives == nil: // subtypes inherit with allOf, and not all of them need to be listed
	case knownValues == nil: // no value selects anything, so any alternative will do
		cases = append(cases, anyOf(translated))
	default:
		// The property must have a known value, or else the object must match an alternative that no value selects. An
		// object without the property may match any alternative.
		valueRule := any(hasValueIn(knownValues...))
		if unselected != nil {
			valueRule = anyOf(append(unselected, valueRule))
		}
		hasStringProperty := object{
			"type": "object", "required": []any{property}, "properties": object{property: object{"type": "string"}},
		}
		cases = append(cases, object{"if": hasStringProperty, "then": valueRule, "else": anyOf(translated)})
	}
	return object{"allOf": cases}
}

func anyOf(schemas []any) any {
	if len(schemas) == 1 {
		return schemas[0]
	}
	return object{"anyOf": schemas}
}

// selectingValues returns the values of the discriminator property that select an alternative, apart from any mapping.
// By the standard, that is the name of the alternative's definition, such as Cat for #/$defs/Cat. Many OpenAPI
// descriptions rely on the const or enum of the property instead, so those values are returned if they do not include
// the name.
func (t *translator) selectingValues(alternative any, property string) (values []string) {
	for _, node := range t.collectInclusions(alternative).nodes {
		for _, schema := range t.collectInclusions(objectOf(node["properties"])[property]).nodes {
			listed := append(stringsOf(schema["enum"]), stringsOf(schema["const"])...)
			// The shortest list is the most specific.
			if listed != nil && (values == nil || len(listed) < len(values)) {
				values = listed
			}
		}
	}

	ref, hasRef := objectOf(alternative)["$ref"].(string)
	name, _ := url.PathUnescape(ref)
	name = pointerUnescaper.Replace(name)
	name = name[strings.LastIndexByte(name, '/')+1:]
	if hasRef && (values == nil || slices.Contains(values, name)) {
		return []string{name}
	}
	return values
}
