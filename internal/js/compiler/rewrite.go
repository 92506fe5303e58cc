package compiler

import (
	"math/big"
	"strings"

	"github.com/dop251/goja"
	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/file"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"

	"github.com/dgate-io/caddy-dgate/internal/js/regex"
)

// translateRegexes rewrites regular expression literals to the syntax that goja supports. It returns the error of the
// first literal that cannot be translated.
func (s *Script) translateRegexes(program *ast.Program) error {
	var err error
	walk(program, func(node any) {
		switch node := node.(type) {
		case *ast.ExpressionStatement:
			wrapUnusedRegex(node)
		case *ast.RegExpLiteral:
			if err == nil {
				err = s.translateRegex(program, node)
			}
		}
	})
	return err
}

// wrapUnusedRegex puts a regular expression that is a statement of its own into an array, because goja does not
// validate a literal whose value is unused.
func wrapUnusedRegex(stmt *ast.ExpressionStatement) {
	if _, ok := stmt.Expression.(*ast.RegExpLiteral); ok {
		stmt.Expression = &ast.ArrayLiteral{
			LeftBracket:  stmt.Idx0(),
			RightBracket: stmt.Idx1(),
			Value:        []ast.Expression{stmt.Expression},
		}
	}
}

// translateRegex rewrites one literal of program, and records in s what the script uses.
func (s *Script) translateRegex(program *ast.Program, literal *ast.RegExpLiteral) error {
	s.UsesRegex = true
	source, flags, err := regex.Translate(regex.OriginalPattern{Source: literal.Pattern, Flags: literal.Flags})
	if err != nil {
		return errorAt(program, literal.Idx, "regular expression: "+err.Error())
	}

	if source != literal.Pattern {
		literal.Pattern = source
		literal.Flags = flags
		s.UsesTranslatedRegex = true
	}
	return nil
}

// errorAt returns an error in the format of goja's compiler.
func errorAt(program *ast.Program, at file.Idx, message string) error {
	return &goja.CompilerSyntaxError{
		Message: message, File: program.File, Offset: int(at) - 1,
	}
}

// guardBigInts adds size checks to shifts and exponentiation, which can produce a huge BigInt in one step. It routes
// them through functions of the runtime, and records in s which of these the script needs.
func (s *Script) guardBigInts(program *ast.Program) {
	walk(program, func(node any) {
		switch node := node.(type) {
		case *ast.NumberLiteral:
			s.UsesBigInt = s.UsesBigInt || isBigInt(node)
		case *ast.BinaryExpression:
			if node.Operator == jstoken.SHIFT_LEFT || node.Operator == jstoken.SHIFT_RIGHT {
				node.Right = s.checkedShiftCount(node.Left, node.Right)
			}
		case *ast.AssignExpression:
			if node.Operator == jstoken.SHIFT_LEFT || node.Operator == jstoken.SHIFT_RIGHT {
				node.Right = s.checkedShiftCount(nil, node.Right) // nil: the type of the left operand is unknown
			}
		case *ast.Binding:
			// esbuild has rewritten exponentiation to calls of "var __pow = Math.pow". Replace that definition.
			id, ok := node.Target.(*ast.Identifier)
			if ok && strings.HasPrefix(id.Name.String(), "__pow") && isMathPow(node.Initializer) {
				node.Initializer = runtimeMember("pow")
				s.NeedsPowCheck = true
			}
		}
	})
}

// runtimeMember returns an expression for the named function of the runtime.
func runtimeMember(name string) ast.Expression {
	return &ast.DotExpression{
		Left: &ast.Identifier{Name: runtimeParam}, Identifier: ast.Identifier{Name: unistring.String(name)},
	}
}

// checkedShiftCount returns the right operand of a shift, wrapped in a size check unless none is needed. It sets
// s.NeedsShiftCheck if it adds a check.
func (s *Script) checkedShiftCount(left, right ast.Expression) ast.Expression {
	// If either operand is a Number, the result cannot be a BigInt, because mixing the two types throws.
	if isNumber(left) || isNumber(right) {
		return right
	}

	s.NeedsShiftCheck = true
	at := right.Idx0()
	call := &ast.CallExpression{
		Callee:           runtimeMember("shift"),
		LeftParenthesis:  at,
		ArgumentList:     []ast.Expression{right},
		RightParenthesis: at,
	}

	id, ok := right.(*ast.Identifier)
	if !ok {
		return call
	}

	// The shift count is a variable, so generate: typeof x === "number" ? x : shift(x). This avoids the cost of the
	// size check for ordinary numbers, which matters in code such as hash functions.
	typeOfCount := &ast.UnaryExpression{Operator: jstoken.TYPEOF, Idx: at, Operand: id}
	test := &ast.BinaryExpression{
		Operator:   jstoken.STRICT_EQUAL,
		Left:       typeOfCount,
		Right:      &ast.StringLiteral{Idx: at, Value: "number"},
		Comparison: true,
	}
	return &ast.ConditionalExpression{Test: test, Consequent: id, Alternate: call}
}

// isNumber reports whether the value of e is known to be a Number rather than a BigInt.
func isNumber(e ast.Expression) bool {
	switch e := e.(type) {
	case *ast.NumberLiteral:
		return !isBigInt(e)
	case *ast.BinaryExpression:
		switch e.Operator {
		case jstoken.MINUS, jstoken.MULTIPLY, jstoken.REMAINDER, jstoken.AND, jstoken.OR:
			return isNumber(e.Right) || isNumber(e.Left)
		}
	}
	return false
}

func isBigInt(n *ast.NumberLiteral) bool {
	_, ok := n.Value.(*big.Int)
	return ok
}

func isMathPow(e ast.Expression) bool {
	dot, ok := e.(*ast.DotExpression)
	return ok && dot.Identifier.Name == "pow" && isIdentifierNamed(dot.Left, "Math")
}
