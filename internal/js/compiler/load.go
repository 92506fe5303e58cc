package compiler

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/dgate-io/caddy-dgate/internal/js/jsx"
	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// noSourceMap is appended to every source to stop esbuild from reading the file named in a sourceMappingURL comment.
// This works because esbuild uses only the last such comment, and ignores URLs with an unknown scheme.
const noSourceMap = "\n//# sourceMappingURL=none:"

// loadUser returns a user module's code for esbuild, with generated code appended, and selects its loader. It records
// the module in b.loadedSources and, unless it is the entry, in b.importedModules.
func (b *bundler) loadUser(args api.OnLoadArgs) (api.OnLoadResult, error) {
	src := &loadedSource{Source: b.byName[args.Path]}
	src.codeWithoutMap, src.inlineSourceMap = sourcemap.SplitInline(src.Code)

	b.mu.Lock()
	b.loadedSources[args.Path] = src
	if args.Path != b.entry.Name {
		b.importedModules[args.Path] = true
	}
	b.mu.Unlock()

	code := string(src.codeWithoutMap)
	if src.isJSON() {
		return api.OnLoadResult{Contents: &code, Loader: api.LoaderJSON}, nil
	}

	sourceMapComment := noSourceMap
	// A source with an inline source map is itself a bundle.
	if src.inlineSourceMap != nil {
		code = pruneUnusedExports(code)
		sourceMapComment = "\n" + src.inlineSourceMap.Comment()
	}

	code += jsx.RuntimePragma(code) // a pragma, if the code chooses its own JSX runtime
	if args.Path == b.entry.Name {
		code += b.declaredHooksCode(src)
	}
	code += sourceMapComment
	return api.OnLoadResult{Contents: &code, Loader: b.loaderFor(src, code)}, nil
}

// loaderFor returns the loader for a script, whose complete code for esbuild is code.
func (b *bundler) loaderFor(src *loadedSource, code string) api.Loader {
	switch {
	case src.Lang == JavaScript:
		return api.LoaderJSX
	case b.parseAsTSX || strings.EqualFold(path.Ext(src.Name), ".tsx") || strings.Contains(code, "@jsx"):
		return api.LoaderTSX
	default:
		return api.LoaderTS
	}
}

// loadHost generates an ES module that wraps a module provided by the runtime. Each export is a call marked as pure,
// which esbuild drops if the export is unused. The runtime therefore creates only the exports that the script uses.
func (b *bundler) loadHost(args api.OnLoadArgs) (api.OnLoadResult, error) {
	var s strings.Builder
	hasDefault := false
	for _, name := range b.HostModules[args.Path].Exports {
		if name == "default" {
			hasDefault = true
			fmt.Fprintf(&s, "export default /* @__PURE__ */ %s.host(%q, \"default\");\n", runtimeParam, args.Path)
			continue
		}
		fmt.Fprintf(
			&s, "const $%s = /* @__PURE__ */ %s.host(%q, %q);\nexport { $%[1]s as %[1]s };\n", name, runtimeParam,
			args.Path, name,
		)
	}

	if !hasDefault {
		fmt.Fprintf(&s, "export default /* @__PURE__ */ %s.host(%q);\n", runtimeParam, args.Path)
	}
	code := s.String()
	return api.OnLoadResult{Contents: &code, Loader: api.LoaderJS}, nil
}

// loadHostCJS generates the CommonJS version of a host module. If the host module has a default export, require()
// returns that export. Otherwise it returns an object that creates each export on first access.
func (b *bundler) loadHostCJS(args api.OnLoadArgs) (api.OnLoadResult, error) {
	code := fmt.Sprintf("module.exports = %s.host(%q);", runtimeParam, args.Path)
	if slices.Contains(b.HostModules[args.Path].Exports, "default") {
		code = fmt.Sprintf("module.exports = %s.host(%q, \"default\");", runtimeParam, args.Path)
	}
	return api.OnLoadResult{Contents: &code, Loader: api.LoaderJS}, nil
}

func loadStub(api.OnLoadArgs) (api.OnLoadResult, error) {
	code := stubCode
	return api.OnLoadResult{Contents: &code, Loader: api.LoaderJS}, nil
}

// stubCode is the placeholder for an unresolved module. Any name imported from it is a stub, which can be called,
// constructed, extended or iterated as an empty sequence. The properties of a stub are also stubs.
const stubCode = `
var handler = {
	get: function (target, key) {
		if (key === "then" || key === "__esModule") return undefined;
		if (key === "prototype") return target.prototype;
		if (key === Symbol.toPrimitive) return function () { return ""; };
		if (key === Symbol.iterator) return function () { return [][Symbol.iterator](); };
		` + runtimeParam + `.touched = true;
		return stub;
	},
	apply: function () { ` + runtimeParam + `.touched = true; return stub; },
	construct: function () { ` + runtimeParam + `.touched = true; return stub; },
	getPrototypeOf: function () { return stub; }
};
var stub = new Proxy(function () {}, handler);
module.exports = stub;
`
