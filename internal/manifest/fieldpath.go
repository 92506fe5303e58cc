package manifest

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// lineOfKey returns the line of a key in a mapping, or that of the mapping itself if it has no such key.
func lineOfKey(node *yaml.Node, field string) int {
	if key, _ := childNode(node, field); key != nil {
		return key.Line
	}
	return node.Line
}

// lineOfPath returns the line of the value at a path in a resource, such as urls[0] or data.items["a b"]. If the file
// has only the beginning of the path, it returns the line of the deepest part that it has. It follows aliases, because
// the place to correct is the anchor. node must have its steps spliced.
func lineOfPath(kind *resource.Kind, node *yaml.Node, path string) int {
	name, rest := cutPath(path)
	line := node.Line
	if key, value := fieldNode(kind, node, name); key != nil {
		line = key.Line
		node = value
	}

	for rest != "" {
		name, rest = cutPath(rest)
		if name == "" {
			return line
		}

		key, value := childNode(node, name)
		if key == nil {
			return line
		}
		line = key.Line
		node = value
	}
	return line
}

// fieldNode is like [childNode] for a field of a resource, whose key may have another spelling, as in payloadFile for
// payload.
func fieldNode(kind *resource.Kind, mapping *yaml.Node, name string) (key, value *yaml.Node) {
	for i := 0; i+1 < len(mapping.Content); i += 2 { // Content has keys and values in turn
		spelling := mapping.Content[i].Value
		f, ok := kind.FieldByName(fieldOfKey(spelling))
		if spelling == name || (ok && f.Name == name) {
			return mapping.Content[i], mapping.Content[i+1]
		}
	}
	return nil, nil
}

// childNode returns the key and value of a mapping's member. For a list, name is an index, and both results are the
// item.
func childNode(node *yaml.Node, name string) (key, value *yaml.Node) {
	node = resolveAlias(node)
	switch node.Kind {
	case yaml.MappingNode:
		content, _ := new(converter).mergedContent(node) // converting the resource reports the error
		for pair := range slices.Chunk(content, 2) {
			if pair[0].Value == name {
				return pair[0], pair[1]
			}
		}
	case yaml.SequenceNode:
		if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < len(node.Content) {
			return node.Content[i], node.Content[i]
		}
	}
	return nil, nil
}

// cutPath splits the first name off a path. That name ends at a dot or a bracket, or is inside brackets.
func cutPath(path string) (name, rest string) {
	path = strings.TrimPrefix(path, ".")
	if !strings.HasPrefix(path, "[") {
		if i := strings.IndexAny(path, ".["); i >= 0 {
			return path[:i], path[i:]
		}
		return path, ""
	}

	if quoted, err := strconv.QuotedPrefix(path[1:]); err == nil {
		name, _ = strconv.Unquote(quoted) // QuotedPrefix has validated it
		return name, strings.TrimPrefix(path[1+len(quoted):], "]")
	}
	name, rest, _ = strings.Cut(path[1:], "]")
	return name, rest
}
