package builtin

import (
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/dop251/goja"
	"github.com/dop251/goja/ast"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// SharedRegexes caches the regular expressions that a program's top-level code compiles from strings. All VMs of the
// program share the cache. For example, the semver package builds 40 expressions, which would cost 50 ms per VM.
type SharedRegexes struct {
	programs sync.Map // compiled literals, by flags and source
	count    atomic.Int32
	direct   directRegexes
}

// maxShared bounds the cache, which would keep growing if the patterns differed from VM to VM.
const maxShared = 1000

// literal returns a compiled program that evaluates to /source/flags. It returns nil if the cache is full, or if the
// pattern is empty, is invalid or contains U+FFFD.
func (s *SharedRegexes) literal(source, flags string) *goja.Program {
	key := flags + "/" + source
	if p, ok := s.programs.Load(key); ok {
		return p.(*goja.Program)
	}

	if source == "" || strings.ContainsRune(source, utf8.RuneError) || s.count.Add(1) > maxShared {
		return nil
	}

	// Parse a placeholder and replace its fields, so that the pattern is never parsed as JavaScript source.
	program, err := goja.Parse("", "/x/")
	if err != nil {
		return nil
	}

	literal := program.Body[0].(*ast.ExpressionStatement).Expression.(*ast.RegExpLiteral)
	literal.Pattern = source
	literal.Flags = flags

	// false: not in strict mode. For an invalid pattern p is nil, and the RegExp constructor reports the error.
	p, _ := goja.CompileAST(program, false)
	s.programs.Store(key, p)
	return p
}

// useSharedRegex replaces the arguments of a RegExp constructor call with a cached regular expression, so that the
// pattern is not compiled again.
func (r *Realm) useSharedRegex(call *goja.ConstructorCall, source, flags string) {
	// Share only in top-level code, and not for subclasses.
	if r.host.HasLoaded() || (call.NewTarget != nil && call.NewTarget != r.regexpConstructor) {
		return
	}
	if p := r.regexes.literal(source, flags); p != nil {
		call.Arguments = []goja.Value{jsval.Must(r.rt.RunProgram(p))}
	}
}
