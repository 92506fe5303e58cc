package compiler

import (
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
)

// correctNewTarget works around a goja bug. When a constructor calls an ordinary function, that function sees the
// constructor's new.target instead of undefined. code is the text of the program.
func correctNewTarget(program *ast.Program, code string) {
	if !strings.Contains(code, "new.target") {
		return
	}

	var functions []*ast.FunctionLiteral // in pre-order: enclosing functions first
	isConstructor := map[*ast.FunctionLiteral]bool{}
	seen := map[*ast.MetaProperty]bool{} // the walk meets new.target again within its replacement

	walk(program, func(node any) {
		switch node := node.(type) {
		case *ast.MethodDefinition:
			isConstructor[node.Body] = !node.Static && keyName(node.Key) == "constructor"
		case *ast.FunctionLiteral:
			functions = append(functions, node)
		case *ast.Expression:
			target, ok := (*node).(*ast.MetaProperty)
			if !ok || seen[target] || target.Meta.Name != "new" {
				return
			}

			seen[target] = true
			// Class constructors are skipped. They are always called with "new", and "this" may not be initialized yet.
			if f := innermostFunctionAt(functions, target); f != nil && !isConstructor[f] {
				*node = guardedNewTarget(target)
			}
		}
	})
}

// innermostFunctionAt returns the innermost function around target, or nil. functions has enclosing functions first.
func innermostFunctionAt(functions []*ast.FunctionLiteral, target *ast.MetaProperty) *ast.FunctionLiteral {
	at := target.Meta.Idx // goja does not set target.Idx
	for _, f := range slices.Backward(functions) {
		if f.Idx0() <= at && at < f.Idx1() {
			return f
		}
	}
	return nil
}

// guardedNewTarget returns the expression "new.target && this instanceof new.target ? new.target : undefined".
func guardedNewTarget(target *ast.MetaProperty) ast.Expression {
	at := target.Meta.Idx
	isInstance := &ast.BinaryExpression{
		Operator: jstoken.INSTANCEOF, Left: &ast.ThisExpression{Idx: at}, Right: target, Comparison: true,
	}
	return &ast.ConditionalExpression{
		Test:       &ast.BinaryExpression{Operator: jstoken.LOGICAL_AND, Left: target, Right: isInstance},
		Consequent: target,
		Alternate: &ast.UnaryExpression{
			Operator: jstoken.VOID, Idx: at, Operand: &ast.NumberLiteral{Idx: at, Literal: "0", Value: int64(0)},
		},
	}
}
