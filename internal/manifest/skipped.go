package manifest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// These limit the search of [UnreadFileWarnings], which only produces warnings.
const (
	maxVisited    = 10_000
	maxUnreadSize = 1 << 20
)

// UnreadFileWarnings warns about the resource files that a directory, or a pattern such as dir/*.yaml, seems to include
// but does not: those in subdirectories, and those with another extension.
func UnreadFileWarnings(patterns []string) (warnings lint.Findings) {
	seen := realPaths{}
	for _, pattern := range patterns {
		files, _ := matchPattern(pattern) // Read reports the error
		for _, f := range files {
			seen.addIfNew(f.name)
		}
	}

	maxSeen := len(seen) + maxVisited
	rootDirs := slices.DeleteFunc(directoriesOf(patterns), func(dir string) bool { return !seen.addIfNew(dir) })

	// The search is breadth-first, so that a large tree of sources does not hide its siblings.
	for i, dirs := 0, rootDirs; i < len(dirs); i++ {
		reason := "subdirectories are not read"
		if i < len(rootDirs) {
			reason = "no pattern matches its extension"
		}

		entries, _ := os.ReadDir(dirs[i]) // an unreadable directory cannot be applied either
		for _, e := range entries {
			irrelevant := e.Name()[0] == '.' || e.Name() == "node_modules"
			if irrelevant || (e.Type().IsRegular() && !IsResourceFileName(e.Name())) {
				continue
			}

			name := filepath.Join(dirs[i], e.Name())
			switch info, err := os.Stat(name); { // follows links, of which a ConfigMap consists
			case len(seen) > maxSeen:
				return warnings.LimitPerRule()
			case err != nil || !seen.addIfNew(name): // it is unreadable, or was seen before
			case info.IsDir():
				dirs = append(dirs, name)
			case info.Mode().IsRegular() && IsResourceFileName(e.Name()) && listsResources(name):
				warnings.Add(lint.SkippedFile, "", "%s lists resources, but %s", name, reason)
			}
		}
	}
	return warnings.LimitPerRule()
}

// directoriesOf returns the directories that patterns name, or of which they take all files with one extension.
func directoriesOf(patterns []string) (dirs []string) {
	for _, pattern := range patterns {
		if info, err := os.Stat(pattern); err == nil && info.IsDir() {
			dirs = append(dirs, pattern)
		} else if filepath.Base(pattern) == "*"+filepath.Ext(pattern) {
			found, _ := filepath.Glob(filepath.Dir(pattern)) // Read reports the error
			dirs = append(dirs, found...)
		}
	}
	return dirs
}

// realPaths is a set of files and directories, which identifies them by their paths without links.
type realPaths map[string]bool

// addIfNew adds a path to the set, and reports whether it exists and was new.
func (s realPaths) addIfNew(path string) bool {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil || s[path] {
		return false
	}

	s[path] = true
	return true
}

// listsResources reports whether a file is a resource file. It is false for one that is too large or cannot be parsed.
func listsResources(name string) bool {
	data, err := readText(name, maxUnreadSize)
	if err != nil || !kindKeyPattern.Match(data) {
		return false
	}
	trees, err := parse(data)
	return err == nil && hasOnlyLists(trees)
}

// foreignFileName matches the names of other programs' files that have the key services or routes.
var foreignFileName = regexp.MustCompile(`^((docker-)?compose([.-].+)?\.ya?ml|(vercel|wrangler)\.json)$`)

// hasOnlyLists reports whether a file has lists of resources, and nothing else but their project and edition.
func hasOnlyLists(trees []*yaml.Node) (hasList bool) {
	for _, tree := range trees {
		for pair := range slices.Chunk(tree.Content, 2) {
			key := pair[0].Value
			if key == projectKey || key == editionKey {
				continue
			}
			if tree.Kind != yaml.MappingNode || !slices.Contains(kindPlurals(), key) ||
				resolveAlias(pair[1]).Kind == yaml.MappingNode {
				return false
			}
			hasList = true
		}
	}
	return hasList
}
