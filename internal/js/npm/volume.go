package npm

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// bundleDirectory returns the directory to which the names in a file's bundle are relative, and whether imported files
// are named by their links instead of their targets.
//
// In a Kubernetes volume, each file is a link through ..data into a directory whose name differs for every pod. That
// name must not enter the bundle, or the same files would count as edited. Other links are resolved, as in Node.js.
func bundleDirectory(file string) (dir string, keepLinks bool) {
	dir, err := filepath.EvalSymlinks(filepath.Dir(file))
	if err != nil {
		return filepath.Dir(file), false
	}

	content, err := filepath.EvalSymlinks(filepath.Join(dir, "..data"))
	switch {
	case err != nil || !isLink(file): // not a Kubernetes volume
		return dir, false
	case hasLinkedPackages(dir): // pnpm's packages find their dependencies only from the link targets
		return content, false
	}
	return dir, true
}

// hasLinkedPackages reports whether a node_modules in dir or above it has a package that is a symbolic link.
func hasLinkedPackages(dir string) bool {
	for dir := range ancestors(dir) {
		// Glob fails only if dir is an invalid pattern.
		plain, _ := filepath.Glob(filepath.Join(dir, packagesDir, "*"))
		scoped, _ := filepath.Glob(filepath.Join(dir, packagesDir, "@*", "*"))
		if slices.ContainsFunc(slices.Concat(plain, scoped), isLink) {
			return true
		}
	}
	return false
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}
