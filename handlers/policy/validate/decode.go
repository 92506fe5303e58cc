package validate

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// maxBrackets bounds the nesting in the name of a field, such as a[b][c].
const maxBrackets = 32

// decoder converts the fields of a request to a JSON object.
type decoder struct {
	*partSchema // the schema of one part of the request, such as the query or a form

	data        []byte      // the result
	violations  []violation // errors in how fields are written, found without validating against the schema
	emptyFields []string    // the fields that are empty, and have allow_empty

	name     string // the name of the current field
	asString bool   // whether to prefer a string, if the current field has alternative types
}

// decode converts fields to JSON, and returns the decoder that holds the result. asString selects the fields that are
// to be read as strings where the schema allows it, and may be nil.
func (s *partSchema) decode(fields map[string][]string, asString func(name string) bool) *decoder {
	d := &decoder{partSchema: s}
	members := make(object, len(fields))
	// beginField makes a field the current one, and returns its shape: what the schema says about the types of its
	// value.
	beginField := func(name string) *shape {
		d.name = name
		d.asString = asString != nil && asString(name)
		return s.property(name)
	}

	trees, rest := s.groupFields(fields)
	for name, t := range trees {
		members[name] = d.decodeTree(t, beginField(name))
	}
	for name, texts := range rest {
		members[name] = d.decodeField(texts, beginField(name))
	}

	slices.SortFunc(d.violations, func(a, b violation) int {
		return cmp.Or(strings.Compare(a.Field, b.Field), strings.Compare(a.Problem, b.Problem))
	})
	d.violations = slices.Compact(d.violations)
	d.data, _ = json.Marshal(members) // numbers and raw values are valid
	return d
}

// addViolation records a violation of the current field.
func (d *decoder) addViolation(problem string) {
	d.violations = append(d.violations, violation{resource.MemberField(d.part, d.name), problem})
}

// dropAllowedEmptyViolations removes the violations of fields that are empty and have allow_empty. It returns nil if
// none are left.
func (d *decoder) dropAllowedEmptyViolations(violations []violation) []violation {
	violations = slices.DeleteFunc(violations, func(v violation) bool {
		return slices.Contains(d.emptyFields, v.Field)
	})
	if len(violations) == 0 {
		return nil
	}
	return violations
}

// fieldTree is a value that is written as several fields, such as a[b]=1 and a[c]=2.
type fieldTree struct {
	texts    []string
	children map[string]*fieldTree
}

// child returns the subtree for a key, which it creates if necessary.
func (t *fieldTree) child(key string) *fieldTree {
	if t.children == nil {
		t.children = map[string]*fieldTree{}
	}
	if t.children[key] == nil {
		t.children[key] = &fieldTree{}
	}
	return t.children[key]
}

// groupFields collects the fields that belong to one object into a tree, by property. In OpenAPI's style deepObject
// they are written a[b]=1, and in an exploded object b=1. rest has the other fields.
func (s *partSchema) groupFields(fields map[string][]string) (trees map[string]*fieldTree, rest map[string][]string) {
	if len(s.styles) == 0 {
		return nil, fields
	}

	var top fieldTree
	rest = maps.Clone(fields)
	s.groupDeepObjects(&top, fields, rest)
	s.groupExplodedObjects(&top, fields, rest)
	return top.children, rest
}

// groupDeepObjects adds the fields of the style deepObject, such as a[b][c]=1, to top, and removes them from rest.
func (s *partSchema) groupDeepObjects(top *fieldTree, fields, rest map[string][]string) {
	for key, texts := range fields {
		name, brackets, nested := strings.Cut(key, "[")
		if s.styles[name].Style != "deepObject" {
			continue
		}
		// The field is not a member of "a" if the schema declares the literal name "a[b]", or if the name is malformed,
		// as in "a[b".
		if literalName := nested && (s.properties[key] != nil || !strings.HasSuffix(key, "]")); literalName {
			continue
		}

		t := top.child(name)
		if nested {
			for _, memberKey := range strings.SplitN(strings.TrimSuffix(brackets, "]"), "][", maxBrackets) {
				t = t.child(memberKey)
			}
		}
		t.texts = append(t.texts, texts...)
		delete(rest, key)
	}
}

// groupExplodedObjects adds the fields that are members of exploded objects to top, and removes them from rest. Such a
// member is a field with its own name: the object a = {b: 1} is written b=1.
func (s *partSchema) groupExplodedObjects(top *fieldTree, fields, rest map[string][]string) {
	undeclared := maps.Clone(rest) // fields that no property has declared
	maps.DeleteFunc(undeclared, func(key string, _ []string) bool { return s.properties[key] != nil })
	var openObjects []string // the objects that also take undeclared fields
	for name, style := range s.styles {
		prop := s.properties[name]
		if !style.spreadsMembers(s.part) || !prop.isObject() {
			continue
		}

		members := prop.propertyNames()
		// A field that the part declares as another property belongs to that property, not to this object.
		isMemberField := func(key string) bool { return fields[key] != nil && (key == name || s.properties[key] == nil) }
		hasMemberFields := slices.ContainsFunc(members, isMemberField)
		hasFieldWithObjectName := fields[name] != nil && !slices.Contains(members, name)
		// A field with the object's own name holds the object as JSON, or a value of another type that the schema
		// allows.
		if hasFieldWithObjectName && !hasMemberFields {
			continue
		}

		// A required object exists even if the request has none of its members.
		if hasMemberFields || s.shape.requires(name) {
			t := top.child(name)
			t.children = map[string]*fieldTree{}
			if hasFieldWithObjectName { // decodeTree rejects a value beside members
				t.texts = fields[name]
			}
			for _, key := range members {
				if fields[key] != nil {
					t.child(key).texts = fields[key]
				}
				if isMemberField(key) {
					delete(undeclared, key)
					delete(rest, key)
				}
			}
		}

		// An object is open if its schema allows members that it does not name.
		if prop.hasKeyword("additionalProperties") || prop.hasKeyword("patternProperties") ||
			!prop.hasKeyword("properties") {
			openObjects = append(openObjects, name)
		}
	}

	for _, name := range openObjects {
		for key, texts := range undeclared {
			top.child(name).child(key).texts = texts
			delete(rest, key)
		}
	}
}

// decodeTree converts nested fields to a JSON value of the shape s. Keys that are all indexes or empty, as in a[0] and
// a[], make an array if the schema allows one. Other keys make an object.
func (d *decoder) decodeTree(t *fieldTree, s *shape) any {
	switch {
	case t.children == nil:
		return d.decodeValues(t.texts, s)
	case t.texts != nil:
		d.addViolation("must not have both a value and members")
		return nil
	}

	// Sorting by length first puts indexes in numeric order.
	keys := slices.SortedFunc(maps.Keys(t.children), func(a, b string) int {
		return cmp.Or(len(a)-len(b), strings.Compare(a, b))
	})
	isMemberName := func(key string) bool { return strings.Trim(key, "0123456789") != "" }
	if !s.allowsType("array") || slices.ContainsFunc(keys, isMemberName) {
		members := make(object, len(keys))
		for _, key := range keys {
			members[key] = d.decodeTree(t.children[key], s.property(key))
		}
		return members
	}

	list := []any{}
	itemShape := s.itemShapeFunc()
	for _, key := range keys {
		child := t.children[key]
		if key != "" || child.children != nil {
			list = append(list, d.decodeTree(child, itemShape(len(list))))
			continue
		}
		// Each value of a[] is an item of its own.
		for _, text := range child.texts {
			list = append(list, d.decodeScalar(text, itemShape(len(list))))
		}
	}
	return list
}

// decodeField converts the values of one field by its OpenAPI style, which says how a list or an object is written as
// text.
func (d *decoder) decodeField(texts []string, s *shape) any {
	style, ok := d.styles[d.name]
	switch {
	case !ok:
		return d.decodeValues(texts, s)
	case style.AllowEmpty && len(texts) == 1 && texts[0] == "":
		d.emptyFields = append(d.emptyFields, resource.MemberField(d.part, d.name))
		return ""
	case style.Style == "json" && len(texts) == 1:
		return d.decodeJSON(texts[0])
	case style.Style == "json":
		d.addViolation("must be given once")
		return nil
	}

	// Split each value into items at the style's delimiter, unless it is to be read as one scalar.
	isObject := s.isObject() && !s.allowsType("array")
	var items []string
	for _, text := range texts {
		text, delimiter, problem := style.stripStylePrefix(d.part, d.name, text, isObject)
		switch {
		case problem != "":
			d.addViolation(problem)
			return nil
		case delimiter == "" || (!isObject && !s.allowsType("array")) || d.prefersString(s):
			items = append(items, text)
			isObject = false // an unsplit value has no members
		case text != "":
			for item := range strings.SplitSeq(text, delimiter) {
				if d.part == "headers" {
					item = strings.TrimSpace(item)
				}
				items = append(items, item)
			}
		}
	}

	if isObject {
		return d.decodePairs(items, *style.Explode, s)
	}
	return d.decodeValues(items, s)
}

// decodePairs converts the items of an object: a=1 and b=2 if it is exploded, else a, 1, b and 2.
func (d *decoder) decodePairs(items []string, exploded bool, s *shape) any {
	t := &fieldTree{children: map[string]*fieldTree{}}
	for len(items) > 0 {
		var key, value string
		var hasValue bool
		switch {
		case exploded:
			key, value, hasValue = strings.Cut(items[0], "=")
			items = items[1:]
		case len(items) > 1:
			key, value, hasValue = items[0], items[1], true
			items = items[2:]
		}
		if !hasValue {
			d.addViolation("must have a value for each name")
			return nil
		}

		child := t.child(key)
		child.texts = append(child.texts, value)
	}
	return d.decodeTree(t, s)
}

// prefersString reports whether the current field is read as a string, which is one of the alternative types of s.
func (d *decoder) prefersString(s *shape) bool {
	return d.asString && !s.hasFixedTypes && s.allowsType("string")
}

// decodeValues converts the values of a field that may be repeated. A single value becomes a scalar if the schema
// allows no array, or if a string is preferred among alternative types. Otherwise the values become a list.
func (d *decoder) decodeValues(texts []string, s *shape) any {
	hasScalar := slices.ContainsFunc(s.types, func(typ string) bool { return typ != "array" && typ != "null" })
	prefersScalar := d.asString && !s.hasFixedTypes && hasScalar
	if len(texts) == 1 && (!s.allowsType("array") || prefersScalar) {
		return d.decodeScalar(texts[0], s)
	}

	list := make([]any, len(texts))
	itemShape := s.itemShapeFunc()
	for i, text := range texts {
		item := itemShape(i)
		if len(texts) == 1 && d.takesJSON(item) && strings.HasPrefix(strings.TrimSpace(text), "[") {
			return d.decodeJSON(text) // the whole array in one field
		}
		list[i] = d.decodeScalar(text, item)
	}
	return list
}

// takesJSON reports whether a field may hold JSON, which is how a form carries objects.
func (d *decoder) takesJSON(s *shape) bool { return d.part == "body" && s.isObject() }

// decodeScalar converts a string to the schema's type, if possible. In a form, an object is JSON.
func (d *decoder) decodeScalar(text string, s *shape) any {
	if d.prefersString(s) {
		return text
	}
	if s.allowsType("integer") || s.allowsType("number") {
		if _, err := strconv.ParseFloat(text, 64); err == nil && json.Valid([]byte(text)) {
			return json.Number(text)
		}
	}
	switch {
	case s.allowsType("boolean") && (text == "true" || text == "false"):
		return text == "true"
	case d.takesJSON(s) && strings.HasPrefix(strings.TrimSpace(text), "{") && json.Valid([]byte(text)):
		return d.decodeJSON(text)
	}
	return text
}

// decodeJSON converts a field whose value is JSON.
func (d *decoder) decodeJSON(text string) any {
	if !json.Valid([]byte(text)) {
		d.addViolation("must be JSON")
		return nil
	}
	if err := checkDuplicateMembers(json.NewDecoder(strings.NewReader(text))); err != nil {
		d.addViolation(err.Error())
	}
	return json.RawMessage(text)
}
