package regex

import (
	"cmp"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
)

// Earlier releases used Go's regexp engine. That engine accepts some patterns that JavaScript rejects, and interprets
// some valid patterns differently. Stored modules may contain both kinds of pattern.

var (
	posixClass = regexp.MustCompile(
		`^\[:\^?(?:alnum|alpha|ascii|blank|cntrl|digit|graph|lower|print|punct|space|upper|word|xdigit):\]`,
	)
	// wholeEscape matches the escapes that have more than one character after the backslash.
	wholeEscape = regexp.MustCompile(`^\\(?:x[[:xdigit:]]{2}|u[[:xdigit:]]{4}|u\{|k<|c[A-Za-z])`)
	octalEscape = regexp.MustCompile(`^\\(?:[0-3][0-7]{0,2}|[4-7][0-7]?)`)
)

// Warning returns a warning if a pattern is not valid JavaScript or had a different meaning in earlier releases.
// Otherwise it returns "".
func Warning(pattern OriginalPattern) string {
	if _, problem := repairLegacySyntax(pattern); problem != "" {
		return "regular expression: " + problem
	}
	return ""
}

// repairLegacySyntax rewrites invalid syntax so that the pattern keeps the meaning that it had in earlier releases.
// problem describes the first construct that is invalid in JavaScript or has changed its meaning, or is "" if there is
// none.
func repairLegacySyntax(pattern OriginalPattern) (source, problem string) {
	source, problem = rewriteInvalid(pattern, false /* posix */)

	if problem != "" && strings.Contains(source, ":]") && len(source) <= maxTestedLen {
		if _, err := NewMatcher(source, ""); err != nil {
			return rewriteInvalid(pattern, true /* posix */)
		}
	}
	return source, problem
}

// maxTestedLen is the length of the longest pattern that [repairLegacySyntax] compiles as a test. If the compilation
// fails, it tries again with text such as [:digit:] read as a POSIX class.
const maxTestedLen = 1000

// goClass converts a character class in Go's syntax, such as [[:digit:]], to ranges of UTF-16 code units.
func goClass(class string) string {
	var members strings.Builder
	if re, err := syntax.Parse(class, syntax.Perl); err == nil {
		for pair := range slices.Chunk(re.Rune, 2) {
			fmt.Fprintf(&members, `\u%04x-\u%04x`, pair[0], min(pair[1], 0xffff))
		}
	}
	return members.String()
}

// hyphens lists the characters with the Unicode property Hyphen.
const hyphens = `\x2d\xad\u058a\u1806\u2010\u2011\u2e17\u30fb\ufe63\uff0d\uff65`

// rewriteInvalid makes one pass of [repairLegacySyntax], and has the same results. If posix is true, it reads text such
// as [:digit:] as a POSIX class.
//
// It copies the pattern piece by piece, and tracks its classes and groups. Only the first problem is kept.
func rewriteInvalid(pattern OriginalPattern, posix bool) (source, problem string) {
	t := translator{src: pattern.Source, unicodeMode: pattern.HasFlag('u') || pattern.HasFlag('v')}
	groupCount := t.countGroups()

	pieces := make([]string, 0, len(t.src)) // the output: one character or escape each, or its replacement
	// openGroups has one entry per open group. If the group is a lookaround on which JavaScript forbids a quantifier,
	// the entry is the index of its "(" in pieces, so that it can be wrapped in (?:…) if one follows. Otherwise the
	// entry is -1.
	var openGroups []int
	classDepth := 0 // the number of open character classes, which nest with the flag v

	for t.pos < len(t.src) {
		rest := t.src[t.pos:]
		assertionStart := -1 // if an assertion ends here, where it begins in pieces
		if classDepth == 0 && t.atNonstandardGroup() {
			problem = cmp.Or(
				problem, "the group "+rest[:3]+"…) is not valid JavaScript; rewrite the pattern without it",
			)
		}

		piece := t.consumeRawCharacter()
		output := piece
		switch {
		case piece == "[" && (classDepth == 0 || pattern.HasFlag('v')):
			classDepth++
		case piece == "]" && classDepth > 0:
			classDepth--
		case piece == "[": // inside a class
			var found string
			output, found = t.repairPOSIXClass(rest, posix)
			problem = cmp.Or(problem, found)
		case classDepth == 0 && (piece == "^" || piece == "$" || piece == `\b` || piece == `\B`):
			assertionStart = len(pieces)
		case strings.HasPrefix(piece, `\`):
			var found string
			output, found = t.repairEscape(piece, rest, classDepth > 0, groupCount)
			problem = cmp.Or(problem, found)
		case classDepth > 0: // inside a class, parentheses are ordinary characters
		case piece == "(":
			openGroups = append(openGroups, -1)
			lookbehind := t.lookingAt("?<=") || t.lookingAt("?<!")
			lookahead := t.lookingAt("?=") || t.lookingAt("?!")
			if lookbehind || (t.unicodeMode && lookahead) { // without the flag u, a lookahead may be repeated
				openGroups[len(openGroups)-1] = len(pieces)
			}
		case piece == ")" && len(openGroups) > 0:
			assertionStart = openGroups[len(openGroups)-1]
			openGroups = openGroups[:len(openGroups)-1]
		}

		pieces = append(pieces, output)
		if assertionStart >= 0 && t.atQuantifier() {
			problem = cmp.Or(
				problem,
				piece+t.src[t.pos:t.pos+1]+
					" repeats an assertion, which is not valid JavaScript and matches no characters; remove the quantifier, or write .* for any characters",
			)
			pieces[assertionStart] = "(?:" + pieces[assertionStart]
			pieces = append(pieces, ")")
		}
	}

	if problem == "" {
		return pattern.Source, ""
	}
	return strings.Join(pieces, ""), problem
}

// repairPOSIXClass handles a "[" inside a class, which has been consumed and begins rest. If it begins text such as
// [:digit:], that is a problem, and with posix the text is consumed and replaced. Otherwise the output is "[".
func (t *translator) repairPOSIXClass(rest string, posix bool) (output, problem string) {
	class := posixClass.FindString(rest)
	if class == "" {
		return "[", ""
	}
	if !posix {
		return "[", "JavaScript has no POSIX classes, so " + class +
			" matches its own letters; list the characters instead"
	}

	t.pos += len(class) - len("[")
	problem = "the POSIX class " + class + " is not valid JavaScript; list the characters instead"
	return goClass("[" + class + "]"), problem
}

// repairEscape returns the output for an escape, which has been consumed and begins rest, and its problem, or "". It
// consumes the remainder of an invalid escape that is longer, such as an octal one.
func (t *translator) repairEscape(escape, rest string, inClass bool, groupCount int) (output, problem string) {
	if escape == `\p{Hyphen}` {
		problem = `\p{Hyphen} is not valid JavaScript; write \p{Dash}`
		if inClass {
			return hyphens, problem
		}
		return "[" + hyphens + "]", problem
	}

	if len(escape) != 2 {
		return escape, ""
	}
	if strings.IndexByte("aeAGzZ", escape[1]) >= 0 { // valid, but with another meaning than in Go
		return escape, "in JavaScript, " + escape + " matches the letter " + escape[1:] +
			`; write ^ or $ for an anchor, and \xHH for a control character`
	}
	if !t.unicodeMode {
		return escape, ""
	}

	hasNamedGroups := len(t.groupCountByName) > 0
	meant, n := invalidEscape(rest, inClass, groupCount, hasNamedGroups)
	if n == 0 {
		return escape, ""
	}
	t.pos += n - len(escape)
	return meant, rest[:n] + " is not valid JavaScript with the flag u, and is read as " + meant + "; write that"
}

// atNonstandardGroup reports whether supported nonstandard syntax begins at the current position: a comment, an atomic
// group or a conditional. As in earlier releases, these are accepted only if a lookaround or \1 occurs earlier. To
// track that, it must be called at every position outside a character class.
func (t *translator) atNonstandardGroup() bool {
	t.sawLookaround = t.sawLookaround ||
		t.lookingAt("(?=") || t.lookingAt("(?!") || t.lookingAt("(?<=") || t.lookingAt("(?<!") || t.lookingAt(`\1`)
	return t.sawLookaround && (t.lookingAt("(?#") || t.lookingAt("(?>") || t.lookingAt("(?("))
}

// invalidEscape checks whether the escape at the start of s is invalid with the u flag. If so, it returns the escape's
// meaning without that flag, and its length. Otherwise n is 0. groups is the number of capture groups in the pattern.
func invalidEscape(s string, inClass bool, groups int, hasNamedGroups bool) (meant string, n int) {
	digits := s[1 : len(s)-len(strings.TrimLeft(s[1:], "0123456789"))]
	number, _ := strconv.Atoi(digits) // on overflow, number is larger than any group number
	isBackreference := digits != "" && digits[0] != '0' && number <= groups

	switch c := s[1]; {
	case digits == "0", isBackreference && !inClass: // valid: NUL, or a backreference
	case octalEscape.MatchString(s):
		n = len(octalEscape.FindString(s))
		code, _ := strconv.ParseUint(s[1:n], 8, 8) // octalEscape has validated the digits
		return fmt.Sprintf(`\x%02x`, code), n
	case digits != "", c == 'B' && inClass, c == 'k' && (inClass || !hasNamedGroups),
		strings.IndexByte("xukc", c) >= 0 && !wholeEscape.MatchString(s):
		// The backslash is dropped, and the character stands for itself.
		return fmt.Sprintf(`\x%02x`, c), 2
	}
	return "", 0
}

// atQuantifier reports whether a quantifier begins at the current position.
func (t *translator) atQuantifier() bool {
	if t.lookingAt("{") {
		return quantifierLength(t.src[t.pos:]) > 0
	}
	return t.lookingAt("*") || t.lookingAt("+") || t.lookingAt("?")
}
