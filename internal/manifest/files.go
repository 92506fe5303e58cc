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

// inputFile is a file to be read.
type inputFile struct {
	name          string
	fromDirectory bool // it was found in a directory, and not by its name or a pattern
}

// expandPatterns returns the files that the patterns match, each once, and the patterns that match none.
func expandPatterns(patterns []string) (files []inputFile, unmatched []string, err error) {
	for _, pattern := range patterns {
		found, err := matchPattern(pattern)
		if err != nil {
			return nil, nil, &Error{File: pattern, Err: err}
		}
		if len(found) == 0 {
			unmatched = append(unmatched, pattern)
		}

		for _, f := range found {
			same := func(g inputFile) bool { return g.name == f.name }
			if i := slices.IndexFunc(files, same); i < 0 {
				files = append(files, f)
			} else {
				files[i].fromDirectory = files[i].fromDirectory && f.fromDirectory // being named directly wins
			}
		}
	}
	return files, unmatched, nil
}

// extensions are those of the files that are read from a directory, in any letter case.
var extensions = []string{".yaml", ".yml", ".json"}

// IsResourceFileName reports whether a file with this base name is read when its directory is.
func IsResourceFileName(name string) bool {
	return !strings.HasPrefix(name, ".") && slices.Contains(extensions, strings.ToLower(filepath.Ext(name)))
}

// matchPattern returns the files that a file name, a directory or a glob pattern stands for.
func matchPattern(pattern string) ([]inputFile, error) {
	if pattern == Stdin {
		return []inputFile{{name: Stdin}}, nil
	}

	info, err := os.Stat(pattern)
	switch {
	case err == nil && !info.IsDir():
		return []inputFile{{name: pattern}}, nil
	case err == nil:
		return filesInDirectory(pattern)
	}

	found, err := filepath.Glob(pattern)
	if err == nil && len(found) == 0 && !strings.ContainsAny(pattern, "*?[") {
		err = errors.New("no such file")
	}
	files := make([]inputFile, len(found))
	for i, name := range found {
		files[i] = inputFile{name: name}
	}
	return files, err
}

// filesInDirectory lists the files in a directory that may be resource files. It does not descend into subdirectories.
func filesInDirectory(dir string) ([]inputFile, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	var files []inputFile
	for _, e := range entries {
		if !e.IsDir() && IsResourceFileName(e.Name()) {
			files = append(files, inputFile{name: filepath.Join(dir, e.Name()), fromDirectory: true})
		}
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("the directory has no files %s", strings.Join(extensions, ", "))
	}
	return files, nil
}

// kindKeyPattern finds what may be a list of resources in a text that cannot be parsed.
var kindKeyPattern = regexp.MustCompile(`(?m)(^|[{,\s])["']?(` + strings.Join(kindPlurals(), "|") + `)["']?\s*:`)

// hasOnlyForeignKeys reports whether a file belongs to another program, as tsconfig.json does. trees are its YAML
// documents. A foreign file has content, but none of its keys is a resource kind.
func hasOnlyForeignKeys(trees []*yaml.Node) bool {
	hasContent := false
	for _, tree := range trees {
		if tree.Kind != yaml.MappingNode {
			hasContent = hasContent || !isNull(tree)
			continue
		}
		// A file that only declares a project or an edition (a set of defaults) is not foreign either.
		if hasOnlyDeclarations(tree) || hasKindKey(tree) {
			return false
		}
		hasContent = hasContent || len(tree.Content) >= 2 // a key and its value
	}
	return hasContent
}

// hasKindKey reports whether a key of a mapping is a resource kind. A key that seems to be a misspelled kind counts if
// it holds a list of mappings.
func hasKindKey(mapping *yaml.Node) bool {
	openAPI := isOpenAPI(mapping)
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		key := mapping.Content[i].Value
		if isExtensionKey(key) { // x-routes is no misspelling
			continue
		}

		value := resolveAlias(mapping.Content[i+1])
		if _, ok := resource.KindByName(key); ok && !isNonNullScalar(value) {
			return true
		}

		isListOfMappings := value.Kind == yaml.SequenceNode && len(value.Content) > 0 &&
			resolveAlias(value.Content[0]).Kind == yaml.MappingNode
		openAPIKey := openAPI && (key == "servers" || key == "security") // they resemble services and secrets
		if isListOfMappings && !openAPIKey && resource.ClosestMatch(key, kindPlurals()) != "" {
			return true
		}
	}
	return false
}

// isOpenAPI reports whether a mapping is an OpenAPI document.
func isOpenAPI(tree *yaml.Node) bool {
	return hasKey(tree, "openapi") || hasKey(tree, "swagger")
}

func isNull(node *yaml.Node) bool { return node.Kind == yaml.ScalarNode && node.Tag == "!!null" }

func isNonNullScalar(node *yaml.Node) bool {
	return node.Kind == yaml.ScalarNode && node.Tag != "!!null"
}
