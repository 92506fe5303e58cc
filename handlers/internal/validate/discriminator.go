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
	choice := subtypeChoice{property: property, schemasByValue: t.translateMapping(mapping, within)}

	alternatives := listOf(source[subtypesKeywordOf(source)])
	within.inAlternative = true
	choice.alternatives = t.translateList(alternatives, within)
	for i, alternative := range alternatives {
		ref := t.defineAlternative(choice.alternatives[i]) // because it is used more than once
		choice.alternatives[i] = ref

		values := t.selectingValues(alternative, property)
		if values == nil {
			choice.unselected = append(choice.unselected, ref)
		}
		for _, value := range values {
			if mapping[value] == "" {
				choice.schemasByValue[value] = append(choice.schemasByValue[value], ref)
			}
		}
	}

	clauses := choice.clausesByValue()
	// Without alternatives, subtypes inherit with allOf, and not all of them need to be listed.
	if alternatives != nil {
		clauses = append(clauses, choice.requireAlternative())
	}
	return object{"allOf": clauses}
}

// translateMapping returns, for each value in the mapping of a discriminator, a list with the schema that it selects.
func (t *translator) translateMapping(mapping map[string]string, within scope) map[string][]any {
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
	return schemasByValue
}

// defineAlternative adds a translated schema to the definitions, and returns a reference to it.
func (t *translator) defineAlternative(schema any) object {
	name := "alternative" + strconv.Itoa(len(t.defs))
	t.defs[name] = schema
	return object{"$ref": "#/$defs/" + name}
}

// subtypeChoice holds the translated schemas among which a discriminator chooses.
type subtypeChoice struct {
	property       string
	schemasByValue map[string][]any // what each value of the property selects
	alternatives   []any            // the schemas in oneOf or anyOf
	unselected     []any            // the alternatives that no value selects
}

// clausesByValue returns the members of an allOf that apply to an object the schemas that its value selects.
func (c subtypeChoice) clausesByValue() []any {
	clauses := []any{true} // allOf must not be empty, and true accepts all
	for _, value := range slices.Sorted(maps.Keys(c.schemasByValue)) {
		hasValue := c.withProperty(object{"enum": []any{value}})
		clauses = append(clauses, object{"if": hasValue, "then": anyOf(c.schemasByValue[value])})
	}
	return clauses
}

// requireAlternative returns a schema that demands a known value of the property, or else a match with an alternative
// that no value selects. An object without the property may match any alternative.
func (c subtypeChoice) requireAlternative() any {
	var knownValues []any
	for _, value := range slices.Sorted(maps.Keys(c.schemasByValue)) {
		knownValues = append(knownValues, value)
	}
	if knownValues == nil { // no value selects anything, so any alternative will do
		return anyOf(c.alternatives)
	}

	hasKnownValue := c.withProperty(object{"enum": knownValues})
	return object{
		"if":   c.withProperty(object{"type": "string"}),
		"then": anyOf(append(c.unselected, hasKnownValue)),
		"else": anyOf(c.alternatives),
	}
}

// withProperty returns the schema of an object that has the discriminator property, with a value that matches schema.
func (c subtypeChoice) withProperty(schema object) object {
	return object{"type": "object", "required": []any{c.property}, "properties": object{c.property: schema}}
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
	name := lastPointerToken(ref)
	if hasRef && (values == nil || slices.Contains(values, name)) {
		return []string{name}
	}
	return values
}

// lastPointerToken returns what follows the last slash in the unescaped ref, or "" if ref has an invalid escape.
func lastPointerToken(ref string) string {
	pointer, _ := url.PathUnescape(ref)
	pointer = pointerUnescaper.Replace(pointer)
	return pointer[strings.LastIndexByte(pointer, '/')+1:]
}
