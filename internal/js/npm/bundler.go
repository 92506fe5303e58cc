package npm

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/evanw/esbuild/pkg/api"
)

// The esbuild namespaces of virtual modules.
const (
	nsRequiredBuiltIn   = "required" // built-in modules loaded with require()
	nsMissingNodeModule = "missing"  // modules of Node.js that the engine lacks
)

// bundler runs esbuild for a file.
type bundler struct {
	File
	resolveDir   string // the file's directory as given by the caller; the file's imports are resolved from here
	dir          string // the same directory with symbolic links resolved, as in the paths that esbuild reports
	packageJSON  string // the nearest package.json above dir, or ""
	tsconfig     string // the nearest tsconfig.json above the file, or ""
	appendedCode string // code to append to the file

	preserveSymlinks  bool // see [bundleDirectory]
	changedByTSConfig bool // the tsconfig.json changes how the file itself is compiled
	failedToParse     bool // the last build failed because the file itself does not parse

	// Esbuild resolves and loads files concurrently.
	resolvedAnImport atomic.Bool // an import was resolved, so the file parses
	required         sync.Map    // import paths of the stored modules that are loaded with require()
	watched          sync.Map    // the directories whose configuration files were passed to Watch
	sourceMaps       sync.Map    // maps the path of each file compiled with tsconfig to its *sourcemap.Map
}

func newBundler(f File) *bundler {
	b := &bundler{File: f, resolveDir: filepath.Dir(f.Path)}
	b.dir, b.preserveSymlinks = bundleDirectory(f.Path)
	if b.preserveSymlinks {
		b.resolveDir = b.dir
	}

	b.Path = filepath.Join(b.dir, filepath.Base(f.Path))
	b.packageJSON = findUpwards(b.dir, "package.json")
	b.tsconfig = findUpwards(b.resolveDir, "tsconfig.json")
	return b
}

// build appends extra to the file's source, and bundles the result. If that fails, it sets b.failedToParse.
func (b *bundler) build(extra string) (*output, error) {
	b.appendedCode = extra
	b.recordAndWatch(b.Path)

	opts := buildOptions()
	opts.AbsWorkingDir = b.dir
	opts.PreserveSymlinks = b.preserveSymlinks
	opts.Outfile = "module.js"
	opts.EntryPoints = []string{b.Path}
	opts.Plugins = []api.Plugin{{Name: "dgate", Setup: b.setup}}

	result := api.Build(opts)
	if len(result.Errors) > 0 {
		first := result.Errors[0]
		b.failedToParse = first.Location != nil && first.Location.File == filepath.Base(b.Path) &&
			!b.resolvedAnImport.Load()
		return nil, b.convertErrors(result.Errors)
	}

	code, err := b.codeWithSourceMap(result.OutputFiles, opts.Outfile)
	if err != nil {
		return nil, err
	}
	out := &output{code: code}
	return out, json.Unmarshal([]byte(result.Metafile), &out.meta)
}

// codeWithSourceMap returns the code of the output file with the given name, followed by its source map as a comment.
// It ignores other files, such as the style sheets that CSS modules of packages produce.
func (b *bundler) codeWithSourceMap(files []api.OutputFile, name string) ([]byte, error) {
	var code []byte
	var comment string
	for _, file := range files {
		switch filepath.Base(file.Path) {
		case name:
			code = b.restoreRequire(file.Contents)
		case name + ".map":
			m, err := reduceSourceMap(file.Contents)
			if err != nil {
				return nil, err
			}
			comment = m.Comment()
		}
	}
	return append(code, comment...), nil
}

// restoreRequire changes __require() back to require() for imports of other DGate modules. esbuild's __require would
// throw at run time, whereas package compiler can resolve require. Two spaces replace the underscores, so that the
// columns in the source map stay valid.
func (b *bundler) restoreRequire(code []byte) []byte {
	for path := range b.required.Range {
		call := fmt.Sprintf("require(%q)", path)
		code = bytes.ReplaceAll(code, []byte("__"+call), []byte("  "+call))
	}
	return code
}

// setup registers the callbacks of the esbuild plugin.
func (b *bundler) setup(build api.PluginBuild) {
	build.OnResolve(api.OnResolveOptions{Filter: ".*"}, func(args api.OnResolveArgs) (api.OnResolveResult, error) {
		if args.PluginData == skipPlugin { // this plugin's own call of Resolve
			return api.OnResolveResult{}, nil
		}
		b.inputs.addImport(build, args)
		return b.resolve(build, args), nil
	})

	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: "file"}, b.load)
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: nsRequiredBuiltIn}, loadRequiredBuiltIn)
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: nsMissingNodeModule}, loadMissing)
}

// loadRequiredBuiltIn turns a built-in module that is loaded with require() into a CommonJS module that exports its
// default export.
func loadRequiredBuiltIn(args api.OnLoadArgs) (api.OnLoadResult, error) {
	code := fmt.Sprintf("import whole from %q; module.exports = whole;", args.Path)
	return api.OnLoadResult{Contents: &code, Loader: api.LoaderJS}, nil
}

// recordAndWatch records a file as an input of the bundle, and passes it to Watch, along with the configuration files
// that affect it. For a file of an installed package, it watches only the package.json.
func (b *bundler) recordAndWatch(file string) {
	b.inputs.addSource(file)
	if b.Watch == nil {
		return
	}

	if name := installedPackageOf(file); name != "" {
		packages := file[:strings.LastIndex(filepath.ToSlash(file), packagesDir)+len(packagesDir)]
		b.Watch(filepath.Join(packages, name, "package.json"))
		return
	}

	b.Watch(file)
	for dir := range ancestors(filepath.Dir(file)) {
		if _, done := b.watched.LoadOrStore(dir, true); done { // its ancestors are watched too
			return
		}
		// Glob fails only if dir is an invalid pattern.
		baseConfigs, _ := filepath.Glob(filepath.Join(dir, "tsconfig.*.json"))
		for _, path := range append(baseConfigs, filepath.Join(dir, "tsconfig.json"), filepath.Join(dir, "package.json")) {
			b.Watch(path)
		}
	}
}

// convertErrors converts esbuild's messages to errors, with hints.
func (b *bundler) convertErrors(messages []api.Message) error {
	var errs []error
	const maxErrors = 5
	for _, m := range messages[:min(len(messages), maxErrors)] {
		text := m.Text
		if l := m.Location; l != nil {
			if quoted, ok := strings.CutPrefix(text, "Could not resolve "); ok {
				text = b.explainUnresolved(quoted, m)
			}
			line, column := b.position(l)
			// A path inside a package is shown from node_modules on.
			file := l.File[max(0, strings.LastIndex(l.File, packagesDir)):]
			text = fmt.Sprintf("%s:%d:%d: %s", file, line, column, text)
		}
		errs = append(errs, errors.New(text))
	}
	return errors.Join(errs...)
}

// explainUnresolved explains why esbuild could not resolve an import. quoted is the import's path, in quotes.
func (b *bundler) explainUnresolved(quoted string, m api.Message) string {
	path, _ := strconv.Unquote(quoted) // yields "" if the import is a glob pattern
	subject := quoted
	if importer := installedPackageOf(m.Location.File); importer != "" {
		subject = fmt.Sprintf("%s, which the package %s imports,", quoted, importer)
	}

	switch {
	case len(m.Notes) > 0 && m.Notes[0].Location != nil: // the cause is in a package.json
		return fmt.Sprintf("%s cannot be resolved: %s", subject, strings.TrimSuffix(m.Notes[0].Text, ":"))
	case path == "" || isRelative(path) ||
		b.findInstalledPackage(filepath.Dir(filepath.Join(b.dir, m.Location.File)), packageName(path)):
		return subject + " matches no file" // the file is missing, and not its package
	}
	return subject + " is not installed"
}

// metafile is the subset of esbuild's metafile that this package uses.
type metafile struct {
	Inputs map[string]struct {
		Format string `json:"format"`
	} `json:"inputs"`
	Outputs map[string]struct {
		Exports []string `json:"exports"`
		Inputs  map[string]struct {
			Bytes int `json:"bytesInOutput"`
		} `json:"inputs"`
	} `json:"outputs"`
}

// format returns the module format of a file: "esm", "cjs" or "".
func (m *metafile) format(file string) string { return m.Inputs[filepath.Base(file)].Format }

// exports returns the names that the bundle exports.
func (m *metafile) exports() (names []string) {
	for _, out := range m.Outputs {
		names = append(names, out.Exports...)
	}
	return names
}

// inputs returns the number of bytes that each file contributes to the bundle.
func (m *metafile) inputs() map[string]int {
	sizes := map[string]int{}
	for _, out := range m.Outputs {
		for name, in := range out.Inputs {
			sizes[name] += in.Bytes
		}
	}
	return sizes
}
