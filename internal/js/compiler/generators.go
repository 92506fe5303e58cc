package compiler

import (
	"strings"

	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
)

// correctAsyncGenerators works around a bug in the helpers with which esbuild implements async generators. After a call
// of return(), they resume every await with another return(), which skips the rest of a finally block. That is right
// only if a yield* is awaiting the return() of its own iterator. code is the text of the program.
func correctAsyncGenerators(program *ast.Program, code string) {
	if !strings.Contains(code, "__asyncGenerator") {
		return
	}
	equal := func(a, b ast.Expression) ast.Expression {
		return &ast.BinaryExpression{Operator: jstoken.STRICT_EQUAL, Left: a, Right: b, Comparison: true}
	}
	var helper *ast.Binding
	var method ast.Expression // k in the latest "it[k] = …"
	walk(program, func(node any) {
		switch n := node.(type) {
		case *ast.Binding:
			if id, ok := n.Target.(*ast.Identifier); ok && n.Initializer != nil &&
				(strings.HasPrefix(id.Name.String(), "__asyncGenerator") || strings.HasPrefix(id.Name.String(), "__yieldStar")) {
				helper, method = n, nil
			}
		case *ast.AssignExpression:
			if target, ok := n.Left.(*ast.BracketExpression); ok {
				method = target.Member
			}
		case *ast.NewExpression: // In new __await(promise, 1), replace 1 with k === "return" ? 1 : 2.
			if helper != nil && method != nil && len(n.ArgumentList) == 2 && n.New < helper.Initializer.Idx1() && isNumber(n.ArgumentList[1]) {
				n.ArgumentList[1] = &ast.ConditionalExpression{
					Test:       equal(method, &ast.StringLiteral{Idx: n.New, Value: "return"}),
					Consequent: n.ArgumentList[1], Alternate: &ast.NumberLiteral{Idx: n.New, Value: int64(2)},
				}
			}
		case *ast.CallExpression: // In resume(k === "return" ? k : "next", v[1] ? … : …, yes, no), also require v[1] === 1.
			if helper == nil || len(n.ArgumentList) != 4 || n.LeftParenthesis >= helper.Initializer.Idx1() {
				return
			}
			how, _ := n.ArgumentList[0].(*ast.ConditionalExpression)
			if value, ok := n.ArgumentList[1].(*ast.ConditionalExpression); ok && how != nil {
				delegated := equal(value.Test, &ast.NumberLiteral{Idx: n.LeftParenthesis, Value: int64(1)})
				how.Test = &ast.BinaryExpression{Operator: jstoken.LOGICAL_AND, Left: how.Test, Right: delegated}
			}
		}
	})
}
