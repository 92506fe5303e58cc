package manifest

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Bounds of what aliases make of a file: one may stand for others, or for what it is in itself.
const (
	maxAliased = MaxFile // bytes of JSON
	maxDepth   = 1000
)

// converter turns trees into JSON. It keeps what a decoder into Go values would lose, and what a
// document is stored with: the order of keys, and the digits of numbers. Errors have no file.
type converter struct {
	aliasedBytes int // how much JSON aliases stand for, in bytes
	depth        int
	aliasDepth   int // how many of them the converter is in
}

// entry is a key of a mapping and its value.
type entry struct {
	name  string
	key   *yaml.Node
	value *yaml.Node
}

func errorAtNode(node *yaml.Node, format string, args ...any) error {
	return &Error{Line: node.Line, Err: fmt.Errorf(format, args...)}
}

// entries lists what is in a mapping. What it merges comes behind its own keys.
func (c *converter) entries(node *yaml.Node) ([]entry, error) {
	defer c.enter(&node)()
	if c.depth > maxDepth {
		return nil, errorAtNode(node, "this is nested deeper than %d", maxDepth)
	}
	if node.Kind != yaml.MappingNode {
		return nil, errorAtNode(node, "only mappings can be merged with <<")
	}
	var entries []entry
	var merged []*yaml.Node
	keyByName := make(map[string]*yaml.Node, len(node.Content)/2)
	for i := 0; i+1 < len(node.Content); i += 2 {
		key := node.Content[i]
		value := node.Content[i+1]
		if key.Tag == "!!merge" {
			if list := resolveAlias(value); list.Kind == yaml.SequenceNode {
				merged = append(merged, list.Content...)
			} else {
				merged = append(merged, value)
			}
			continue
		}
		name, err := jsonKey(key)
		if err != nil {
			return nil, err
		}
		if first := keyByName[name]; first != nil {
			return nil, errorAtNode(key, "duplicate key %s; first defined at line %d", describeKey(name), first.Line)
		}
		keyByName[name] = key
		entries = append(entries, entry{name: name, key: key, value: value})
	}
	for _, m := range merged {
		mergedEntries, err := c.entries(m)
		if err != nil {
			return nil, err
		}
		if err := c.countAliased(m, len(mergedEntries)); err != nil {
			return nil, err
		}
		for _, e := range mergedEntries {
			if keyByName[e.name] == nil {
				keyByName[e.name] = e.key
				entries = append(entries, e)
			}
		}
	}
	return entries, nil
}

// resolveAlias is what an alias stands for, or the node itself.
func resolveAlias(node *yaml.Node) *yaml.Node {
	for node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	return node
}

// enter goes into a node, through aliases, and returns what leaves it.
func (c *converter) enter(node **yaml.Node) (leave func()) {
	aliases := 0
	if (*node).Kind == yaml.AliasNode {
		*node = resolveAlias(*node)
		aliases = 1
	}
	c.depth++
	c.aliasDepth += aliases
	return func() {
		c.depth--
		c.aliasDepth -= aliases
	}
}

// jsonKey is a key as JSON has it: a text, whatever it looks like, as in "200: OK". It is quoted
// already if it is one that only JSON can write.
func jsonKey(key *yaml.Node) (string, error) {
	key = resolveAlias(key)
	if key.Kind != yaml.ScalarNode {
		return "", errorAtNode(key, "a key must be a string%s", bracesHint(key))
	}
	if key.Tag == jsonTag {
		data, err := scalarJSON(key)
		return string(data), err
	}
	if key.Style&yaml.TaggedStyle != 0 && key.ShortTag() != "!!str" {
		return "", errorAtNode(key, "a key cannot have a YAML tag; a string that begins with ! needs quotes")
	}
	return string(jsonOf(key.Value)), nil
}

// describeKey is a key for a message.
func describeKey(name string) string {
	const maxLength = 100
	if len(name) > maxLength {
		return "this"
	}
	return name
}

func (c *converter) toJSON(node *yaml.Node) (json.RawMessage, error) {
	leave := c.enter(&node)
	defer leave()
	var out []byte
	var err error
	switch {
	case c.depth > maxDepth:
		return nil, errorAtNode(node, "this is nested deeper than %d", maxDepth)
	case node.Kind == yaml.MappingNode:
		out, err = c.mappingToJSON(node)
	case node.Kind == yaml.SequenceNode:
		if err = c.countAliased(node, len(node.Content)); err == nil {
			out, err = c.sequenceToJSON(node, c.toJSON)
		}
	default:
		out, err = scalarJSON(node)
	}
	if err == nil && node.Kind == yaml.ScalarNode {
		err = c.countAliased(node, len(out))
	}
	return out, err
}

// countAliased counts what aliases stand for: some bytes, or some keys.
func (c *converter) countAliased(node *yaml.Node, n int) error {
	if c.aliasDepth == 0 && node.Kind != yaml.AliasNode {
		return nil
	}
	c.aliasedBytes += n + 1
	if c.aliasedBytes > maxAliased {
		return errorAtNode(node, "the aliases in this file expand to more than %d bytes", maxAliased)
	}
	return nil
}

func (c *converter) mappingToJSON(node *yaml.Node) ([]byte, error) {
	if err := checkTag(node, "!!map", "!!set"); err != nil {
		return nil, err
	}
	entries, err := c.entries(node)
	if err != nil {
		return nil, err
	}
	if err := c.countAliased(node, len(entries)); err != nil {
		return nil, err
	}
	out := []byte{'{'}
	for i, e := range entries {
		data, err := c.toJSON(e.value)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, e.name...)
		out = append(out, ':')
		out = append(out, data...)
	}
	return append(out, '}'), nil
}

func (c *converter) sequenceToJSON(node *yaml.Node, convert func(*yaml.Node) (json.RawMessage, error)) ([]byte, error) {
	if err := checkTag(node, "!!seq", "!!omap", "!!pairs"); err != nil {
		return nil, err
	}
	out := []byte{'['}
	for i, item := range node.Content {
		data, err := convert(item)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, data...)
	}
	return append(out, ']'), nil
}

// checkTag refuses tags that would say more than we understand.
func checkTag(node *yaml.Node, known ...string) error {
	if node.Style&yaml.TaggedStyle == 0 {
		return nil
	}
	tag := node.ShortTag()
	if tag == "!" || slices.Contains(known, tag) {
		return nil
	}
	// The tag is not quoted in the error: it may be a password that begins with "!".
	return errorAtNode(node, "this YAML tag is not supported: remove it; a string that begins with ! needs quotes")
}

// fieldToJSON converts the value of a field of a resource. One that is a text is taken as it is written,
// whatever YAML would make of it: a name may be 2024, and a tag 1.10.
func (c *converter) fieldToJSON(f *resource.Field, node *yaml.Node) (json.RawMessage, error) {
	switch value := resolveAlias(node); {
	case f.Type == "strings" && value.Kind == yaml.SequenceNode:
		return c.sequenceToJSON(value, c.textOrVariable)
	case takesSecrets(f):
		return c.stringToJSON(value)
	case f.Type == "strings", f.Type == "string":
		return c.textOrVariable(value)
	case f.Type == "int" && value.Kind == yaml.ScalarNode:
		if number := zeroFraction.ReplaceAllString(value.Value, ""); isNumber(number) { // "3" and 3.0
			return json.RawMessage(number), nil
		}
	case f.Type == "bool" && value.Kind == yaml.ScalarNode:
		if flag, ok := yamlBooleans[strings.ToLower(value.Value)]; ok {
			return jsonOf(flag), nil
		}
	case f.Type == "bytes" && value.ShortTag() == "!!binary":
		return jsonOf(withoutSpace(value.Value)), nil
	}
	return c.toJSON(node)
}

// yamlBooleans are the booleans of YAML 1.1, for fields that are booleans.
var yamlBooleans = map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}

var zeroFraction = regexp.MustCompile(`\.0+$`)

// stringToJSON converts a value that is to be a text.
func (c *converter) stringToJSON(node *yaml.Node) (json.RawMessage, error) {
	node = resolveAlias(node)
	switch {
	case node.Kind == yaml.MappingNode && node.Style&yaml.FlowStyle != 0:
		return nil, errorAtNode(node, "a string was expected%s", bracesHint(node))
	case node.Kind == yaml.ScalarNode && isPlainScalar(node) && node.Tag != "!!null":
		return jsonOf(node.Value), nil
	}
	return c.toJSON(node)
}

// bracesHint completes an error about a mapping that was meant to be a text.
func bracesHint(node *yaml.Node) string {
	if node.Kind == yaml.MappingNode && node.Style&yaml.FlowStyle != 0 {
		return `; one that begins with { needs quotes, as in "{env.NAME}"`
	}
	return ""
}
