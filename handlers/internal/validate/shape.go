package validate

import (
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// object is a JSON object.
type object = map[string]any

// shape is what a schema says about the type of a value, also through references and alternatives. Values that arrive
// as strings are converted by it before they are validated.
type shape struct {
	root          any      // the schema that references point into
	nodes         []object // the subschemas that can apply to the value
	types         []string
	hasFixedTypes bool // the schema names the types itself, so there are no alternatives to try
	isBinary      bool // the value is binary
}

// newShape returns the shape of a value to which schemas apply, which are subschemas of root. It collects those schemas
// and all that they refer to or combine, and then the types that the collected schemas allow.
func newShape(root any, schemas ...any) *shape {
	s := &shape{root: root}
	seenRefs := map[string]bool{}
	for _, schema := range schemas {
		s.addNodes(schema, seenRefs)
	}

	s.collectTypes(len(schemas) == 1)
	return s
}

// addNodes adds to s.nodes a schema, and all that it refers to or combines. It follows each reference only once.
func (s *shape) addNodes(schema any, seenRefs map[string]bool) {
	node, ok := schema.(object)
	if !ok {
		return
	}
	s.nodes = append(s.nodes, node)

	if ref, ok := node["$ref"].(string); ok && !seenRefs[ref] {
		seenRefs[ref] = true
		s.addNodes(resolveRef(s.root, ref), seenRefs)
	}
	for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
		for _, subschema := range listOf(node[keyword]) {
			s.addNodes(subschema, seenRefs)
		}
	}
	s.addNodes(node["then"], seenRefs)
	s.addNodes(node["else"], seenRefs)
}

// collectTypes sets s.types, s.hasFixedTypes and s.isBinary from s.nodes. If the shape began with a single schema,
// which is then the first node, the type of that schema is binding, whatever its subschemas allow.
func (s *shape) collectTypes(hasSingleSchema bool) {
	for i, node := range s.nodes {
		s.isBinary = s.isBinary || node["format"] == "binary" ||
			(node["contentMediaType"] != nil && node["contentEncoding"] == nil)
		if !s.hasFixedTypes {
			s.types = append(s.types, typesOf(node)...)
		}
		if i == 0 && hasSingleSchema && node["type"] != nil {
			s.hasFixedTypes = true
		}
	}
	slices.Sort(s.types)
	s.types = slices.Compact(s.types)
}

// typesOf returns the types that a schema names, or else those of the values that it lists.
func typesOf(node object) (types []string) {
	if node["type"] != nil {
		return stringsOf(node["type"])
	}
	for _, value := range append(slices.Clip(listOf(node["enum"])), node["const"]) {
		switch value.(type) {
		case json.Number:
			types = append(types, "number")
		case bool:
			types = append(types, "boolean")
		case string:
			types = append(types, "string")
		}
	}
	return types
}

func (s *shape) allowsType(typ string) bool { return slices.Contains(s.types, typ) }

// isObject is also true for a schema that has properties and no type.
func (s *shape) isObject() bool {
	return s.allowsType("object") || (s.types == nil && s.hasKeyword("properties"))
}

// hasKeyword reports whether a subschema has a keyword with a value other than false.
func (s *shape) hasKeyword(keyword string) bool {
	return slices.ContainsFunc(s.nodes, func(node object) bool {
		return node[keyword] != nil && node[keyword] != false
	})
}

// propertyNames returns the declared properties.
func (s *shape) propertyNames() (names []string) {
	for _, node := range s.nodes {
		names = slices.AppendSeq(names, maps.Keys(objectOf(node["properties"])))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (s *shape) requires(name string) bool {
	return slices.ContainsFunc(s.nodes, func(node object) bool {
		return slices.Contains(listOf(node["required"]), any(name))
	})
}

// property returns the shape of a member of an object: by its declarations, or else by the schemas for undeclared
// members.
func (s *shape) property(name string) *shape {
	var declared, others []any
	for _, node := range s.nodes {
		if schema, ok := objectOf(node["properties"])[name]; ok {
			declared = append(declared, schema)
			continue
		}
		patterns := objectOf(node["patternProperties"])
		others = slices.AppendSeq(others, maps.Values(patterns))
		if node["additionalProperties"] != nil || patterns != nil {
			// This may append nil. newShape skips it, but then does not take the type of a lone pattern as binding.
			others = append(others, node["additionalProperties"])
		}
	}

	if declared == nil {
		return newShape(s.root, others...)
	}
	return newShape(s.root, declared...)
}

// itemShapeFunc returns a function that gives the shape of each item of an array.
func (s *shape) itemShapeFunc() func(index int) *shape {
	var itemSchemas []any
	var schemasByPosition [][]any
	for _, node := range s.nodes {
		if node["items"] != nil {
			itemSchemas = append(itemSchemas, node["items"])
		}
		for i, schema := range listOf(node["prefixItems"]) {
			if i == len(schemasByPosition) {
				schemasByPosition = append(schemasByPosition, nil)
			}
			schemasByPosition[i] = append(schemasByPosition[i], schema)
		}
	}

	laterItemShape := newShape(s.root, itemSchemas...)
	return func(index int) *shape {
		if index < len(schemasByPosition) {
			return newShape(s.root, schemasByPosition[index]...)
		}
		return laterItemShape
	}
}

// resolveRef returns the subschema that a reference such as #/$defs/id points to, or nil.
func resolveRef(root any, ref string) any {
	pointer, ok := strings.CutPrefix(ref, "#")
	pointer, err := url.PathUnescape(pointer)
	isPointer := pointer == "" || pointer[0] == '/' // and not an anchor, such as #id
	if !ok || err != nil || !isPointer {
		return nil
	}

	node := root
	for _, token := range strings.Split(pointer, "/")[1:] {
		if i, err := strconv.Atoi(token); err == nil && i >= 0 && i < len(listOf(node)) {
			node = listOf(node)[i]
		} else {
			node = objectOf(node)[pointerUnescaper.Replace(token)]
		}
	}
	return node
}

var pointerUnescaper = strings.NewReplacer("~1", "/", "~0", "~")

func objectOf(value any) object {
	members, _ := value.(object)
	return members
}

func listOf(value any) []any {
	list, _ := value.([]any)
	return list
}

// stringsOf returns a string, or the strings in a list.
func stringsOf(value any) (all []string) {
	for _, element := range append(slices.Clip(listOf(value)), value) {
		if text, ok := element.(string); ok {
			all = append(all, text)
		}
	}
	return all
}
