package regex

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf16"
)

// Without the flag u, a pattern matches UTF-16 code units. But regexp2 uses UTF-8 for the lookup keys of its classes
// and strings, and for its search prefixes, so every surrogate in them becomes U+FFFD. As a result, it confuses
// [\udc00-\udfff] with [\ud800-\udbff], and never finds [\ud83d\ude00].
//
// The workaround matches each surrogate with a class that also contains a unique range of ordinary characters, called a
// tag. The tag makes the lookup key unique, and makes the class too large to be a search prefix. A lookahead before the
// class requires a surrogate, so the tag's own characters never match.

// notSurrogate matches any code unit that is not a surrogate.
const notSurrogate = `[\x00-\ud7ff\ue000-\uffff]`

var surrogate = regexp.MustCompile(`\\u[dD][89a-fA-F][[:xdigit:]]{2}|[\x{10000}-\x{10ffff}]`)

// tellsSurrogatesApart reports whether a pattern mentions specific surrogates. The full range \ud800-\udfff does not
// count.
func tellsSurrogatesApart(source string) bool {
	if !strings.Contains(source, `\u`) && strings.IndexFunc(source, func(r rune) bool { return r > 0xffff }) < 0 {
		return false
	}
	return surrogate.MatchString(strings.ReplaceAll(strings.ToLower(source), `\ud800-\udfff`, ""))
}

// tagFor returns the unique character range that is added to class, so that regexp2 can distinguish it from other
// classes.
func (t *translator) tagFor(class string) string {
	n, ok := t.surrogateTags[class]
	if !ok {
		n = len(t.surrogateTags)
		t.surrogateTags[class] = n
	}
	// The range starts at U+4E00, and ends at a character that is unique to the class, at most U+9EFF.
	return fmt.Sprintf(`\u4e00-\u%04x`, 0x4f00+n%0x5000)
}

// rewriteSurrogateClass rewrites a character class that may contain surrogates, so that regexp2 matches it correctly.
func (t *translator) rewriteSurrogateClass(class string) string {
	// t.surrogateTags is nil if the pattern needs no workaround.
	if t.surrogateTags == nil || !surrogate.MatchString(class) {
		return class
	}

	open := "["
	if strings.HasPrefix(class, "[^") {
		open = "[^"
	}
	return "(?:(?!" + notSurrogate + ")" + open + t.tagFor(class) + class[len(open):] + "|(?=" + notSurrogate + ")" +
		class + ")"
}

// tryTranslateSurrogates translates an escaped surrogate or a surrogate pair at the current position. It returns false
// if there is neither.
func (t *translator) tryTranslateSurrogates() bool {
	if t.surrogateTags == nil {
		return false
	}

	rest := t.src[t.pos:]
	match := surrogate.FindStringIndex(rest[:min(len(rest), len(`\ud800`))])
	if match == nil {
		return false
	}
	start, end := match[0], match[1]
	needlesslyEscaped := start == 1 && rest[0] == '\\' && rest[1] != '\\' // a backslash before a literal character
	if start != 0 && !needlesslyEscaped {
		return false
	}

	// An escape is one code unit. A literal character becomes the escapes of its two surrogates.
	text := rest[start:end]
	units := []string{text}
	if text[0] != '\\' {
		high, low := utf16.EncodeRune([]rune(text)[0])
		units = []string{fmt.Sprintf(`\u%x`, high), fmt.Sprintf(`\u%x`, low)}
	}

	for _, unit := range units {
		t.out.WriteString("(?:(?!" + notSurrogate + ")[" + t.tagFor(unit) + unit + "])")
	}
	t.pos += end
	return true
}
