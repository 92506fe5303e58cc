package compiler

import (
	"fmt"
	"strings"
)

// Limits on a source. The parsers are recursive, and a Go stack overflow crashes the process: esbuild overflows at
// 250,000 open brackets, goja at 500,000. Long before that, some constructs take quadratic or cubic time.
const (
	maxNesting = 500       // nested brackets
	maxChain   = 10000     // operators, calls, members or commas in one expression
	maxArrows  = 200       // a => b => c => …, or class extends class extends …
	maxDepth   = 20000     // operators, arrows and else branches, summed over all open brackets
	maxSquares = 100000000 // sum of length² over all operator chains; at the limit, parsing takes about a second
	maxCubes   = 500000000 // sum of length³ over all arrow chains; at the limit, parsing takes about a second
	// maxForks limits the alternative tokenizations, caused by slashes that may be a division or a regular expression.
	maxForks  = 16
	maxGroups = 200 // nested groups in a regular expression
)

// CheckSizeAndNesting rejects a source that would overflow a parser's stack or take too long to parse. It runs in
// linear time.
func CheckSizeAndNesting(src Source) error {
	if len(src.Code) > MaxSource {
		return src.errorAt(
			TooLarge, 0, fmt.Sprintf("source is %d bytes, at most %d are allowed", len(src.Code), MaxSource),
		)
	}

	topLevel := frame{commaIsOperator: true}
	todo := []*tokenization{{scanner: &scanner{src: string(src.Code)}, frames: []frame{topLevel}}}
	forks := 1
	addFork := func(other *tokenization) bool {
		todo = append(todo, other)
		forks++
		return forks <= maxForks
	}

	// Scan every possible tokenization. scan adds one to todo whenever it meets an ambiguous slash.
	for len(todo) > 0 {
		current := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if err := current.scan(&src, addFork); err != nil {
			return err
		}
	}
	return nil
}

// frame holds the complexity counters for the code inside one open bracket, or for the top level.
type frame struct {
	commaIsOperator bool // whether a comma here is the comma operator rather than a list separator
	hasLabel        bool // whether the current element has a key or label followed by a colon
	openTernaries   int  // number of ? operators whose colon has not been seen yet
	ops             int  // operators in the current expression
	arrows          int  // arrows, and "extends" clauses, in the current expression
	elses           int  // else branches in the current statement
	commas          int  // comma operators in the current statement
	cases           int  // case clauses of a switch
}

// tokenization is one possible tokenization of a source. There are several if a slash could be either a division or a
// regular expression. depth, squares and cubes are the running totals that maxDepth, maxSquares and maxCubes limit.
type tokenization struct {
	*scanner
	frames  []frame
	depth   int
	squares int
	cubes   int
}

func (b *tokenization) top() *frame { return &b.frames[len(b.frames)-1] }

// scan reads the source to its end, and returns an error if it exceeds a limit. If a slash could be either a division
// or a regular expression, scan follows one interpretation and passes the other to fork, which returns false if there
// are too many.
func (b *tokenization) scan(src *Source, fork func(*tokenization) bool) error {
	for {
		prev := previousToken{
			endedOperand:    b.afterOperand,
			mayEndStatement: b.tok == tokSemicolon || b.tok == tokClose,
			closedCondition: b.tok == tokClose && !b.afterOperand,
		}
		b.next()

		if b.alternative != nil {
			if err := b.forkAlternative(src, prev, fork); err != nil {
				return err
			}
		}

		if b.tok == tokEOF {
			return nil
		}
		if err := b.countAndCheck(src, prev); err != nil {
			return err
		}
	}
}

// forkAlternative passes the other interpretation of an ambiguous slash to fork, with its own copy of the counters,
// and counts that interpretation's current token.
func (b *tokenization) forkAlternative(src *Source, prev previousToken, fork func(*tokenization) bool) error {
	other := *b
	other.scanner = b.alternative
	other.frames = append([]frame(nil), b.frames...)
	b.alternative = nil
	if !fork(&other) {
		return src.errorAt(
			TooLarge,
			b.start,
			"too many slashes that could be a division or a regular expression; parenthesize regular expressions that begin a statement",
		)
	}
	return other.countAndCheck(src, prev)
}

// previousToken describes the token before the current one.
type previousToken struct {
	endedOperand    bool // the token ended an operand
	mayEndStatement bool // the token may have ended a statement
	closedCondition bool // the token was the ) of if, while, for or with
}

// countAndCheck counts one token and checks the limits.
func (b *tokenization) countAndCheck(src *Source, prev previousToken) error {
	f := b.top()
	// A chain of else branches ends with the first statement that is not followed by else.
	if prev.mayEndStatement && b.text != "else" && !prev.closedCondition {
		b.depth -= f.elses
		f.elses = 0
	}

	// An operand directly after another operand starts a new statement, by automatic semicolon insertion.
	beginsOperand := b.tok == tokOperand && !b.isTemplate() // a template there is a tagged one
	beginsStatement := b.tok == tokKeyword && b.startsStatement()
	if prev.endedOperand && (beginsOperand || beginsStatement) {
		b.endStatement(f)
	}

	if b.isRegex {
		if at := TooDeepGroupOffset(b.text); at >= 0 {
			return src.errorAt(
				TooLarge, b.start+at, fmt.Sprintf("groups of a regular expression nest deeper than %d", maxGroups),
			)
		}
	}

	b.countToken(prev)
	if msg := b.exceededLimit(); msg != "" {
		return src.errorAt(TooLarge, b.start, msg)
	}

	rest := b.src[b.start:]
	opensComment := b.tok == tokOperator && strings.HasPrefix(rest, "<!--")
	closesComment := b.tok == tokPostfix && b.followsNewline && strings.HasPrefix(rest, "-->")
	if opensComment || closesComment {
		return src.errorAt(Syntax, b.start, "HTML-like comments are not supported")
	}
	return nil
}

// countToken updates the complexity counters for the current token.
func (b *tokenization) countToken(prev previousToken) {
	f := b.top()
	switch b.tok {
	case tokOperand:
		if prev.endedOperand && b.isTemplate() {
			b.countOperator(f) // a tagged template counts as a call
		}
	case tokKeyword:
		switch b.text {
		case "else":
			f.elses++
			b.depth++
		case "case":
			f.cases++
		case "extends":
			f.arrows++
			b.depth++
		default:
			b.countOperator(f)
		}
	case tokOperator, tokPostfix:
		b.countOperator(f)
	case tokQuestion:
		f.openTernaries++
		b.countOperator(f)
	case tokColon:
		if f.openTernaries > 0 {
			f.openTernaries--
		} else {
			f.hasLabel = true
		}
		b.countOperator(f)
	case tokArrow:
		f.arrows++
		b.depth++
	case tokComma:
		if f.commaIsOperator && !f.hasLabel {
			f.commas++
		}
		b.endExpression(f)
	case tokSemicolon:
		b.endStatement(f)
	case tokOpen:
		b.openBracket(prev)
	case tokClose:
		b.closeBracket()
	}
}

// openBracket pushes a frame for an opening bracket or a template's "${". The text between two substitutions, "}...${",
// is a single token, so in that case it first pops the frame of the previous substitution.
func (b *tokenization) openBracket(prev previousToken) {
	bracket := b.src[b.pos-1]
	// The scanner has already finished the current token, so prevFirstByte is that token's first byte.
	if b.prevFirstByte == '}' {
		b.closeBracket()
	} else if prev.endedOperand && (bracket != '{' || b.prevFirstByte == '`') {
		b.countOperator(b.top()) // a call, an index or a tagged template counts as an operator
	}

	isGrouping := bracket == '(' && !prev.endedOperand // and not a call
	isIndex := bracket == '[' && prev.endedOperand     // and not an array literal
	commaIsOperator := bracket == '{' || isGrouping || isIndex
	b.frames = append(b.frames, frame{commaIsOperator: commaIsOperator})
}

// closeBracket pops the innermost frame and adds its cost to the totals. An unmatched bracket is ignored.
func (b *tokenization) closeBracket() {
	if len(b.frames) == 1 {
		return
	}

	f := b.top()
	b.endStatement(f)
	b.depth -= f.elses
	b.squares += f.cases * f.cases
	b.frames = b.frames[:len(b.frames)-1]
}

// isTemplate reports whether the token is a template literal. After an operand, it forms a tagged template.
func (b *tokenization) isTemplate() bool { return b.src[b.start] == '`' }

// startsStatement reports whether a keyword after an operand begins a new statement.
func (b *tokenization) startsStatement() bool {
	switch b.text {
	case "in", "instanceof", "of", "as", "satisfies", "is", "extends", "else", "infer", "keyof", "asserts", "readonly",
		"unique":
		return false
	case "async", "await", "yield":
		return b.followsNewline
	}
	return true
}

func (b *tokenization) countOperator(f *frame) {
	f.ops++
	b.depth++
}

// endExpression adds the cost of the frame's current expression to the totals, and resets its counters.
func (b *tokenization) endExpression(f *frame) {
	b.depth -= f.ops + f.arrows
	b.squares += f.ops * f.ops
	b.cubes += f.arrows * f.arrows * f.arrows
	f.ops = 0
	f.arrows = 0
	f.openTernaries = 0
	f.hasLabel = false
}

// endStatement is like endExpression, but also ends a sequence of comma operators.
func (b *tokenization) endStatement(f *frame) {
	b.endExpression(f)
	b.squares += f.commas * f.commas
	f.commas = 0
}

// exceededLimit returns the message for an exceeded limit, or "".
func (b *tokenization) exceededLimit() string {
	f := b.top()
	switch {
	case len(b.frames) > maxNesting:
		return fmt.Sprintf("brackets nest deeper than %d", maxNesting)
	case f.ops > maxChain, f.commas > maxChain, f.elses > maxChain:
		return fmt.Sprintf(
			"more than %d operators in one expression; join long strings with a template literal or an array", maxChain,
		)
	case f.arrows > maxArrows:
		return fmt.Sprintf("more than %d chained arrow functions", maxArrows)
	case b.depth > maxDepth:
		return "expressions are nested too deeply"
	case b.squares > maxSquares, b.cubes > maxCubes:
		return "too many long expressions"
	}
	return ""
}

// TooDeepGroupOffset returns the offset of the first group of a regular expression that is nested too deeply, or -1.
func TooDeepGroupOffset(text string) int {
	depth := 0
	inCharClass := false
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\': // skips the escaped character
			i++
		case '[':
			inCharClass = true
		case ']':
			inCharClass = false
		case '(':
			if !inCharClass {
				depth++
			}
			if depth > maxGroups {
				return i
			}
		case ')':
			if !inCharClass {
				depth--
			}
		}
	}
	return -1
}
