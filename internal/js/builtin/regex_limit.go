package builtin

import (
	"io"
	"reflect"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/dlclark/regexp2/v2"
	"github.com/dop251/goja"
)

const (
	// MatchLimit is the maximum wall time of one match, regardless of the script's CPU limit. It applies to the whole
	// process: goja compiles with regexp2's package-level defaults.
	MatchLimit = 200 * time.Millisecond
	// matchPeriod is the resolution of regexp2's timeout clock. A match may exceed MatchLimit by this much. The clock
	// runs only during a match and for a second afterwards.
	matchPeriod = 20 * time.Millisecond
	// matchStack is the maximum size of a match's backtracking stack, in machine words. regexp2's default is too small:
	// each repetition of a group takes several words, so a valid input of about 20 KB can exhaust it.
	matchStack = 16 << 20
)

func init() {
	// These must be set before any pattern is compiled.
	regexp2.SetTimeoutCheckPeriod(matchPeriod)
	regexp2.DefaultMatchTimeout = MatchLimit
	regexp2.DefaultOptimizationOptions.MaxBacktrackingStackSize = matchStack
}

// limitMatch wraps exec so that exceeding a regexp2 limit stops the script. goja would only throw a RangeError. A
// script that checks requests against a deny pattern could catch that error and let the request pass.
//
// regexp2's timeout is in wall time, so a match can time out merely because the process was stopped or starved. A match
// that timed out is therefore retried until the attempts have used a quarter of MatchLimit in CPU time.
func (r *Realm) limitMatch(exec func(goja.FunctionCall) goja.Value) func(goja.FunctionCall) goja.Value {
	return func(call goja.FunctionCall) goja.Value {
		cpuAtStart := r.host.CPUUsed()
		for {
			v, err := tryMatch(exec, call)
			switch {
			case err == nil:
				r.stopIfInterrupted()
				return v
			case err == regexp2.ErrBacktrackingStackLimit: //nolint:errorlint // tryMatch does not wrap
				r.host.StopForMatchLimit("the backtracking limit")
			case r.host.CPUUsed()-cpuAtStart >= MatchLimit/4:
				r.host.StopForMatchLimit(matchTimeLimit())
			}
			r.stopIfInterrupted()
		}
	}
}

// matchTimeLimit describes MatchLimit for use in an error message.
func matchTimeLimit() string { return "the time limit of " + MatchLimit.String() }

// tryMatch calls goja's exec and returns regexp2's error, if any. goja reports such an error by panicking with the
// message in an unexported string type. All other panics, including script exceptions, are propagated.
func tryMatch(exec func(goja.FunctionCall) goja.Value, call goja.FunctionCall) (v goja.Value, err error) {
	defer func() {
		recovered := recover()
		if recovered == nil {
			return
		}
		if err = matchLimitErrorOf(recovered); err == nil {
			panic(recovered)
		}
	}()
	return exec(call), nil
}

// matchLimitErrorOf returns the error of regexp2 that a value recovered from goja stands for, or nil.
func matchLimitErrorOf(recovered any) error {
	// goja's own values are exceptions, although some of them are strings too.
	if _, thrown := recovered.(goja.Value); thrown || reflect.TypeOf(recovered).Kind() != reflect.String {
		return nil
	}

	message := reflect.ValueOf(recovered).String()
	for _, limitErr := range [...]error{regexp2.ErrMatchTimeout, regexp2.ErrBacktrackingStackLimit} {
		if strings.HasPrefix(message, limitErr.Error()) {
			return limitErr
		}
	}
	return nil
}

// isRuledOutInLinearTime reports whether re is certain not to match text. It uses m.linear, a version of re for Go's
// linear-time regexp engine; see [regex.CompileLinear].
func (r *Realm) isRuledOutInLinearTime(m *regexMatcher, re *goja.Object, text goja.Value) bool {
	s, ok := text.(goja.String)
	// Skip the check if lastIndex is not zero. Otherwise, each step of a global search would rescan the whole string.
	if m.linear == nil || !ok || !re.Get("lastIndex").StrictEquals(r.rt.ToValue(0)) {
		return false
	}

	reader := &textReader{realm: r, text: s, unicode: m.unicode}
	return !m.linear.MatchReader(reader) && !reader.foldsDifferently
}

// textReader reads the code units or code points of a string, and stops if the script is interrupted.
type textReader struct {
	realm            *Realm
	text             goja.String
	pos              int
	unicode          bool
	foldsDifferently bool // saw U+017F or U+212A, which Go and JavaScript may case-fold differently
}

func (t *textReader) ReadRune() (c rune, size int, err error) {
	t.realm.stopIfInterrupted()
	if t.pos >= t.text.Length() {
		return 0, 0, io.EOF
	}

	c = rune(t.text.CharAt(t.pos))
	size = nextIndex(t.text, t.pos, t.unicode) - t.pos
	if size == 2 {
		c = utf16.DecodeRune(c, rune(t.text.CharAt(t.pos+1)))
	}

	t.pos += size
	t.foldsDifferently = t.foldsDifferently || c == '\u017f' || c == '\u212a'
	return c, size, nil
}
