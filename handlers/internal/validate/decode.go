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
}

// fieldDecoder converts one field, and records its violations in the decoder.
type fieldDecoder struct {
	*decoder

	name     string
	asString bool // whether to prefer a string, if the field has alternative types
}

// decode converts fields to JSON, and returns the decoder that holds the result. asString selects the fields that are
// to be read as strings where the schema allows it, and may be nil.
func (s *partSchema) decode(fields map[string][]string, asString func(name string) bool) *decoder {
	d := &decoder{partSchema: s}
	forField := func(name string) fieldDecoder {
		return fieldDecoder{decoder: d, name: name, asString: asString != nil && asString(name)}
	}

	members := make(object, len(fields))
	trees, rest := s.groupFields(fields)
	for name, t := range trees {
		members[name] = forField(name).decodeTree(t, s.property(name))
	}
	for name, texts := range rest {
		members[name] = forField(name).decodeField(texts, s.property(name))
	}

	slices.SortFunc(d.violations, func(a, b violation) int {
		return cmp.Or(strings.Compare(a.Field, b.Field), strings.Compare(a.Problem, b.Problem))
	})
	d.violations = slices.Compact(d.violations)
	d.data, _ = json.Marshal(members) // numbers and raw values are valid
	return d
}

// addViolation records a violation of the field.
func (d fieldDecoder) addViolation(problem string) {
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
		isLiteralName := nested && (s.properties[key] != nil || !strings.HasSuffix(key, "]"))
		if isLiteralName {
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
	var openObjects []string // the objects whose schemas allow members that they do not name
	for name, style := range s.styles {
		prop := s.properties[name]
		if !style.spreadsMembers(s.part) || !prop.isObject() {
			continue
		}

		isExploded := s.groupNamedMembers(top, name, fields, rest)
		isOpen := prop.hasKeyword("additionalProperties") || prop.hasKeyword("patternProperties") ||
			!prop.hasKeyword("properties")
		if isExploded && isOpen {
			openObjects = append(openObjects, name)
		}
	}
	if len(openObjects) == 0 {
		return
	}

	// Each open object also takes the remaining fields that no property has declared.
	for key, texts := range rest {
		if s.properties[key] != nil {
			continue
		}
		for _, name := range openObjects {
			top.child(name).child(key).texts = texts
		}
		delete(rest, key)
	}
}

// groupNamedMembers adds the members that the schema of the object name declares to top, and removes their fields from
// rest. It returns false, and does nothing, if the request has the object as a single field instead.
func (s *partSchema) groupNamedMembers(top *fieldTree, name string, fields, rest map[string][]string) bool {
	members := s.properties[name].propertyNames()
	// A field that the part declares as another property belongs to that property, not to this object.
	isMemberField := func(key string) bool { return fields[key] != nil && (key == name || s.properties[key] == nil) }
	hasMemberFields := slices.ContainsFunc(members, isMemberField)
	// A field with the object's own name holds the object as JSON, or a value of another type that the schema allows.
	hasOwnField := fields[name] != nil && !slices.Contains(members, name)
	if hasOwnField && !hasMemberFields {
		return false
	}
	if !hasMemberFields && !s.shape.requires(name) { // a required object exists even without any of its members
		return true
	}

	t := top.child(name)
	t.children = map[string]*fieldTree{}
	if hasOwnField { // decodeTree rejects a value beside members
		t.texts = fields[name]
	}
	for _, key := range members {
		if fields[key] != nil {
			t.child(key).texts = fields[key]
		}
		if isMemberField(key) {
			delete(rest, key)
		}
	}
	return true
}

// decodeTree converts nested fields to a JSON value of the shape s. Keys that are all indexes or empty, as in a[0] and
// a[], make an array if the schema allows one. Other keys make an object.
func (d fieldDecoder) decodeTree(t *fieldTree, s *shape) any {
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
	if s.allowsType("array") && !slices.ContainsFunc(keys, isMemberName) {
		return d.decodeItems(t, keys, s)
	}

	members := make(object, len(keys))
	for _, key := range keys {
		members[key] = d.decodeTree(t.children[key], s.property(key))
	}
	return members
}

// decodeItems converts the children of t, in the order of keys, to an array of the shape s.
func (d fieldDecoder) decodeItems(t *fieldTree, keys []string, s *shape) []any {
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
func (d fieldDecoder) decodeField(texts []string, s *shape) any {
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

	items, isObject, problem := d.splitItems(texts, style, s)
	switch {
	case problem != "":
		d.addViolation(problem)
		return nil
	case isObject:
		return d.decodePairs(items, *style.Explode, s)
	}
	return d.decodeValues(items, s)
}

// splitItems splits each value at the style's delimiter, unless it is to be read as one scalar. isObject reports
// whether the items are the members of an object. problem is not empty if a value lacks the style's prefix.
func (d fieldDecoder) splitItems(
	texts []string, style serialization, s *shape,
) (items []string, isObject bool, problem string) {
	isArray := s.allowsType("array")
	isObject = s.isObject() && !isArray
	for _, text := range texts {
		value, delimiter, problem := style.stripStylePrefix(d.part, d.name, text, isObject)
		if problem != "" {
			return nil, false, problem
		}

		if delimiter == "" || (!isObject && !isArray) || d.prefersString(s) {
			items = append(items, value)
			isObject = false // an unsplit value has no members
			continue
		}
		if value == "" {
			continue
		}
		for item := range strings.SplitSeq(value, delimiter) {
			if d.part == "headers" {
				item = strings.TrimSpace(item)
			}
			items = append(items, item)
		}
	}
	return items, isObject, ""
}

// decodePairs converts the items of an object: a=1 and b=2 if it is exploded, else a, 1, b and 2.
func (d fieldDecoder) decodePairs(items []string, exploded bool, s *shape) any {
	t := &fieldTree{children: map[string]*fieldTree{}}
	for len(items) > 0 {
		key, value, rest, ok := cutPair(items, exploded)
		if !ok {
			d.addViolation("must have a value for each name")
			return nil
		}

		child := t.child(key)
		child.texts = append(child.texts, value)
		items = rest
	}
	return d.decodeTree(t, s)
}

// cutPair returns the first name and value in the items of an object, and the items after them. ok is false if the name
// has no value.
func cutPair(items []string, exploded bool) (key, value string, rest []string, ok bool) {
	if exploded {
		key, value, ok = strings.Cut(items[0], "=")
		return key, value, items[1:], ok
	}
	if len(items) < 2 {
		return "", "", nil, false
	}
	return items[0], items[1], items[2:], true
}

// prefersString reports whether the field is read as a string, which is one of the alternative types of s.
func (d fieldDecoder) prefersString(s *shape) bool {
	return d.asString && !s.hasFixedTypes && s.allowsType("string")
}

// decodeValues converts the values of a field that may be repeated. A single value becomes a scalar if the schema
// allows no array, or if a string is preferred among alternative types. Otherwise the values become a list.
func (d fieldDecoder) decodeValues(texts []string, s *shape) any {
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
func (d fieldDecoder) decodeScalar(text string, s *shape) any {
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
func (d fieldDecoder) decodeJSON(text string) any {
	if !json.Valid([]byte(text)) {
		d.addViolation("must be JSON")
		return nil
	}
	if err := checkDuplicateMembers([]byte(text)); err != nil {
		d.addViolation(err.Error())
	}
	return json.RawMessage(text)
}
