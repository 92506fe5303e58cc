package compiler

import "github.com/dop251/goja/ast"

// upstream.status is a number, but the original DGate's API also has the method upstream.status(code). One value cannot
// be both, so the code decides at each place.

// routeStatusCalls rewrites each x.status(…) to statusReceiver(x).status(…). That function of the runtime returns its
// argument, except that it replaces the upstream's response by an object with the method. It reports whether there was
// such a call.
func routeStatusCalls(program *ast.Program) (found bool) {
	walk(program, func(node any) {
		call, ok := node.(*ast.CallExpression)
		if !ok {
			return
		}
		method, ok := call.Callee.(*ast.DotExpression)
		if !ok || method.Identifier.Name != "status" {
			return
		}
		if _, isSuper := method.Left.(*ast.SuperExpression); isSuper {
			return
		}

		found = true
		at := method.Left.Idx0()
		method.Left = &ast.CallExpression{
			Callee: &ast.DotExpression{
				Left:       &ast.Identifier{Name: runtimeParam, Idx: at},
				Identifier: ast.Identifier{Name: "statusReceiver", Idx: at},
			},
			LeftParenthesis:  at,
			ArgumentList:     []ast.Expression{method.Left},
			RightParenthesis: at,
		}
	})
	return found
}
