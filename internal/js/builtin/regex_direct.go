package builtin

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf16"

	"github.com/dlclark/regexp2/v2"
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
	"github.com/dgate-io/caddy-dgate/internal/js/regex"
)

// Once exec is wrapped, goja's replace and split build an array object for every match. The functions in this file
// avoid that by calling regexp2, goja's engine, directly, and check for an interrupt after each match. They return nil
// for anything unusual, including a match that exceeds a limit. The caller then takes the general path through exec.

// directRegexes caches compiled patterns for all VMs of a program, because goja does not expose its own.
type directRegexes struct {
	compiled sync.Map // *regexp2.Regexp by regex.OriginalPattern
	count    atomic.Int32
}

// These limits bound the cache for a script that builds patterns from requests.
const (
	maxDirectRegexes = 200
	maxDirectPattern = 1 << 10 // bytes
)

// unsupportedSyntax matches named groups, and what goja may rewrite when it compiles a pattern or reports its source.
var unsupportedSyntax = regexp.MustCompile(`\(\?<[^=!]|\\u[dD]|\\c|[^\x00-\x{fffc}]`)

var directFlags = map[rune]regexp2.RegexOptions{
	'g': 0, 'i': regexp2.IgnoreCase, 'm': regexp2.Multiline, 's': regexp2.Singleline, 'u': regexp2.Unicode,
}

// get returns the compiled pattern, or nil if it cannot be matched directly or does not fit into the cache.
func (d *directRegexes) get(pattern regex.OriginalPattern) *regexp2.Regexp {
	if rx, ok := d.compiled.Load(pattern); ok {
		return rx.(*regexp2.Regexp)
	}

	if len(pattern.Source) > maxDirectPattern || d.count.Load() >= maxDirectRegexes {
		return nil
	}

	d.count.Add(1)
	pattern.Source = strings.Clone(pattern.Source) // it may be a slice of a long string
	rx := compileDirect(pattern)
	d.compiled.Store(pattern, rx)
	return rx
}

// compileDirect compiles a pattern for regexp2. It returns nil if the pattern must be left to goja.
func compileDirect(pattern regex.OriginalPattern) *regexp2.Regexp {
	if unsupportedSyntax.MatchString(pattern.Source) {
		return nil
	}

	options := regexp2.ECMAScript
	for _, flag := range pattern.Flags {
		option, ok := directFlags[flag]
		if !ok {
			return nil
		}
		options |= option
	}

	rx, _ := regexp2.Compile(pattern.Source, options) // nil if invalid
	return rx
}

// capture is the position of a group in a text. Both offsets are -1 if the group did not match.
type capture struct{ start, end int }

// textIn returns the text of the group in s, or undefined if the group did not match.
func (c capture) textIn(s goja.String) goja.Value {
	if c.start < 0 {
		return goja.Undefined()
	}
	return s.Substring(c.start, c.end)
}

// directMatches is the result of a search.
type directMatches struct {
	captures []capture // for each match, the whole match and then its groups
	perMatch int       // captures per match
	global   bool      // whether the expression has the g flag
}

// findDirectly returns the first match of re in s, or every match if findAll is true or re is global. It returns nil if
// the search must be left to goja.
func (r *Realm) findDirectly(re *goja.Object, s goja.String, findAll bool) *directMatches {
	if r.translatedMatcherOf(re) != nil { // a translated pattern needs the wrapped exec
		return nil
	}

	pattern, _ := r.originalPattern(re)
	rx := r.regexes.direct.get(pattern)
	if rx == nil {
		return nil
	}

	textUnits := codeUnits(s)
	// regexp2 would see a surrogate pair as two characters.
	if pattern.HasFlag('u') && slices.ContainsFunc(textUnits, utf16.IsSurrogate) {
		return nil
	}

	found := &directMatches{perMatch: 1, global: pattern.HasFlag('g')}
	const startAt = 0
	err := rx.FindRunesMatches(textUnits, startAt, func(m regexp2.MatchView) bool {
		found.add(m)
		return (findAll || found.global) && !r.interrupted.Load() // whether to continue
	})
	r.stopIfInterrupted()
	if err != nil {
		return nil
	}
	return found
}

// codeUnits returns the UTF-16 code units of s, one in each rune.
func codeUnits(s goja.String) []rune {
	units := make([]rune, s.Length())
	if !jsval.IsUTF16(s) {
		if text := s.String(); len(text) == len(units) { // ASCII, which needs no method call for each character
			for i, c := range text {
				units[i] = c
			}
			return units
		}
	}

	for i := range units {
		units[i] = rune(s.CharAt(i))
	}
	return units
}

// add appends the positions of a match and of its groups.
func (d *directMatches) add(m regexp2.MatchView) {
	d.perMatch = m.GroupCount()
	previousGroupStart := 0
	for i := range d.perMatch {
		start, length, matched := m.GroupRange(i)
		// Like goja's exec, treat a group that ends before the previous one starts as a leftover of an earlier
		// repetition.
		if !matched || start+length < previousGroupStart {
			start = -1
			length = 0
		} else if i > 0 {
			previousGroupStart = start
		}
		d.captures = append(d.captures, capture{start, start + length})
	}
}

// splitDirectly implements RegExp.prototype[Symbol.split] without a limit. It returns nil to leave the call to exec.
func (r *Realm) splitDirectly(re *goja.Object, call goja.FunctionCall) goja.Value {
	s, ok := call.Argument(0).(goja.String)
	if !ok || s.Length() == 0 || !goja.IsUndefined(call.Argument(1)) { // the second argument is the limit
		return nil
	}

	const findAll = true // even without the g flag
	found := r.findDirectly(re, s, findAll)
	if found == nil {
		return nil
	}

	parts := make([]any, 0, len(found.captures)+1)
	partStart := 0
	for match := range slices.Chunk(found.captures, found.perMatch) {
		r.stopIfInterrupted()
		if match[0].end == partStart || match[0].start == s.Length() {
			continue // an empty match does not separate at the start of a part or at the end of the text
		}

		parts = append(parts, s.Substring(partStart, match[0].start))
		partStart = match[0].end
		for _, group := range match[1:] {
			parts = append(parts, group.textIn(s))
		}
	}

	return r.rt.NewArray(append(parts, s.Substring(partStart, s.Length()))...)
}

// replaceDirectly implements RegExp.prototype[Symbol.replace]. It returns nil to leave the call to exec.
func (r *Realm) replaceDirectly(re *goja.Object, call goja.FunctionCall) goja.Value {
	s, isText := call.Argument(0).(goja.String)
	template, isTemplate := call.Argument(1).(goja.String)
	replacer, isFunction := goja.AssertFunction(call.Argument(1))
	if !isText || !(isTemplate || isFunction) || !goja.IsNumber(re.Get("lastIndex")) {
		return nil
	}

	const findAll = false // unless re is global
	found := r.findDirectly(re, s, findAll)
	if found == nil {
		return nil
	}
	// A global replace resets lastIndex. If that fails, as for a frozen object, the general path throws the error.
	if found.global && re.Set("lastIndex", 0) != nil {
		return nil
	}
	if len(found.captures) == 0 {
		return s
	}

	var b goja.StringBuilder
	b.Grow(s.Length())
	copied := 0 // the offset in s up to which b has the result
	for match := range slices.Chunk(found.captures, found.perMatch) {
		r.stopIfInterrupted()
		b.WriteSubstring(s, copied, match[0].start)
		copied = match[0].end

		if isTemplate {
			r.writeReplacement(&b, template, s, match)
		} else {
			b.WriteString(r.callReplacer(replacer, s, match))
		}
	}

	b.WriteSubstring(s, copied, s.Length())
	return b.String()
}

// callReplacer calls a replacer function with a match, its groups, its offset and the whole string s.
func (r *Realm) callReplacer(replacer goja.Callable, s goja.String, match []capture) goja.String {
	args := make([]goja.Value, 0, len(match)+2)
	for _, group := range match {
		args = append(args, group.textIn(s))
	}
	args = append(args, r.rt.ToValue(match[0].start), s)
	return r.ToString(jsval.Must(replacer(goja.Undefined(), args...)))
}

// writeReplacement writes template to b, with references such as $1 replaced by the parts of s that match describes.
func (r *Realm) writeReplacement(b *goja.StringBuilder, template, s goja.String, match []capture) {
	copied := 0
	n := template.Length()
	for i := 0; i+1 < n; i++ {
		if template.CharAt(i) != '$' {
			continue
		}
		r.stopIfInterrupted()

		source, part, end := resolveReference(template, i, s, match)
		if source == nil { // not a reference, so the $ stays
			continue
		}

		b.WriteSubstring(template, copied, i)
		if part.start >= 0 {
			b.WriteSubstring(source, part.start, part.end)
		}
		copied = end
		i = end - 1 // continue at end
	}
	b.WriteSubstring(template, copied, n)
}

// resolveReference reads the reference that begins with the $ at template[start], and ends before template[end]. It
// stands for the text of source in the range part. source is nil if the $ begins no reference.
func resolveReference(
	template goja.String, start int, s goja.String, match []capture,
) (source goja.String, part capture, end int) {
	whole := match[0]
	end = start + 2
	switch template.CharAt(start + 1) {
	case '&':
		return s, whole, end
	case '$': // $$ stands for one dollar sign
		return template, capture{start, start + 1}, end
	case '`': // the text before the match
		return s, capture{0, whole.start}, end
	case '\'': // the text after the match
		return s, capture{whole.end, s.Length()}, end
	}

	group, end := groupNumber(template, start+1, len(match))
	if group == 0 {
		return nil, capture{}, end
	}
	return s, match[group], end
}

// groupNumber reads up to two digits at start, as long as their value stays below limit. It returns that value, or 0,
// and the offset after the digits.
func groupNumber(template goja.String, start, limit int) (group, end int) {
	for end = start; end < min(start+2, template.Length()); end++ {
		digit := int(template.CharAt(end)) - '0'
		if digit < 0 || digit > 9 || group*10+digit >= limit {
			break
		}
		group = group*10 + digit
	}
	return group, end
}
