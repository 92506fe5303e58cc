// Package regex translates regular expressions into syntax that goja supports. It handles the flags v and d, duplicate
// group names, surrogates, and lenient syntax with the flag u. It also marks the patterns to which [CompileLinear]
// applies.
//
// A translated pattern ends with a marker: a lookahead that always succeeds. An unused branch of the lookahead encodes
// the original pattern and flags, so that the source and flags properties of the RegExp can report them.
//
// # Where to find what
//
//   - Translating a pattern, and duplicate group names: regex.go. Character classes: class.go. Escapes: escape.go
//   - Patterns that only earlier releases accepted, and the warnings about them: repair.go
//   - Protection against exponential backtracking: linear.go
//   - The positions of groups, for the flag d: indices.go
//   - Emoji and other surrogate pairs without the flag u: surrogate.go
package regex

import (
	"encoding/hex"
	"fmt"
	"strings"
)

// OriginalPattern is a regular expression in its original, untranslated form.
type OriginalPattern struct{ Source, Flags string }

// HasFlag reports whether w has the flag.
func (w OriginalPattern) HasFlag(flag byte) bool { return strings.IndexByte(w.Flags, flag) >= 0 }

// Escaped returns the source, escaped for use in a literal.
func (w OriginalPattern) Escaped() string {
	var b strings.Builder
	inClass := false
	for i := 0; i < len(w.Source); i++ {
		switch c := w.Source[i]; c {
		case '\\':
			b.WriteByte(c)
			i++
			if i < len(w.Source) {
				b.WriteByte(w.Source[i])
			}
			continue
		case '[':
			inClass = true
		case ']':
			inClass = false
		case '/':
			if !inClass {
				b.WriteByte('\\')
			}
		case '\n':
			b.WriteString(`\n`)
			continue
		}
		b.WriteByte(w.Source[i])
	}
	return b.String()
}

const (
	markerBegin = "(?=|dgate"
	markerEnd   = ")"
)

// Translate returns the source and flags to pass to goja. A pattern that goja supports is returned unchanged.
func Translate(original OriginalPattern) (source, flags string, err error) {
	if original.HasFlag('u') && original.HasFlag('v') {
		return "", "", fmt.Errorf("invalid flags %q: u and v are mutually exclusive", original.Flags)
	}
	if strings.Count(original.Flags, "d") > 1 {
		return "", "", fmt.Errorf("invalid flags %q", original.Flags)
	}

	repaired, _ := repairLegacySyntax(original)
	t := translator{
		src:         repaired,
		unicodeMode: original.HasFlag('u') || original.HasFlag('v'),
		unicodeSets: original.HasFlag('v'),
	}
	if !t.unicodeMode && tellsSurrogatesApart(original.Source) {
		t.surrogateTags = map[string]int{} // turns on the rewriting of surrogates
	}
	if err := t.translatePattern(); err != nil {
		return "", "", err
	}

	flags = strings.ReplaceAll(strings.ReplaceAll(original.Flags, "d", ""), "v", "u")
	// If the pattern has an equivalent that runs in linear time, it needs the marker even if it is unchanged.
	if t.out.String() == original.Source && flags == original.Flags && linearSource(original) == "" {
		return original.Source, original.Flags, nil
	}
	encodedOriginal := hex.EncodeToString([]byte(original.Flags + "/" + original.Source))
	return t.out.String() + markerBegin + encodedOriginal + markerEnd, flags, nil
}

// RecoverOriginal recovers the input of Translate from its output. ok is false if source was not translated.
func RecoverOriginal(source string) (original OriginalPattern, ok bool) {
	_, encoded, found := strings.CutLast(source, markerBegin)
	if !found {
		return original, false
	}

	text, err := hex.DecodeString(strings.TrimSuffix(encoded, markerEnd))
	if err != nil {
		return original, false
	}
	original.Flags, original.Source, ok = strings.Cut(string(text), "/")
	return original, ok
}

// NeedsTranslation reports whether Translate changes or rejects an expression.
func NeedsTranslation(original OriginalPattern) bool {
	source, _, err := Translate(original)
	return err != nil || source != original.Source
}

// duplicateSeparator separates a duplicate group name from the number that makes it unique.
const duplicateSeparator = "$$"

// OriginalGroupName returns the original name of a translated group.
func OriginalGroupName(name string) string {
	name, _, _ = strings.Cut(name, duplicateSeparator)
	return name
}

// translator rewrites one pattern.
type translator struct {
	src           string
	pos           int
	out           strings.Builder
	unicodeMode   bool // flag u or v
	unicodeSets   bool // flag v
	sawLookaround bool // whether the pattern has had a lookaround or a backreference; see atNonstandardGroup

	groupCountByName  map[string]int // number of groups with each name
	hasDuplicateNames bool

	// surrogateTags numbers the surrogate classes for translator.tagFor. It is nil if surrogates need no rewriting.
	surrogateTags map[string]int
}

func (t *translator) lookingAt(s string) bool { return strings.HasPrefix(t.src[t.pos:], s) }

// copyBytes copies the next n bytes unchanged.
func (t *translator) copyBytes(n int) {
	n = min(n, len(t.src)-t.pos)
	t.out.WriteString(t.src[t.pos : t.pos+n])
	t.pos += n
}

// translatePattern writes the translation of the whole expression to t.out.
func (t *translator) translatePattern() error {
	t.countGroups()
	groupsSoFar := map[string]int{} // by name
	for t.pos < len(t.src) {
		switch {
		case t.atNonstandardGroup(): // a comment, an atomic group or a conditional
			t.copyBytes(len("(?"))
		case t.tryTranslateSurrogates(): // nothing more to do
		case t.lookingAt(`\k<`) && t.hasDuplicateNames: // a named backreference
			t.translateNamedReference()
		case t.lookingAt(`\`):
			if err := t.translateEscape(); err != nil {
				return err
			}
		case t.lookingAt("["):
			if err := t.translateClass(); err != nil {
				return err
			}
		case t.hasDuplicateNames && opensNamedGroup(t.src[t.pos:]):
			name := t.readName(len("(?<"))
			t.out.WriteString("(?<" + uniqueGroupName(name, groupsSoFar[name]) + ">")
			groupsSoFar[name]++
		case t.atModifierGroup():
			if err := t.copyModifiers(); err != nil {
				return err
			}
		case t.lookingAt("{") && quantifierLength(t.src[t.pos:]) > 0:
			t.copyBytes(quantifierLength(t.src[t.pos:]))
		case t.unicodeMode && (t.lookingAt("{") || t.lookingAt("}") || t.lookingAt("]")):
			// The flag u requires stray brackets to be escaped.
			t.out.WriteByte('\\')
			t.copyBytes(1)
		default:
			t.copyBytes(1)
		}
	}
	return nil
}

// atModifierGroup reports whether a group such as (?i:…) begins here: one with "(?" that is of no other standard kind.
func (t *translator) atModifierGroup() bool {
	return t.lookingAt("(?") && !t.lookingAt("(?:") && !t.lookingAt("(?=") && !t.lookingAt("(?!") && !t.lookingAt("(?<")
}

// copyModifiers validates and copies the start of a modifier group, up to its colon.
func (t *translator) copyModifiers() error {
	rest := t.src[t.pos:]
	colon := strings.IndexByte(rest, ':')
	if colon < 0 || !validModifiers(rest[len("(?"):colon]) {
		return fmt.Errorf("invalid group at %q: modifiers are written (?i:…)", shorten(rest))
	}
	t.copyBytes(colon + 1)
	return nil
}

// validModifiers reports whether s is a valid flag list for a modifier group, such as "i" in (?i:…) or "m-is" in
// (?m-is:…).
func validModifiers(s string) bool {
	for _, c := range s {
		if !strings.ContainsRune("ims-", c) || strings.Count(s, string(c)) > 1 {
			return false
		}
	}
	return s != "-"
}

// countGroups sets t.groupCountByName and t.hasDuplicateNames, and returns the number of capturing groups.
func (t *translator) countGroups() (groups int) {
	t.groupCountByName = map[string]int{}

	inClass := false
	for i := 0; i < len(t.src); i++ {
		switch rest := t.src[i:]; {
		case rest[0] == '\\':
			i++ // skip the escaped character
		case rest[0] == '[':
			inClass = true
		case rest[0] == ']':
			inClass = false
		case !inClass && opensNamedGroup(rest):
			name, _, _ := strings.Cut(rest[len("(?<"):], ">")
			i += len(name)
			t.groupCountByName[name]++
			t.hasDuplicateNames = t.hasDuplicateNames || t.groupCountByName[name] > 1
			groups++
		case !inClass && rest[0] == '(' && !strings.HasPrefix(rest, "(?"):
			groups++
		}
	}
	return groups
}

// readName skips the given number of bytes, and then reads a group name and its closing ">".
func (t *translator) readName(skip int) string {
	name, _, _ := strings.Cut(t.src[t.pos+skip:], ">")
	t.pos = min(t.pos+skip+len(name)+1, len(t.src))
	return name
}

// uniqueGroupName returns the unique name of the n-th group with a name, counting from 0.
func uniqueGroupName(name string, n int) string {
	if n == 0 {
		return name
	}
	return fmt.Sprint(name, duplicateSeparator, n)
}

// translateNamedReference translates a named backreference into a sequence of references, one for each group of that
// name. This works because a reference to an unmatched group matches the empty string.
func (t *translator) translateNamedReference() {
	name := t.readName(len(`\k<`))
	t.out.WriteString("(?:")
	for i := range max(t.groupCountByName[name], 1) {
		t.out.WriteString(`\k<` + uniqueGroupName(name, i) + ">")
	}
	t.out.WriteString(")")
}

// translateEscape translates an escape outside of a class.
func (t *translator) translateEscape() error {
	if !t.unicodeMode {
		t.copyBytes(2)
		return nil
	}
	c, err := t.readCharacter(false /* inClass */)
	t.out.WriteString(c)
	return err
}

// shorten truncates s to 20 characters.
func shorten(s string) string {
	if r := []rune(s); len(r) > 20 {
		return string(r[:20]) + "…"
	}
	return s
}

// opensNamedGroup reports whether s starts with "(?<name>", as opposed to a lookbehind.
func opensNamedGroup(s string) bool {
	return strings.HasPrefix(s, "(?<") && !strings.HasPrefix(s, "(?<=") && !strings.HasPrefix(s, "(?<!")
}
