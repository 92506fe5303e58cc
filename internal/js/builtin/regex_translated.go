package builtin

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
	"github.com/dgate-io/caddy-dgate/internal/js/regex"
)

// translationState is a VM's state for regular expressions that were translated for goja.
type translationState struct {
	source   func(goja.FunctionCall) goja.Value // goja's getter, which returns the translated source
	matchers map[string]*regexMatcher           // by translated source
}

// regexMatcher supplements goja's matching of one regular expression. Matcher finds the positions of capture groups,
// and linear rules out non-matching input without backtracking.
type regexMatcher struct {
	*regex.Matcher                // nil without the d flag
	linear         *regexp.Regexp // nil unless backtracking may take exponential time
	unicode        bool           // whether it matches code points instead of code units
}

// maxMatchers bounds a VM's cache of matchers.
const maxMatchers = 100

// translatePattern rewrites the arguments of the RegExp constructor if they use syntax that goja lacks. It throws a
// SyntaxError for an invalid pattern.
func (r *Realm) translatePattern(call *goja.ConstructorCall) {
	pattern := call.Argument(0)
	flags := call.Argument(1)
	var written regex.OriginalPattern // the pattern and flags as the script has written them
	source := ""                      // the pattern that goja would compile without translation
	if obj, ok := pattern.(*goja.Object); ok {
		if !isRegExp(obj) || goja.IsUndefined(flags) {
			return
		}
		written, source = r.originalPattern(obj)
	} else if !goja.IsUndefined(pattern) {
		r.throwIfPatternTooComplex(pattern)
		written.Source = r.patternText(pattern)
		source = written.Source
	}

	if !goja.IsUndefined(flags) {
		written.Flags = flags.String()
	}

	translated, gojaFlags, err := regex.Translate(written)
	if err != nil {
		r.host.Throw(&jsjson.SyntaxError{
			Message: "Invalid regular expression: /" + written.Source + "/" + written.Flags + ": " + err.Error(),
		})
	}
	r.host.WarnAboutPattern(written)

	if translated != source || gojaFlags != written.Flags {
		r.installOriginalGetters()
		call.Arguments = []goja.Value{r.rt.ToValue(translated), r.rt.ToValue(gojaFlags)}
	}
	r.useSharedRegex(call, translated, gojaFlags)
}

// patternText returns a pattern with its lone surrogates escaped: a Go string cannot hold them.
func (r *Realm) patternText(pattern goja.Value) string {
	s := r.ToString(pattern)
	if text := s.String(); !strings.ContainsRune(text, '\ufffd') {
		return text
	}

	var b strings.Builder
	for reader := (textReader{realm: r, text: s, unicode: true}); reader.pos < s.Length(); {
		if c, _, _ := reader.ReadRune(); utf16.IsSurrogate(c) {
			fmt.Fprintf(&b, `\u%x`, c)
		} else {
			b.WriteRune(c)
		}
	}
	return b.String()
}

func isRegExp(obj *goja.Object) bool {
	_, proxy := jsval.ProxyOf(obj)
	return !proxy && obj.ClassName() == "RegExp"
}

// originalPattern returns the original form of a regular expression, and the source that goja compiled.
func (r *Realm) originalPattern(obj *goja.Object) (original regex.OriginalPattern, source string) {
	if r.translation != nil {
		source = r.translation.source(goja.FunctionCall{This: obj}).String()
		if w, ok := regex.RecoverOriginal(source); ok {
			return w, source
		}
	} else {
		source = obj.Get("source").String()
	}
	return regex.OriginalPattern{Source: source, Flags: obj.Get("flags").String()}, source
}

// installOriginalGetters makes the RegExp.prototype getters report the original source and flags instead of the
// translated ones.
func (r *Realm) installOriginalGetters() {
	if r.translation != nil {
		return
	}
	r.translation = &translationState{matchers: map[string]*regexMatcher{}}

	proto := r.regexPrototype()
	describe := jsval.NativeFunc(r.Original("Object").Get("getOwnPropertyDescriptor"))
	// override returns goja's getter, or one that yields false if goja has none.
	override := func(name string, get patternGetter) func(goja.FunctionCall) goja.Value {
		original := func(goja.FunctionCall) goja.Value { return r.rt.ToValue(false) }
		descriptor := describe(goja.FunctionCall{Arguments: []goja.Value{proto, r.rt.ToValue(name)}})
		if d, ok := descriptor.(*goja.Object); ok {
			original = jsval.NativeFunc(d.Get("get"))
		}
		r.definePatternGetter(proto, name, get, original)
		return original
	}

	r.translation.source = override("source", func(p regex.OriginalPattern) goja.Value {
		return r.rt.ToValue(p.Escaped())
	})
	override("flags", func(p regex.OriginalPattern) goja.Value {
		flags := []byte(p.Flags)
		slices.Sort(flags)
		return r.rt.ToValue(string(flags))
	})
	override("hasIndices", func(p regex.OriginalPattern) goja.Value { return r.rt.ToValue(p.HasFlag('d')) })
	override("unicodeSets", func(p regex.OriginalPattern) goja.Value { return r.rt.ToValue(p.HasFlag('v')) })
}

// patternGetter computes a property of a translated regular expression from its original form.
type patternGetter func(regex.OriginalPattern) goja.Value

// definePatternGetter defines a getter on proto that calls get for translated expressions, and fallback for all other
// values.
func (r *Realm) definePatternGetter(
	proto *goja.Object, name string, get patternGetter, fallback func(goja.FunctionCall) goja.Value,
) {
	fn := r.newFunction("get "+name, 0, func(call goja.FunctionCall) goja.Value {
		if obj, ok := call.This.(*goja.Object); ok && isRegExp(obj) {
			if pattern, ok := regex.RecoverOriginal(r.translation.source(call).String()); ok {
				return get(pattern)
			}
		}
		return fallback(call)
	})
	const configurable, enumerable = goja.FLAG_TRUE, goja.FLAG_FALSE
	_ = proto.DefineAccessorProperty(name, fn, nil, configurable, enumerable)
}

// translatedMatcherOf returns the cached regexMatcher for re, creating it if necessary. It returns nil unless re is a
// RegExp whose pattern [regex.Translate] has rewritten.
func (r *Realm) translatedMatcherOf(re goja.Value) *regexMatcher {
	obj, ok := re.(*goja.Object)
	if r.translation == nil || !ok || !isRegExp(obj) {
		return nil
	}

	source := r.translation.source(goja.FunctionCall{This: obj}).String()
	m, ok := r.translation.matchers[source]
	if !ok {
		m = newRegexMatcher(source)
		if len(r.translation.matchers) >= maxMatchers {
			clear(r.translation.matchers)
		}
		r.translation.matchers[source] = m
	}
	return m
}

// addIndicesAndGroupNames adds the features that goja lacks to a match result: match indices and duplicate named
// groups.
func (r *Realm) addIndicesAndGroupNames(m *regexMatcher, text, found goja.Value) {
	match, ok := found.(*goja.Object)
	if !ok {
		return
	}

	if groups, ok := match.Get("groups").(*goja.Object); ok {
		merged := r.rt.CreateObject(nil)
		for _, name := range groups.Keys() {
			r.setGroup(merged, name, groups.Get(name))
		}
		_ = match.Set("groups", merged)
	}

	if m.Matcher != nil {
		_ = match.Set("indices", r.matchIndices(m, r.ToString(text), int(match.Get("index").ToInteger())))
	}
}

// newRegexMatcher returns the regexMatcher for source, or nil if [regex.Translate] has not rewritten source.
func newRegexMatcher(source string) *regexMatcher {
	original, ok := regex.RecoverOriginal(source)
	if !ok {
		return nil
	}

	m := &regexMatcher{unicode: original.HasFlag('u') || original.HasFlag('v'), linear: regex.CompileLinear(original)}
	if original.HasFlag('d') {
		_, flags, _ := regex.Translate(original)
		m.Matcher, _ = regex.NewMatcher(source, flags) // goja has already compiled this pattern, so it is valid
	}
	return m
}

// setGroup stores a capture group under its original name. Among groups with the same name, the one that matched wins.
func (r *Realm) setGroup(groups *goja.Object, name string, v goja.Value) {
	name = regex.OriginalGroupName(name)
	if old := groups.Get(name); old == nil || goja.IsUndefined(old) {
		_ = groups.Set(name, v)
	}
}

// matchIndices builds the indices array, which the d flag adds to a match: the start and end of each group. It runs the
// match again from matchStart to find them.
func (r *Realm) matchIndices(m *regexMatcher, text goja.String, matchStart int) goja.Value {
	// The matcher counts characters, but JavaScript counts code units.
	var characters []rune
	var offsets []int // code unit offset of each character, and of the end
	for i := 0; i < text.Length(); {
		c, units := characterAt(text, i, m.unicode)
		characters = append(characters, c)
		offsets = append(offsets, i)
		i += units
	}
	offsets = append(offsets, text.Length())

	start := max(slices.Index(offsets, matchStart), 0) // 0 if it is not the offset of a character
	groups, err := m.Groups(characters, start)
	if err != nil { // the match has timed out
		r.host.StopForMatchLimit(matchTimeLimit())
	}
	return r.indicesArray(groups, offsets)
}

// characterAt returns the character at a code unit offset, and its length in code units. Only with unicode is a
// surrogate pair one character.
func characterAt(text goja.String, offset int, unicode bool) (c rune, units int) {
	c = rune(text.CharAt(offset))
	if unicode && offset+1 < text.Length() {
		if pair := utf16.DecodeRune(c, rune(text.CharAt(offset+1))); pair != '\ufffd' {
			return pair, 2
		}
	}
	return c, 1
}

// indicesArray converts the groups of a match to the indices array. offsets maps their positions to code units.
func (r *Realm) indicesArray(groups []regex.Group, offsets []int) goja.Value {
	var indices []any
	var named *goja.Object
	for _, g := range groups {
		v := goja.Undefined()
		if g.Begin >= 0 { // the group has matched
			v = r.rt.NewArray(offsets[g.Begin], offsets[g.End])
		}
		indices = append(indices, v)

		if g.Name != "" && strings.Trim(g.Name, "0123456789") != "" { // unnamed groups have their number as a name
			if named == nil {
				named = r.rt.CreateObject(nil)
			}
			r.setGroup(named, g.Name, v)
		}
	}

	list := r.rt.NewArray(indices...)
	_ = list.Set("groups", goja.Undefined())
	if named != nil {
		_ = list.Set("groups", named)
	}
	return list
}
