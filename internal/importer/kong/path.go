package kong

import (
	"cmp"
	"net/url"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// pathRule is how a Kong route matches paths, expressed as a route's pattern and, if that is not enough, a condition.
type pathRule struct {
	literalPrefix  string // what every matching path begins with
	pattern        string
	condition      string // the rule as a condition; empty for the prefix /
	needsCondition bool   // whether the pattern matches more than the rule, so that the route needs the condition
	exact          bool   // whether the rule matches only the literal

	// These are set for a regular expression.
	regexp                 string
	paramsByGroup          map[string]string // the pattern's parameters, by the name and number of their group
	regexpMatchesWholePath bool              // whether the expression covers what the wildcard matches
	// encodedOnlyChars has the reserved characters that the expression matches only when percent-encoded. Kong leaves
	// those encoded, so the condition, which sees the decoded path, misses paths that Kong matches.
	encodedOnlyChars string
}

var (
	slashes        = regexp.MustCompile(`//+`)
	percentEscape  = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)
	patternEscaper = strings.NewReplacer("{", "%7B", "}", "%7D", "*", "%2A")
)

// prefixRule returns the rule for paths that begin with prefix.
func prefixRule(prefix string) pathRule {
	literal := urlpath.Normalize(slashes.ReplaceAllString(prefix, "/"))
	rule := pathRule{literalPrefix: literal, pattern: patternEscaper.Replace(literal) + "*"}
	if literal != "/" {
		rule.condition = compare("{path}", "startsWith", percentDecode(literal))
	}
	return rule
}

// exactRule returns the rule for exactly one path.
func exactRule(path string) pathRule {
	literal := urlpath.Normalize(path)
	return pathRule{
		literalPrefix: literal,
		pattern:       patternEscaper.Replace(literal),
		condition:     compare("{path}", "==", percentDecode(literal)),
		exact:         true,
	}
}

func percentDecode(path string) string {
	if decoded, err := url.PathUnescape(path); err == nil {
		return decoded
	}
	return path
}

func (p pathRule) isPrefix() bool { return p.regexp == "" && !p.exact }

// mayMatch reports whether the pattern may match a path.
func (p pathRule) mayMatch(path string) bool {
	if p.regexp != "" && !p.needsCondition {
		return regexp.MustCompile(p.regexp).MatchString(percentDecode(path))
	}
	return strings.HasPrefix(path, p.literalPrefix)
}

// isPlainWildcard reports whether the pattern is the literal followed by *.
func (p pathRule) isPlainWildcard() bool {
	return p.pattern == patternEscaper.Replace(p.literalPrefix)+"*"
}

// leadingLiteral matches the literal path segments at the start of a regular expression, such as /api/v1/. It also
// works for an expression that cannot be parsed.
var leadingLiteral = regexp.MustCompile(`^(?:/[\w-]+)*/`)

// regexpRule converts a regular expression, which Kong anchors at the start of the path. If that fails, ok is false,
// and the rule is a prefix that matches at least the same paths.
func regexpRule(expr string) (rule pathRule, ok bool) {
	expr = strings.TrimPrefix(expr, "^")
	anchoredExpr := widenClassesForDelimiters(anchorAtStart(expr))

	// Braces would be taken for placeholders in a condition.
	braceFreeExpr, ok := withoutRegexpBraces(anchoredExpr)
	if !ok || percentEscape.MatchString(expr) { // a condition sees the decoded path
		return prefixRule(certainPrefix(expr)), false
	}

	re := parseChecked(anchoredExpr)
	var parts []*syntax.Regexp // what follows the anchor
	if len(re.Sub) > 0 {
		parts = re.Sub[1:]
	}

	rule = prefixRule("/")
	if len(parts) > 0 && startsWithSlash(parts[0]) {
		rule = prefixRule(string(parts[0].Rune))
	}
	rule.regexp = braceFreeExpr
	rule.condition = "{path}.matches(" + quote(braceFreeExpr) + ")"
	rule.needsCondition = !rule.setPatternIfPossible(parts)

	const reservedInURLs = "/!*'();:@&=+$,[]"
	for _, r := range reservedInURLs {
		if matchesOnlyEncoded(re, r) != nil {
			rule.encodedOnlyChars += string(r)
		}
	}
	return rule, true
}

// anchorAtStart makes an expression match only at the start of a decoded path.
func anchorAtStart(expr string) string {
	anchored := "^" + expr
	if strings.Contains(expr, "|") {
		anchored = "^(?:" + expr + ")"
	}
	if strings.Contains(strings.ReplaceAll(expr, `\.`, ""), ".") {
		anchored = "(?s)" + anchored // the decoded path can have a line feed
	}
	return anchored
}

// certainPrefix returns a prefix of every path that an expression matches, without parsing it.
func certainPrefix(expr string) string {
	prefix := leadingLiteral.FindString(expr)
	slashIsOptional := strings.IndexAny(expr[len(prefix):], "?*{") == 0
	if prefix == "" || slashIsOptional || strings.Contains(expr, "|") {
		return "/"
	}
	return prefix
}

// parseChecked parses an expression that is known to be valid.
func parseChecked(expr string) *syntax.Regexp {
	re, _ := syntax.Parse(expr, syntax.Perl)
	return re
}

// encodedCondition returns a condition that the regular expression matches the percent-encoded path. Only {uri} has
// that path, followed by the query, so the expression must stop at the query. ok is false if the result is too long or
// needs braces.
func (p pathRule) encodedCondition() (condition string, ok bool) {
	re := parseChecked(p.regexp) // by regexpRule
	stopAtQuery(re)
	expr, ok := withoutRegexpBraces(re.String())
	return "{uri}.matches(" + quote(expr) + ")", ok
}

// stopAtQuery edits an expression so that its wildcards and classes match no question mark, and $ matches before one.
func stopAtQuery(re *syntax.Regexp) {
	for _, sub := range re.Sub {
		stopAtQuery(sub)
	}

	switch re.Op {
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		*re = *parseChecked(`[^?]`)
	case syntax.OpEndText:
		*re = *parseChecked(`\?|$`)
	case syntax.OpCharClass:
		re.Rune = rangesWithout(re.Rune, '?')
	}
}

// rangesWithout removes r from a character class, which lists the first and last character of each range.
func rangesWithout(class []rune, r rune) []rune {
	var ranges []rune
	for bounds := range slices.Chunk(class, 2) {
		lo, hi := bounds[0], bounds[1]
		if lo < r {
			ranges = append(ranges, lo, min(hi, r-1))
		}
		if hi > r {
			ranges = append(ranges, max(lo, r+1), hi)
		}
	}
	return ranges
}

// matchesOnlyEncoded returns the character classes that match percent-escapes, but not a character itself.
func matchesOnlyEncoded(re *syntax.Regexp, r rune) (classes []*syntax.Regexp) {
	if re.Op == syntax.OpCharClass && inClass(re, '%') && !inClass(re, r) {
		return []*syntax.Regexp{re}
	}
	for _, sub := range re.Sub {
		classes = append(classes, matchesOnlyEncoded(sub, r)...)
	}
	return classes
}

// widenClassesForDelimiters adds # and ? to classes such as [^#?/]. A decoded path has them where Kong sees %23 and
// %3F.
func widenClassesForDelimiters(expr string) string {
	re, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return expr
	}
	classes := slices.Concat(matchesOnlyEncoded(re, '#'), matchesOnlyEncoded(re, '?'))
	if len(classes) == 0 {
		return expr
	}

	for _, class := range classes {
		if wider, err := syntax.Parse(class.String()+"|[#?]", syntax.Perl); err == nil {
			*class = *wider
		}
	}
	return re.String()
}

// inClass reports whether a character class contains r.
func inClass(class *syntax.Regexp, r rune) bool {
	for i := 0; i < len(class.Rune); i += 2 {
		if class.Rune[i] <= r && r <= class.Rune[i+1] {
			return true
		}
	}
	return false
}

func isLiteral(re *syntax.Regexp) bool {
	return re.Op == syntax.OpLiteral && re.Flags&syntax.FoldCase == 0
}

// startsWithSlash reports whether an expression is a literal that begins with a slash.
func startsWithSlash(re *syntax.Regexp) bool { return isLiteral(re) && re.Rune[0] == '/' }

// setPatternIfPossible sets the pattern from the parts of a regular expression, and reports whether it could. That
// requires each variable part to be a whole segment, or the rest of the path.
func (p *pathRule) setPatternIfPossible(parts []*syntax.Regexp) bool {
	pattern := ""
	params := map[string]string{}
	coversRest := false
	anchoredAtEnd := len(parts) > 0 && parts[len(parts)-1].Op == syntax.OpEndText
	if anchoredAtEnd {
		parts = parts[:len(parts)-1]
	}

	for i, part := range parts {
		if isLiteral(part) {
			pattern += patternEscaper.Replace(string(part.Rune))
			continue
		}

		inner := part
		name := "p" + strconv.Itoa(i)
		if part.Op == syntax.OpCapture {
			inner = part.Sub[0]
			name = cmp.Or(part.Name, name)
		}

		isLast := i == len(parts)-1
		endsSegment := (isLast && anchoredAtEnd) || (!isLast && startsWithSlash(parts[i+1]))
		switch {
		case isLast && inner.Op == syntax.OpStar && inner.Sub[0].Op == syntax.OpAnyChar: // a final .*
			name = "*"
			coversRest = true
		case strings.HasSuffix(pattern, "/") && isSegment(inner) && endsSegment:
			pattern += segmentParameter(name, inner)
		default:
			return false
		}

		if part.Op == syntax.OpCapture {
			params[strconv.Itoa(part.Cap)] = name
			params[part.Name] = name
		}
	}

	if coversRest || !anchoredAtEnd {
		pattern += "*"
	}
	if !isValidPattern(pattern) {
		return false
	}

	p.pattern = pattern
	p.paramsByGroup = params
	p.regexpMatchesWholePath = coversRest
	return true
}

// segmentParameter returns the parameter of a pattern for a path segment that matches re.
func segmentParameter(name string, re *syntax.Regexp) string {
	switch {
	case re.String() == `[^/]+`:
		return "{" + name + "}"
	case re.Op == syntax.OpAlternate:
		return "{" + name + ":(" + re.String() + ")}"
	}
	return "{" + name + ":" + re.String() + "}"
}

// isValidPattern reports whether DGate accepts a route with the pattern.
func isValidPattern(pattern string) bool {
	probe := resource.Route{Name: "probe", Namespace: resource.DefaultNamespace, Paths: []string{pattern}}
	return probe.Validate() == nil
}

// isSegment reports whether an expression matches only non-empty strings without a slash.
func isSegment(re *syntax.Regexp) bool {
	compiled, err := regexp.Compile("^(?:" + re.String() + ")$")
	return err == nil && !mayLeaveSegment(re) && !compiled.MatchString("")
}

// mayLeaveSegment reports whether an expression may match a slash, or has an assertion such as $.
func mayLeaveSegment(re *syntax.Regexp) bool {
	switch re.Op {
	case syntax.OpLiteral:
		return slices.Contains(re.Rune, '/')
	case syntax.OpCharClass:
		return inClass(re, '/')
	case syntax.OpConcat, syntax.OpAlternate, syntax.OpCapture, syntax.OpStar, syntax.OpPlus, syntax.OpQuest,
		syntax.OpRepeat, syntax.OpEmptyMatch:
		return slices.ContainsFunc(re.Sub, mayLeaveSegment)
	}
	return true
}
