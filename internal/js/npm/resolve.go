package npm

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

// skipPlugin is passed as PluginData to build.Resolve. It makes this package's OnResolve callback leave the import to
// esbuild's own resolver.
const skipPlugin = "as usual"

// isResolvable reports whether esbuild can resolve an import.
func isResolvable(build api.PluginBuild, args api.OnResolveArgs) bool {
	result := build.Resolve(args.Path, api.ResolveOptions{
		Importer:   args.Importer,
		Namespace:  args.Namespace,
		ResolveDir: args.ResolveDir,
		Kind:       args.Kind,
		PluginData: skipPlugin,
	})
	return len(result.Errors) == 0
}

// resolve decides whether an import stays external, is replaced by generated code, or is bundled. For an import to
// bundle, it returns an empty result, which tells esbuild to find the file.
func (b *bundler) resolve(build api.PluginBuild, args api.OnResolveArgs) api.OnResolveResult {
	if args.Kind == api.ResolveEntryPoint {
		return api.OnResolveResult{Path: b.Path, Namespace: "file"}
	}

	b.resolvedAnImport.Store(true)
	switch {
	case args.Namespace != "file": // an import in code that this package has generated
		return api.OnResolveResult{Path: args.Path, External: true}
	case isBuiltIn(args.Path):
		if args.Kind == api.ResolveJSRequireCall {
			return api.OnResolveResult{Path: args.Path, Namespace: nsRequiredBuiltIn}
		}
		return api.OnResolveResult{Path: args.Path, External: true, SideEffects: api.SideEffectsFalse}
	case installedPackageOf(args.Importer) != "":
		return resolveInPackage(build, args)
	case isRelative(args.Path):
		return b.resolveRelative(build, args)
	}
	return b.resolveBare(build, args)
}

// resolveInPackage resolves an import in a file of an installed package. A Node.js module that the engine lacks becomes
// a stub, unless the package is known not to work here, which is an error.
func resolveInPackage(build api.PluginBuild, args api.OnResolveArgs) api.OnResolveResult {
	importer := installedPackageOf(args.Importer)
	alternative, isUnsupported := alternatives[importer]
	if isUnsupported && slices.Contains(addonLoaders, args.Path) {
		return resolveErrorf("the package %s cannot run here: it is not pure JavaScript; %s", importer, alternative)
	}

	name := strings.TrimPrefix(args.Path, "node:")
	// A package or the "browser" field may replace a Node.js module.
	if !slices.Contains(nodeModules, name) || isResolvable(build, args) {
		return api.OnResolveResult{}
	}
	if isUnsupported {
		return resolveErrorf(
			"the package %s cannot run here: it needs the module %s of Node.js; %s", importer, name, alternative,
		)
	}
	return api.OnResolveResult{Path: name, Namespace: nsMissingNodeModule}
}

// resolveErrorf returns the result for an import that must fail the build.
func resolveErrorf(format string, args ...any) api.OnResolveResult {
	return api.OnResolveResult{Errors: []api.Message{{Text: fmt.Sprintf(format, args...)}}}
}

// resolveRelative resolves a relative import of a file outside node_modules. Another stored module stays external, and
// so does a missing file in the module's directory. An empty result leaves the import to esbuild.
func (b *bundler) resolveRelative(build api.PluginBuild, args api.OnResolveArgs) api.OnResolveResult {
	dir := args.ResolveDir
	if args.Importer == b.Path {
		dir = b.dir
	}

	// Find the import's path as seen from the module's own directory, such as "./auth" or "../lib/util".
	target := filepath.Join(dir, args.Path)
	importPath, err := filepath.Rel(b.dir, target)
	if err != nil {
		return api.OnResolveResult{}
	}
	importPath = filepath.ToSlash(importPath)
	if !isRelative(importPath) {
		importPath = "./" + importPath
	}

	if b.IsDGateModule(importPath) {
		return b.markExternal(importPath, args)
	}
	// Whether the file exists matters only if it is to be watched, or could be a stored module.
	if (b.Watch == nil && !inSameDir(importPath)) || isResolvable(build, args) {
		return api.OnResolveResult{}
	}

	if b.Watch != nil { // watch for the creation of the missing file
		b.Watch(filepath.Dir(target))
		b.Watch(target)
	}
	if inSameDir(importPath) {
		return b.markExternal(importPath, args)
	}
	return api.OnResolveResult{}
}

// resolveBare resolves a non-relative import in a file outside node_modules. An empty result leaves the import to
// esbuild.
func (b *bundler) resolveBare(build api.PluginBuild, args api.OnResolveArgs) api.OnResolveResult {
	fromProject := b.inProject(args.Importer)
	name := strings.TrimPrefix(args.Path, "node:")
	switch {
	case b.findInstalledPackage(args.ResolveDir, packageName(args.Path)):
		return api.OnResolveResult{}
	case fromProject && b.isStoredModule(args.Path):
		return b.markExternal(args.Path, args)
	case isResolvable(build, args), strings.HasPrefix(args.Path, "#"):
		// For a # import that cannot be resolved, esbuild gives the better error.
		return api.OnResolveResult{}
	case !fromProject && slices.Contains(nodeModules, name): // stub Node.js modules for symlinked packages too
		return api.OnResolveResult{Path: name, Namespace: nsMissingNodeModule}
	}
	return b.markExternal(args.Path, args)
}

// markExternal marks an import as external, so that it is not bundled. The compiler later resolves it among the route's
// modules.
func (b *bundler) markExternal(path string, args api.OnResolveArgs) api.OnResolveResult {
	if args.Kind == api.ResolveJSRequireCall {
		b.required.Store(path, true)
	}
	return api.OnResolveResult{Path: path, External: true}
}

// inProject reports whether a file belongs to the same package as the module, and not to an installed or linked one.
func (b *bundler) inProject(file string) bool {
	return file == b.Path ||
		(installedPackageOf(file) == "" && findUpwards(filepath.Dir(file), "package.json") == b.packageJSON)
}

// isBuiltIn reports whether path imports a module that the engine provides.
func isBuiltIn(path string) bool {
	return path == "dgate" || strings.HasPrefix(path, "dgate/") ||
		slices.Contains(BuiltIn, strings.TrimPrefix(path, "node:"))
}

// BuiltIn lists the Node.js modules that the engine implements, at least in part.
var BuiltIn = []string{
	"assert", "async_hooks", "buffer", "console", "crypto", "events", "path", "querystring", "stream/web",
	"string_decoder", "url", "util",
}

// nodeModules lists the built-in modules of Node.js.
var nodeModules = []string{
	"assert", "assert/strict", "async_hooks", "buffer", "child_process", "cluster", "console", "constants", "crypto",
	"dgram", "diagnostics_channel", "dns", "dns/promises", "domain", "events", "fs", "fs/promises", "http", "http2",
	"https", "inspector", "module", "net", "os", "path", "path/posix", "path/win32", "perf_hooks", "process",
	"punycode",
	"querystring", "readline", "readline/promises", "repl", "sqlite", "stream", "stream/consumers", "stream/promises",
	"stream/web", "string_decoder", "sys", "test", "timers", "timers/promises", "tls", "trace_events", "tty", "url",
	"util", "util/types", "v8", "vm", "wasi", "worker_threads", "zlib",
}

// addonLoaders are packages that load native addons.
var addonLoaders = []string{"node-gyp-build", "bindings", "@mapbox/node-pre-gyp"}

const (
	useHono  = "use hono"
	useFetch = "use the built-in fetch"
	useHTTP  = "databases can be reached over HTTP with fetch, and dgate/state keeps documents"
)

// alternatives suggests replacements for popular packages that cannot run here.
var alternatives = map[string]string{
	"express": useHono, "koa": useHono, "fastify": useHono, "connect": useHono, "restify": useHono,
	"@hapi/hapi": useHono, "@nestjs/core": useHono,
	"node-fetch": useFetch, "got": useFetch, "request": useFetch, "superagent": useFetch, "undici": useFetch,
	"needle": useFetch,
	"pg":     useHTTP, "mysql": useHTTP, "mysql2": useHTTP, "mongodb": useHTTP, "mongoose": useHTTP, "redis": useHTTP,
	"@redis/client": useHTTP, "ioredis": useHTTP,
	"bcrypt": "use bcryptjs", "argon2": "use bcryptjs",
	"dotenv":  "process.env has the variables that the option env names",
	"winston": "use console", "pino": "use console",
}
