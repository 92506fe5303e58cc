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

// These limit the expansion of YAML aliases, which can refer to other aliases, or to a node that contains them.
const (
	maxAliasedBytes = MaxFile // bytes of JSON
	maxDepth        = 1000
)

// converter turns YAML nodes into JSON. It keeps what decoding into Go values would lose, and what a stored document
// preserves: the order of keys, and the digits of numbers. Its errors have a line, but no file.
type converter struct {
	aliasedBytes int // how much JSON the aliases have expanded to
	depth        int // the nesting of the current node
	aliasDepth   int // how many aliases the current node is inside
}

// entry is a key of a mapping and its value.
type entry struct {
	name  string // the key as a quoted JSON string
	key   *yaml.Node
	value *yaml.Node
}

func errorAtNode(node *yaml.Node, format string, args ...any) error {
	return &Error{Line: node.Line, Err: fmt.Errorf(format, args...)}
}

// mappingEntries returns the entries of a mapping. Those that it merges with << follow its own, which take precedence.
func (c *converter) mappingEntries(node *yaml.Node) ([]entry, error) {
	node, leave := c.descendInto(node)
	defer leave()
	if c.depth > maxDepth {
		return nil, errorAtNode(node, "this is nested deeper than %d", maxDepth)
	}
	if node.Kind != yaml.MappingNode {
		return nil, errorAtNode(node, "only mappings can be merged with <<")
	}

	entries, merged, err := ownEntries(node)
	if err != nil {
		return nil, err
	}
	defined := make(map[string]bool, len(entries))
	for _, e := range entries {
		defined[e.name] = true
	}
	for _, m := range merged {
		mergedEntries, err := c.mappingEntries(m)
		if err != nil {
			return nil, err
		}
		if err := c.addAliasedSize(m, len(mergedEntries)); err != nil {
			return nil, err
		}
		for _, e := range mergedEntries {
			if !defined[e.name] {
				defined[e.name] = true
				entries = append(entries, e)
			}
		}
	}
	return entries, nil
}

// mergedContent returns the keys and values of a mapping in turn, including those that it merges with <<.
func (c *converter) mergedContent(mapping *yaml.Node) (content []*yaml.Node, _ error) {
	if own := resolveAlias(mapping); !hasKey(own, "<<") {
		return own.Content, nil
	}

	entries, err := c.mappingEntries(mapping)
	for _, e := range entries {
		content = append(content, e.key, e.value)
	}
	return content, err
}

// ownEntries returns the entries that a mapping defines itself, and the nodes that it merges with <<. It rejects a
// duplicate key.
func ownEntries(node *yaml.Node) (entries []entry, merged []*yaml.Node, _ error) {
	keyByName := make(map[string]*yaml.Node, len(node.Content)/2)
	for i := 0; i+1 < len(node.Content); i += 2 { // keys and values alternate
		key := node.Content[i]
		value := node.Content[i+1]
		if key.Tag == "!!merge" {
			// The value of << is a mapping, or a list of mappings.
			if list := resolveAlias(value); list.Kind == yaml.SequenceNode {
				merged = append(merged, list.Content...)
			} else {
				merged = append(merged, value)
			}
			continue
		}

		name, err := jsonKey(key)
		if err != nil {
			return nil, nil, err
		}
		if first := keyByName[name]; first != nil {
			return nil, nil, errorAtNode(
				key,
				"duplicate key %s; first defined at line %d",
				describeKey(name),
				first.Line,
			)
		}
		keyByName[name] = key
		entries = append(entries, entry{name: name, key: key, value: value})
	}
	return entries, merged, nil
}

// resolveAlias returns the node that an alias refers to, or node itself if it is no alias.
func resolveAlias(node *yaml.Node) *yaml.Node {
	for node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	return node
}

// descendInto records that the converter descends into a node. It returns that node, or the one that it refers to if it
// is an alias. The caller must call leave afterwards.
func (c *converter) descendInto(node *yaml.Node) (resolved *yaml.Node, leave func()) {
	aliases := 0
	if node.Kind == yaml.AliasNode {
		aliases = 1
	}

	c.depth++
	c.aliasDepth += aliases
	return resolveAlias(node), func() {
		c.depth--
		c.aliasDepth -= aliases
	}
}

// jsonKey returns a key as a quoted JSON string, whatever it looks like in YAML, as in "200: OK". A key from a JSON
// file that only JSON can write is quoted already.
func jsonKey(key *yaml.Node) (string, error) {
	key = resolveAlias(key)
	if key.Kind != yaml.ScalarNode {
		return "", errorAtNode(key, "a key must be a string%s", bracesHint(key))
	}
	if key.Tag == rawJSONTag {
		data, err := scalarJSON(key)
		return string(data), err
	}
	if key.Style&yaml.TaggedStyle != 0 && key.ShortTag() != "!!str" {
		return "", errorAtNode(key, "a key cannot have a YAML tag; a string that begins with ! needs quotes")
	}
	return string(mustMarshalJSON(key.Value)), nil
}

// describeKey returns a key for an error message, or "this" if it is too long.
func describeKey(name string) string {
	const maxLength = 100
	if len(name) > maxLength {
		return "this"
	}
	return name
}

// toJSON converts a node of any kind.
func (c *converter) toJSON(node *yaml.Node) (json.RawMessage, error) {
	node, leave := c.descendInto(node)
	defer leave()
	if c.depth > maxDepth {
		return nil, errorAtNode(node, "this is nested deeper than %d", maxDepth)
	}

	switch node.Kind {
	case yaml.MappingNode:
		return c.mappingToJSON(node)
	case yaml.SequenceNode:
		if err := c.addAliasedSize(node, len(node.Content)); err != nil {
			return nil, err
		}
		return c.sequenceToJSON(node, c.toJSON)
	}

	out, err := scalarJSON(node)
	if err == nil && node.Kind == yaml.ScalarNode {
		err = c.addAliasedSize(node, len(out))
	}
	return out, err
}

// addAliasedSize adds n bytes or entries to the size that aliases have expanded to, and fails beyond maxAliasedBytes.
// It counts nothing outside an alias.
func (c *converter) addAliasedSize(node *yaml.Node, n int) error {
	if c.aliasDepth == 0 && node.Kind != yaml.AliasNode {
		return nil
	}
	c.aliasedBytes += n + 1
	if c.aliasedBytes > maxAliasedBytes {
		return errorAtNode(node, "the aliases in this file expand to more than %d bytes", maxAliasedBytes)
	}
	return nil
}

// mappingToJSON converts a mapping to a JSON object, with its keys in their order.
func (c *converter) mappingToJSON(node *yaml.Node) ([]byte, error) {
	if err := checkTag(node, "!!map", "!!set"); err != nil {
		return nil, err
	}
	entries, err := c.mappingEntries(node)
	if err != nil {
		return nil, err
	}
	if err := c.addAliasedSize(node, len(entries)); err != nil {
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

// sequenceToJSON converts a sequence, using convert for its items.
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

// checkTag rejects an explicit YAML tag unless it is one of the known ones, or the non-specific tag "!".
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

// fieldToJSON converts the value of a field of a resource. A string field is taken as it is written, whatever type YAML
// would give it: a name may be 2024, and a tag 1.10.
func (c *converter) fieldToJSON(f *resource.Field, node *yaml.Node) (json.RawMessage, error) {
	value := resolveAlias(node)
	switch {
	case f.Type == "strings" && value.Kind == yaml.SequenceNode:
		return c.sequenceToJSON(value, func(item *yaml.Node) (json.RawMessage, error) {
			return c.stringOrVariableToJSON(f, item)
		})
	case acceptsSecretPlaceholders(f):
		return c.stringToJSON(f, value)
	case f.Type == "strings", f.Type == "string":
		return c.stringOrVariableToJSON(f, value)
	case f.Type == "int" && value.Kind == yaml.ScalarNode:
		if number := zeroFraction.ReplaceAllString(value.Value, ""); isJSONNumber(number) { // also "3" and 3.0
			return json.RawMessage(number), nil
		}
	case f.Type == "bool" && value.Kind == yaml.ScalarNode:
		if boolean, ok := yamlBooleans[strings.ToLower(value.Value)]; ok {
			return mustMarshalJSON(boolean), nil
		}
	case f.Type == "bytes" && value.ShortTag() == "!!binary":
		return mustMarshalJSON(withoutSpace(value.Value)), nil
	}
	return c.toJSON(node)
}

// yamlBooleans are the booleans of YAML 1.1, for fields that are booleans.
var yamlBooleans = map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}

var zeroFraction = regexp.MustCompile(`\.0+$`)

// stringToJSON converts a value of the field f that must be a string.
func (c *converter) stringToJSON(f *resource.Field, node *yaml.Node) (json.RawMessage, error) {
	node = resolveAlias(node)
	switch {
	case node.Kind == yaml.MappingNode && (node.Style&yaml.FlowStyle != 0 || hasKey(node, "name")):
		return nil, errorAtNode(node, "%s: a string was expected%s", f.Name, mappingHint(f, node))
	case node.Kind == yaml.ScalarNode && isPlainScalar(node) && node.Tag != "!!null":
		return mustMarshalJSON(node.Value), nil
	}
	return c.toJSON(node)
}

// mappingHint returns the end of the error for a mapping where the field f takes a string.
func mappingHint(f *resource.Field, mapping *yaml.Node) string {
	isPlaceholder := len(mapping.Content) == 2 && isNull(mapping.Content[1]) // YAML reads {id} as {id: null}
	switch {
	case isPlaceholder, f.IsLargeOrSecret: // the text of a secret may be JSON
		return bracesHint(mapping)
	case f.Name == "urls" && hasKey(mapping, "weight"):
		return ", not a mapping; for weights, use a route's split, or the selection policy weighted_round_robin"
	case hasKey(mapping, "name"): // a reference as Kong and Kubernetes write it
		return `, not a mapping; write only the name, without "name:"`
	}
	return ", not a mapping"
}

// bracesHint returns the end of an error message about a flow mapping that was meant to be a string, or "" for other
// nodes.
func bracesHint(node *yaml.Node) string {
	if node.Kind == yaml.MappingNode && node.Style&yaml.FlowStyle != 0 {
		return `; one that begins with { needs quotes, as in "{env.NAME}"`
	}
	return ""
}
