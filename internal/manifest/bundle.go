package manifest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// payloadFile is a module whose code comes from a separate file.
type payloadFile struct {
	module *resource.Module
	path   string
	code   []byte

	field, file string // the field, the resource file and the line that name it
	line        int
}

// bundleModules adds to each module the files and packages that it imports. It runs once all files are read, because
// the routes determine whether "./name" is a file or another module.
func (l *loader) bundleModules() {
	if len(l.payloadFiles) == 0 {
		return
	}

	importable := l.resources.importableModules()
	for _, src := range l.payloadFiles {
		m := src.module
		file := npm.File{
			Path:          src.path,
			Code:          m.Payload,
			MaxBundleSize: resource.MaxModuleSize,
			Watch:         l.reader.OnDependency,
			Cache:         l.reader.Bundles,
		}

		// If nothing in these files uses the module, its routes are elsewhere, and "./name" may be any stored module.
		if routeModuleLists, used := importable[m.Key()]; used || m.Imports != nil {
			file.IsDGateModule = func(path string) bool { return namesOtherModule(path, m, routeModuleLists) }
		}

		code, bundled, err := file.Bundle()
		if err != nil {
			err = fmt.Errorf("module: %s: %w", src.field, err)
			l.errs = append(l.errs, &Error{File: src.file, Line: src.line, Err: err})
			continue
		}
		if bundled {
			m.Payload = code
			m.Type = resource.JavaScript
		}
	}
}

// namesOtherModule reports whether an import path in m names a module, and so is no file to bundle. That module must be
// among the imports of m, or in one of routeModuleLists.
func namesOtherModule(path string, m *resource.Module, routeModuleLists [][]string) bool {
	name, isSibling := strings.CutPrefix(trimScriptExtension(path), "./")
	if !isSibling {
		return false
	}

	candidates := append(slices.Concat(routeModuleLists...), m.Imports...)
	return slices.ContainsFunc(candidates, func(listed string) bool {
		return listed != m.Name && trimScriptExtension(listed) == name
	})
}

// importableModules returns, for each module that the resources use or import, the lists of modules that it can import
// besides its own imports. Each list is the field modules of a route that uses it, or nil for any other use.
func (rs Resources) importableModules() map[resource.Key][][]string {
	lists := map[resource.Key][][]string{}
	for _, r := range rs {
		var list []string
		if route, ok := r.Object.(*resource.Route); ok {
			list = route.Modules
		}
		for _, ref := range r.References() {
			if ref.Target.Kind == "module" {
				lists[ref.Target] = append(lists[ref.Target], list)
			}
		}
	}
	return lists
}

var scriptExtension = regexp.MustCompile(`(?i)\.([cm]?[jt]s|[jt]sx)$`)

// trimScriptExtension removes the extension of a script, which imports of modules ignore.
func trimScriptExtension(name string) string { return scriptExtension.ReplaceAllString(name, "") }

// findBundledSource returns the path on disk of one of the source files that were bundled into a module, so that an
// error in that source can be shown at its own file. sourceName is what the message calls the source. The result is ""
// unless r is a module with a payloadFile, the message is about that source of r, and the file exists.
func (r Resource) findBundledSource(sourceName, message string) string {
	module, isModule := r.Object.(*resource.Module)
	if !isModule || r.File == "" {
		return ""
	}

	// An error in the source begins like "module shop/auth: payload: lib/jwt.ts".
	errorPrefix := resource.PrefixWithKey(r.Key(), resource.CodeProblem("payload", sourceName))
	if !strings.Contains(message, errorPrefix) {
		return ""
	}

	// The source map at the end of a bundle lists the names of its sources.
	_, sourceMap := sourcemap.SplitInline(module.Payload)
	if sourceMap == nil || !slices.Contains(sourceMap.Sources, sourceName) {
		return ""
	}

	// Those names are relative to the directory of the payloadFile, but have lost any leading "../".
	return findUpwards(filepath.Dir(r.File), filepath.FromSlash(sourceName))
}

// findUpwards returns the path of name in dir or in the nearest of its parents that has it, or "".
func findUpwards(dir, name string) string {
	for {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err == nil {
			return path
		}

		absoluteDir, err := filepath.Abs(dir)
		if err != nil || absoluteDir == filepath.Dir(absoluteDir) { // the root is its own parent
			return ""
		}
		dir = filepath.Join(dir, "..")
	}
}
