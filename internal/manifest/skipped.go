package manifest

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// These limit the search of [UnreadFileWarnings].
const (
	maxVisited    = 10_000
	maxUnreadSize = 1 << 20
)

// UnreadFileWarnings warns about the resource files that a directory, or a pattern such as dir/*.yaml, seems to include
// but does not: those in subdirectories, and those with another extension.
func UnreadFileWarnings(patterns []string) lint.Findings {
	return searchUnread(patterns).warnings.LimitPerRule()
}

// UnreadFileFinder returns a function that names a file of [UnreadFileWarnings] in which a resource is listed, or
// returns "". It compares only kinds and names, because the rest may depend on variables. Its first call searches.
func UnreadFileFinder(patterns []string) func(resource.Key) string {
	search := sync.OnceValue(func() *unreadSearch { return searchUnread(patterns) })
	return func(key resource.Key) string {
		name := key.Name
		if key.Kind == "document" {
			name = key.Fields()["id"]
		}
		return search().fileByEntry[entryName{list: resource.MustKind(key.Kind).Plural, name: name}]
	}
}

func searchUnread(patterns []string) *unreadSearch {
	seen := realPaths{}
	for _, pattern := range patterns {
		files, _ := matchPattern(pattern) // Read reports the error
		for _, f := range files {
			seen.addIfNew(f.name)
		}
	}

	search := &unreadSearch{seen: seen, maxSeen: len(seen) + maxVisited, fileByEntry: map[entryName]string{}}
	dirs := slices.DeleteFunc(directoriesOf(patterns), func(dir string) bool { return !seen.addIfNew(dir) })

	// The search is breadth-first, so that a large tree of sources does not hide its siblings.
	dirs = search.scanLevel(dirs, "no pattern matches its extension")
	for len(dirs) > 0 {
		dirs = search.scanLevel(dirs, "subdirectories are not read")
	}
	return search
}

// unreadSearch is the state of [UnreadFileWarnings].
type unreadSearch struct {
	seen     realPaths // what is read anyway, or has been visited
	maxSeen  int       // the size of seen beyond which the search ends
	warnings lint.Findings

	fileByEntry map[entryName]string
}

// entryName identifies an entry of a resource file by the key of its list, and its name or ID.
type entryName struct{ list, name string }

// addEntries notes the entries of an unread file, whose YAML documents are trees.
func (s *unreadSearch) addEntries(file string, trees []*yaml.Node) {
	for _, tree := range trees {
		for pair := range slices.Chunk(tree.Content, 2) {
			for _, node := range resolveAlias(pair[1]).Content {
				var entry struct{ Name, ID string }
				_ = node.Decode(&entry) // an invalid entry has no name
				s.fileByEntry[entryName{list: pair[0].Value, name: cmp.Or(entry.Name, entry.ID)}] = file
			}
		}
	}
}

// scanLevel warns, with reason, about the resource files in dirs that it has not seen. It returns the subdirectories
// that it has not seen, or nil if the search must end.
func (s *unreadSearch) scanLevel(dirs []string, reason string) (subdirs []string) {
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir) // an unreadable directory cannot be applied either
		for _, e := range slices.DeleteFunc(entries, isIrrelevantEntry) {
			if len(s.seen) > s.maxSeen {
				return nil
			}

			name := filepath.Join(dir, e.Name())
			info, err := os.Stat(name) // follows links, of which a ConfigMap consists
			if err != nil || !s.seen.addIfNew(name) {
				continue
			}

			if info.IsDir() {
				subdirs = append(subdirs, name)
				continue
			}
			if !info.Mode().IsRegular() || !IsResourceFileName(e.Name()) {
				continue
			}

			if trees := parseIfResources(name); trees != nil {
				s.warnings.Add(lint.SkippedFile, "", "%s lists resources, but %s", name, reason)
				s.addEntries(name, trees)
			}
		}
	}
	return subdirs
}

// isIrrelevantEntry reports whether an entry of a directory is hidden, is node_modules, or is a file whose name rules
// out resources.
func isIrrelevantEntry(e os.DirEntry) bool {
	name := e.Name()
	return name[0] == '.' || name == "node_modules" || (e.Type().IsRegular() && !IsResourceFileName(name))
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

// parseIfResources returns the YAML documents of a resource file. It returns nil for any other file, and for one that
// is too large or cannot be parsed.
func parseIfResources(name string) []*yaml.Node {
	data, err := readText(name, maxUnreadSize)
	if err != nil || !kindKeyPattern.Match(data) {
		return nil
	}
	trees, err := parse(data)
	if err != nil || !hasOnlyLists(trees) {
		return nil
	}
	return trees
}

// foreignFileName matches the names of other programs' files that have the key services or routes.
var foreignFileName = regexp.MustCompile(`^((docker-)?compose([.-].+)?\.ya?ml|(vercel|wrangler)\.json)$`)

// hasOnlyLists reports whether a file has lists of resources, and nothing else but their project, edition and anchors.
func hasOnlyLists(trees []*yaml.Node) (hasList bool) {
	for _, tree := range trees {
		for pair := range slices.Chunk(tree.Content, 2) {
			key := pair[0].Value
			if key == projectKey || key == editionKey || isExtensionKey(key) {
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
