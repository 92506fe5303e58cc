// Package pathtree matches URL paths against route patterns. It knows neither methods nor routes. pattern.go compiles,
// matches and orders single patterns, with split.go for parameters that share a segment. tree.go finds the patterns
// that may match a path.
//
// The syntax is that of chi. Unlike there, a parameter may contain the text that follows it, and a lookup
// can visit every pattern that matches, also ignoring letter case. Paths are in the normal form of package
// urlpath. Matching a pattern takes time linear in the length of the path.
package pathtree

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Pattern is a compiled route pattern. It is immutable.
type Pattern struct {
	prefix         string // literal text before the first parameter
	params         []param
	wildcard       bool
	specificityKey string         // see Compare
	splitter       *regexp.Regexp // nil if scan finds every match
}

// param is a parameter and the literal text that follows it.
type param struct {
	name         string
	expr         *regexp.Regexp // nil: any text without a slash
	literalAfter string
}

// Compile compiles a pattern that package resource has validated. It panics on an invalid regular expression.
func Compile(pattern string) *Pattern {
	p := new(Pattern)
	pattern, p.wildcard = strings.CutSuffix(pattern, "*")
	p.prefix, pattern = cutLiteral(pattern)

	for pattern != "" {
		end := closingBrace(pattern)
		name, expr, constrained := strings.Cut(pattern[1:end], ":")
		next := param{name: name}
		if constrained {
			next.expr = regexp.MustCompile(anchor(expr))
		}
		next.literalAfter, pattern = cutLiteral(pattern[end+1:])
		p.params = append(p.params, next)
	}

	p.specificityKey = p.newSpecificityKey()
	p.splitter = p.newSplitter()
	return p
}

// cutLiteral splits a pattern before its first parameter, and returns the literal part in normal form.
func cutLiteral(pattern string) (literal, rest string) {
	literal, _, _ = strings.Cut(pattern, "{")
	return urlpath.Normalize(literal), pattern[len(literal):]
}

// closingBrace returns the index of the brace that closes the one at the start of s.
func closingBrace(s string) int {
	for i, depth := 0, 0; ; i++ {
		switch s[i] {
		case '{':
			depth++
		case '}':
			depth--
			if depth == 0 {
				return i
			}
		}
	}
}

// anchor adds ^ and $ without a group, as chi does: stored routes must keep matching the same paths.
func anchor(expr string) string {
	if expr == "" {
		return ""
	}
	return "^" + strings.TrimSuffix(strings.TrimPrefix(expr, "^"), "$") + "$"
}

// Folded returns the pattern that ignores letter case. It takes paths that [AppendFolded] has folded.
func (p *Pattern) Folded() *Pattern {
	folded := *p
	folded.prefix = fold(p.prefix)
	folded.params = slices.Clone(p.params)
	for i, param := range p.params {
		folded.params[i].literalAfter = fold(param.literalAfter)
		if param.expr == nil {
			continue
		}
		// Keep the original as an alternative, because the flag (?i) alone would narrow a negated class such as [^A-Z].
		if expr, err := regexp.Compile("(?i:" + param.expr.String() + ")|" + param.expr.String()); err == nil {
			folded.params[i].expr = expr
		}
	}

	folded.splitter = folded.newSplitter()
	return &folded
}

// EndsWithWildcard reports whether the pattern ends with *.
func (p *Pattern) EndsWithWildcard() bool { return p.wildcard }

// Name returns the name of the i-th value of [Pattern.Match].
func (p *Pattern) Name(i int) string {
	if i == len(p.params) {
		return "*"
	}
	return p.params[i].name
}

// ParamText returns the i-th parameter as a pattern writes it.
func (p *Pattern) ParamText(i int) string {
	if expr := p.params[i].expr; expr != nil {
		return "{" + p.params[i].name + ":" + expr.String() + "}"
	}
	return "{" + p.params[i].name + "}"
}

// Fill returns the path that has the given value for each parameter, and for the wildcard, whose name is "*".
func (p *Pattern) Fill(valueOf func(name string) string) string {
	var b strings.Builder
	b.WriteString(p.prefix)
	for _, param := range p.params {
		b.WriteString(valueOf(param.name) + param.literalAfter)
	}
	if p.wildcard {
		b.WriteString(valueOf("*"))
	}
	return b.String()
}

// Offset returns where the i-th of the values of [Pattern.Match] begins in the path.
func (p *Pattern) Offset(values []string, i int) int {
	offset := len(p.prefix)
	for j, param := range p.params[:i] {
		offset += len(values[j]) + len(param.literalAfter)
	}
	return offset
}

// Match reports whether the path matches. If it does, the values of the parameters and of the wildcard are
// appended to values. Where several splits are possible, a parameter ends at the first occurrence of the text
// that follows it.
func (p *Pattern) Match(path string, values []string) ([]string, bool) {
	rest, ok := strings.CutPrefix(path, p.prefix)
	if !ok {
		return values, false
	}

	if scanned, ok := p.scan(rest, values); ok || p.splitter == nil {
		return scanned, ok
	}
	return p.split(rest, values)
}

// scan matches without backtracking. That is enough for plain parameters: the earliest end of one leaves the
// most room for the others.
func (p *Pattern) scan(rest string, values []string) ([]string, bool) {
	for i, param := range p.params {
		end := p.valueEnd(i, rest)
		if rest == "" || end < 0 || !strings.HasPrefix(rest[end:], param.literalAfter) || !param.accepts(rest[:end]) {
			return values, false
		}
		values = append(values, rest[:end])
		rest = rest[end+len(param.literalAfter):]
	}

	if p.wildcard {
		return append(values, rest), true
	}
	return values, rest == ""
}

// valueEnd returns the earliest possible end of the i-th parameter, which starts rest, or a negative number.
func (p *Pattern) valueEnd(i int, rest string) int {
	switch suffix := p.params[i].literalAfter; {
	case p.endsSegment(i):
		segment, _, _ := strings.Cut(rest, "/")
		return len(segment)
	case suffix == "": // another variable follows immediately
		return -1
	case p.isLast(i):
		return len(rest) - len(suffix)
	default:
		return strings.Index(rest, suffix)
	}
}

// isLast reports whether neither a parameter nor a wildcard comes after the i-th parameter.
func (p *Pattern) isLast(i int) bool { return i == len(p.params)-1 && !p.wildcard }

// endsSegment reports whether a slash or the end of the pattern follows the i-th parameter.
func (p *Pattern) endsSegment(i int) bool {
	suffix := p.params[i].literalAfter
	return strings.HasPrefix(suffix, "/") || (suffix == "" && p.isLast(i))
}

func (p param) accepts(value string) bool {
	if p.expr != nil {
		return p.expr.MatchString(value)
	}
	return !strings.Contains(value, "/")
}

// The elements of a specificity key, in order of precedence.
const (
	elementLiteral byte = iota
	elementEnd
	elementSlash
	elementRegexp
	elementParam
	elementWildcard
)

// Compare orders patterns that match the same path: the result is negative if a is more specific. From left to
// right, literal text precedes regular expressions, other parameters, and the wildcard. Letter case and a
// trailing slash make no difference.
func Compare(a, b *Pattern) int { return strings.Compare(a.specificityKey, b.specificityKey) }

// newSpecificityKey encodes the pattern as a string with one byte for each element, so that [Compare] can compare
// strings.
func (p *Pattern) newSpecificityKey() string {
	key := appendLiteralElements(nil, p.prefix)
	for _, param := range p.params {
		kind := elementParam
		if param.expr != nil {
			kind = elementRegexp
		}
		key = appendLiteralElements(append(key, kind), param.literalAfter)
	}

	if p.wildcard {
		return string(append(key, elementWildcard))
	}
	return strings.TrimSuffix(string(key), string(elementSlash)) + string(elementEnd)
}

func appendLiteralElements(key []byte, literal string) []byte {
	for _, r := range literal {
		if r == '/' {
			key = append(key, elementSlash)
		} else {
			key = append(key, elementLiteral)
		}
	}
	return key
}

// Expr returns a regular expression, without anchors, that describes the whole paths which the pattern matches. It is
// for comparing patterns with each other. It ignores word boundaries, and paths in which a parameter is an empty
// segment.
func (p *Pattern) Expr() string {
	// The conversion replaces invalid UTF-8, which package regexp would reject.
	quote := func(literal string) string { return regexp.QuoteMeta(string([]rune(literal))) }

	var b strings.Builder
	b.WriteString(quote(p.prefix))
	for i, param := range p.params {
		switch {
		case param.expr != nil:
			b.WriteString("(?:" + p.embeddedExpr(i) + ")")
		case param.literalAfter == "", p.endsSegment(i) && strings.HasSuffix(b.String(), "/"):
			// A plain parameter must not be empty if no literal text follows it, or if it is a whole segment.
			b.WriteString(`[^/]+`)
		default:
			b.WriteString(`[^/]*`)
		}
		b.WriteString(quote(param.literalAfter))
	}

	if p.wildcard {
		b.WriteString(`(?s:.*)`)
	}
	return b.String()
}

// embeddedExpr returns the regular expression of the i-th parameter in the form that [Pattern.Expr] needs. The original
// may match only a part of the value, so it is padded, and then loses its anchors and groups.
func (p *Pattern) embeddedExpr(i int) string {
	tree := syntaxTreeOf(p.params[i].expr)
	tree = padUnanchored(tree, syntax.OpBeginText)
	tree = padUnanchored(tree, syntax.OpEndText)
	makeEmbeddable(tree)
	if p.endsSegment(i) {
		excludeSlash(tree)
	}
	return tree.String()
}

// padUnanchored adds ".*" at one end of each alternative that lacks the anchor for that end, which is OpBeginText or
// OpEndText. For example, ^a|b$ matches "ax", so with OpEndText it becomes ^a.*|b$. It may modify tree.
func padUnanchored(tree *syntax.Regexp, anchor syntax.Op) *syntax.Regexp {
	atEnd := anchor == syntax.OpEndText
	switch tree.Op {
	case anchor:
		return tree
	case syntax.OpAlternate:
		for i, sub := range tree.Sub {
			tree.Sub[i] = padUnanchored(sub, anchor)
		}
		return tree
	case syntax.OpConcat, syntax.OpCapture:
		i := 0 // the element that would have the anchor
		if atEnd {
			i = len(tree.Sub) - 1
		}
		tree.Sub[i] = padUnanchored(tree.Sub[i], anchor)
		return tree
	}

	anything := &syntax.Regexp{Op: syntax.OpStar, Sub: []*syntax.Regexp{{Op: syntax.OpAnyChar}}}
	if atEnd {
		return &syntax.Regexp{Op: syntax.OpConcat, Sub: []*syntax.Regexp{tree, anything}}
	}
	return &syntax.Regexp{Op: syntax.OpConcat, Sub: []*syntax.Regexp{anything, tree}}
}
