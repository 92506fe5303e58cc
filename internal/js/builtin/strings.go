package builtin

import (
	"fmt"
	"math"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
	"github.com/dgate-io/caddy-dgate/internal/js/regex"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// CheckConcatenation receives the result of + or += and returns it unchanged. It stops the script if the result is a
// string longer than the heap limit. The watchdog cannot detect such a string, because it is a rope: goja only links
// the parts, and allocates the whole on the first read.
func (r *Realm) CheckConcatenation(call goja.FunctionCall) goja.Value {
	v := call.Argument(0)
	if s, ok := v.(goja.String); ok {
		r.checkStringFitsHeap(s)
	}
	return v
}

// checkStringFitsHeap stops the script if s is longer than the heap limit.
func (r *Realm) checkStringFitsHeap(s goja.String) {
	if float64(s.Length()) > float64(r.heapLimit) {
		r.host.StopForHeapLimit()
	}

	// A loop that appends to a long string gets here often, and allocates next to nothing.
	if s.Length() > memory.SmallBody {
		r.host.CheckNodeMemory()
	}
}

// maxFlatTemplate is the length up to which copying the parts of a template literal is cheaper than building a rope.
const maxFlatTemplate = 1 << 10

// JoinTemplate converts the parts of a template literal to strings and joins them. A long result is a rope, and has the
// same limit as the result of +.
func (r *Realm) JoinTemplate(call goja.FunctionCall) goja.Value {
	if len(call.Arguments) == 1 {
		return r.templateText(call.Arguments[0])
	}

	parts := make([]goja.String, 0, 16)
	length := 0
	for _, v := range call.Arguments {
		s := r.templateText(v)
		parts = append(parts, s)
		length += s.Length()
	}

	if length <= maxFlatTemplate {
		var b goja.StringBuilder
		b.Grow(length)
		for _, s := range parts {
			b.WriteString(s)
		}
		return b.String()
	}

	rope := parts[0]
	for _, s := range parts[1:] {
		rope = rope.Concat(s)
		r.checkStringFitsHeap(rope)
	}
	return rope
}

// templateText implements ToString of ECMA-262. goja's method of that name returns all primitives unchanged, even those
// that are not strings.
func (r *Realm) templateText(v goja.Value) goja.String {
	if s, ok := v.(goja.String); ok { // ToString would allocate
		return s
	}
	switch v := v.ToString().(type) {
	case goja.String:
		return v
	case *goja.Symbol:
		panic(r.rt.NewTypeError("Cannot convert a Symbol value to a string"))
	default:
		return r.rt.ToValue(v.String()).(goja.String)
	}
}

// repeat implements String.prototype.repeat.
func (r *Realm) repeat(call goja.FunctionCall) goja.Value {
	s := r.thisString("repeat", call)
	count := math.Trunc(call.Argument(0).ToFloat())
	if count != count { // NaN
		count = 0
	}
	if count < 0 || math.IsInf(count, 1) {
		r.host.Throw(&RangeError{"Invalid count value"})
	}

	if count == 0 || s.Length() == 0 {
		return r.rt.ToValue("")
	}
	if count*float64(s.Length()) > maxStringLength {
		r.host.Throw(TooLong("repeat", maxStringLength))
	}
	return r.repeated(s, int(count))
}

func (r *Realm) repeated(s goja.String, n int) goja.String {
	r.host.BeforeAllocating(s.Length() * n)
	if text := s.String(); len(text) == s.Length() { // ASCII
		return r.rt.ToValue(strings.Repeat(text, n)).(goja.String)
	}

	var b goja.StringBuilder
	b.Grow(s.Length() * n)
	for range n {
		b.WriteString(s)
	}
	return b.String()
}

// pad implements String.prototype.padStart and padEnd.
func (r *Realm) pad(method string, call goja.FunctionCall, atStart bool) goja.Value {
	s := r.thisString(method, call)
	length := call.Argument(0).ToFloat()
	if !(length >= float64(s.Length()+1)) { // also true for NaN
		return s
	}

	padding := r.rt.ToValue(" ").(goja.String)
	if v := call.Argument(1); !goja.IsUndefined(v) {
		padding = r.ToString(v)
	}
	if padding.Length() == 0 {
		return s
	}

	if length > maxStringLength {
		r.host.Throw(TooLong(method, maxStringLength))
	}

	n := int(length) - s.Length()
	fill := r.repeated(padding, n/padding.Length()+1).Substring(0, n)
	if atStart {
		return fill.Concat(s)
	}
	return s.Concat(fill)
}

// limitReplace limits the length of the result of String.prototype.replace or replaceAll.
func (r *Realm) limitReplace(proto *goja.Object, name string) error {
	original, _ := goja.AssertFunction(proto.Get(name))
	return r.defineMethod(proto, name, 2, func(call goja.FunctionCall) goja.Value {
		if mayDelegate(call) {
			return jsval.Must(original(call.This, call.Arguments...))
		}

		s := r.thisString(name, call)
		if jsval.IsObject(call.Argument(1)) {
			r.checkLength(name, s, MaxArrayLength) // goja collects all matches before it calls the replacer function
		}
		if r.maxReplacedLength(name, original, s, call) > maxStringLength {
			r.host.Throw(TooLong(name, maxStringLength))
		}
		return jsval.Must(original(s, call.Arguments...))
	})
}

// mayDelegate reports whether a string method's receiver and pattern argument are both objects. In that case, the
// receiver must not be converted to a string yet, because the method may pass it to a method of the pattern, such as
// Symbol.replace.
func mayDelegate(call goja.FunctionCall) bool {
	return jsval.IsObject(call.This) && jsval.IsObject(call.Argument(0))
}

// maxReplacedLength returns an upper bound on the length of s.replace(pattern, replacement), whose arguments are in
// call. It returns 0 if the result is certain to fit, or if the replacement is a function, which can be interrupted.
// name is "replace" or "replaceAll", and replace is the original method.
func (r *Realm) maxReplacedLength(name string, replace goja.Callable, s goja.String, call goja.FunctionCall) float64 {
	replacement, ok := call.Argument(1).(goja.String)
	if !ok {
		return 0
	}

	template := strings.ReplaceAll(replacement.String(), "$$", "")               // $$ is a literal dollar sign
	contextRefs := strings.Count(template, "$`") + strings.Count(template, "$'") // text before or after the match
	groupRefs := float64(strings.Count(template, "$") - contextRefs)
	length := float64(s.Length())
	// perMatch is the length of one replacement, excluding capture groups.
	perMatch := float64(replacement.Length()) + float64(contextRefs)*length
	if (length+1)*(perMatch+groupRefs*length)+length <= maxStringLength {
		return 0 // within the limit even if every position matches
	}

	pattern, ok := call.Argument(0).(*goja.Object)
	// A pattern that is not an object is plain text, whose occurrences can be counted.
	if !ok {
		text := r.ToString(call.Argument(0))
		matches := 1
		if name == "replaceAll" {
			matches = strings.Count(s.String(), text.String())
		}
		// Each match is removed, and each reference to it in the replacement adds it again.
		return length + float64(matches)*(perMatch+(groupRefs-1)*float64(text.Length()))
	}

	r.checkLength(name, s, MaxArrayLength)
	if (length+1)*perMatch+(groupRefs+1)*length <= maxStringLength && r.capturesWithinMatch(pattern) {
		return 0 // matches do not overlap, so each reference to a group adds the text at most once
	}

	return r.measureReplacedLength(replace, s, pattern, perMatch, groupRefs)
}

// measureReplacedLength is for [Realm.maxReplacedLength] when its estimates are too coarse. It finds the matches of
// pattern in a dry run of replace, and returns the length of s plus the most that each replacement can add: perMatch,
// and the longest group for each of the groupRefs references to a group.
func (r *Realm) measureReplacedLength(
	replace goja.Callable, s goja.String, pattern *goja.Object, perMatch, groupRefs float64,
) float64 {
	bound := float64(s.Length())
	lastIndex := pattern.Get("lastIndex")
	addReplacement := func(match goja.FunctionCall) goja.Value {
		bound += perMatch + groupRefs*float64(longestGroup(match))
		return r.rt.ToValue("")
	}
	jsval.Must(replace(s, pattern, r.rt.ToValue(addReplacement)))
	if lastIndex != nil {
		// Undo the change that matching makes to a sticky pattern.
		if err := pattern.Set("lastIndex", lastIndex); err != nil {
			r.host.Throw(err)
		}
	}
	return bound
}

// longestGroup returns the length of the longest text among the match and the capture groups that a replacer function
// gets. A group in a lookahead can be longer than the match.
func longestGroup(match goja.FunctionCall) int {
	longest := 0
	for _, v := range match.Arguments {
		if goja.IsNumber(v) { // the match offset, which comes after the last capture group
			break
		}
		if group, ok := v.(goja.String); ok {
			longest = max(longest, group.Length())
		}
	}
	return longest
}

// coerceThis converts the receiver of a string method to a string in place and returns it. It returns nil for null and
// undefined, for which the method itself throws.
func (r *Realm) coerceThis(call *goja.FunctionCall) goja.String {
	if call.This == nil || goja.IsUndefined(call.This) || goja.IsNull(call.This) {
		return nil
	}
	s := r.ToString(call.This)
	call.This = s
	return s
}

// checkLength throws if s, which may be nil, is longer than limit. It also stops a script that has been interrupted.
func (r *Realm) checkLength(name string, s goja.String, limit int) {
	r.stopIfInterrupted()
	if s != nil && s.Length() > limit {
		r.host.Throw(&RangeError{fmt.Sprintf("%s: the string is longer than %d", name, limit)})
	}
}

// checkNormalizable throws if the receiver of a string method is too long for Unicode normalization.
func (r *Realm) checkNormalizable(name string, call *goja.FunctionCall) {
	r.checkLength(name, r.coerceThis(call), maxNormalizedLength)
}

// checkSearch applies size limits to the string methods that take a regular expression or a pattern string. It may
// replace the pattern string in call with a RegExp.
func (r *Realm) checkSearch(name string, call *goja.FunctionCall) {
	if mayDelegate(*call) {
		return
	}

	r.checkLength(name, r.coerceThis(call), MaxArrayLength) // there may be a match for every character
	pattern := call.Argument(0)
	if goja.IsUndefined(pattern) || jsval.IsObject(pattern) {
		return
	}

	r.throwIfPatternTooComplex(pattern)
	// A pattern that goja cannot run as written must go through this VM's RegExp constructor, which translates it.
	if regex.NeedsTranslation(regex.OriginalPattern{Source: r.patternText(pattern)}) {
		flags := ""
		if name == "matchAll" {
			flags = "g"
		}

		re, err := r.rt.New(r.regexpConstructor, pattern, r.rt.ToValue(flags))
		if err != nil {
			panic(err)
		}
		call.Arguments = []goja.Value{re}
	}
}

// checkSplit throws if String.prototype.split would return too many parts. It may convert the receiver and the limit in
// call.
func (r *Realm) checkSplit(name string, call *goja.FunctionCall) {
	if mayDelegate(*call) {
		return
	}

	s := r.coerceThis(call)
	if s == nil || s.Length() <= MaxArrayLength { // too short to have too many parts
		return
	}

	separator := call.Argument(0)
	if jsval.IsObject(separator) {
		r.checkLength(name, s, MaxArrayLength) // a pattern's matches cannot be counted in advance
	}

	if limit := call.Argument(1); !goja.IsUndefined(limit) {
		limit = limit.ToNumber() // only once, because valueOf may return a different number each time
		call.Arguments = []goja.Value{separator, limit}
		if n := limit.ToInteger(); n >= 0 && n <= MaxArrayLength {
			return
		}
	}

	if !goja.IsUndefined(separator) && strings.Count(s.String(), separator.String()) > MaxArrayLength {
		r.host.Throw(&RangeError{fmt.Sprintf("split: more than %d parts", MaxArrayLength)})
	}
}

// checkStringArguments throws if a string argument is too long. It protects built-ins such as Object.keys, which treat
// each character of a string as a property.
func (r *Realm) checkStringArguments(name string, call *goja.FunctionCall) {
	for _, v := range call.Arguments {
		if obj, ok := v.(*goja.Object); ok && obj.ClassName() == "String" {
			v = r.ToString(obj)
		}
		if s, ok := v.(goja.String); ok && s.Length() > MaxArrayLength {
			r.host.Throw(&RangeError{name + ": the string is too long"})
		}
	}
}

// newEncode returns a function that creates a limited version of encodeURI or a similar global. The input length is
// limited because the output can be several times longer.
func newEncode(name string) func(*Realm) goja.Value {
	return func(r *Realm) goja.Value {
		original := jsval.NativeFunc(r.Original(name))
		return r.newFunction(name, 1, func(call goja.FunctionCall) goja.Value {
			text := r.ToString(call.Argument(0))
			if text.Length() > maxStringLength {
				r.host.Throw(&RangeError{name + ": the string is too long"})
			}
			return original(goja.FunctionCall{Arguments: []goja.Value{text}})
		})
	}
}
