package npm

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"github.com/evanw/esbuild/pkg/api"
)

// inputs records everything that a bundle depends on, besides its own file. It uses content digests, because
// modification times are often constant in container images.
type inputs struct {
	// Files maps the paths of sources and configuration files to their digests. A missing file has an empty digest.
	Files map[string]string `json:"files"`
	// Imports maps each import to the path that esbuild resolved. Relative imports inside packages are omitted.
	Imports map[importKey]string `json:"imports"`
	// Modules records the result of [File.IsDGateModule] for each import path.
	Modules map[string]bool `json:"modules"`

	mu         sync.Mutex
	checker    *inputChecker
	incomplete bool // the base of a tsconfig.json could not be found, so the bundle must not be cached
}

// importKey identifies an import by its kind, directory and path, formatted with importFormat.
type importKey string

const importFormat = "%d %q %q"

// inputChecker caches file digests and resolved imports, so that each input is checked once.
type inputChecker struct{ results sync.Map }

func (o *inputChecker) memoize(key any, compute func() string) string {
	result, ok := o.results.Load(key)
	if !ok {
		result, _ = o.results.LoadOrStore(key, compute())
	}
	return result.(string)
}

// digest returns a hash of the file's content, or "" if the file cannot be read.
func (o *inputChecker) digest(path string) string {
	return o.memoize(path, func() string {
		data, err := os.ReadFile(path)
		if err != nil {
			return ""
		}
		return fmt.Sprintf("%.16x", sha256.Sum256(data))
	})
}

// resolve returns the path to which esbuild resolves an import, or "".
func (o *inputChecker) resolve(build api.PluginBuild, key importKey) string {
	return o.memoize(key, func() string {
		var path string
		opts := api.ResolveOptions{PluginData: skipPlugin}
		// An invalid key simply does not resolve.
		_, _ = fmt.Sscanf(string(key), importFormat, &opts.Kind, &opts.ResolveDir, &path)
		return build.Resolve(path, opts).Path
	})
}

// recordInputs returns a new inputs, and modifies f so that bundling f records its dependencies there.
func recordInputs(f *File, checker *inputChecker) *inputs {
	in := &inputs{
		Files:   map[string]string{},
		Imports: map[importKey]string{},
		Modules: map[string]bool{},
		checker: checker,
	}
	isModule := f.IsDGateModule
	f.inputs = in
	f.IsDGateModule = func(path string) bool {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.Modules[path] = isModule(path)
		return in.Modules[path]
	}

	in.addSource(f.Path)
	return in
}

// addFile records the digest of a file before esbuild reads it, and reports whether path was not yet in in.Files. Like
// addSource and addImport, it does nothing on a nil receiver.
func (in *inputs) addFile(path string) bool {
	if in == nil {
		return false
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	_, known := in.Files[path]
	in.Files[path] = in.checker.digest(path)
	return !known
}

// addSource records a file with the configuration files that may affect it.
func (in *inputs) addSource(path string) {
	if !in.addFile(path) {
		return
	}

	for dir := range ancestors(filepath.Dir(path)) {
		in.addFile(filepath.Join(dir, "package.json"))
		if installedPackageOf(dir) == "" {
			in.addConfig(filepath.Join(dir, "tsconfig.json"))
			in.addConfig(filepath.Join(dir, "jsconfig.json"))
		}
	}
}

// These patterns find the files that a tsconfig.json extends. encoding/json cannot parse the file, because it may
// contain comments.
var (
	extendsProperty = regexp.MustCompile(`"extends"\s*:\s*("[^"]*"|\[[^\]]*\])`)
	quotedString    = regexp.MustCompile(`"([^"]*)"`)
)

// addConfig records the tsconfig.json at path and the files that it extends, its bases. It reports whether path exists.
// If a base cannot be found, it sets in.incomplete.
func (in *inputs) addConfig(path string) bool {
	isNew := in.addFile(path)
	exists := in.checker.digest(path) != ""
	if !isNew || !exists {
		return exists
	}

	data, _ := os.ReadFile(path) // if the file was just deleted, its recorded digest invalidates the bundle
	path, _ = filepath.EvalSymlinks(path)
	extendsMatches := extendsProperty.FindAllStringSubmatch(string(data), -1)
	// An "extends" that the pattern does not match may hide a base.
	foundAllBases := len(extendsMatches) == strings.Count(string(data), `"extends"`)
	for _, list := range extendsMatches {
		for _, base := range quotedString.FindAllStringSubmatch(list[1], -1) {
			foundAllBases = in.addBase(filepath.Dir(path), base[1]) && foundAllBases
		}
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	in.incomplete = in.incomplete || !foundAllBases
	return true
}

// addBase records base, which a tsconfig.json in dir extends, and reports whether it exists. base is a relative path or
// a file of a package.
func (in *inputs) addBase(dir, base string) (found bool) {
	add := func(path string) bool {
		return in.addConfig(path) || in.addConfig(path+".json") || in.addConfig(filepath.Join(path, "tsconfig.json"))
	}

	if isRelative(base) {
		return add(filepath.Join(dir, base))
	}
	for dir := range ancestors(dir) {
		in.addFile(filepath.Join(dir, packagesDir, packageName(base), "package.json"))
		// Once the base is found, add is not called for the remaining directories.
		found = found || add(filepath.Join(dir, packagesDir, base))
	}
	return found
}

// addImport records the path to which an import resolves.
func (in *inputs) addImport(build api.PluginBuild, args api.OnResolveArgs) {
	if in == nil {
		return
	}

	importedByFile := args.Namespace == "file" && args.Kind != api.ResolveEntryPoint
	withinPackage := isRelative(args.Path) && installedPackageOf(args.Importer) != ""
	if !importedByFile || isBuiltIn(args.Path) || withinPackage {
		return
	}

	key := importKey(fmt.Sprintf(importFormat, args.Kind, args.ResolveDir, args.Path))
	path := in.checker.resolve(build, key)
	in.mu.Lock()
	defer in.mu.Unlock()
	in.Imports[key] = path
}

// unchanged reports whether all recorded files, imports and module lookups still give the same results, so that the
// cached bundle of f is valid.
func (in *inputs) unchanged(f File, checker *inputChecker) bool {
	for path, wasModule := range in.Modules {
		if f.IsDGateModule(path) != wasModule {
			return false
		}
	}
	for path, digest := range in.Files {
		if checker.digest(path) != digest {
			return false
		}
	}

	// Run esbuild only if the cached results do not confirm all imports.
	confirmed := 0
	for key, path := range in.Imports {
		if known, _ := checker.results.Load(key); known == path {
			confirmed++
		}
	}
	return confirmed == len(in.Imports) || in.importsResolveAsRecorded(f, checker)
}

// importsResolveAsRecorded reports whether esbuild still resolves each import of f's bundle to the recorded path.
// esbuild exposes its resolver only during a build, so this runs one without entry points.
func (in *inputs) importsResolveAsRecorded(f File, checker *inputChecker) bool {
	confirmed := 0
	opts := buildOptions()
	_, opts.PreserveSymlinks = bundleDirectory(f.Path) // as when f is bundled
	opts.Sourcemap = api.SourceMapNone
	opts.Plugins = []api.Plugin{{Name: "dgate", Setup: func(build api.PluginBuild) {
		build.OnStart(func() (api.OnStartResult, error) {
			for key, path := range in.Imports {
				if checker.resolve(build, key) == path {
					confirmed++
				}
			}
			return api.OnStartResult{}, nil
		})
	}}}
	api.Build(opts)
	return confirmed == len(in.Imports)
}
