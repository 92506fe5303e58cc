package compiler

import (
	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/file"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"
)

// goja concatenates long strings lazily. The + operator builds a rope, and the whole string is allocated when it is
// first read. Running s += s forty times therefore costs almost nothing, but the next s[0] crashes the process. To
// prevent this, the compiler adds a length check to each concatenation that may join two long strings and whose result
// may be stored.
//
// goja copies the parts of a template literal in one instruction, without a bound. A loop that doubles a string in this
// way allocates gigabytes before the heap is next sampled. The compiler therefore replaces template literals with calls
// of a function that builds a rope for a long result, and checks its length.

// concatParam is the name of the second parameter of the bundle's outermost function. The runtime passes a function
// that checks the length of a concatenated string and returns the string.
const concatParam = runtimeParam + "concat"

// templateParam is the name of the third parameter. The runtime passes a function that converts its arguments to
// strings, in order, and joins them.
const templateParam = runtimeParam + "template"

// shortLiteral is the maximum length of a string literal that can be appended without a length check. goja allocates at
// least this many bytes to record a lazy concatenation. Memory use therefore keeps pace with the string's length, and
// the heap limit catches runaway growth.
const shortLiteral = 64

// guardConcatenation wraps + and += expressions in a call of the length check named by concatParam, and replaces
// untagged template literals with calls of templateParam. It reports whether it changed any expression. If so, it adds
// those two parameters to outer, the bundle's outermost function.
func guardConcatenation(program *ast.Program, outer *ast.FunctionLiteral) (guarded bool) {
	guard := concatGuard{needsNoCheck: map[ast.Expression]bool{}}
	walk(program, guard.visit)
	if !guard.changed {
		return false
	}

	outer.ParameterList.List = append(
		outer.ParameterList.List,
		&ast.Binding{Target: &ast.Identifier{Name: concatParam}},
		&ast.Binding{Target: &ast.Identifier{Name: templateParam}},
	)
	return true
}

// concatGuard is the visitor of [guardConcatenation].
type concatGuard struct {
	needsNoCheck map[ast.Expression]bool
	changed      bool // whether it has replaced an expression
}

// visit relies on the walk to visit a parent before its operands.
func (g *concatGuard) visit(node any) {
	switch node := node.(type) {
	case *ast.BinaryExpression:
		if !isLogical(node.Operator) { // in nested sums, only the outermost result is checked
			g.exemptSums(node.Left, node.Right)
		}
	case *ast.BracketExpression:
		g.exemptSums(node.Member)
	case *ast.AssignExpression:
		if node.Operator == jstoken.PLUS {
			g.exemptSums(node.Right)
		}
	case *ast.Expression: // a place that holds an expression
		if replacement := g.replacementFor(*node); replacement != nil {
			*node = replacement
			g.changed = true
		}
	}
}

// exemptSums is for operands whose sum is not stored, or is checked as part of a larger sum.
func (g *concatGuard) exemptSums(operands ...ast.Expression) {
	for _, e := range operands {
		if sum, ok := e.(*ast.BinaryExpression); ok && sum.Operator == jstoken.PLUS {
			g.needsNoCheck[e] = true
		}
	}
}

// replacementFor returns the guarded form of e, or nil if it needs none.
func (g *concatGuard) replacementFor(e ast.Expression) ast.Expression {
	if t, ok := e.(*ast.TemplateLiteral); ok && t.Tag == nil && len(t.Expressions) > 0 {
		return templateCall(t)
	}
	if isSum(e) && !g.needsNoCheck[e] && countLongOperands(e) > 1 {
		g.needsNoCheck[e] = true // the walk meets e again, inside the call
		return callOfBundleParam(concatParam, e.Idx0(), e)
	}
	return nil
}

// templateCall turns `a${x}b${y}` into template("a", template(x), "b", y). The inner call converts x before y is
// evaluated, as the standard requires. A chain of + would instead nest as deeply as the template is long.
func templateCall(t *ast.TemplateLiteral) ast.Expression {
	var parts []ast.Expression
	last := len(t.Expressions) - 1
	for i, element := range t.Elements { // there is one more element than there are expressions
		if element.Parsed != "" {
			parts = append(parts, &ast.StringLiteral{Idx: element.Idx, Value: element.Parsed})
		}
		switch {
		case i < last:
			parts = append(parts, callOfBundleParam(templateParam, t.Expressions[i].Idx0(), t.Expressions[i]))
		case i == last:
			parts = append(parts, t.Expressions[i])
		}
	}
	return callOfBundleParam(templateParam, t.Expressions[last].Idx0(), parts...)
}

// callOfBundleParam returns a call of a parameter or variable of the bundle's outermost function. Its errors have
// the given position.
func callOfBundleParam(name unistring.String, at file.Idx, args ...ast.Expression) ast.Expression {
	return &ast.CallExpression{
		Callee: &ast.Identifier{Name: name, Idx: at}, LeftParenthesis: at, ArgumentList: args, RightParenthesis: at,
	}
}

func isLogical(operator jstoken.Token) bool {
	return operator == jstoken.LOGICAL_AND || operator == jstoken.LOGICAL_OR || operator == jstoken.COALESCE
}

// isSum reports whether the operator of an expression is + or +=.
func isSum(e ast.Expression) bool {
	switch e := e.(type) {
	case *ast.BinaryExpression:
		return e.Operator == jstoken.PLUS
	case *ast.AssignExpression:
		return e.Operator == jstoken.PLUS
	}
	return false
}

// countLongOperands counts the operands of a sum that may be long strings. Numbers, short literals and the results of
// other operators cannot be.
func countLongOperands(e ast.Expression) int {
	switch e := e.(type) {
	case *ast.NumberLiteral, *ast.UnaryExpression:
		return 0
	case *ast.StringLiteral:
		if len(e.Value) <= shortLiteral {
			return 0
		}
	case *ast.AssignExpression:
		if e.Operator == jstoken.PLUS {
			return 1 + countLongOperands(e.Right)
		}
	case *ast.BinaryExpression:
		if e.Operator == jstoken.PLUS {
			return countLongOperands(e.Left) + countLongOperands(e.Right)
		}
		if !isLogical(e.Operator) {
			return 0
		}
	}
	return 1
}
