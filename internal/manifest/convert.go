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
	aliased int // how much JSON aliases stand for, in bytes
	depth   int
	aliases int // how many of them the converter is in
}

// entry is a key of a mapping and its value.
type entry struct {
	name  string
	key   *yaml.Node
	value *yaml.Node
}

func wrongAt(node *yaml.Node, format string, args ...any) error {
	return &Error{Line: node.Line, Err: fmt.Errorf(format, args...)}
}

// entries lists what is in a mapping. What it merges comes behind its own keys.
func (c *converter) entries(node *yaml.Node) ([]entry, error) {
	defer c.enter(&node)()
	if c.depth > maxDepth {
		return nil, wrongAt(node, "this is nested deeper than %d", maxDepth)
	}
	if node.Kind != yaml.MappingNode {
		return nil, wrongAt(node, "only mappings can be merged with <<")
	}
	var all []entry
	var merged []*yaml.Node
	place := make(map[string]*yaml.Node, len(node.Content)/2)
	for i := 0; i+1 < len(node.Content); i += 2 {
		key := node.Content[i]
		value := node.Content[i+1]
		if key.Tag == "!!merge" {
			if list := target(value); list.Kind == yaml.SequenceNode {
				merged = append(merged, list.Content...)
			} else {
				merged = append(merged, value)
			}
			continue
		}
		name, err := keyText(key)
		if err != nil {
			return nil, err
		}
		if first := place[name]; first != nil {
			return nil, wrongAt(key, "duplicate key %s; first defined at line %d", shown(name), first.Line)
		}
		place[name] = key
		all = append(all, entry{name, key, value})
	}
	for _, m := range merged {
		more, err := c.entries(m)
		if err != nil {
			return nil, err
		}
		if err := c.spend(m, len(more)); err != nil {
			return nil, err
		}
		for _, e := range more {
			if place[e.name] == nil {
				place[e.name] = e.key
				all = append(all, e)
			}
		}
	}
	return all, nil
}

// target is what an alias stands for, or the node itself.
func target(node *yaml.Node) *yaml.Node {
	for node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	return node
}

// enter goes into a node, through aliases, and returns what leaves it.
func (c *converter) enter(node **yaml.Node) (leave func()) {
	behind := 0
	if (*node).Kind == yaml.AliasNode {
		*node, behind = target(*node), 1
	}
	c.depth++
	c.aliases += behind
	return func() { c.depth--; c.aliases -= behind }
}

// keyText is a key as JSON has it: a text, whatever it looks like, as in "200: OK". It is quoted
// already if it is one that only JSON can write.
func keyText(key *yaml.Node) (string, error) {
	key = target(key)
	if key.Kind != yaml.ScalarNode {
		return "", wrongAt(key, "a key must be a string%s", bracesHint(key))
	}
	if key.Tag == jsonTag {
		data, err := scalar(key)
		return string(data), err
	}
	if key.Style&yaml.TaggedStyle != 0 && key.ShortTag() != "!!str" {
		return "", wrongAt(key, "a key cannot have a YAML tag; a string that begins with ! needs quotes")
	}
	return string(jsonOf(key.Value)), nil
}

// shown is a key for a message.
func shown(name string) string {
	const enough = 100
	if len(name) > enough {
		return "this"
	}
	return name
}

func (c *converter) json(node *yaml.Node) (json.RawMessage, error) {
	leave := c.enter(&node)
	defer leave()
	var out []byte
	var err error
	switch {
	case c.depth > maxDepth:
		return nil, wrongAt(node, "this is nested deeper than %d", maxDepth)
	case node.Kind == yaml.MappingNode:
		out, err = c.object(node)
	case node.Kind == yaml.SequenceNode:
		if err = c.spend(node, len(node.Content)); err == nil {
			out, err = c.list(node, c.json)
		}
	default:
		out, err = scalar(node)
	}
	if err == nil && node.Kind == yaml.ScalarNode {
		err = c.spend(node, len(out))
	}
	return out, err
}

// spend counts what aliases stand for: some bytes, or some keys.
func (c *converter) spend(node *yaml.Node, n int) error {
	if c.aliases == 0 && node.Kind != yaml.AliasNode {
		return nil
	}
	c.aliased += n + 1
	if c.aliased > maxAliased {
		return wrongAt(node, "the aliases in this file expand to more than %d bytes", maxAliased)
	}
	return nil
}

func (c *converter) object(node *yaml.Node) ([]byte, error) {
	if err := knownTag(node, "!!map", "!!set"); err != nil {
		return nil, err
	}
	all, err := c.entries(node)
	if err != nil {
		return nil, err
	}
	if err := c.spend(node, len(all)); err != nil {
		return nil, err
	}
	out := []byte{'{'}
	for i, e := range all {
		data, err := c.json(e.value)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			out = append(out, ',')
		}
		out = append(append(append(out, e.name...), ':'), data...)
	}
	return append(out, '}'), nil
}

func (c *converter) list(node *yaml.Node, convert func(*yaml.Node) (json.RawMessage, error)) ([]byte, error) {
	if err := knownTag(node, "!!seq", "!!omap", "!!pairs"); err != nil {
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

// knownTag refuses tags that would say more than we understand.
func knownTag(node *yaml.Node, known ...string) error {
	if node.Style&yaml.TaggedStyle == 0 {
		return nil
	}
	tag := node.ShortTag()
	if tag == "!" || slices.Contains(known, tag) {
		return nil
	}
	// The tag is not quoted in the error: it may be a password that begins with "!".
	return wrongAt(node, "this YAML tag is not supported: remove it; a string that begins with ! needs quotes")
}

// field converts the value of a field of a resource. One that is a text is taken as it is written,
// whatever YAML would make of it: a name may be 2024, and a tag 1.10.
func (c *converter) field(f *resource.Field, node *yaml.Node) (json.RawMessage, error) {
	switch value := target(node); {
	case f.Type == "strings" && value.Kind == yaml.SequenceNode:
		return c.list(value, c.textOrVariable)
	case takesSecrets(f):
		return c.text(value)
	case f.Type == "strings", f.Type == "string":
		return c.textOrVariable(value)
	case f.Type == "int" && value.Kind == yaml.ScalarNode:
		if number := wholePoint.ReplaceAllString(value.Value, ""); isNumber(number) { // "3" and 3.0
			return json.RawMessage(number), nil
		}
	case f.Type == "bool" && value.Kind == yaml.ScalarNode:
		if truth, ok := truths[strings.ToLower(value.Value)]; ok {
			return jsonOf(truth), nil
		}
	case f.Type == "bytes" && value.ShortTag() == "!!binary":
		return jsonOf(withoutSpace(value.Value)), nil
	}
	return c.json(node)
}

// truths are the booleans of YAML 1.1, for fields that are booleans.
var truths = map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}

var wholePoint = regexp.MustCompile(`\.0+$`)

// text converts a value that is to be a text.
func (c *converter) text(node *yaml.Node) (json.RawMessage, error) {
	node = target(node)
	switch {
	case node.Kind == yaml.MappingNode && node.Style&yaml.FlowStyle != 0:
		return nil, wrongAt(node, "a string was expected%s", bracesHint(node))
	case node.Kind == yaml.ScalarNode && plain(node) && node.Tag != "!!null":
		return jsonOf(node.Value), nil
	}
	return c.json(node)
}

// bracesHint completes an error about a mapping that was meant to be a text.
func bracesHint(node *yaml.Node) string {
	if node.Kind == yaml.MappingNode && node.Style&yaml.FlowStyle != 0 {
		return `; one that begins with { needs quotes, as in "{env.NAME}"`
	}
	return ""
}
