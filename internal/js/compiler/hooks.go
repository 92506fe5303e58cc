package compiler

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/file"
	"github.com/dop251/goja/unistring"
)

// Unexported describes a variable that has the same name as a hook. The variable is visible in the entry module, but is
// not exported.
type Unexported struct {
	// Position is where the variable is declared. It is empty for a declaration in a third-party package.
	Position string
	// InOtherFile is true if the variable is declared outside the entry module's own file.
	InOtherFile bool
	// UsedByOtherCode is true if other code calls the variable or passes its value on.
	UsedByOtherCode bool
	// ExportedByBundler is true if the bundler in internal/js/npm, not the author, exported the variable. It does so to
	// keep tree shaking from removing a possible hook.
	ExportedByBundler bool
}

// Helper describes a method that has the same name as a hook. The class or object that defines the method also calls
// it, which suggests an internal helper rather than a hook.
type Helper struct {
	// Position is where the class or object is defined. It is empty for a definition in a third-party package.
	Position string
	// AlsoInOtherLiteral is true if some other object literal also defines a method with the hook's name, and does not
	// call it. That other method may be the real hook.
	AlsoInOtherLiteral bool
}

// findHooks sets s.ESModule, s.Unexported and s.Helpers. The runtime uses them to distinguish hooks from unrelated
// functions with the same names.
func (s *Script) findHooks(t *tree, hooks []string) {
	f := &hookFinder{
		tree:               t,
		hooks:              hooks,
		ignoredRefs:        map[ast.Expression]bool{},
		definitions:        map[string][]span{},
		uses:               map[string][]file.Idx{},
		commonJSImportUses: map[string][]file.Idx{},
		ownersByMember:     map[string][]span{},
		selfReads:          map[string][]file.Idx{},
		isObjectLiteral:    map[span]bool{},
		lastAssignments:    map[unistring.String]span{},
		objectLiteralOf:    map[unistring.String]span{},
	}

	walk(t.Program, f.visit)
	// If the entry module is CommonJS, the bundle's default export is a member of its wrapper, such as x.default.
	_, wrapsCommonJS := f.exported["default"].(*ast.DotExpression)
	s.ESModule = !wrapsCommonJS

	s.Unexported = map[string]Unexported{}
	s.Helpers = map[string]Helper{}
	for _, name := range hooks {
		if u, ok := f.describeUnexported(name); ok {
			s.Unexported[name] = u
		}
		if h, ok := f.describeHelper(name); ok {
			s.Helpers[name] = h
		}
	}
}

// describeUnexported returns information about the unexported variable that has the given hook name. ok is false if the
// bundle passes no such variable to the runtime.
func (f *hookFinder) describeUnexported(name string) (result Unexported, ok bool) {
	// If the entry module was bundled earlier, that bundler has added an export for the variable.
	if id, ok := f.exported[name].(*ast.Identifier); ok && slices.Contains(f.originalFiles.unexported, name) {
		const exportedByBundler = true
		return f.describeVariable(id, name, exportedByBundler), true
	}

	// Otherwise, the bundle passes it as: typeof x === "undefined" ? undefined : x
	test, ok := f.declared[name].(*ast.ConditionalExpression)
	if !ok {
		return Unexported{}, false
	}
	switch value := test.Alternate.(type) {
	case *ast.Identifier:
		const exportedByBundler = false
		return f.describeVariable(value, name, exportedByBundler), true
	case *ast.DotExpression: // an import from a CommonJS module
		// A variable that was imported under a name other than a hook's has no recorded uses, and counts as used.
		imported := value.Identifier.Name
		isUsed := len(f.commonJSImportUses[string(imported)]) > 0 || !f.isHookName(imported)
		return Unexported{InOtherFile: true, UsedByOtherCode: isUsed}, true
	default: // a constant
		return Unexported{}, value != nil
	}
}

// describeVariable describes the variable that the bundle passes to the runtime for a hook.
func (f *hookFinder) describeVariable(id *ast.Identifier, hookName string, exportedByBundler bool) Unexported {
	definitions := f.definitions[string(id.Name)]
	i := slices.IndexFunc(definitions, func(s span) bool { return exportedByBundler || f.isInEntryFile(s.from) })
	if i < 0 { // the variable comes from an import, or is a global
		return Unexported{
			InOtherFile:       len(definitions) > 0,
			UsedByOtherCode:   len(f.uses[string(id.Name)]) > 0,
			ExportedByBundler: exportedByBundler,
		}
	}

	return Unexported{
		Position:          f.editablePosition(definitions[i].from),
		UsedByOtherCode:   f.isExportedUnderOtherName(id, hookName) || f.isReadElsewhere(id, exportedByBundler),
		ExportedByBundler: exportedByBundler,
	}
}

// isExportedUnderOtherName reports whether the bundle exports a variable under a name other than hookName.
func (f *hookFinder) isExportedUnderOtherName(variable *ast.Identifier, hookName string) bool {
	for name, value := range f.exported {
		if name != hookName && isIdentifierNamed(value, variable.Name) {
			return true
		}
	}
	return false
}

// isReadElsewhere reports whether a variable is read outside of its own definitions, which excludes recursion and hook
// = wrap(hook). Only reads in the entry file count, unless inAnyFile is true.
func (f *hookFinder) isReadElsewhere(variable *ast.Identifier, inAnyFile bool) bool {
	definitions := f.definitions[string(variable.Name)]
	for _, at := range f.uses[string(variable.Name)] {
		next, _ := slices.BinarySearchFunc(definitions, at, func(s span, at file.Idx) int {
			return int(s.from - at - 1) // finds the first definition that begins after the use
		})
		inDefinition := next > 0 && definitions[next-1].contains(at)
		if !inDefinition && (inAnyFile || f.isInEntryFile(at)) {
			return true
		}
	}
	return false
}

// isInEntryFile reports whether a position is in the entry module's source file, as opposed to a file that it imports.
func (f *hookFinder) isInEntryFile(at file.Idx) bool {
	name := f.position(at).Filename
	if name != f.entryFile || !f.originalFiles.hasSourceMap {
		return name == f.entryFile
	}
	// The entry module was itself bundled from several files, and f.entryFile names the last of them. Normally that is
	// the author's entry file. However, an entry file that only re-exports contributes no code, and f.entryFile then
	// names an imported file. To detect this, also compare name with the entry file embedded in the source map,
	// f.originalFiles.file.
	return !strings.Contains(name, packagesDir) &&
		(f.originalFiles.file == "" || path.Base(name) == path.Base(f.originalFiles.file))
}

// describeHelper describes the method with the given hook name. ok is true if that looks like an internal helper,
// because its own class or object calls it. ok is false if the author's code has another definition that may be the
// real hook: a class method or assigned member of the same name that its owner does not call.
func (f *hookFinder) describeHelper(name string) (h Helper, ok bool) {
	reads := slices.Sorted(slices.Values(f.selfReads[name]))
	for _, owner := range f.ownersByMember[name] {
		next, _ := slices.BinarySearch(reads, owner.from)
		ownerCallsIt := next < len(reads) && owner.contains(reads[next])
		switch {
		case ownerCallsIt:
			h.Position = cmp.Or(f.editablePosition(owner.from), h.Position)
		case f.isObjectLiteral[owner]:
			h.AlsoInOtherLiteral = true
		case f.moduleByFile[f.position(owner.from).Filename] != "": // the author's code, not a third-party package
			return h, false
		}
	}
	return h, len(reads) > 0
}
