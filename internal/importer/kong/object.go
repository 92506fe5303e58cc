package kong

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// object reads the fields of a YAML mapping. A field that is null counts as absent. Its methods record an error in the
// converter if a field has the wrong type, and then return a default.
type object struct {
	converter *converter
	label     string // names the object in messages
	startLine int    // the line on which it begins
	keys      []*yaml.Node
	values    map[string]*yaml.Node
	lines     map[string]int

	// These are set by reportUnconvertedFields.
	blockingFindings []*Finding // findings for which the routes that depend on the object are closed
	omittedFields    []string   // paths of fields
}

// resolveAlias follows aliases, and returns nil for null.
func resolveAlias(node *yaml.Node) *yaml.Node {
	for node != nil && node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	if node != nil && node.Kind == yaml.ScalarNode && node.ShortTag() == "!!null" {
		return nil
	}
	return node
}

// newObject reads a mapping, which may be nil.
func (c *converter) newObject(label string, node *yaml.Node) *object {
	o := &object{converter: c, label: label, values: map[string]*yaml.Node{}, lines: map[string]int{}}
	node = resolveAlias(node)
	if node == nil {
		return o
	}

	o.startLine = node.Line
	if node.Kind != yaml.MappingNode && !isEmpty(node) {
		c.addError(node.Line, "%s must be a mapping", label)
	}
	o.merge(node)
	return o
}

// merge adds those fields of a YAML mapping that the object does not have yet, including the fields that the mapping
// includes with <<.
func (o *object) merge(node *yaml.Node) {
	node = resolveAlias(node)
	if node == nil || node.Kind != yaml.MappingNode {
		return
	}

	var included []*yaml.Node
	// Content has the keys and values in turn.
	for i := 0; i+1 < len(node.Content); i += 2 {
		key := node.Content[i]
		value := resolveAlias(node.Content[i+1])
		if key.Kind == yaml.AliasNode {
			key = key.Alias
		}
		_, known := o.lines[key.Value]
		switch {
		case key.Tag == "!!merge" && value != nil && value.Kind == yaml.SequenceNode:
			included = append(included, value.Content...)
		case key.Tag == "!!merge":
			included = append(included, value)
		case !known:
			o.keys = append(o.keys, key)
			o.values[key.Value] = value
			o.lines[key.Value] = key.Line
		}
	}

	// The mappings of << come last, because the object's own fields take precedence.
	for _, m := range included {
		o.merge(m)
	}
}

// isEmpty reports whether a value has no content. Lua does not distinguish an empty list from an empty mapping.
func isEmpty(node *yaml.Node) bool {
	node = resolveAlias(node)
	if node == nil {
		return true
	}
	if node.Kind != yaml.MappingNode {
		return node.Kind == yaml.SequenceNode && len(node.Content) == 0
	}

	for i := 1; i < len(node.Content); i += 2 { // Content has the keys and values in turn
		if !isEmpty(node.Content[i]) {
			return false
		}
	}
	return true
}

func (o *object) node(name string) *yaml.Node { return o.values[name] }

func (o *object) has(name string) bool { return !isEmpty(o.node(name)) }

// line returns the line of a field, or that of the object.
func (o *object) line(name string) int {
	if line := o.lines[name]; line > 0 {
		return line
	}
	return o.startLine
}

// reportInvalid records an error about a field. problem continues a sentence that begins with the field's name.
func (o *object) reportInvalid(name, problem string) {
	o.converter.addError(o.line(name), "%s: %s %s", o.label, name, problem)
}

// scalar returns a field that must be a single value, or nil.
func (o *object) scalar(name string) *yaml.Node {
	node := o.node(name)
	if node != nil && node.Kind != yaml.ScalarNode {
		o.reportInvalid(name, "must be a single value")
		return nil
	}
	return node
}

// text reads a string, with its variables expanded. They must be set.
func (o *object) text(name string) string {
	if node := o.scalar(name); node != nil {
		return o.converter.expandRequired(node).text
	}
	return ""
}

// credential reads a field whose variable may be unset.
func (o *object) credential(name string) expanded {
	if node := o.scalar(name); node != nil {
		return o.converter.expand(node)
	}
	return expanded{}
}

// choice reads a field that has one of some values. The first is the default.
func (o *object) choice(name string, values ...string) string {
	text := o.text(name)
	if text != "" && !slices.Contains(values, text) {
		o.reportInvalid(name, "must be one of "+strings.Join(values, ", "))
	}
	return values[max(slices.Index(values, text), 0)]
}

func (o *object) boolean(name string, fallback bool) bool {
	if o.node(name) == nil {
		return fallback
	}
	switch strings.ToLower(o.text(name)) {
	case "true", "yes", "on":
		return true
	case "false", "no", "off":
		return false
	}
	o.reportInvalid(name, "must be true or false")
	return fallback
}

func (o *object) number(name string, fallback float64) float64 {
	if o.node(name) == nil {
		return fallback
	}
	n, err := strconv.ParseFloat(o.text(name), 64)
	if err != nil || !(math.Abs(n) < 1<<47) { // also rejects NaN
		o.reportInvalid(name, "must be a number")
		return fallback
	}
	return n
}

func (o *object) integer(name string, fallback int) int {
	return int(o.number(name, float64(fallback)))
}

// items returns the elements of a list, without those that are null.
func (o *object) items(name string) (all []*yaml.Node) {
	node := o.node(name)
	if isEmpty(node) && (node == nil || len(node.Content) == 0) {
		return nil
	}
	if node.Kind != yaml.SequenceNode {
		o.reportInvalid(name, "must be a list")
		return nil
	}

	for _, item := range node.Content {
		item = resolveAlias(item)
		if item != nil {
			all = append(all, o.converter.expandListItem(node, item)...)
		}
	}
	return all
}

// scalars returns the elements of a list of strings.
func (o *object) scalars(name string) []*yaml.Node {
	return slices.DeleteFunc(o.items(name), func(item *yaml.Node) bool {
		if item.Kind != yaml.ScalarNode {
			o.converter.addError(
				item.Line, "%s: %s must be a list of strings; put a value with a colon in quotes", o.label, name,
			)
		}
		return item.Kind != yaml.ScalarNode
	})
}

// texts reads a list of strings. A variable may stand for the whole list.
func (o *object) texts(name string) (all []string) {
	if node := o.node(name); node != nil && markerPattern.MatchString(node.Value) {
		if yaml.Unmarshal([]byte(o.converter.expandRequired(node).text), &all) != nil {
			o.reportInvalid(name, "must be a list")
		}
		return all
	}
	for _, item := range o.scalars(name) {
		all = append(all, o.converter.expandRequired(item).text)
	}
	return all
}

func (o *object) integers(name string) (all []int) {
	for _, text := range o.texts(name) {
		n, err := strconv.Atoi(text)
		if err != nil {
			o.reportInvalid(name, "must be a list of integers")
		}
		all = append(all, n)
	}
	return all
}

// child returns a nested mapping, which is empty if the field is absent.
func (o *object) child(name string) *object {
	child := o.converter.newObject(o.label+": "+name, o.node(name))
	child.startLine = cmp.Or(child.startLine, o.startLine)
	return child
}

// children returns the mappings in a list. label names each of them in messages.
func (o *object) children(name, label string) (all []*object) {
	for _, item := range o.items(name) {
		all = append(all, o.converter.newObject(label, item))
	}
	return all
}
