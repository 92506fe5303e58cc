package pathtree

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"
)

// newSplitter compiles the pattern after its literal prefix into one regular expression, with a group for each
// parameter and for the wildcard. That is needed if the end of some parameter depends on a regular expression or on an
// adjacent parameter, where backtracking over the possible ends would take polynomial time. Otherwise it returns nil.
// [Pattern.Match] always tries [Pattern.scan] first, and falls back on the splitter.
func (p *Pattern) newSplitter() *regexp.Regexp {
	if !p.needsSplitter() {
		return nil
	}

	var b strings.Builder
	for i, param := range p.params {
		valueExpr := `[^/]*?`
		switch {
		case param.expr != nil:
			tree := syntaxTreeOf(param.expr)
			makeEmbeddable(tree)
			if p.endsSegment(i) {
				excludeSlash(tree)
			}
			valueExpr = tree.String()
		case param.literalAfter == "":
			valueExpr = `[^/]+`
		}
		// The conversion to runes replaces invalid UTF-8, which package regexp rejects.
		literal := string([]rune(param.literalAfter))
		b.WriteString("(" + valueExpr + ")" + regexp.QuoteMeta(literal))
	}

	if p.wildcard {
		b.WriteString(`((?s:.*))`)
	}

	splitter, err := regexp.Compile("^" + b.String() + "$")
	if err != nil {
		return nil // beyond the size limit of package regexp, so only the paths that scan finds match
	}
	return splitter
}

// needsSplitter reports whether scan can miss a match, because the end of some parameter cannot be found by searching
// for the text that follows it.
func (p *Pattern) needsSplitter() bool {
	sharesSegment := false // whether an earlier parameter is in the same segment
	for i, param := range p.params {
		isMidSegment := !p.endsSegment(i)
		undelimited := isMidSegment && param.literalAfter == "" // as a is in {a}{b}
		hasNeighbor := sharesSegment || (isMidSegment && !p.isLast(i))
		if undelimited || (param.expr != nil && hasNeighbor) {
			return true
		}
		sharesSegment = !strings.Contains(param.literalAfter, "/")
	}
	return false
}

// split matches rest, the part of a path after the pattern's literal prefix, with the splitter. It appends the values
// of the parameters and of the wildcard to values, and reports whether the path matches.
func (p *Pattern) split(rest string, values []string) ([]string, bool) {
	groups := p.splitter.FindStringSubmatch(rest)
	if groups == nil {
		return values, false
	}
	for i, param := range p.params {
		if !param.accepts(groups[i+1]) { // the splitter lacks the expression's assertions
			return values, false
		}
	}
	return append(values, groups[1:]...), true
}

// spansSegments reports whether the value of the i-th parameter can contain a slash, as in /{path:.+}.pdf.
func (p *Pattern) spansSegments(i int) bool {
	if p.params[i].expr == nil || p.endsSegment(i) {
		return false
	}

	tree := syntaxTreeOf(p.params[i].expr)
	// An anchored expression can match a slash if excluding slashes changes it. Any other is assumed to.
	anchored := tree.Op == syntax.OpConcat && tree.Sub[0].Op == syntax.OpBeginText &&
		tree.Sub[len(tree.Sub)-1].Op == syntax.OpEndText
	return !anchored || excludeSlash(tree)
}

func syntaxTreeOf(expr *regexp.Regexp) *syntax.Regexp {
	tree, _ := syntax.Parse(expr.String(), syntax.Perl) // it has compiled, so it parses
	return tree
}

// makeEmbeddable removes groups and assertions, which would have another meaning inside a larger expression.
func makeEmbeddable(tree *syntax.Regexp) {
	for _, sub := range tree.Sub {
		makeEmbeddable(sub)
	}

	switch tree.Op {
	case syntax.OpCapture:
		*tree = *tree.Sub[0]
	case syntax.OpBeginText, syntax.OpEndText, syntax.OpBeginLine, syntax.OpEndLine, syntax.OpWordBoundary,
		syntax.OpNoWordBoundary:
		tree.Op = syntax.OpEmptyMatch
	}
}

// excludeSlash restricts an expression to text without a slash, and reports whether that changed it.
func excludeSlash(tree *syntax.Regexp) (changed bool) {
	for _, sub := range tree.Sub {
		changed = excludeSlash(sub) || changed
	}

	switch tree.Op {
	case syntax.OpLiteral:
		if slices.Contains(tree.Rune, '/') {
			tree.Op = syntax.OpNoMatch
			changed = true
		}
	case syntax.OpAnyChar:
		tree.Op = syntax.OpCharClass
		tree.Rune = []rune{0, unicode.MaxRune}
	case syntax.OpAnyCharNotNL:
		tree.Op = syntax.OpCharClass
		tree.Rune = []rune{0, '\n' - 1, '\n' + 1, unicode.MaxRune}
	}

	if tree.Op != syntax.OpCharClass {
		return changed
	}

	ranges := rangesWithoutSlash(tree.Rune)
	changed = !slices.Equal(ranges, tree.Rune)
	tree.Rune = ranges
	return changed
}

// rangesWithoutSlash cuts the slash out of a character class, which consists of pairs of inclusive bounds.
func rangesWithoutSlash(class []rune) []rune {
	var ranges []rune
	for pair := range slices.Chunk(class, 2) {
		low, high := pair[0], pair[1]
		if low < '/' {
			ranges = append(ranges, low, min(high, '/'-1))
		}
		if high > '/' {
			ranges = append(ranges, max(low, '/'+1), high)
		}
	}
	return ranges
}
