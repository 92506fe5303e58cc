package compiler

import (
	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
)

// goja concatenates long strings lazily. The + operator builds a rope, and the whole string is allocated when it is
// first read. Running s += s forty times therefore costs almost nothing, but the next s[0] crashes the process. To
// prevent this, the compiler adds a length check to each concatenation that may join two long strings and whose result
// may be stored.

// concatParam is the name of the second parameter of the bundle's outermost function. The runtime passes a function
// that checks the length of a concatenated string and returns the string.
const concatParam = runtimeParam + "concat"

// shortLiteral is the maximum length of a string literal that can be appended without a length check. goja allocates at
// least this many bytes to record a lazy concatenation. Memory use therefore keeps pace with the string's length, and
// the heap limit catches runaway growth.
const shortLiteral = 64

// guardConcatenation wraps + and += expressions in a call of the length check named by concatParam. It reports whether
// it wrapped any expression.
func guardConcatenation(program *ast.Program, outer *ast.FunctionLiteral) (guarded bool) {
	exempt := map[ast.Expression]bool{}
	consumed := func(operands ...ast.Expression) {
		for _, e := range operands {
			if sum, ok := e.(*ast.BinaryExpression); ok && sum.Operator == jstoken.PLUS {
				exempt[e] = true
			}
		}
	}
	walk(program, func(node any) {
		switch node := node.(type) {
		case *ast.BinaryExpression:
			if !isLogical(node.Operator) { // in nested sums, only the outermost result is checked
				consumed(node.Left, node.Right)
			}
		case *ast.BracketExpression:
			consumed(node.Member)
		case *ast.AssignExpression:
			if node.Operator == jstoken.PLUS {
				consumed(node.Right)
			}
		case *ast.Expression:
			if e := *node; isSum(e) && !exempt[e] && longOperands(e) > 1 {
				exempt[e], guarded = true, true
				at := e.Idx0()
				*node = &ast.CallExpression{
					Callee:           &ast.Identifier{Name: concatParam, Idx: at},
					LeftParenthesis:  at,
					ArgumentList:     []ast.Expression{e},
					RightParenthesis: at,
				}
			}
		}
	})
	if guarded {
		outer.ParameterList.List = append(outer.ParameterList.List, &ast.Binding{
			Target: &ast.Identifier{Name: concatParam},
		})
	}
	return guarded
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

// longOperands counts the operands of a sum that may be long strings.
func longOperands(e ast.Expression) int {
	switch e := e.(type) {
	case *ast.NumberLiteral, *ast.UnaryExpression:
		return 0
	case *ast.StringLiteral:
		if len(e.Value) <= shortLiteral {
			return 0
		}
	case *ast.AssignExpression:
		if e.Operator == jstoken.PLUS {
			return 1 + longOperands(e.Right)
		}
	case *ast.BinaryExpression:
		if e.Operator == jstoken.PLUS {
			return longOperands(e.Left) + longOperands(e.Right)
		}
		if !isLogical(e.Operator) {
			return 0
		}
	}
	return 1
}
