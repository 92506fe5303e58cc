package manifest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Bounds of the search in [Unread], which only serves a note.
const (
	maxVisited    = 2000
	maxUnreadSize = 1 << 20
)

// Unread returns a note about the first resource file that the patterns leave out because it is in a subdirectory,
// or "" if there is none.
func Unread(patterns []string) (note string) {
	read, _, _ := expand(patterns) // Read reports the error
	visited := 0
	for _, dir := range patterns {
		_ = fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
			name := filepath.Join(dir, path)
			switch visited++; {
			case visited > maxVisited || note != "":
				return fs.SkipAll
			case err != nil || path == ".":
			case e.IsDir() && (e.Name()[0] == '.' || e.Name() == "node_modules"):
				return fs.SkipDir
			case strings.Contains(path, "/") && e.Type().IsRegular() && Eligible(e.Name()) &&
				!slices.ContainsFunc(read, func(f file) bool { return filepath.Clean(f.name) == name }):
				if data, err := readText(name, maxUnreadSize); err == nil && namesKind.Match(data) {
					if trees, err := parse(data); err == nil && onlyLists(trees) {
						note = "skipped: " + name + " lists resources, but subdirectories are not read"
					}
				}
			}
			return nil
		})
	}
	return note
}

// lookalike matches the names of other programs' files that have the key services or routes.
var lookalike = regexp.MustCompile(`^((docker-)?compose([.-].+)?\.ya?ml|(vercel|wrangler)\.json)$`)

// onlyLists reports whether a file has lists of resources, and nothing else but their project.
func onlyLists(trees []*yaml.Node) (found bool) {
	for _, tree := range trees {
		for pair := range slices.Chunk(tree.Content, 2) {
			if pair[0].Value == projectKey {
				continue
			}
			if tree.Kind != yaml.MappingNode || !slices.Contains(plurals(), pair[0].Value) ||
				target(pair[1]).Kind == yaml.MappingNode {
				return false
			}
			found = true
		}
	}
	return found
}
