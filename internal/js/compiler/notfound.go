package compiler

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

// importSite identifies an unresolved import by the importing file and the text of esbuild's error message.
type importSite struct{ file, text string }

// notFound handles an import that matches no module. Such an import is an error, except for an import() or require()
// whose failure the code catches. Only esbuild can tell whether the failure is caught, so the first build leaves these
// calls unresolved, and esbuild rejects the uncaught ones. If that build succeeds, a second build
// (b.allowAbsent) resolves the calls to modules that throw.
func (b *bundler) notFound(args api.OnResolveArgs) api.OnResolveResult {
	message := b.notFoundMessage(args.Path, args.Importer)
	isCall := args.Kind == api.ResolveJSDynamicImport || args.Kind == api.ResolveJSRequireCall

	// Returning an empty result, as the end of this function does, hands the import to esbuild's own resolver. That is
	// safe for a file path, because the resolver reads no files if args.ResolveDir is empty. But the resolver would
	// accept URLs, including data: URLs, so they must be rejected here.
	isURL := strings.Contains(strings.TrimPrefix(args.Path, "node:"), ":") || strings.HasPrefix(args.Path, "//")
	safeForResolver := !isURL && args.ResolveDir == ""

	// In the second build, the path starts with the error code that loadAbsent makes the module throw.
	switch {
	case !isCall || !safeForResolver || isReserved(args.Path):
		return api.OnResolveResult{Errors: []api.Message{{Text: message}}}
	case b.allowAbsent && args.Kind == api.ResolveJSRequireCall:
		return api.OnResolveResult{Path: "MODULE_NOT_FOUND:" + args.Path, Namespace: nsAbsent}
	case b.allowAbsent:
		return api.OnResolveResult{Path: "ERR_MODULE_NOT_FOUND:" + args.Path, Namespace: nsAbsent}
	}

	// Remember the better message, to replace esbuild's own if it rejects the call.
	b.mu.Lock()
	defer b.mu.Unlock()
	site := importSite{file: nsUser + ":" + args.Importer, text: fmt.Sprintf("Could not resolve %q", args.Path)}
	b.unresolvedImports[site] = message
	return api.OnResolveResult{}
}

// loadAbsent generates a module that throws a "module not found" error, with the same error code as in Node.js.
func loadAbsent(args api.OnLoadArgs) (api.OnLoadResult, error) {
	errorCode, spec, _ := strings.Cut(args.Path, ":")
	message, err := json.Marshal("Cannot find module '" + spec + "'")
	code := fmt.Sprintf("module.exports = {}; throw Object.assign(new Error(%s), { code: %q });", message, errorCode)
	return api.OnLoadResult{Contents: &code, Loader: api.LoaderJS}, err
}

// notFoundMessage returns the error message for an unresolved import, with advice on what can be imported.
func (b *bundler) notFoundMessage(spec, importer string) string {
	msg := fmt.Sprintf("module %q not found", spec)
	if name := relativeName(spec, importer); name != "" {
		return fmt.Sprintf(
			"%s: list its file as a module named %s, and add %[2]s to the imports of the module", msg, name,
		)
	}

	if names := b.dependencyNames(); len(names) > 0 && !isReserved(spec) {
		msg += "; modules: " + strings.Join(names, ", ")
	}

	builtIn := slices.DeleteFunc(slices.Sorted(maps.Keys(b.HostModules)), func(name string) bool {
		return b.HostModules[name].UnavailableReason != ""
	})
	if len(builtIn) > 0 {
		msg += "; built in: " + strings.Join(builtIn, ", ")
	}

	if !isReserved(spec) {
		msg += "; other imports must be listed in the module's imports, or be npm packages installed next to the file"
	}
	return msg
}

// relativeName returns the module name that a ./ or ../ specifier refers to, or "" if there is none.
func relativeName(spec, importer string) string {
	if !strings.HasPrefix(spec, "./") && !strings.HasPrefix(spec, "../") {
		return ""
	}
	name := path.Join(path.Dir(importer), spec)
	if strings.HasPrefix(name, "..") {
		return ""
	}
	return strings.TrimSuffix(name, sourceExt(name))
}

// dependencyNames returns the sorted names of all modules but the entry.
func (b *bundler) dependencyNames() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.byName)), func(name string) bool { return name == b.entry.Name })
}
