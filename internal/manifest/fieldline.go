package manifest

import (
	"os"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// fieldLines finds the lines of the fields that errors and warnings are about. It reads the files again on demand,
// because keeping the lines of all fields would take much memory, and few are needed.
type fieldLines map[string][]*yaml.Node // by file, the resources that it lists, in order

// placeOfProblem returns the place of the field that a message about a resource names, or else that of the resource.
// If the problem is a reference to a missing resource, missing is its key, and the place is that of the reference.
func (l fieldLines) placeOfProblem(r Resource, problem string, missing resource.Key) (file string, line int) {
	for _, ref := range r.References() {
		if ref.Target.Kind == missing.Kind && ref.Target.Name == missing.Name {
			return l.placeOfField(r, ref.Field)
		}
	}
	return l.placeOfField(r, fieldNamedIn(r, problem))
}

// placeOfField returns the place of a field, or of its nearest parent that is in the file. For the field "", that is
// the place of the resource.
func (l fieldLines) placeOfField(r Resource, field string) (file string, line int) {
	file, line = splitPlace(r.Place)
	if field == "" {
		return file, line
	}
	if l[file] == nil {
		l[file] = readResourceNodes(file)
	}

	// If the lines differ, the file has changed since it was loaded.
	items := l[file]
	if r.itemIndex >= len(items) || items[r.itemIndex].Line != line {
		return file, line
	}

	if node, err := new(converter).spliceSteps(items[r.itemIndex]); err == nil {
		line = lineOfPath(resource.MustKind(r.Key().Kind), node, field)
	}
	return file, line
}

// readResourceNodes returns the nodes of the resources that a file lists. It returns nothing for a file that cannot be
// read again, such as a pipe.
func readResourceNodes(file string) (items []*yaml.Node) {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	text, err := readText(file, MaxFile)
	if err != nil {
		return nil
	}

	trees, _ := parse(text)
	for _, tree := range trees {
		for i := 0; i+1 < len(tree.Content); i += 2 { // keys and values alternate
			if isExtensionKey(tree.Content[i].Value) {
				continue
			}
			for _, item := range resolveAlias(tree.Content[i+1]).Content {
				items = append(items, resolveAlias(item))
			}
		}
	}
	return items
}

// fieldNamedIn returns the path of the field with which a message about a resource begins, or "".
func fieldNamedIn(r Resource, problem string) string {
	kind := resource.MustKind(r.Key().Kind)

	// The message may have prefixes, such as the status of a server, so look after each colon too.
	for part := range strings.SplitSeq(problem, ": ") {
		path, _, _ := strings.Cut(part, " ")
		path = strings.TrimSuffix(path, ":")
		name, _ := cutPath(path)
		if _, ok := kind.FieldByName(name); ok {
			return path
		}
	}
	return ""
}
