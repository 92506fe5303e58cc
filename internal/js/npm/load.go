package npm

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/dgate-io/caddy-dgate/internal/js/jsx"
	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// load is esbuild's OnLoad callback for files. It reads text files outside node_modules itself, to convert them to
// UTF-8 with text.DecodeToUTF8, and lets esbuild read the rest.
func (b *bundler) load(args api.OnLoadArgs) (api.OnLoadResult, error) {
	if args.Path == b.Path { // the module's own file
		code := string(b.Code) + b.appendedCode
		result, changed := b.applyTSConfig(args.Path, code+jsx.RuntimePragma(code), loaderFor(args.Path))
		b.changedByTSConfig = changed
		result.ResolveDir = b.resolveDir
		return result, nil
	}

	b.recordAndWatch(args.Path)
	if name := strings.ToLower(args.Path); strings.HasSuffix(name, ".css") {
		switch {
		case b.inProject(args.Path):
			return api.OnLoadResult{}, fmt.Errorf(
				"%s: CSS cannot be imported; to import its text, name the file %[1]s.txt", filepath.Base(args.Path),
			)
		case !strings.HasSuffix(name, ".module.css"): // CSS modules are kept, because they export class names
			// A package's style sheet is dropped.
			return api.OnLoadResult{Contents: new(string), Loader: api.LoaderEmpty}, nil
		}
	}

	if name := installedPackageOf(args.Path); name != "" {
		return loadFromPackage(name, args.Path)
	}
	if !textFile.MatchString(args.Path) {
		return api.OnLoadResult{}, nil // an empty result lets esbuild read the file
	}
	return b.loadTextFile(args.Path)
}

// loadTextFile reads a file that is in no package, converts it to UTF-8, and applies the module's tsconfig.json if
// esbuild would find none.
func (b *bundler) loadTextFile(path string) (api.OnLoadResult, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return api.OnLoadResult{}, err
	}
	if data, err = text.DecodeToUTF8(data); err != nil {
		return api.OnLoadResult{}, fmt.Errorf("%s: %w", filepath.Base(path), err)
	}

	code := string(data)
	if hasJSX(path) {
		code += jsx.RuntimePragma(code)
	}
	if configurableFile.MatchString(path) && findUpwards(filepath.Dir(path), "tsconfig.json") == "" {
		if result, changed := b.applyTSConfig(path, code, loaderFor(path)); changed {
			return result, nil
		}
	}
	return api.OnLoadResult{Contents: &code, Loader: api.LoaderDefault}, nil
}

// applyTSConfig compiles code with the module's tsconfig.json. If that changes the output, it returns the compiled
// JavaScript and true. Otherwise it returns code as it is, or the errors of the compilation.
//
// esbuild normally applies the nearest tsconfig.json itself, but misses two cases. The first is an imported file with
// no tsconfig.json in any parent directory. The second is the module's own file: the plugin bypasses esbuild's resolver
// for it, so that "type" in package.json cannot change its format. esbuild's Tsconfig option would cover both cases,
// but it would also override the paths and JSX settings of every other package in a workspace.
func (b *bundler) applyTSConfig(path, code string, loader api.Loader) (result api.OnLoadResult, changed bool) {
	result = api.OnLoadResult{Contents: &code, Loader: loader}
	if b.tsconfig == "" {
		return result, false
	}

	compiled, errs := b.transform(path, result, b.tsconfig)
	if len(errs) > 0 {
		return api.OnLoadResult{Errors: errs}, false
	}

	compiledPlain, _ := b.transform(path, result, "") // a failure yields nil, which counts as different output
	withConfig, sourceMap := sourcemap.SplitInline(compiled)
	withoutConfig, _ := sourcemap.SplitInline(compiledPlain)
	if strings.TrimPrefix(string(withConfig), useStrict) == strings.TrimPrefix(string(withoutConfig), useStrict) {
		return result, false
	}

	if sourceMap != nil {
		b.sourceMaps.Store(path, sourceMap)
	}
	code = string(compiled)
	return api.OnLoadResult{Contents: &code, Loader: api.LoaderJS}, true
}

// useStrict is the directive that the tsconfig.json option "strict" adds to the output. It makes no difference, because
// ES modules are always strict.
const useStrict = "\"use strict\";\n"

// transform compiles one file to JavaScript with an inline source map, and leaves its imports as they are.
func (b *bundler) transform(path string, source api.OnLoadResult, tsconfig string) ([]byte, []api.Message) {
	provideSource := func(build api.PluginBuild) {
		build.OnResolve(api.OnResolveOptions{Filter: ".*"}, func(api.OnResolveArgs) (api.OnResolveResult, error) {
			return api.OnResolveResult{Path: path}, nil
		})
		build.OnLoad(api.OnLoadOptions{Filter: ".*"}, func(api.OnLoadArgs) (api.OnLoadResult, error) {
			return source, nil
		})
	}

	result := api.Build(api.BuildOptions{
		EntryPoints:    []string{path},
		Outfile:        path + ".js",
		AbsWorkingDir:  b.dir,
		Tsconfig:       tsconfig,
		JSX:            api.JSXAutomatic,
		Charset:        api.CharsetUTF8,
		LogLevel:       api.LogLevelSilent,
		Sourcemap:      api.SourceMapInline,
		SourcesContent: api.SourcesContentExclude,
		Plugins:        []api.Plugin{{Name: "dgate", Setup: provideSource}},
	})
	if len(result.Errors) > 0 {
		return nil, result.Errors
	}
	return result.OutputFiles[0].Contents, nil
}

// position returns the line and column of an error in the original file, counted from 1.
func (b *bundler) position(l *api.Location) (line, column int) {
	ownColumn := sourcemap.Column(l.LineText, l.Column)
	if m, ok := b.sourceMaps.Load(filepath.Join(b.dir, l.File)); ok {
		_, line, column, _ = m.(*sourcemap.Map).Find(l.Line, ownColumn)
	}
	return cmp.Or(line, l.Line), cmp.Or(column, ownColumn)
}

// configurableFile matches the names of files that a tsconfig.json can affect.
var configurableFile = regexp.MustCompile(`(?i)\.([cm]?ts|[jt]sx)$`)

// textFile matches the names of files that esbuild reads as text.
var textFile = regexp.MustCompile(`(?i)\.([cm]?[jt]s|[jt]sx|json|txt|css)$`)

// loaderFor returns the esbuild loader for a file. Any JavaScript file may contain JSX.
func loaderFor(path string) api.Loader {
	switch ext := strings.ToLower(filepath.Ext(path)); {
	case ext == ".tsx":
		return api.LoaderTSX
	case strings.HasSuffix(ext, "js"), ext == ".jsx":
		return api.LoaderJSX
	}
	return api.LoaderTS
}

// hasJSX reports whether a file has a JSX extension.
func hasJSX(path string) bool {
	ext := strings.ToLower(filepath.Ext(path))
	return ext == ".tsx" || ext == ".jsx"
}

// loadMissing generates a stub for a Node.js module that the engine lacks.
func loadMissing(args api.OnLoadArgs) (api.OnLoadResult, error) {
	code := fmt.Sprintf(missingModuleStub, args.Path, globalMembers[args.Path])
	return api.OnLoadResult{Contents: &code, Loader: api.LoaderJS}, nil
}

// globalMembers lists the exports of unsupported Node.js modules that are also available as globals. The key is the
// module name, and the value is the body of an object literal.
var globalMembers = map[string]string{
	"process":    "env: process.env",
	"timers":     "setTimeout, setInterval, setImmediate, clearTimeout, clearInterval, clearImmediate",
	"perf_hooks": "performance",
}

// missingModuleStub is the stub for a module that the engine lacks. Importing the stub succeeds, but calling one of its
// functions throws. This suits packages that import a module but use it only in some cases, or only on Node.js.
const missingModuleStub = `
const absent = (what) => function () { throw new Error(what + " of Node.js is not available here"); };
const get = (target, name) => {
	if (typeof name === "symbol" || name in target || name === "then" || name === "__esModule") return target[name];
	return absent(name + " of the module %[1]s");
};
const members = new Proxy({ %[2]s }, { get }); // what an import finds, which is no copy of a proxy's members
module.exports = new Proxy(Object.assign(absent("the module %[1]s"), members), { get, getPrototypeOf: () => members });`
