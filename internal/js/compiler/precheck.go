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
	maxDeep    = 20000     // operators, arrows and else branches, summed over all open brackets
	maxSquares = 100000000 // sum of length² over all operator chains; at the limit, parsing takes about a second
	maxCubes   = 500000000 // sum of length³ over all arrow chains; at the limit, parsing takes about a second
	// alternative tokenizations, caused by slashes that may be a division or a regular expression
	maxForks  = 16
	maxGroups = 200 // nested groups in a regular expression
)

// Precheck rejects a source that would overflow a parser's stack or take too long to parse. It runs in linear time.
func Precheck(src Source) error {
	if len(src.Code) > MaxSource {
		return src.errorAt(
			TooLarge, 0, fmt.Sprintf("source is %d bytes, at most %d are allowed", len(src.Code), MaxSource),
		)
	}
	text := string(src.Code)
	todo := []*branch{{scanner: &scanner{src: text}, frames: []frame{{sequence: true}}}}
	for n := 1; len(todo) > 0; {
		r := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if err := r.scan(&src, func(other *branch) bool {
			todo = append(todo, other)
			n++
			return n <= maxForks
		}); err != nil {
			return err
		}
	}
	return nil
}

// frame holds the complexity counters for the code inside one open bracket, or for the top level.
type frame struct {
	sequence bool // whether a comma here is the comma operator rather than a list separator
	labelled bool // whether the current element has a key or label followed by a colon
	ternary  int  // number of ? operators whose colon has not been seen yet
	ops      int  // operators in the current expression
	arrows   int
	elses    int // else branches in the current statement
	commas   int
	cases    int // case clauses of a switch
}

// branch is one possible tokenization of a source. There are several if a slash could be either a division or a regular
// expression. deep, squares and cubes are the running totals that maxDeep, maxSquares and maxCubes limit.
type branch struct {
	*scanner
	frames  []frame
	deep    int
	squares int
	cubes   int
}

func (r *branch) top() *frame { return &r.frames[len(r.frames)-1] }

// scan reads the source to its end. If a slash could be either a division or a regular expression, scan follows one
// interpretation and passes the other to fork.
func (r *branch) scan(src *Source, fork func(*branch) bool) error {
	for {
		p := previousToken{
			operand: r.operand,
			ended:   r.tok == tokSemicolon || r.tok == tokClose,
			control: r.tok == tokClose && !r.operand,
		}
		r.next()
		if r.fork != nil {
			other := *r
			other.scanner, other.frames = r.fork, append([]frame(nil), r.frames...)
			r.fork = nil
			if !fork(&other) {
				return src.errorAt(
					TooLarge,
					r.start,
					"too many slashes that could be a division or a regular expression; parenthesize regular expressions that begin a statement",
				)
			}
			if err := other.step(src, p); err != nil {
				return err
			}
		}
		if r.tok == tokEOF {
			return nil
		}
		if err := r.step(src, p); err != nil {
			return err
		}
	}
}

// previousToken describes the token before the current one.
type previousToken struct {
	operand bool // the token ended an operand
	ended   bool // the token may have ended a statement
	control bool // the token was the ) of if, while, for or with
}

// step counts one token and checks the limits.
func (r *branch) step(src *Source, p previousToken) error {
	f := r.top()
	if p.ended && r.text != "else" && !p.control {
		r.deep -= f.elses
		f.elses = 0
	}
	// An operand directly after another operand starts a new statement, by automatic semicolon insertion.
	beginsOperand := r.tok == tokOperand && !r.isTemplate() // a template would be a tagged one
	beginsStatement := r.tok == tokKeyword && r.startsStatement()
	if p.operand && (beginsOperand || beginsStatement) {
		r.endStatement(f)
	}
	if r.regex {
		if at := DeepGroup(r.text); at >= 0 {
			return src.errorAt(
				TooLarge, r.start+at, fmt.Sprintf("groups of a regular expression nest deeper than %d", maxGroups),
			)
		}
	}
	r.count(p)
	if msg := r.exceeded(); msg != "" {
		return src.errorAt(TooLarge, r.start, msg)
	}
	rest := r.src[r.start:]
	opensComment := r.tok == tokOperator && strings.HasPrefix(rest, "<!--")
	closesComment := r.tok == tokPostfix && r.newline && strings.HasPrefix(rest, "-->")
	if opensComment || closesComment {
		return src.errorAt(Syntax, r.start, "HTML-like comments are not supported")
	}
	return nil
}

func (r *branch) count(p previousToken) {
	f := r.top()
	switch r.tok {
	case tokOperand:
		if p.operand && r.isTemplate() {
			r.op(f) // a tagged template counts as a call
		}
	case tokKeyword:
		switch r.text {
		case "else":
			f.elses++
			r.deep++
		case "case":
			f.cases++
		case "extends":
			f.arrows++
			r.deep++
		default:
			r.op(f)
		}
	case tokOperator, tokPostfix:
		r.op(f)
	case tokQuestion:
		f.ternary++
		r.op(f)
	case tokColon:
		if f.ternary > 0 {
			f.ternary--
		} else {
			f.labelled = true
		}
		r.op(f)
	case tokArrow:
		f.arrows++
		r.deep++
	case tokComma:
		if f.sequence && !f.labelled {
			f.commas++
		}
		r.endExpression(f)
	case tokSemicolon:
		r.endStatement(f)
	case tokOpen:
		r.open(p)
	case tokClose:
		r.closeBracket()
	}
}

// open pushes a frame for an opening bracket or a template's "${". The text between two substitutions, "}...${", is a
// single token, so in that case open first pops the frame of the previous substitution.
func (r *branch) open(p previousToken) {
	c := r.src[r.pos-1]
	if r.last == '}' {
		r.closeBracket()
	} else if p.operand && (c != '{' || r.last == '`') {
		r.op(r.top()) // a call, an index or a tagged template counts as an operator
	}
	isGrouping := c == '(' && !p.operand // and not a call
	isIndex := c == '[' && p.operand     // and not an array literal
	sequence := c == '{' || isGrouping || isIndex
	r.frames = append(r.frames, frame{sequence: sequence})
}

func (r *branch) closeBracket() {
	if len(r.frames) == 1 {
		return
	}
	f := r.top()
	r.endStatement(f)
	r.deep -= f.elses
	r.squares += f.cases * f.cases
	r.frames = r.frames[:len(r.frames)-1]
}

// isTemplate reports whether the token is a template literal. After an operand, it forms a tagged template.
func (r *branch) isTemplate() bool { return r.src[r.start] == '`' }

// startsStatement reports whether a keyword after an operand begins a new statement.
func (r *branch) startsStatement() bool {
	switch r.text {
	case "in", "instanceof", "of", "as", "satisfies", "is", "extends", "else", "infer", "keyof", "asserts", "readonly",
		"unique":
		return false
	case "async", "await", "yield":
		return r.newline
	}
	return true
}

func (r *branch) op(f *frame) {
	f.ops++
	r.deep++
}

func (r *branch) endExpression(f *frame) {
	r.deep -= f.ops + f.arrows
	r.squares += f.ops * f.ops
	r.cubes += f.arrows * f.arrows * f.arrows
	f.ops = 0
	f.arrows = 0
	f.ternary = 0
	f.labelled = false
}

func (r *branch) endStatement(f *frame) {
	r.endExpression(f)
	r.squares += f.commas * f.commas
	f.commas = 0
}

// exceeded returns the message for an exceeded limit, or "".
func (r *branch) exceeded() string {
	f := r.top()
	switch {
	case len(r.frames) > maxNesting:
		return fmt.Sprintf("brackets nest deeper than %d", maxNesting)
	case f.ops > maxChain, f.commas > maxChain, f.elses > maxChain:
		return fmt.Sprintf(
			"more than %d operators in one expression; join long strings with a template literal or an array", maxChain,
		)
	case f.arrows > maxArrows:
		return fmt.Sprintf("more than %d chained arrow functions", maxArrows)
	case r.deep > maxDeep:
		return "expressions are nested too deeply"
	case r.squares > maxSquares, r.cubes > maxCubes:
		return "too many long expressions"
	}
	return ""
}

// DeepGroup returns the offset of the first group of a regular expression that is nested too deeply, or -1.
func DeepGroup(text string) int {
	depth := 0
	class := false
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '[':
			class = true
		case ']':
			class = false
		case '(':
			if class {
				break
			}
			depth++
			if depth > maxGroups {
				return i
			}
		case ')':
			if !class {
				depth--
			}
		}
	}
	return -1
}
