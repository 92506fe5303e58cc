package compiler

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/evanw/esbuild/pkg/api"
)

// esbuild namespaces. resolve assigns one to each import, and the namespace selects the function that loads the module.
const (
	nsUser    = "module"  // user modules
	nsHost    = "host"    // host modules loaded with import
	nsHostCJS = "require" // host modules loaded with require
	nsStub    = "stub"    // stubs for unresolved imports
	nsAbsent  = "absent"  // optional modules that do not exist
)

// runtimeParam is the name of the first parameter of the bundle's outermost function. The runtime passes an object in
// this parameter. The bundle gets host modules from that object and stores its hooks in it.
const runtimeParam = "__dgate__"

// bundler turns sources into one script.
type bundler struct {
	Options
	byName         map[string]Source
	entry          Source
	misspellings   []Misspelling
	async          bool // a module uses top-level await
	keepAllExports bool // keep all exports of the entry module
	allowAbsent    bool // resolve missing import() and require() targets to modules that throw; see notFound
	parseAsTSX     bool // parse TypeScript with JSX, which rules out <T>x casts

	// esbuild resolves and loads modules concurrently, so stubbed is atomic and mu guards the maps below.
	stubbed         atomic.Bool
	mu              sync.Mutex
	importedModules map[string]bool
	loadedSources   map[string]*loadedSource
	// unresolvedImports holds the error message for each import() or require() call that could not be resolved.
	unresolvedImports map[importSite]string
}

type bundleOutput struct {
	code          []byte
	srcMap        []byte
	moduleByFile  map[string]string // maps the file names in source positions to module names
	originalFiles originalFiles
}

func newBundler(sources []Source, o Options) *bundler {
	b := &bundler{
		Options:         o,
		byName:          make(map[string]Source, len(sources)),
		entry:           sources[0],
		importedModules: map[string]bool{},
	}
	b.unresolvedImports = map[importSite]string{}
	b.loadedSources = map[string]*loadedSource{}

	for _, s := range sources {
		b.byName[s.Name] = s
	}
	return b
}

// bundle runs esbuild, and returns the bundled code with its source map. It transpiles only the features that goja, the
// JavaScript engine, lacks. Targeting an older ECMAScript version would also transpile classes and spread syntax, which
// then run four times slower.
func (b *bundler) bundle() (*bundleOutput, error) {
	result := api.Build(b.options())

	// Features that change the output are enabled only if a first build shows that they are needed.
	needsAsync := slices.ContainsFunc(result.Errors, func(m api.Message) bool {
		return strings.HasPrefix(m.Text, topLevelAwait)
	})
	if !b.async && needsAsync {
		b.async = true
		return b.bundle()
	}

	if len(result.Errors) > 0 {
		return nil, b.convertErrors(result.Errors)
	}
	// Some import() or require() targets are missing. Build again with modules that throw when they are loaded.
	if !b.allowAbsent && len(b.unresolvedImports) > 0 {
		b.allowAbsent = true
		return b.bundle()
	}
	return b.outputOf(result.OutputFiles)
}

// outputOf collects the code and the source map from the files of a successful build.
func (b *bundler) outputOf(files []api.OutputFile) (*bundleOutput, error) {
	out := &bundleOutput{
		moduleByFile:  map[string]string{},
		originalFiles: originalFilesOf(b.loadedSources[b.entry.Name]),
	}
	for _, f := range files {
		if strings.HasSuffix(f.Path, ".map") {
			out.srcMap = f.Contents
		} else {
			out.code = f.Contents
		}
	}

	for name, s := range b.loadedSources {
		for _, file := range s.files() {
			out.moduleByFile[file] = name
		}
	}

	var err error
	out.srcMap, err = fixSourceMap(out.srcMap, b.displayName)
	return out, err
}

// topLevelAwait is the prefix of esbuild's error for an unsupported top-level await.
const topLevelAwait = "Top-level await"

// options returns esbuild's options for the current attempt.
func (b *bundler) options() api.BuildOptions {
	format := api.FormatIIFE
	banner := "(function(" + runtimeParam + "){"
	footer := "})"

	// esbuild allows top-level await only in the ES module format. Wrap that output in an async function, so that it
	// has the same shape as the IIFE format.
	if b.async {
		format = api.FormatESModule
		banner = banner + "return (async () => {"
		footer = "})()" + footer
	}

	return api.BuildOptions{
		Stdin:    &api.StdinOptions{Contents: b.entryCode(), Sourcefile: "entry", Loader: api.LoaderJS},
		Plugins:  []api.Plugin{{Name: "modules", Setup: b.setup}},
		Bundle:   true,
		Format:   format,
		JSX:      api.JSXAutomatic,
		Platform: api.PlatformNeutral,
		Target:   api.ES2023,
		Supported: map[string]bool{
			"async-generator": false,
			"top-level-await": b.async,
			"dynamic-import":  false,
			"import-meta":     false,
			"decorators":      false,
			"using":           false,

			"exponent-operator":   false, // turns ** into calls of __pow, to which guardBigInts adds a size check
			"optional-chain":      false, // goja corrupts its stack when f?.(...args) skips the call
			"regexp-set-notation": true,
		},
		KeepNames:      true,
		TsconfigRaw:    `{"compilerOptions":{"verbatimModuleSyntax":false}}`,
		Banner:         map[string]string{"js": banner},
		Footer:         map[string]string{"js": footer},
		Sourcemap:      api.SourceMapExternal,
		SourcesContent: api.SourcesContentExclude,
		LegalComments:  api.LegalCommentsNone,
		LogLevel:       api.LogLevelSilent,
		Charset:        api.CharsetUTF8,
		Outfile:        "bundle.js",
		Write:          false,
	}
}

// entryCode returns the generated entry point for esbuild. This code imports the entry module and passes its hooks to
// the runtime. It references only the exports that are needed, so that tree shaking can remove the others.
func (b *bundler) entryCode() string {
	var s strings.Builder
	fmt.Fprintf(&s, "import * as entry from %q;\n%s.exported = {", "entry", runtimeParam)
	for _, name := range slices.Concat(b.Hooks, b.DataExports) {
		fmt.Fprintf(&s, "%s: entry.%[1]s, ", name)
	}
	for _, m := range b.misspellings {
		fmt.Fprintf(&s, "%s: entry.%[1]s, ", m.Word)
	}

	if b.keepAllExports {
		s.WriteString("entry, ")
	}
	s.WriteString("default: entry.default};\n")
	return s.String()
}

// declaredHooksCode returns code that passes the entry module's unexported hooks to the runtime. The code is appended
// to the entry module. It contains no import or export, which would make esbuild treat a CommonJS module as an ES
// module. A hook name that does not occur in the entry module is omitted: esbuild would take it for a global, and
// rename other modules' variables of that name.
func (b *bundler) declaredHooksCode(entry *loadedSource) string {
	text := string(entry.codeWithoutMap)
	var s strings.Builder

	for _, name := range b.Hooks {
		if strings.Contains(text, name) {
			fmt.Fprintf(&s, "%s: typeof %[1]s === \"undefined\" ? undefined : %[1]s, ", name)
		}
	}

	if s.Len() == 0 {
		return ""
	}
	// If the module assigns to exports itself, pass that object too. A source map with several sources shows that the
	// module is already a bundle, in which the assignment may belong to any of its parts.
	extra := ""
	isSingleSource := entry.inlineSourceMap == nil || len(entry.inlineSourceMap.Sources) == 1
	if isSingleSource && assignsExports(entry.codeWithoutMap) {
		extra = "exports: typeof exports === \"undefined\" ? undefined : exports, "
	}
	return fmt.Sprintf("\n;%s.declared = {%s%s};", runtimeParam, s.String(), extra)
}

// setup registers the esbuild plugin's callbacks, which resolve and load all modules.
func (b *bundler) setup(build api.PluginBuild) {
	build.OnResolve(api.OnResolveOptions{Filter: ".*"}, b.resolve)
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: nsUser}, b.loadUser)
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: nsHost}, b.loadHost)
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: nsHostCJS}, b.loadHostCJS)
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: nsStub}, loadStub)
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: nsAbsent}, loadAbsent)
}

// resolve is esbuild's callback for each import. It maps the import to a host module (one that the runtime provides), a
// user module or a stub, or reports that it is missing. A user module shadows a host module of the same name, unless
// that name is reserved.
func (b *bundler) resolve(args api.OnResolveArgs) (api.OnResolveResult, error) {
	if args.Namespace == "file" || args.Namespace == "" { // the import in the generated entryCode
		return api.OnResolveResult{Path: b.entry.Name, Namespace: nsUser}, nil
	}

	spec := strings.TrimPrefix(args.Path, "node:")
	if m, ok := b.HostModules[spec]; ok && (isReserved(spec) || !b.hasSource(spec)) {
		if m.UnavailableReason != "" {
			return api.OnResolveResult{
				Errors: []api.Message{{Text: fmt.Sprintf("module %q: %s", spec, m.UnavailableReason)}},
			}, nil
		}
		if args.Kind == api.ResolveJSImportStatement {
			return api.OnResolveResult{Path: spec, Namespace: nsHost, SideEffects: api.SideEffectsFalse}, nil
		}
		return api.OnResolveResult{Path: spec, Namespace: nsHostCJS, SideEffects: api.SideEffectsFalse}, nil
	}

	if name, ok := b.findUserModule(args.Path, args.Importer); ok {
		return api.OnResolveResult{Path: name, Namespace: nsUser}, nil
	}

	if b.StubMissingImports && !isReserved(spec) {
		b.stubbed.Store(true)
		return api.OnResolveResult{Path: spec, Namespace: nsStub}, nil
	}
	if runtime, ok := strings.CutSuffix(spec, jsxRuntime); ok {
		return api.OnResolveResult{Errors: []api.Message{{Text: fmt.Sprintf(noJSXRuntimeFormat, runtime)}}}, nil
	}
	return b.notFound(args), nil
}

const (
	// jsxRuntime is the suffix that esbuild appends to the JSX import source.
	jsxRuntime         = "/jsx-runtime"
	noJSXRuntimeFormat = `module %q not found; it is the JSX runtime. Choose another with /** @jsxImportSource preact */, or a factory with /** @jsx h */`
)

// isReserved reports whether name is reserved for DGate's built-in modules, so that a user module cannot shadow it.
func isReserved(name string) bool { return name == "dgate" || strings.HasPrefix(name, "dgate/") }

func (b *bundler) hasSource(name string) bool {
	_, ok := b.byName[name]
	return ok
}

// findUserModule returns the name of the module that an import specifier refers to. The specifier may be a module name,
// optionally with a ./ prefix or a file extension. It may also be a path relative to the importer's directory.
func (b *bundler) findUserModule(spec, importer string) (string, bool) {
	names := []string{spec}
	if rest, ok := strings.CutPrefix(spec, "./"); ok {
		names = append(names, rest)
	}
	if strings.HasPrefix(spec, ".") && strings.Contains(importer, "/") {
		names = append(names, path.Join(path.Dir(importer), spec))
	}

	// For JSX, esbuild imports "name/jsx-runtime". The user module "name" itself may serve as that.
	if runtime, ok := strings.CutSuffix(spec, jsxRuntime); ok && !b.hasSource(spec) {
		return b.findUserModule(runtime, importer)
	}

	for _, name := range names {
		if found, ok := b.findWithAnyExt(name); ok {
			return found, true
		}
	}
	return "", false
}

// findWithAnyExt returns the name of the module that is called name, or the same without or with another extension.
func (b *bundler) findWithAnyExt(name string) (string, bool) {
	if b.hasSource(name) {
		return name, true
	}
	base := strings.TrimSuffix(name, sourceExt(name))
	if b.hasSource(base) {
		return base, true
	}
	for _, ext := range [...]string{".ts", ".js", ".mts", ".mjs", ".tsx", ".jsx"} {
		if b.hasSource(base + ext) {
			return base + ext, true
		}
	}
	return "", false
}

var exportsAssigned = regexp.MustCompile(`exports\s*=[^=]`)

// assignsExports reports whether a module replaces the whole exports object.
func assignsExports(code []byte) bool { return findWord(exportsAssigned, code) != nil }
