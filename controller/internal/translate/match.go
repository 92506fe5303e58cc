package translate

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// match selects requests in DGate's terms.
type match struct {
	patterns  []string
	condition string
	// rank orders the matches that share a host and a pattern: the lowest wins. DGate orders hosts and patterns as the
	// Gateway API does.
	rank string
	// caseInsensitivePrefix is the literal start of a case-insensitive expression for the path.
	caseInsensitivePrefix string
	// invalid is set if a part could not be translated. The match is then wider than it was meant to be.
	invalid *problem
	// keepsRankIfInvalid is set if an invalid match must not leave its requests to the valid ones below it.
	keepsRankIfInvalid bool
}

// The first character of a rank.
const (
	rankExact      = "0"
	rankExpression = "1"
	rankPrefix     = "2"
	rankWidened    = "7" // below the valid routes for the same path, so that it cannot take their requests
	rankLastResort = "8"
	rankNoRoute    = "9"
)

var (
	// literalPath escapes the characters that mean something in DGate's patterns and rewrites.
	literalPath = strings.NewReplacer("*", "%2A", "{", "%7B", "}", "%7D")
	// groupReference matches text such as $1, which DGate refuses in a rewrite.
	groupReference = regexp.MustCompile(`\$([1-9])\b`)
	// literalBraces respells the braces that [regexp.QuoteMeta] has escaped, because a condition may not contain any.
	literalBraces = strings.NewReplacer(`\{`, `\x7b`, `\}`, `\x7d`)
	// placeholderSafeName matches the names of headers and parameters that fit into a placeholder.
	placeholderSafeName = regexp.MustCompile(`^[\w.-]+$`)
	// literalPrefixPattern matches the plain text at the start of a regular expression, which need not be valid.
	literalPrefixPattern = regexp.MustCompile(`^[\w/~-]*`)
)

// newMatch translates a match of an HTTPRoute. Everything that the path patterns cannot express becomes a term of the
// condition m.condition.
func newMatch(spec gatewayv1.HTTPRouteMatch) match {
	var m match
	var terms, headerNames, paramNames []string
	if term := m.setPath(ptr.Deref(spec.Path, gatewayv1.HTTPPathMatch{})); term != "" {
		terms = append(terms, term)
	}

	methodRank := "1"
	if spec.Method != nil {
		terms = append(terms, fmt.Sprintf("method(%q)", *spec.Method))
		methodRank = "0"
	}

	// If a header or parameter is listed twice, only its first entry counts. Header names are case-insensitive.
	for _, h := range spec.Headers {
		if name := strings.ToLower(string(h.Name)); !slices.Contains(headerNames, name) {
			headerNames = append(headerNames, name)
			terms = append(terms, m.headerTerm(name, stringOr(h.Type, "Exact"), h.Value))
		}
	}
	for _, p := range spec.QueryParams {
		if name := string(p.Name); !slices.Contains(paramNames, name) {
			paramNames = append(paramNames, name)
			terms = append(terms, m.queryTerm(name, stringOr(p.Type, "Exact"), p.Value))
		}
	}

	slices.Sort(terms)
	m.condition = allOf(terms...)

	// The rank has four characters, and the lowest rank wins. setPath has set the first. Next, a match with a method
	// wins, then one with more headers, then one with more parameters. The counts are therefore subtracted from 'z'.
	m.rank += methodRank + string([]byte{'z' - byte(len(headerNames)), 'z' - byte(len(paramNames))})
	return m
}

// setPath sets m.patterns and the first character of m.rank. For a regular expression, which patterns cannot express,
// it also returns a condition for the path. Otherwise it returns "".
func (m *match) setPath(path gatewayv1.HTTPPathMatch) (term string) {
	value := stringOr(path.Value, "/")
	switch kind := stringOr(path.Type, "PathPrefix"); kind {
	case "Exact":
		m.rank = rankExact
		m.patterns = []string{literalPattern(value)}
	case "RegularExpression":
		return m.setPathExpression(value)
	default:
		if kind != "PathPrefix" {
			m.invalid = unsupportedf("path.type must be PathPrefix, Exact or RegularExpression")
		}
		m.rank = rankPrefix
		m.patterns = prefixPatterns(value)
	}
	return ""
}

// prefixPatterns returns the patterns that match a path and everything below it.
func prefixPatterns(path string) []string {
	prefix := literalPattern(strings.TrimRight(path, "/"))
	if prefix == "" {
		return []string{"/*"}
	}
	return []string{prefix, prefix + "/*"}
}

// setPathExpression is [match.setPath] for a regular expression. It also sets m.caseInsensitivePrefix.
func (m *match) setPathExpression(value string) (term string) {
	value = strings.TrimPrefix(value, "^")
	expression, ignoresCase := strings.CutPrefix(value, "(?i)")
	if ignoresCase {
		expression = strings.TrimPrefix(expression, "^")
	}

	literalPrefix := literalPrefixOf(expression)
	if ignoresCase && len(literalPrefix) > len("/") {
		m.caseInsensitivePrefix = literalPrefix
	}

	// The expression competes with path prefixes as if it were its literal start.
	m.rank = rankExpression
	m.patterns = []string{"/" + literalPattern(strings.TrimPrefix(literalPrefix, "/")) + "*"}

	if term := m.expressionTerm("path_regexp(", "RegularExpression", value); term != "" {
		return term
	}
	// The expression is invalid, so only its literal start is tested: by m.patterns, and by this condition if case is
	// ignored.
	return m.prefixCondition()
}

// literalPrefixOf returns the text with which all matches of a regular expression begin. For an invalid expression, it
// is an estimate.
func literalPrefixOf(expression string) string {
	compiled, err := regexp.Compile(expression)
	if err != nil {
		return literalPrefixPattern.FindString(expression)
	}
	prefix, _ := compiled.LiteralPrefix()
	return prefix
}

// literalPattern returns the pattern that matches a path literally. Spellings that DGate treats as the same path get
// the same pattern.
func literalPattern(path string) string {
	if decoded, err := url.PathUnescape(path); err == nil {
		path = decoded
	}
	return literalPath.Replace((&url.URL{Path: path}).EscapedPath())
}

// headerTerm returns the condition for a header. kind is Exact or RegularExpression.
func (m *match) headerTerm(name, kind, value string) string {
	// Go keeps Host apart from the other headers, so header_regexp sees it but a {header.…} placeholder does not.
	if isPlainValue(kind, value) && placeholderSafeName.MatchString(name) && name != "host" {
		return fmt.Sprintf("{header.%s} == %q", name, value)
	}
	return m.expressionTerm(fmt.Sprintf("header_regexp(%q, ", name), kind, value)
}

// queryTerm returns the condition for a query parameter. If DGate cannot express it, the match becomes invalid.
func (m *match) queryTerm(name, kind, value string) string {
	switch fitsPlaceholder := placeholderSafeName.MatchString(name); {
	case fitsPlaceholder && isPlainValue(kind, value):
		return fmt.Sprintf("{query.%s} == %q", name, value)
	case fitsPlaceholder:
		// An expression that matches the empty string still needs the parameter to be present.
		return allOf(fmt.Sprintf("query({%q: '*'})", name), m.expressionTerm("{query."+name+"}.matches(", kind, value))
	case isPlainValue(kind, value) && value != "*":
		return fmt.Sprintf("query({%q: %q})", name, value)
	}
	m.invalid = unsupportedf("the query parameter %s can be matched only with an exact value without braces", name)
	return ""
}

// isPlainValue reports whether a value can be compared directly: it is exact, and has no braces of a placeholder.
func isPlainValue(kind, value string) bool {
	return kind == "Exact" && !strings.ContainsAny(value, "{}")
}

// expressionTerm completes call, the beginning of a function call such as "path_regexp(", with a regular expression
// that must match the whole value. If the expression is invalid, it makes the match invalid and returns "".
func (m *match) expressionTerm(call, kind, value string) string {
	if kind == "Exact" {
		value = literalBraces.Replace(regexp.QuoteMeta(value))
	} else if _, err := regexp.Compile(value); err != nil {
		m.invalid = unsupportedf("%v; the syntax is that of RE2", err)
		return ""
	}
	return fmt.Sprintf("%s%q)", call, "^(?:"+value+")$")
}

// allOf joins the conditions that are not empty.
func allOf(terms ...string) string {
	return strings.Join(slices.DeleteFunc(terms, func(term string) bool { return term == "" }), " && ")
}

// literalRewrite escapes a path for the field rewrite, because the Gateway API takes all of it literally.
func literalRewrite(path string) string {
	return groupReference.ReplaceAllString(literalPath.Replace(path), "%24$1")
}

// rewriteFor returns the value of the rewrite field for the route with one pattern.
func rewriteFor(pattern string, path *gatewayv1.HTTPPathModifier) string {
	if path.Type == gatewayv1.FullPathHTTPPathModifier {
		return cmp.Or(literalRewrite(stringOr(path.ReplaceFullPath, "")), "/")
	}
	prefix := literalRewrite(strings.TrimRight(stringOr(path.ReplacePrefixMatch, ""), "/"))
	if strings.HasSuffix(pattern, "*") {
		return prefix + "/{*}"
	}
	return cmp.Or(prefix, "/")
}
