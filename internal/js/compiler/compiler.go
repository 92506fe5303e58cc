// Package compiler turns TypeScript and JavaScript modules into one goja program. It bounds the size and nesting
// of each source, bundles the sources with esbuild, and rewrites the syntax tree where goja departs from the
// standard. It runs no script, reads no file and checks no types.
package compiler

import (
	"bytes"
	"errors"
	"regexp"
	"sync"

	"github.com/dop251/goja"
)

// Options describe the runtime that a script is compiled for.
type Options struct {
	// Hooks are the functions to look for in the entry module, exported or only declared.
	Hooks []string
	// Data names one more export of the entry module to keep. Optional.
	Data string
	// Host has the built-in modules by name.
	Host map[string]HostModule
	// HasGlobal reports whether the runtime has a global.
	HasGlobal func(name string) bool
	// StubMissing replaces unknown imports with stubs instead of rejecting them.
	StubMissing bool
}

// HostModule is a module that the runtime provides.
type HostModule struct {
	Exports []string
	// Unavailable, if not empty, is why importing the module is an error.
	Unavailable string
}

// Script is a compiled bundle.
type Script struct {
	// Code evaluates to a function with two parameters: an object that provides host modules and receives the hooks,
	// and a function that checks the result of a concatenation.
	Code *goja.Program
	// Files maps the file names in stack traces to module names.
	Files map[string]string
	// SuperCalls are the positions of super() calls, as "file:line:column".
	SuperCalls []string
	// Imported has the modules that the entry imports, directly or not.
	Imported map[string]bool
	// The features that the runtime must set up. Each may be a false positive.
	UsesHost, UsesRegex, UsesTranslatedRegex bool
	// UsesBigInt reports whether there is a BigInt literal.
	UsesBigInt bool
	// The operator checks that the runtime must provide; see guardBigInts and guardConcatenation.
	UsesShift, UsesPow, UsesConcat bool
	// Stubbed reports whether an import was replaced with a stub.
	Stubbed bool
	// SelfContained reports whether the entry imports nothing but host modules.
	SelfContained bool

	// ESModule is false if the entry is a CommonJS module or a plain script.
	ESModule bool
	// Unexported describes the variables with the names of hooks.
	Unexported map[string]Unexported
	// Helpers describes the members that are named like a hook but are called by their own class or object.
	Helpers map[string]Helper
	// Findings are the lint results for the code that remains after tree shaking. [Script.Lint] covers the whole
	// source.
	Findings Findings

	tsx     bool
	linting sync.Once
	whole   Findings
}

// Compile compiles sources, the first of which is the entry module.
// Errors in the sources are joined [*Error] values.
func Compile(sources []Source, o Options) (*Script, error) {
	var errs []error
	for _, s := range sources {
		errs = append(errs, Precheck(s))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	b := newBundler(sources, o)
	script, err := b.compile()
	if err != nil {
		return nil, err
	}
	script.Imported, script.Stubbed = b.imported, b.stubbed.Load()
	script.SelfContained = len(b.imported)+len(b.unresolved) == 0 && !script.Stubbed
	for name := range b.loaded {
		script.SuperCalls = append(script.SuperCalls, superCalls(b.byName[name])...)
	}
	return script, nil
}

// closingTag matches nearly every source that contains JSX.
var closingTag = regexp.MustCompile(`</[\w.>]|/>`)

// compile bundles and compiles. If esbuild fails, it retries as TypeScript with JSX.
func (b *bundler) compile() (*Script, error) {
	out, err := b.bundle()
	if err == nil {
		return b.compileScript(out)
	}
	if !b.tsx && b.mayHaveJSX() {
		b.tsx = true
		if p, again := b.compile(); again == nil || kindOf(again) == Import {
			return p, again
		}
	}
	return nil, err
}

func (b *bundler) mayHaveJSX() bool {
	for _, s := range b.byName {
		if closingTag.Match(s.Code) {
			return true
		}
	}
	return false
}

// compileScript parses, rewrites and compiles a bundle.
func (b *bundler) compileScript(out *bundleOutput) (*Script, error) {
	entry := b.entry
	t, err := out.parse()
	if err != nil {
		return nil, syntaxError(entry, out.files, err)
	}
	ast, src := t.Program, t.text
	p := &Script{Files: out.files, UsesHost: bytes.Contains(out.code, []byte(runtimeParam+".host("))}
	p.tsx, p.Findings = b.tsx, t.lint(b.Options)
	p.findHooks(t, b.Hooks)
	positionEmptyLoops(ast)
	if err := p.translateRegexes(ast); err != nil {
		return nil, syntaxError(entry, out.files, err)
	}
	p.guardBigInts(ast)
	keepNames(ast, src)
	correctNewTarget(ast, src)
	outer, _, err := bundleFunctions(ast)
	if err != nil {
		return nil, err
	}
	p.UsesConcat = guardConcatenation(ast, outer)
	if err := makeStrict(ast, src); err != nil {
		return nil, err
	}
	if p.Code, err = goja.CompileAST(ast, false); err != nil {
		return nil, syntaxError(entry, out.files, err)
	}
	return p, nil
}
