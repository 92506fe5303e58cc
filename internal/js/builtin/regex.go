package builtin

import (
	"errors"
	"math"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// Wrapping RegExp.prototype.exec is enough to limit all regular expression matching, because ECMA-262 requires the
// other built-ins to call it. goja has fast paths that bypass exec, but it disables them once RegExp.prototype is
// modified. regex_direct.go has interruptible substitutes for two of them.

// installMatching wraps RegExp.prototype.exec to enforce the limits in regex_limit.go, and gives split and
// replace shortcuts that avoid calling exec. It also removes the legacy method compile.
func (r *Realm) installMatching() error {
	proto := r.regexPrototype()
	exec := r.newLimitedExec(jsval.NativeFunc(proto.Get("exec")))
	execFn := r.newFunction("exec", 1, exec)
	shortcuts := &regexShortcuts{
		realm:          r,
		proto:          proto,
		exec:           exec,
		execFn:         execFn,
		genericSplit:   jsval.NativeFunc(proto.GetSymbol(goja.SymSplit)),
		genericReplace: jsval.NativeFunc(proto.GetSymbol(goja.SymReplace)),
	}
	split := r.newFunction("[Symbol.split]", 2, shortcuts.split)
	replace := r.newFunction("[Symbol.replace]", 2, shortcuts.replace)

	const writable, configurable, enumerable = goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE
	return errors.Join(
		proto.DefineDataProperty("exec", execFn, writable, configurable, enumerable),
		proto.DefineDataPropertySymbol(goja.SymSplit, split, writable, configurable, enumerable),
		proto.DefineDataPropertySymbol(goja.SymReplace, replace, writable, configurable, enumerable),
		proto.Delete("compile"),
	)
}

// newLimitedExec wraps goja's RegExp.prototype.exec, so that it enforces the limits and supports translated patterns.
func (r *Realm) newLimitedExec(original func(goja.FunctionCall) goja.Value) func(goja.FunctionCall) goja.Value {
	limited := r.limitMatch(original)
	return func(call goja.FunctionCall) goja.Value {
		m := r.translatedMatcherOf(call.This)
		if m == nil { // goja runs this pattern as it was written
			return limited(call)
		}
		if r.isRuledOutInLinearTime(m, call.This.(*goja.Object), call.Argument(0)) {
			return goja.Null()
		}

		found := limited(call)
		r.addIndicesAndGroupNames(m, call.Argument(0), found)
		return found
	}
}

// regexShortcuts implements the methods split and replace of RegExp.prototype. Its shortcuts are only correct if the
// script has overridden nothing that these methods would call. Otherwise it uses goja's generic versions.
type regexShortcuts struct {
	realm  *Realm
	proto  *goja.Object // RegExp.prototype
	exec   func(goja.FunctionCall) goja.Value
	execFn *goja.Object // exec, as it was installed on proto

	genericSplit, genericReplace func(goja.FunctionCall) goja.Value
}

// asUnmodified returns v if it is a plain RegExp whose method exec has not been replaced by the script.
func (s *regexShortcuts) asUnmodified(v goja.Value) (*goja.Object, bool) {
	re, ok := v.(*goja.Object)
	return re, ok && s.realm.isPlainRegExp(re) && s.proto.Get("exec") == s.execFn
}

func (s *regexShortcuts) split(call goja.FunctionCall) goja.Value {
	re, ok := s.asUnmodified(call.This)
	if !ok || s.proto.Get("constructor") != s.realm.regexpConstructor {
		return s.genericSplit(call)
	}
	if parts := s.realm.splitDirectly(re, call); parts != nil {
		return parts
	}
	return s.realm.splitWithExec(s.exec, re, call)
}

func (s *regexShortcuts) replace(call goja.FunctionCall) goja.Value {
	if re, ok := s.asUnmodified(call.This); ok {
		if text := s.realm.replaceDirectly(re, call); text != nil {
			return text
		}
	}
	return s.genericReplace(call)
}

// splitWithExec implements RegExp.prototype[Symbol.split] for an unmodified RegExp. goja's version is too slow once
// exec has been replaced: it tries to match at every position, and decodes the whole string each time.
func (r *Realm) splitWithExec(
	exec func(goja.FunctionCall) goja.Value, re *goja.Object, call goja.FunctionCall,
) goja.Value {
	s := r.ToString(call.Argument(0))
	splitter, unicode := r.newSplitter(re)
	limit := uint32(math.MaxUint32)
	if v := call.Argument(1); !goja.IsUndefined(v) {
		limit = uint32(v.ToInteger())
	}

	var parts []any
	partStart := 0
	for uint32(len(parts)) < limit {
		found, ok := exec(goja.FunctionCall{This: splitter, Arguments: []goja.Value{s}}).(*goja.Object)
		if !ok {
			break
		}

		matchStart := int(found.Get("index").ToInteger())
		matchEnd := int(splitter.Get("lastIndex").ToInteger())
		if s.Length() == 0 { // a pattern that matches the empty text splits it into nothing
			return r.rt.NewArray()
		}
		if matchStart >= s.Length() { // a match at the end of the text separates nothing
			break
		}
		// After an empty match directly behind the previous one, the search goes on from the next character.
		if matchEnd == partStart {
			if err := splitter.Set("lastIndex", nextIndex(s, matchEnd, unicode)); err != nil {
				panic(err)
			}
			continue
		}

		parts = append(parts, s.Substring(partStart, matchStart))
		groupCount := found.Get("length").ToInteger() - 1
		for group := int64(1); group <= groupCount; group++ { // capture groups become parts too
			parts = append(parts, found.Get(r.rt.ToValue(group).String()))
		}
		partStart = matchEnd
	}

	if uint32(len(parts)) < limit {
		parts = append(parts, s.Substring(partStart, s.Length()))
	}
	return r.rt.NewArray(parts[:min(len(parts), int(limit))]...)
}

// newSplitter returns a global (g), non-sticky (y) copy of re, so that each exec finds the next separator. It needs no
// indices (d), and has the flag u in place of v. unicode is true if it has that flag.
func (r *Realm) newSplitter(re *goja.Object) (splitter *goja.Object, unicode bool) {
	flags := strings.NewReplacer("y", "", "g", "", "d", "", "v", "u").Replace(re.Get("flags").String()) + "g"
	splitter, err := r.rt.New(r.Original("RegExp"), re, r.rt.ToValue(flags))
	if err != nil {
		panic(err)
	}
	return splitter, strings.Contains(flags, "u")
}

// nextIndex returns the index of the character after the one at i. With unicode, a surrogate pair is one character.
func nextIndex(s goja.String, i int, unicode bool) int {
	isHighSurrogate := func(c uint16) bool { return c&0xfc00 == 0xd800 }
	isLowSurrogate := func(c uint16) bool { return c&0xfc00 == 0xdc00 }
	if unicode && i+1 < s.Length() && isHighSurrogate(s.CharAt(i)) && isLowSurrogate(s.CharAt(i+1)) {
		return i + 2
	}
	return i + 1
}

// maxPattern is the maximum length, in bytes, of a pattern that is compiled from a string at run time.
const maxPattern = 64 << 10

// throwIfPatternTooComplex throws if a pattern is too long or too deeply nested to compile safely.
func (r *Realm) throwIfPatternTooComplex(v goja.Value) {
	s := v.String()
	if len(s) > maxPattern {
		r.host.Throw(&RangeError{"RegExp: the pattern is too long"})
	}
	if compiler.TooDeepGroupOffset(s) >= 0 {
		r.host.Throw(&RangeError{"RegExp: groups are nested too deeply"})
	}
}

func newRegExp(r *Realm) goja.Value { return r.installRegExpLimits() }

// installRegExpLimits returns a RegExp constructor that checks patterns before compiling them. Its first call creates
// the constructor and limits matching. That is deferred, because goja's RegExp built-ins take 15 KiB per VM.
func (r *Realm) installRegExpLimits() *goja.Object {
	if r.regexpConstructor == nil {
		r.regexpConstructor = r.checkedConstructor("RegExp", r.translatePattern)
		escapeErr := r.addCheckToMethod(r.regexpConstructor, "escape", func(name string, call *goja.FunctionCall) {
			s, _ := call.Argument(0).(goja.String)
			r.checkLength(name, s, maxStringLength)
		})

		if err := errors.Join(escapeErr, r.installMatching()); err != nil {
			panic(err) // only possible with an incompatible version of goja
		}
		if r.script.UsesTranslatedRegex {
			r.installOriginalGetters()
		}
	}
	return r.regexpConstructor
}

func (r *Realm) regexPrototype() *goja.Object {
	return r.Original("RegExp").Get("prototype").(*goja.Object)
}

// isPlainRegExp reports whether obj is a direct instance of RegExp whose only property is lastIndex.
func (r *Realm) isPlainRegExp(obj *goja.Object) bool {
	return isRegExp(obj) && obj.Prototype() == r.regexPrototype() && len(obj.GetOwnPropertyNames()) == 1
}

// capturesWithinMatch reports whether re certainly has no lookaround, in which a group can extend beyond the match.
func (r *Realm) capturesWithinMatch(re *goja.Object) bool {
	if !r.isPlainRegExp(re) {
		return false
	}
	pattern, _ := r.originalPattern(re)
	return !strings.Contains(pattern.Source, "(?=") && !strings.Contains(pattern.Source, "(?<=")
}
