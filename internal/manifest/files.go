package manifest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

type file struct {
	name   string
	chosen bool // by a directory, and not by its name or a pattern
}

// expand lists the files of the patterns, each once, and the patterns that have none.
func expand(patterns []string) (files []file, unmatched []string, err error) {
	for _, p := range patterns {
		found, err := matches(p)
		if err != nil {
			return nil, nil, &Error{File: p, Err: err}
		}
		if len(found) == 0 {
			unmatched = append(unmatched, p)
		}
		for _, f := range found {
			same := func(g file) bool { return g.name == f.name }
			if i := slices.IndexFunc(files, same); i < 0 {
				files = append(files, f)
			} else {
				files[i].chosen = files[i].chosen && f.chosen
			}
		}
	}
	return files, unmatched, nil
}

// extensions are those of the files that a directory stands for, in whatever case.
var extensions = []string{".yaml", ".yml", ".json"}

// Eligible reports whether a file with this base name is read when its directory is.
func Eligible(name string) bool {
	return !strings.HasPrefix(name, ".") && slices.Contains(extensions, strings.ToLower(filepath.Ext(name)))
}

func matches(pattern string) ([]file, error) {
	if pattern == Stdin {
		return []file{{name: Stdin}}, nil
	}
	info, err := os.Stat(pattern)
	switch {
	case err == nil && !info.IsDir():
		return []file{{name: pattern}}, nil
	case err == nil:
		return within(pattern)
	}
	found, err := filepath.Glob(pattern)
	if err == nil && len(found) == 0 && !strings.ContainsAny(pattern, "*?[") {
		err = errors.New("no such file")
	}
	files := make([]file, len(found))
	for i, name := range found {
		files[i] = file{name: name}
	}
	return files, err
}

// within lists the files in a directory that may be resource files, but not those below it.
func within(dir string) ([]file, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []file
	for _, e := range entries {
		if !e.IsDir() && Eligible(e.Name()) {
			files = append(files, file{filepath.Join(dir, e.Name()), true})
		}
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("the directory has no files %s", strings.Join(extensions, ", "))
	}
	return files, nil
}

// namesKind finds what may be a list of resources in a text that cannot be parsed.
var namesKind = regexp.MustCompile(`(?m)(^|[{,\s])["']?(` + strings.Join(plurals(), "|") + `)["']?\s*:`)

// isOther reports whether a file belongs to another program, as tsconfig.json does. Such a file has keys, but none of
// them is a resource kind. A key that seems to be a misspelled kind counts as one if it holds a list of mappings.
func isOther(trees []*yaml.Node) bool {
	keys := false
	for _, tree := range trees {
		if tree.Kind != yaml.MappingNode {
			keys = keys || !isNull(tree)
			continue
		}
		if onlyDeclares(tree) {
			return false
		}
		openAPI := isOpenAPI(tree)
		for i := 0; i+1 < len(tree.Content); i += 2 {
			key, value := tree.Content[i].Value, resolveAlias(tree.Content[i+1])
			keys = true
			if _, ok := resource.ByName(key); ok && !isText(value) {
				return false
			}
			list := value.Kind == yaml.SequenceNode && len(value.Content) > 0 &&
				resolveAlias(value.Content[0]).Kind == yaml.MappingNode
			openAPIKey := openAPI && (key == "servers" || key == "security") // they resemble services and secrets
			if list && !openAPIKey && resource.Nearest(key, plurals()) != "" {
				return false
			}
		}
	}
	return keys
}

// isOpenAPI reports whether a mapping is an OpenAPI document.
func isOpenAPI(tree *yaml.Node) bool {
	for pair := range slices.Chunk(tree.Content, 2) {
		if key := pair[0].Value; key == "openapi" || key == "swagger" {
			return true
		}
	}
	return false
}

func isNull(node *yaml.Node) bool { return node.Kind == yaml.ScalarNode && node.Tag == "!!null" }

func isText(node *yaml.Node) bool { return node.Kind == yaml.ScalarNode && node.Tag != "!!null" }
