package manifest

import (
	"os"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// fieldLines finds the lines of the fields that problems are about. It reads the files again: to keep the lines of all
// fields would take much memory, and few are asked for.
type fieldLines map[string][]*yaml.Node // what a file lists, in its order

// placeOfProblem is where the field is that a problem of a resource is about, or the resource if that is not known.
func (l fieldLines) placeOfProblem(r Resource, problem string) (file string, line int) {
	return l.placeOfField(r, fieldOf(r, problem))
}

// placeOfField is the place of a field, or of what is nearest to it. That of the field "" is the resource's.
func (l fieldLines) placeOfField(r Resource, field string) (file string, line int) {
	file, line = splitPlace(r.Place)
	if field == "" {
		return file, line
	}
	if l[file] == nil {
		l[file] = readItems(file)
	}

	// If the lines differ, the file has changed since it was loaded.
	if items := l[file]; r.itemIndex < len(items) && items[r.itemIndex].Line == line {
		line = lineOfPath(resource.MustKind(r.Key().Kind), items[r.itemIndex], field)
	}
	return file, line
}

// readItems has what a file lists. That is nothing if it cannot be read again, as a pipe.
func readItems(file string) (items []*yaml.Node) {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	text, err := readText(file, MaxFile)
	if err != nil {
		return nil
	}
	trees, _ := parse(text)
	for _, tree := range trees {
		for _, list := range tree.Content {
			for _, item := range resolveAlias(list).Content {
				items = append(items, resolveAlias(item))
			}
		}
	}
	return items
}

// fieldOf is the path of the field that a problem of a resource is about, or "".
func fieldOf(r Resource, problem string) string {
	for more := true; more; _, problem, more = strings.Cut(problem, ": ") { // the status of a server may be in front
		if missing := notFoundMessage.FindStringSubmatch(problem); missing != nil {
			for _, ref := range r.References() {
				if ref.Target.Kind == missing[1] && ref.Target.Name == missing[2] {
					return ref.Field
				}
			}
		}
		path, _, _ := strings.Cut(problem, " ")
		path = strings.TrimSuffix(path, ":")
		name, _ := cutPath(path)
		if _, ok := resource.MustKind(r.Key().Kind).FieldByName(name); ok {
			return path
		}
	}
	return ""
}
