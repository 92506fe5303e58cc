package compiler

import (
	"bytes"
	"path"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// Lang is the language of a source.
type Lang uint8

// The languages. The zero value is TypeScript, which also suits most JavaScript. The choice matters only for syntax
// that the two parse differently, such as generic calls or JSX-like comparisons.
const (
	TypeScript Lang = iota
	JavaScript
)

// String returns "javascript" or "typescript", the values used in a module resource.
func (l Lang) String() string {
	if l == JavaScript {
		return "javascript"
	}
	return "typescript"
}

// Source is one module: its name, language and code. This package never modifies a Source. The caller must not modify
// it while it is in use.
type Source struct {
	// Name is the name by which other modules import this module, for example "auth", "lib/util" or "auth.ts".
	Name string
	// Lang is the language of Code. Default: TypeScript.
	Lang Lang
	// Code is the UTF-8 source code, at most MaxSource bytes.
	Code []byte
	// StandardObjects gives hooks the standard web objects, such as Headers, as edition 2027 of the defaults does. The
	// entry module decides for its whole bundle.
	StandardObjects bool
}

// MaxSource is the size limit of one source, in bytes.
const MaxSource = 4 << 20

// File returns the file name shown in errors and stack traces. This is the module's name, with an extension added if
// necessary.
func (s Source) File() string {
	if sourceExt(s.Name) != "" || s.isJSON() {
		return s.Name
	}
	if s.Lang == JavaScript {
		return s.Name + ".js"
	}
	return s.Name + ".ts"
}

func (s Source) isJSON() bool { return strings.EqualFold(path.Ext(s.Name), ".json") }

// sourceExt returns the extension of name if it is a JavaScript or TypeScript extension, or "".
func sourceExt(name string) string {
	switch ext := path.Ext(name); strings.ToLower(ext) {
	case ".ts", ".js", ".mts", ".mjs", ".cts", ".cjs", ".tsx", ".jsx":
		return ext
	}
	return ""
}

// packagesDir is the path prefix of third-party files in a source map.
const packagesDir = "node_modules/"

// applySourceMap translates the position in e through the source's inline source map, if there is one.
func (s Source) applySourceMap(e *Error) {
	_, m := sourcemap.SplitInline(s.Code)
	if m == nil {
		return
	}
	if file, line, column, ok := m.Find(e.Line, e.Column); ok {
		e.File = file
		e.Line = line
		e.Column = column
	}
}

// loadedSource is a source that is part of the bundle.
type loadedSource struct {
	Source
	codeWithoutMap  []byte         // the code without its source map
	inlineSourceMap *sourcemap.Map // the inline source map, or nil
}

// files returns the source's file name and those in its source map, except for third-party files.
func (s *loadedSource) files() []string {
	files := []string{s.File()}
	if s.inlineSourceMap != nil {
		for _, file := range s.inlineSourceMap.Sources {
			if !strings.HasPrefix(file, packagesDir) {
				files = append(files, file)
			}
		}
	}
	return files
}

// errorAt returns an error at a byte offset of the source.
func (s Source) errorAt(kind Kind, offset int, msg string) *Error {
	before := s.Code[:min(offset, len(s.Code))]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	e := &Error{
		Module:  s.Name,
		Kind:    kind,
		File:    s.File(),
		Line:    bytes.Count(before, []byte("\n")) + 1,
		Column:  sourcemap.Column(string(line), len(line)),
		Message: msg,
	}
	s.applySourceMap(e)
	return e
}
