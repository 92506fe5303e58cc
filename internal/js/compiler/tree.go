package compiler

import (
	"bytes"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/dop251/goja"
	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/file"
	"github.com/dop251/goja/parser"
	"github.com/dop251/goja/unistring"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
)

// tree is a parsed bundle.
type tree struct {
	*ast.Program
	*bundleOutput
	text string
}

// parse parses a bundle. It supplies the source map through a custom loader, because goja's default loader would open
// any file named in a sourceMappingURL comment.
func (out *bundleOutput) parse() (*tree, error) {
	text := string(bytes.TrimRight(out.code, "\n")) + "\n//# sourceMappingURL=bundle.map\n"
	loader := func(string) ([]byte, error) { return out.srcMap, nil }
	program, err := goja.Parse("bundle.js", text, parser.WithSourceMapLoader(loader))
	return &tree{Program: program, bundleOutput: out, text: text}, err
}

// position maps an offset in the bundle to a position in the original source file.
func (t *tree) position(at file.Idx) file.Position {
	p := t.File.Position(int(at) - t.File.Base())
	// goja escapes the file name like a URL.
	if name, err := url.PathUnescape(p.Filename); err == nil && t.moduleByFile[name] != "" {
		p.Filename = name
	}
	return p
}

// editablePosition formats a source position for a warning. It returns "" for a position in a third-party package,
// which the author cannot edit.
func (t *tree) editablePosition(at file.Idx) string {
	p := t.position(at)
	if strings.Contains(p.Filename, packagesDir) ||
		(!t.originalFiles.hasSourceMap && t.originalFiles.inPackage(p.Line)) {
		return ""
	}
	return p.String()
}

// originalFiles describes the input files of an entry module that was already a bundle when this package received it.
type originalFiles struct {
	hasSourceMap bool     // the module has a source map
	file         string   // name of the source file embedded in the source map, if there is exactly one
	unexported   []string // the hooks that the file declares but does not export
	sections     []section
}

// section marks where the code of one input file begins in a bundle that has no source map.
type section struct {
	line      int
	inPackage bool
}

// sectionComment matches the file name comment that esbuild writes before the code of each input file. Bundles from
// wrangler have it too.
var sectionComment = regexp.MustCompile(`^// \S+\.[cm]?[jt]sx?\n`)

// originalFilesOf describes the input files of the entry module, from its source map or else from esbuild's comments.
func originalFilesOf(entry *loadedSource) originalFiles {
	sourceMap := entry.inlineSourceMap
	if sourceMap == nil {
		return originalFiles{sections: sectionsOf(entry.codeWithoutMap)}
	}

	// With a source map, the original code is known only if the map embeds it.
	files := originalFiles{hasSourceMap: true}
	text, ok := sourceMap.OnlyEmbeddedSource()
	if !ok {
		return files
	}
	for i, content := range sourceMap.SourcesContent {
		if content != nil && i < len(sourceMap.Sources) { // the one embedded source
			files.file = sourceMap.Sources[i]
			files.unexported = unexportedHooks(sourceMap.Sources[i], text)
		}
	}
	return files
}

// sectionsOf finds where the input files of a bundle begin, by esbuild's comments.
func sectionsOf(code []byte) (sections []section) {
	lineNumber := 0
	for line := range bytes.Lines(code) {
		lineNumber++
		if sectionComment.Match(line) {
			sections = append(sections, section{line: lineNumber, inPackage: bytes.Contains(line, []byte(packagesDir))})
		}
	}
	return sections
}

// inPackage reports whether a line of a bundle without a source map comes from a third-party package.
func (o *originalFiles) inPackage(line int) bool {
	i, _ := slices.BinarySearchFunc(o.sections, line, func(s section, line int) int { return s.line - line })
	return i > 0 && o.sections[i-1].inPackage
}

// unexportedHooks returns the hooks that a source file declares without exporting them. Package npm adds exports for
// these when it bundles the file. The result is nil if text fails [CheckSizeAndNesting].
func unexportedHooks(name, text string) []string {
	if CheckSizeAndNesting(Source{Code: []byte(text)}) != nil {
		return nil
	}
	return npm.File{Path: name, Code: []byte(text)}.UnexportedHooks()
}

// eachBoundIdentifier calls f for the variables that a binding target declares.
func eachBoundIdentifier(target ast.Node, f func(*ast.Identifier)) {
	switch t := target.(type) {
	case *ast.Identifier:
		if t != nil {
			f(t)
		}
	case *ast.AssignExpression: // a destructuring target with a default, as in [a = 1]
		eachBoundIdentifier(t.Left, f)
	case *ast.PropertyShort:
		f(&t.Name)
	case *ast.PropertyKeyed:
		eachBoundIdentifier(t.Value, f)
	case *ast.ArrayPattern:
		for _, element := range t.Elements {
			eachBoundIdentifier(element, f)
		}
		eachBoundIdentifier(t.Rest, f)
	case *ast.ObjectPattern:
		for _, property := range t.Properties {
			eachBoundIdentifier(property, f)
		}
		eachBoundIdentifier(t.Rest, f)
	}
}

// memberName returns the name of a property or a class element, or "".
func memberName(n ast.Node) unistring.String {
	switch n := n.(type) {
	case *ast.PropertyShort:
		return n.Name.Name
	case *ast.PropertyKeyed:
		return keyName(n.Key)
	case *ast.FieldDefinition:
		return keyName(n.Key)
	case *ast.MethodDefinition:
		return keyName(n.Key)
	}
	return ""
}

// objectMembers returns the values of an object literal by name.
func objectMembers(e ast.Expression) map[string]ast.Expression {
	all := map[string]ast.Expression{}
	if object, ok := e.(*ast.ObjectLiteral); ok {
		for _, property := range object.Value {
			switch p := property.(type) {
			case *ast.PropertyShort:
				all[string(p.Name.Name)] = &p.Name
			case *ast.PropertyKeyed:
				all[string(keyName(p.Key))] = p.Value
			}
		}
	}
	return all
}
