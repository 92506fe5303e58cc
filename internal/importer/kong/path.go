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
	anchoredExpr := "^" + expr
	if strings.Contains(expr, "|") {
		anchoredExpr = "^(?:" + expr + ")"
	}
	if strings.Contains(strings.ReplaceAll(expr, `\.`, ""), ".") {
		anchoredExpr = "(?s)" + anchoredExpr // the decoded path can have a line feed
	}
	anchoredExpr = widenClassesForDelimiters(anchoredExpr)

	// Braces would be taken for placeholders in a condition.
	braceFreeExpr, ok := withoutRegexpBraces(anchoredExpr)
	if !ok || percentEscape.MatchString(expr) { // a condition sees the decoded path
		prefix := leadingLiteral.FindString(expr)
		if strings.Contains(expr, "|") || strings.IndexAny(expr[len(prefix):], "?*{") == 0 {
			prefix = "" // an alternative, or an optional slash
		}
		return prefixRule(cmp.Or(prefix, "/")), false
	}

	re, _ := syntax.Parse(anchoredExpr, syntax.Perl) // it has been parsed above
	parts := re.Sub[min(1, len(re.Sub)):]            // after the anchor
	rule = prefixRule("/")
	if len(parts) > 0 && isLiteral(parts[0]) && parts[0].Rune[0] == '/' {
		rule = prefixRule(string(parts[0].Rune))
	}
	rule.regexp = braceFreeExpr
	rule.condition = "{path}.matches(" + quote(braceFreeExpr) + ")"
	rule.needsCondition = !rule.setPatternIfPossible(parts)

	// Note which of the characters that are reserved in URLs the expression matches only when they are encoded.
	for _, r := range "/!*'();:@&=+$,[]" {
		if matchesOnlyEncoded(re, r) != nil {
			rule.encodedOnlyChars += string(r)
		}
	}
	return rule, true
}

// encodedCondition returns a condition that the regular expression matches the percent-encoded path. Only {uri} has
// that path, followed by the query, so the expression must stop at the query. ok is false if the result is too long or
// needs braces.
func (p pathRule) encodedCondition() (condition string, ok bool) {
	parse := func(expr string) *syntax.Regexp {
		re, _ := syntax.Parse(expr, syntax.Perl) // regexpRule has checked it
		return re
	}

	// confine keeps an expression from matching a question mark, and lets $ match before one.
	var confine func(re *syntax.Regexp)
	confine = func(re *syntax.Regexp) {
		for _, sub := range re.Sub {
			confine(sub)
		}
		switch re.Op {
		case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
			*re = *parse(`[^?]`)
		case syntax.OpEndText:
			*re = *parse(`\?|$`)
		case syntax.OpCharClass: // re.Rune has the first and last character of each range
			var ranges []rune
			for bounds := range slices.Chunk(re.Rune, 2) {
				lo, hi := bounds[0], bounds[1]
				if lo < '?' {
					ranges = append(ranges, lo, min(hi, '?'-1))
				}
				if hi > '?' {
					ranges = append(ranges, max(lo, '?'+1), hi)
				}
			}
			re.Rune = ranges
		}
	}

	re := parse(p.regexp)
	confine(re)
	expr, ok := withoutRegexpBraces(re.String())
	return "{uri}.matches(" + quote(expr) + ")", ok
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
		isLast := i == len(parts)-1
		inner := part
		name := "p" + strconv.Itoa(i)
		if part.Op == syntax.OpCapture {
			inner = part.Sub[0]
			name = cmp.Or(part.Name, name)
		}

		// A variable part is a whole segment if it comes after a slash, and before a slash or the anchored end.
		followsSlash := strings.HasSuffix(pattern, "/")
		endsSegment := anchoredAtEnd
		if !isLast {
			endsSegment = isLiteral(parts[i+1]) && parts[i+1].Rune[0] == '/'
		}

		switch {
		case isLiteral(part):
			pattern += patternEscaper.Replace(string(part.Rune))
			continue
		case isLast && inner.Op == syntax.OpStar && inner.Sub[0].Op == syntax.OpAnyChar: // a final .*
			name = "*"
			anchoredAtEnd = false
			coversRest = true
		case !followsSlash || !isSegment(inner) || !endsSegment:
			return false
		case inner.String() == `[^/]+`:
			pattern += "{" + name + "}"
		case inner.Op == syntax.OpAlternate:
			pattern += "{" + name + ":(" + inner.String() + ")}"
		default:
			pattern += "{" + name + ":" + inner.String() + "}"
		}

		if part.Op == syntax.OpCapture {
			params[strconv.Itoa(part.Cap)] = name
			params[part.Name] = name
		}
	}

	if !anchoredAtEnd {
		pattern += "*"
	}

	// Validating a route with the pattern shows whether DGate accepts it.
	probe := resource.Route{Name: "probe", Namespace: resource.DefaultNamespace, Paths: []string{pattern}}
	if probe.Validate() != nil {
		return false
	}

	p.pattern = pattern
	p.paramsByGroup = params
	p.regexpMatchesWholePath = coversRest
	return true
}

// isSegment reports whether an expression matches only non-empty strings without a slash.
func isSegment(re *syntax.Regexp) bool {
	var inSegment func(re *syntax.Regexp) bool
	inSegment = func(re *syntax.Regexp) bool {
		switch re.Op {
		case syntax.OpLiteral:
			return !slices.Contains(re.Rune, '/')
		case syntax.OpCharClass:
			return !inClass(re, '/')
		case syntax.OpConcat, syntax.OpAlternate, syntax.OpCapture, syntax.OpStar, syntax.OpPlus, syntax.OpQuest,
			syntax.OpRepeat, syntax.OpEmptyMatch:
			return !slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return !inSegment(sub) })
		}
		return false
	}
	compiled, err := regexp.Compile("^(?:" + re.String() + ")$")
	return err == nil && inSegment(re) && !compiled.MatchString("")
}
