package manifest

import (
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// lineOfKey is the line of a field of a mapping, or of the mapping itself.
func lineOfKey(node *yaml.Node, field string) int {
	if key, _ := child(node, field); key != nil {
		return key.Line
	}
	return node.Line
}

// lineOfPath is the line of what a path in a resource leads to, such as urls[0] or data.items["a b"],
// or of as much of the path as is in the file.
func lineOfPath(kind *resource.Kind, node *yaml.Node, path string) int {
	name, rest := cutPath(path)
	line := node.Line
	for i := 0; i+1 < len(node.Content); i += 2 {
		key := node.Content[i].Value
		f, ok := kind.FieldByName(fieldOfKey(key))
		if key == name || (ok && f.Name == name) { // it may have another spelling
			line = node.Content[i].Line
			node = node.Content[i+1]
			break
		}
	}
	for rest != "" {
		name, rest = cutPath(rest)
		if name == "" {
			return line
		}
		if node.Kind == yaml.AliasNode {
			return line // what it stands for is elsewhere
		}
		key, value := child(node, name)
		if key == nil {
			return line
		}
		line = key.Line
		node = value
	}
	return line
}

// child finds a member of a mapping, or an item of a list by its number.
func child(node *yaml.Node, name string) (key, value *yaml.Node) {
	switch node.Kind {
	case yaml.MappingNode:
		for i := 0; i+1 < len(node.Content); i += 2 {
			if node.Content[i].Value == name {
				return node.Content[i], node.Content[i+1]
			}
		}
	case yaml.SequenceNode:
		if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < len(node.Content) {
			return node.Content[i], node.Content[i]
		}
	}
	return nil, nil
}

// cutPath takes the first name off a path: what is up to a dot or a bracket, or inside of brackets.
func cutPath(path string) (name, rest string) {
	path = strings.TrimPrefix(path, ".")
	if !strings.HasPrefix(path, "[") {
		if i := strings.IndexAny(path, ".["); i >= 0 {
			return path[:i], path[i:]
		}
		return path, ""
	}
	if quoted, err := strconv.QuotedPrefix(path[1:]); err == nil {
		name, _ = strconv.Unquote(quoted) // it is a quoted prefix
		return name, strings.TrimPrefix(path[1+len(quoted):], "]")
	}
	name, rest, _ = strings.Cut(path[1:], "]")
	return name, rest
}
