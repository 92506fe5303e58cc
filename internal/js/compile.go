package js

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/maypok86/otter/v2"

	"github.com/dgate-io/caddy-dgate/internal/js/builtin"
	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Source is one module: its name, language and code.
type Source = compiler.Source

// The languages of a [Source].
const (
	TypeScript = compiler.TypeScript
	JavaScript = compiler.JavaScript
)

// Program is a bundle that is ready to run. It is immutable and may be shared.
type Program struct {
	*compiler.Script
	entryName       string // the name of the entry module
	entryFile       string
	standardObjects bool

	// Engine.runTrial sets these from a first run of the top-level code.
	inTrialRun     bool              // true until that run has ended
	hookMask       uint32            // bit i is set if hook i is defined
	memberMask     uint32            // the VM's defaultExportMask; see IsMemberHook
	isWorker       bool              // see Options.WorkerMethods
	warnings       lint.Findings     // warnings about how the module defines its hooks
	data           map[string][]byte // JSON of the exports that Options.DataExports names
	unsetVariables []unsetVariable   // the variables that the run did not find in process.env

	// All VMs of the program share these.
	regexes              *builtin.SharedRegexes
	patternWarned        *atomic.Bool // whether a pattern that was built at run time has caused a warning
	unknownLocaleWarning *sync.Once   // warns once that Intl lacks a locale
	warned               *sync.Map    // the messages that WarnOnce has logged
}

// HasHook reports whether the program defines the hook at the given index of Options.Hooks.
func (p *Program) HasHook(hook int) bool { return p.hookMask&(1<<hook) != 0 }

// IsMemberHook reports whether the given hook is a method of the default export that is listed in
// Options.DefaultExportMethods.
func (p *Program) IsMemberHook(hook int) bool { return p.memberMask&(1<<hook) != 0 }

// DataExportJSON returns the JSON encoding of an export named by Options.DataExports, or nil if the export is missing
// or is a function. A value that cannot be serialized yields null.
func (p *Program) DataExportJSON(name string) []byte { return p.data[name] }

// Imports reports whether the entry module imports the named module, directly or indirectly.
func (p *Program) Imports(module string) bool { return p.Imported[module] }

// Warnings returns warnings about hooks and regular expressions that behaved differently in earlier releases.
func (p *Program) Warnings() lint.Findings { return slices.Concat(p.warnings, p.Findings.Patterns) }

// StandardObjects returns the StandardObjects field of the entry module's [Source].
func (p *Program) StandardObjects() bool { return p.standardObjects }

// Entry returns the name of the entry module.
func (p *Program) Entry() string { return p.entryName }

// Check validates a single module when it is stored. It checks the size, nesting, syntax and host module imports,
// requires hooks to be functions, and runs the top level once under the limits. Imports of other modules are not
// resolved: they become stubs that can be called, constructed and iterated. If the top level fails after using a stub,
// Check ignores the failure, because the code might succeed with the real module.
//
// The error joins one *Error per problem; see Errors. The warnings describe code that is accepted but probably
// unintended.
func (e *Engine) Check(ctx context.Context, src Source, lim Limits) (lint.Findings, error) {
	return e.CheckWithSecrets(ctx, src, lim, func(string) bool { return false })
}

// CheckWithSecrets is like [Engine.Check], but also reports the secrets that top-level code looks for in process.env.
// If that code throws, they are the likely cause, and are added to the error.
func (e *Engine) CheckWithSecrets(
	ctx context.Context, src Source, lim Limits, isSecret func(name string) bool,
) (warnings lint.Findings, err error) {
	lim = lim.withDefaults()
	const stubImports = true
	p, err := e.build([]Source{src}, stubImports)
	if err != nil {
		return nil, err
	}

	vm, err := e.runTrial(ctx, p, lim, src)
	if vm != nil && vm.leftWorkPending {
		warnings.Add(lint.TopLevelWork, "", warnAbandonedWork)
	}
	// If the module imports no other module, Compile can reuse this program.
	if err == nil && p.SelfContained {
		e.programs.put(contentHash([]Source{src}, uint64(lim.CPU)), p)
	}

	// A failure after using a stub might not happen with the real module.
	scriptErr, ok := errors.AsType[*Error](err)
	usedStub := ok && p.HasStubs && scriptErr.causedByStubImport
	if usedStub && scriptErr.Kind != Cancelled {
		err = nil
	}

	secretDefects, err := reportSecretReads(p, isSecret, err)
	return slices.Concat(warnings, secretDefects, p.warnings, e.lint(p, src)), err
}

// TopLevelReads returns those of names that the top-level code of src looks for in process.env and does not find. Each
// has the error that a call would get if the name were that of a secret. Code that cannot be built reads nothing.
func (e *Engine) TopLevelReads(ctx context.Context, src Source, lim Limits, names []string) iter.Seq2[string, *Error] {
	return func(yield func(string, *Error) bool) {
		const stubImports = true
		p, err := e.build([]Source{src}, stubImports)
		if err != nil {
			return
		}

		_, _ = e.runTrial(ctx, p, lim.withDefaults(), src) // the reads before a failure count too
		for _, variable := range p.unsetVariables {
			if slices.Contains(names, variable.name) && !yield(variable.name, variable.secretReadError()) {
				return
			}
		}
	}
}

// reportSecretReads reports the secrets that the top-level code of p has tried to read, which it cannot. If that code
// has thrown, they are joined to its error runErr. Otherwise they are defects, and runErr is returned as it is.
func reportSecretReads(p *Program, isSecret func(name string) bool, runErr error) (lint.Findings, error) {
	var defects lint.Findings
	for _, variable := range p.unsetVariables {
		if !isSecret(variable.name) {
			continue
		}
		secretErr := variable.secretReadError()
		secretErr.Kind = KindOf(runErr)
		if secretErr.Kind == Throw || secretErr.Kind == Reject {
			runErr = errors.Join(runErr, secretErr)
		} else {
			defects.Add(lint.Defect, "", "%s", secretErr)
		}
	}
	return defects, runErr
}

// Compile bundles the sources, of which the first is the entry, and runs the top level once under the limits. The
// result is cached by content.
//
// The error joins one *Error per problem; see Errors.
func (e *Engine) Compile(ctx context.Context, sources []Source, lim Limits) (*Program, error) {
	if len(sources) == 0 {
		return nil, &Error{Kind: Import, Message: "no module"}
	}
	lim = lim.withDefaults()

	// Concurrent callers share one compilation. If the caller that started it cancels, another caller restarts it.
	key := contentHash(sources, uint64(lim.CPU))
	load := func(ctx context.Context, key [32]byte) (*Program, error) {
		return e.loadProgram(ctx, key, sources, lim)
	}
	p, err := e.compilations.Get(ctx, key, otter.LoaderFunc[[32]byte, *Program](load))
	if err == nil {
		e.compilations.Invalidate(key) // e.programs keeps the result from now on
		return p, nil
	}
	if KindOf(err) == 0 && ctx.Err() != nil { // Kind 0: not an error of a script
		return nil, contextError(ctx)
	}
	return p, err
}

// loadProgram returns the program that e.programs has under key, or else builds it, runs its top level, and adds it.
func (e *Engine) loadProgram(ctx context.Context, key [32]byte, sources []Source, lim Limits) (*Program, error) {
	if p := e.programs.get(key); p != nil {
		return p, nil
	}

	const stubImports = false // a missing import is an error
	p, err := e.build(sources, stubImports)
	if err != nil {
		return nil, err
	}
	if _, err := e.runTrial(ctx, p, lim, sources[0]); err != nil {
		return nil, err
	}
	e.programs.put(key, p)
	return p, nil
}

// runTrial runs the top-level code of p on a temporary VM, and records in p the hooks and the data that the module
// exports. If a hook is not a function, the error gives the position of its name in entry.
func (e *Engine) runTrial(ctx context.Context, p *Program, lim Limits, entry Source) (*VM, error) {
	vm, err := e.newVM(ctx, p, lim, nil) // nil: no logger
	if failed, ok := errors.AsType[*Error](err); ok && failed.Kind == NotFunction {
		// The message starts with the hook's name.
		failed.Line, failed.Column = compiler.FindName(entry, strings.Fields(failed.Message)[0])
	}
	if err != nil {
		return nil, err
	}

	e.watchdog.remove(&vm.watchdogSlot) // the VM runs no more scripts
	p.inTrialRun = false
	p.data = vm.data
	p.memberMask = vm.defaultExportMask
	for i, fn := range vm.hooks {
		if fn != nil {
			p.hookMask |= 1 << i
		}
	}

	if e.checkData != nil {
		p.warnings = append(p.warnings, e.checkData(p)...)
	}
	return vm, nil
}

// contentHash returns a cache key that covers the sources and one numeric compilation setting.
func contentHash(sources []Source, setting uint64) (sum [32]byte) {
	h := sha256.New()
	var n [8]byte
	writeField := func(b []byte) {
		binary.LittleEndian.PutUint64(n[:], uint64(len(b)))
		h.Write(n[:])
		h.Write(b)
	}

	for _, s := range sources {
		writeField([]byte(s.Name))
		writeField([]byte{byte(s.Lang)})
		writeField(strconv.AppendBool(nil, s.StandardObjects))
		writeField(s.Code)
	}

	binary.LittleEndian.PutUint64(n[:], setting)
	h.Write(n[:])
	h.Sum(sum[:0])
	return sum
}

// build compiles a program without running it. If stubs is true, imports of missing modules become stubs instead of
// errors; see [Engine.Check].
func (e *Engine) build(sources []Source, stubs bool) (p *Program, err error) {
	defer func() {
		if kind := KindOf(err); kind != 0 {
			e.countFailure("", kind)
		}
	}()
	defer func() {
		if x := recover(); x != nil {
			err = &Error{
				Module:  sources[0].Name,
				Kind:    Panic,
				Message: fmt.Sprint("compiler: ", x),
				Stack:   string(debug.Stack()),
			}
		}
	}()

	script, err := e.compileCached(sources, stubs)
	if err != nil {
		return nil, compileError(err)
	}

	return &Program{
		Script:               script,
		inTrialRun:           true,
		entryName:            sources[0].Name,
		entryFile:            sources[0].File(),
		standardObjects:      sources[0].StandardObjects,
		regexes:              new(builtin.SharedRegexes),
		patternWarned:        new(atomic.Bool),
		unknownLocaleWarning: new(sync.Once),
		warned:               new(sync.Map),
	}, nil
}

// compileError converts the compiler's errors, which may be joined, to [*Error] values.
func compileError(err error) error {
	switch e := err.(type) { //nolint:errorlint // it walks the tree itself
	case *compiler.Error:
		kinds := [...]Kind{compiler.Syntax: Syntax, compiler.Import: Import, compiler.TooLarge: TooLarge}
		return &Error{
			Kind: kinds[e.Kind], Module: e.Module, File: e.File, Line: e.Line, Column: e.Column, Message: e.Message,
		}
	case interface{ Unwrap() []error }:
		var errs []error
		for _, err := range e.Unwrap() {
			errs = append(errs, compileError(err))
		}
		return errors.Join(errs...)
	}
	return err
}
