package kong

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// predicate is a comparison in a route expression, or a negated group of them.
type predicate struct {
	field, operator, value string
	condition              string // empty if there is no equivalent
}

// alternatives is an expression in disjunctive normal form.
type alternatives [][]predicate

// noEquivalent stands for an expression that cannot be converted. It has one predicate, without a condition.
func noEquivalent() alternatives { return alternatives{{predicate{}}} }

// conjoin returns the normal form of a && b.
func conjoin(a, b alternatives) alternatives {
	var product alternatives
	for _, right := range b {
		for _, left := range a {
			product = append(product, slices.Concat(left, right))
		}
	}
	return product
}

const maxAlternatives = 64

// exprParser is a recursive descent parser, with the tokens that it has yet to read.
type exprParser struct {
	rest   []string
	depth  int
	failed bool
}

const maxNesting = 32

func (ps *exprParser) next() string {
	if len(ps.rest) == 0 {
		ps.failed = true
		return ""
	}
	token := ps.rest[0]
	ps.rest = ps.rest[1:]
	return token
}

// accept consumes the next token if it is the given one, and reports whether it was.
func (ps *exprParser) accept(token string) bool {
	if ps.failed || len(ps.rest) == 0 || ps.rest[0] != token {
		return false
	}
	ps.rest = ps.rest[1:]
	return true
}

func (ps *exprParser) expect(token string) { ps.failed = !ps.accept(token) }

// enterNesting counts a level of recursion until the result is called.
func (ps *exprParser) enterNesting() func() {
	ps.depth++
	ps.failed = ps.failed || ps.depth > maxNesting
	return func() { ps.depth-- }
}

var expressionToken = regexp.MustCompile(`r#"(?s:.*?)"#|"(?:[^"\\]|\\.)*"|&&|\|\||[!=^<>]=|=\^|not in\b|[\w.:/-]+|\S`)

// expressionMatches converts a route of Kong's expressions router, with one match for each alternative of its
// expression. Such routes take precedence over all others.
func (c *converter) expressionMatches(ch *chain) (all []*match) {
	r := ch.route
	parser := &exprParser{rest: expressionToken.FindAllString(r.text("expression"), -1)}
	parsed := parser.expression()
	if parser.failed || len(parser.rest) > 0 {
		r.reportInvalid("expression", "cannot be parsed")
		return nil
	}

	for _, predicates := range parsed {
		m := &match{chain: ch, path: prefixRule("/"), rank: rank{expression: 1, priority: r.integer("priority", 0)}}
		for _, p := range predicates {
			if !m.addPredicate(p) {
				m.whyInexact = c.report(
					Blocked, r.line("expression"), "%s: a part of the expression has no equivalent", r.label,
				)
			}
		}
		all = append(all, m)
	}
	return all
}

// addPredicate adds a predicate to the match, as a field of the route if possible, and otherwise as a condition. It
// returns false if the match then differs from Kong's.
func (m *match) addPredicate(p predicate) (ok bool) {
	firstPath := p.field == "http.path" && m.path.condition == "" // the match has no rule for the path yet
	setsMethod := p.field == "http.method" && p.operator == "==" && m.methods == nil
	setsHost := p.field == "http.host" && p.operator == "==" && m.hosts == nil
	isAnchored := strings.HasPrefix(p.value, "^") && !strings.Contains(p.value, "|") // in ^a|b, only a is anchored

	switch {
	case firstPath && p.operator == "==" && strings.HasPrefix(p.value, "/"):
		m.path = exactRule(p.value)
	case firstPath && p.operator == "^=" && strings.HasPrefix(p.value, "/"):
		m.path = prefixRule(p.value)
	case firstPath && p.operator == "~" && isAnchored:
		m.path, ok = regexpRule(p.value)
		return ok
	case setsMethod && methodName.MatchString(p.value):
		m.methods = []string{p.value}
	case setsHost && !strings.Contains(p.value, "*") && validHosts([]string{p.value}):
		m.hosts = []string{strings.ToLower(p.value)}
	case p.condition == "":
		return false
	default:
		m.conditions = append(m.conditions, p.condition)
		return p.field != "http.path" || p.operator == "!=" || !m.stripsPath // what Kong would strip is unknown
	}
	return true
}

// expression parses terms that are joined by && or ||.
func (ps *exprParser) expression() alternatives {
	defer ps.enterNesting()()
	result := ps.term()
	var hasOr, hasAnd bool
	for {
		switch {
		case ps.accept("||"):
			result = append(result, ps.term()...)
			hasOr = true
		case ps.accept("&&"):
			result = conjoin(result, ps.term())
			hasAnd = true
		default:
			return result
		}

		// Give up if there are too many alternatives, or if && and || are mixed: Kong defines no precedence.
		if len(result) > maxAlternatives || (hasOr && hasAnd) {
			result = noEquivalent()
		}
	}
}

// term parses a predicate, or an expression in parentheses, which may be negated.
func (ps *exprParser) term() alternatives {
	negated := ps.accept("!")
	if !ps.accept("(") {
		ps.failed = ps.failed || negated
		return alternatives{{ps.predicate()}}
	}

	inner := ps.expression()
	ps.expect(")")
	if negated {
		return inner.negate()
	}
	return inner
}

// negate returns the negation of a as one predicate, which needs the conditions of all its parts.
func (a alternatives) negate() alternatives {
	var conditions []string
	for _, predicates := range a {
		var conjuncts []string
		for _, p := range predicates {
			if p.condition == "" {
				return noEquivalent()
			}
			conjuncts = append(conjuncts, p.condition)
		}
		conditions = append(conditions, and(conjuncts...))
	}
	return alternatives{{{condition: "!(" + strings.Join(conditions, " || ") + ")"}}}
}

// predicate parses a comparison such as lower(http.path) == "/a".
func (ps *exprParser) predicate() (p predicate) {
	// A name that is followed by "(" is a function around the field.
	var functions []string
	p.field = ps.next()
	for ps.accept("(") {
		functions = append(functions, p.field)
		p.field = ps.next()
	}
	for range functions {
		ps.expect(")")
	}

	p.operator = ps.next()
	p.value = ps.value()

	p.condition = p.toCondition(slices.Contains(functions, "lower"))
	if functions != nil {
		p.operator = "" // it cannot become a field of the route
	}
	return p
}

// value parses the right side of a comparison, and removes the quotes of a string or a raw string.
func (ps *exprParser) value() string {
	token := ps.next()
	if raw, ok := strings.CutPrefix(token, `r#"`); ok {
		return strings.TrimSuffix(raw, `"#`)
	}
	if !strings.HasPrefix(token, `"`) {
		return token
	}

	text, err := strconv.Unquote(token)
	ps.failed = ps.failed || err != nil
	return text
}

var (
	placeholders = map[string]string{
		"http.path": "{path}", "http.method": "{method}", "http.host": "{host}", "net.protocol": "{scheme}",
	}
	comparisons = map[string]string{
		"==": "==", "!=": "==", "^=": "startsWith", "=^": "endsWith", "contains": "contains", // != is negated later
	}
)

// toCondition returns the predicate as a condition for `when`, or "" if it has no equivalent. lower says that the field
// is wrapped in lower().
func (p predicate) toCondition(lower bool) string {
	condition := p.positiveCondition(lower)
	if condition != "" && (p.operator == "!=" || p.operator == "not in") {
		return not(condition)
	}
	return condition
}

// positiveCondition is like toCondition, but treats != as == and "not in" as "in".
func (p predicate) positiveCondition(lower bool) string {
	testsMembership := slices.Contains([]string{"==", "!=", "in", "not in"}, p.operator)
	if p.field == "net.src.ip" && testsMembership && validRange(p.value) {
		return "remote_ip(" + quote(p.value) + ")"
	}

	comparison := comparisons[p.operator]
	if comparison == "" && p.operator != "~" {
		return ""
	}
	pattern, ok := p.valueRegexp(comparison)
	if !ok {
		return ""
	}
	ignoreCase := lower || p.field == "http.host"
	if ignoreCase {
		pattern = "(?i)" + pattern
	}
	if pattern, ok = withoutRegexpBraces(pattern); !ok {
		return ""
	}

	header, isHeader := strings.CutPrefix(p.field, "http.headers.")
	ordinaryHeader := isHeader && headerName.MatchString(header) && !sensitiveName.MatchString(header)
	placeholder := placeholders[p.field]
	switch {
	case ordinaryHeader && p.operator != "!=":
		return "header_regexp(" + quoteAll([]string{strings.ReplaceAll(header, "_", "-"), pattern}) + ")"
	case placeholder == "":
		return ""
	case ignoreCase || p.operator == "~":
		return placeholder + ".matches(" + quote(pattern) + ")"
	}
	return compare(placeholder, comparison, p.value)
}

// valueRegexp returns a regular expression for the values that satisfy the predicate, without its negation. comparison
// is the predicate's entry in comparisons. ok is false if no condition can express the predicate.
func (p predicate) valueRegexp(comparison string) (pattern string, ok bool) {
	if p.operator != "~" {
		return withAnchors(comparison, literalRegexp(p.value)), true
	}
	if p.field != "http.path" {
		return p.value, true
	}

	// The pattern cannot be converted if it matches some delimiters only in percent-encoded form, because conditions
	// see the decoded path. %2F is the exception: the gateway itself checks a path both with and without it.
	if rule, _ := regexpRule(p.value); strings.Trim(rule.encodedOnlyChars, "/") != "" {
		return "", false
	}
	return widenClassesForDelimiters(p.value), true
}

// validRange reports whether text is an IP address or a CIDR range.
func validRange(text string) bool {
	_, prefixErr := netip.ParsePrefix(text)
	addr, addrErr := netip.ParseAddr(text)
	return prefixErr == nil || (addrErr == nil && addr.Zone() == "")
}
