// Package npm bundles a module's file with the files and packages that it imports, so that it can be stored and run
// without Node.js or a build step. esbuild resolves the imports.
//
// Imports of built-in modules and of other stored modules are not bundled; the compiler resolves them later. A file
// with no other imports is left as it is, unless a tsconfig.json configures its JSX.
//
// The package works only on files. It neither runs code nor accesses the store.
//
// # Source files
//
//   - npm.go has [File] and decides whether to bundle; bundler.go runs esbuild.
//   - resolve.go and load.go are esbuild's callbacks; runtimes.go patches packages; volume.go handles symbolic links.
//   - cache.go and inputs.go reuse bundles; sourcemap.go reduces their source maps.
package npm

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// File is the source file of a module.
type File struct {
	// Path is the file's location, from which its imports are resolved.
	Path string
	// Code is the file's content.
	Code []byte
	// IsDGateModule reports whether an import path, such as "./auth" or "../lib/auth.ts", refers to another DGate
	// module, which is stored separately and must not be bundled. If nil, every path in the same directory counts as a
	// module.
	IsDGateModule func(path string) bool
	// MaxBundleSize is the maximum size of the result, in bytes. Default: no limit.
	MaxBundleSize int
	// Watch, if not nil, is called with the path of each file that can affect the bundle, including files that do not
	// exist yet. It is called even if bundling fails. Calls may be concurrent and may repeat a path.
	Watch func(path string)
	// Cache is an optional cache of bundles. Watch is not called on a cache hit.
	Cache *Cache

	inputs *inputs // records dependencies for Cache; nil without a cache
}

// Bundle bundles the code with its imports into a JavaScript ES module with a source map. If there is nothing to
// bundle, ok is false.
func (f File) Bundle() (code []byte, ok bool, err error) {
	if f.IsDGateModule == nil {
		f.IsDGateModule = inSameDir
	}
	if f.Path, err = filepath.Abs(f.Path); err != nil {
		return nil, false, err
	}

	// A file with a source map is already a bundle.
	if _, m := sourcemap.SplitInline(f.Code); m != nil || (!hasJSX(f.Path) && !f.mayNeedBundling()) {
		return nil, false, nil
	}

	if f.Cache != nil {
		return f.Cache.bundle(f)
	}
	return f.bundle()
}

// bundle is [File.Bundle] without the cache. If the file declares hooks that it does not export, it builds a second
// time with an export statement appended.
func (f File) bundle() (code []byte, ok bool, err error) {
	b := newBundler(f)
	out, err := b.build("") // with no code appended
	if b.failedToParse && !hasJSX(f.Path) && !f.importsAny(f.isPackage) {
		return nil, false, nil // the compiler reports the error, or accepts the file as TypeScript with JSX
	}
	if err != nil {
		return nil, false, err
	}

	// With the file as the only input, there is nothing to bundle, unless a tsconfig.json configures its JSX.
	needsTSConfig := b.changedByTSConfig && hasJSX(f.Path)
	if len(out.meta.Inputs) == 1 && !needsTSConfig {
		return nil, false, nil
	}

	if hooks := b.hooksToExport(out); len(hooks) > 0 {
		if out, err = b.build("\nexport { " + strings.Join(hooks, ", ") + " };"); err != nil {
			return nil, false, err
		}
		// The compiler needs the original source to find the unexported hooks, so it is embedded whatever the size:
		// this File has no MaxBundleSize.
		out.code = File{Path: f.Path, Code: f.Code}.embedSourceIn(out.code)
	}

	if f.MaxBundleSize > 0 && len(out.code) > f.MaxBundleSize {
		return nil, false, fmt.Errorf("is %s including imported packages, and the limit is %s; the largest are %s",
			formatSize(len(out.code)), formatSize(f.MaxBundleSize), out.largestPackages())
	}
	return f.embedSourceIn(out.code), true, nil
}

// inSameDir reports whether path names a file in the same directory.
func inSameDir(path string) bool {
	name, ok := strings.CutPrefix(path, "./")
	return ok && !strings.Contains(name, "/")
}

// specifier is the part of importPatterns that captures the quoted import path.
const specifier = `\s*\(?\s*["']([^"'\n]+)["']`

// importPatterns holds patterns that find likely import specifiers in a source. Each pattern begins with a literal,
// which makes the search fast.
var importPatterns = []*regexp.Regexp{
	regexp.MustCompile("from" + specifier),
	regexp.MustCompile("import" + specifier),
	regexp.MustCompile("require" + specifier),
}

var wordEnd = regexp.MustCompile(`\w$`)

// mayNeedBundling reports whether the file may have an import that needs bundling. This quick check avoids parsing most
// modules.
func (f File) mayNeedBundling() bool {
	return f.importsAny(func(path string) bool { return !isBuiltIn(path) && !f.isStoredModule(path) })
}

// importsAny reports whether the file appears to import a path for which match returns true.
func (f File) importsAny(match func(path string) bool) bool {
	for _, re := range importPatterns {
		// m has the offsets of the whole match (0 and 1) and of the path (2 and 3).
		for _, m := range re.FindAllSubmatchIndex(f.Code, -1) {
			insideWord := wordEnd.Match(f.Code[max(m[0]-1, 0):m[0]]) // as in "reimport"
			if !insideWord && match(string(f.Code[m[2]:m[3]])) {
				return true
			}
		}
	}
	return false
}

// moduleName matches bare import paths that are valid module names. It excludes aliases such as "#name", "@/name" and
// "~/name".
var moduleName = regexp.MustCompile(`^[A-Za-z0-9]`)

// isStoredModule reports whether an import path refers to another stored module. An installed package of the same name
// takes precedence.
func (f File) isStoredModule(path string) bool {
	if isRelative(path) {
		return f.IsDGateModule(path)
	}
	return moduleName.MatchString(path) && f.IsDGateModule("./"+path) && !f.isPackage(path)
}

// isPackage reports whether an import path refers to an installed package.
func (f File) isPackage(path string) bool {
	return !isRelative(path) && f.findInstalledPackage(filepath.Dir(f.Path), packageName(path))
}

func isRelative(path string) bool { return strings.HasPrefix(path, ".") }

// packageName returns the package name in an import path.
func packageName(path string) string {
	parts := strings.SplitN(path, "/", 3)
	if strings.HasPrefix(path, "@") && len(parts) > 1 {
		return parts[0] + "/" + parts[1]
	}
	return parts[0]
}

// findInstalledPackage reports whether a package is in the node_modules of dir or of an ancestor. It also records and
// watches each place where it looks.
func (f File) findInstalledPackage(dir, name string) bool {
	manifest := filepath.Join("node_modules", filepath.FromSlash(name), "package.json")
	for dir := range ancestors(dir) {
		f.inputs.addFile(filepath.Join(dir, manifest))
		if f.Watch != nil {
			f.Watch(filepath.Join(dir, manifest))
		}
	}
	return findUpwards(dir, manifest) != ""
}

// ancestors yields a directory and those above it.
func ancestors(dir string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for dir := dir; yield(dir) && dir != filepath.Dir(dir); {
			dir = filepath.Dir(dir)
		}
	}
}

// findUpwards returns the path of the named file in dir or in the nearest ancestor that has it, or "" if there is none.
func findUpwards(dir, name string) string {
	for dir := range ancestors(dir) {
		file := filepath.Join(dir, name)
		if _, err := os.Stat(file); err == nil {
			return file
		}
	}
	return ""
}

// output is the result of an esbuild run.
type output struct {
	code []byte
	meta metafile
}

// hooksToExport returns the hooks that the file declares but does not export. The caller adds exports for them, because
// esbuild would otherwise remove them. The compiler uses [File.UnexportedHooks] to distinguish the added exports from
// the author's.
func (f File) hooksToExport(out *output) []string {
	if out.meta.format(f.Path) == "cjs" {
		return nil
	}

	var names []string
	for _, m := range hookDeclaration.FindAllSubmatch(f.Code, -1) {
		if name := string(m[1]); !slices.Contains(out.meta.exports(), name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// UnexportedHooks returns the hooks that the file declares but does not export. [File.Bundle] adds exports for them.
// UnexportedHooks does not access the file system.
func (f File) UnexportedHooks() []string {
	if !hookDeclaration.Match(f.Code) {
		return nil
	}

	result := api.Build(api.BuildOptions{
		Stdin:       &api.StdinOptions{Contents: string(f.Code), Loader: loaderFor(f.Path)},
		Format:      api.FormatESModule,
		Metafile:    true,
		LogLevel:    api.LogLevelSilent,
		TsconfigRaw: `{"compilerOptions":{"experimentalDecorators":true}}`,
	})

	out := new(output)
	if len(result.Errors) > 0 || json.Unmarshal([]byte(result.Metafile), &out.meta) != nil {
		return nil
	}
	return f.hooksToExport(out)
}

// hookDeclaration finds the hooks that a file declares at its top level.
var hookDeclaration = regexp.MustCompile(
	`(?m)^(?:async\s+function|function|const|let|var)\s+(fetchUpstream|fetchUpstreamUrl|requestModifier|responseModifier|errorHandler|requestHandler|scheduled)\b`,
)

// largestPackages names the three largest packages in the output, with their sizes.
func (out *output) largestPackages() string {
	sizes := map[string]int{}
	for name, n := range out.meta.inputs() {
		sizes[installedPackageOf(name)] += n
	}
	delete(sizes, "")

	names := slices.Collect(maps.Keys(sizes))
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(sizes[b]-sizes[a], strings.Compare(a, b)) })
	for i, name := range names {
		names[i] = fmt.Sprintf("%s (%s)", name, formatSize(sizes[name]))
	}
	return strings.Join(names[:min(len(names), 3)], ", ")
}

// formatSize formats n bytes as KiB, rounded up, or as MiB.
func formatSize(n int) string {
	if n < 1<<20 {
		return fmt.Sprintf("%d KiB", (n+1<<10-1)>>10)
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}

// packagesDir is the directory of installed packages.
const packagesDir = "node_modules/"

// installedPackageOf returns the name of the package that contains file, or "".
func installedPackageOf(file string) string {
	_, inPackages, found := strings.CutLast(filepath.ToSlash(file), packagesDir)
	if !found {
		return ""
	}
	return packageName(inPackages)
}

// buildOptions returns the esbuild options common to all files.
func buildOptions() api.BuildOptions {
	return api.BuildOptions{
		Bundle: true,
		Format: api.FormatESModule,
		// Use the browser builds of packages, as other worker platforms do, because the Node.js builds need Node.js
		// modules.
		Platform:       api.PlatformBrowser,
		Conditions:     []string{"workerd", "worker", "module"},
		Target:         api.ESNext, // package compiler later lowers the syntax that goja lacks
		KeepNames:      true,
		Define:         map[string]string{"process.env.NODE_ENV": `"production"`},
		JSX:            api.JSXAutomatic,
		Sourcemap:      api.SourceMapExternal,
		SourcesContent: api.SourcesContentExclude,
		LegalComments:  api.LegalCommentsEndOfFile,
		LogLevel:       api.LogLevelSilent,
		Charset:        api.CharsetUTF8,
		Metafile:       true,
		Write:          false,
	}
}
