package manifest

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// maxDroppedMarks is how many dropped exclamation marks are reported for one resource.
const maxDroppedMarks = 10

// findDroppedMarks reports the values of a resource that begin with "! ". YAML reads that as its non-specific
// tag, so an unquoted condition loses its negation. The message omits the value, which may be a password.
func (l *loader) findDroppedMarks(key resource.Key, node *yaml.Node) {
	var found lint.Findings
	for _, path := range pathsWithDroppedMark(node, map[*yaml.Node]bool{}) {
		field := strings.TrimPrefix(path, ".")
		found.Add(lint.Defect, field,
			"%s loses its leading !, which YAML reads as a tag: put quotes around the whole value", field)
	}
	l.defects = append(l.defects, found.AttributedTo(key)...)
}

// restoreDroppedMarks gives each condition below node the "!" back that YAML has read as a tag. It does not follow
// aliases, so node must be a whole document.
func restoreDroppedMarks(node *yaml.Node) {
	for i, child := range node.Content {
		isValueOfWhen := node.Kind == yaml.MappingNode && i%2 == 1 && node.Content[i-1].Value == "when"
		if isValueOfWhen && child.Kind == yaml.ScalarNode && child.Tag == "!" {
			child.Value = "!" + child.Value // the tag stays, so the defect is still reported
		}
		restoreDroppedMarks(child)
	}
}

// IsRestoredMark reports whether a defect of the files is in a condition, which [Reader.RestoreDroppedMarks] repairs.
func IsRestoredMark(defect lint.Finding) bool {
	return defect.Field == "when" || strings.HasSuffix(defect.Field, ".when")
}

// pathsWithDroppedMark returns the paths from node to the scalars with the tag "!", such as .use[0].when. It follows
// aliases, so node must have been converted, which limits them. reported has the scalars that have a path already.
func pathsWithDroppedMark(node *yaml.Node, reported map[*yaml.Node]bool) (paths []string) {
	node = resolveAlias(node)
	switch node.Kind {
	case yaml.ScalarNode:
		if node.Tag == "!" && !reported[node] { // the parser sets no TaggedStyle for this tag
			reported[node] = true
			return []string{""}
		}

	case yaml.SequenceNode:
		for i, item := range node.Content {
			for _, rest := range pathsWithDroppedMark(item, reported) {
				paths = append(paths, fmt.Sprintf("[%d]%s", i, rest))
			}
		}

	case yaml.MappingNode:
		content, _ := new(converter).mergedContent(node) // the conversion has succeeded
		for pair := range slices.Chunk(content, 2) {
			key, value := pair[0], pair[1]
			for _, rest := range pathsWithDroppedMark(value, reported) {
				paths = append(paths, fmt.Sprintf(".%.64s%s", key.Value, rest))
			}
		}
	}
	return paths[:min(len(paths), maxDroppedMarks)]
}
