package compiler

import (
	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/unistring"
)

// comparedStatus returns the places where node, if it defines responseModifier, compares the method upstream.status
// with something. It needs no scopes, because esbuild renames a variable that shadows another.
func comparedStatus(node any) (found []ast.Node) {
	var definition ast.Node
	switch n := node.(type) {
	case *ast.FunctionDeclaration:
		if n.Function.Name != nil && n.Function.Name.Name == "responseModifier" {
			definition = n.Function
		}
	case *ast.Binding:
		if isNamed(n.Target, "responseModifier") {
			definition = n.Initializer
		}
	}
	call, ok := definition.(*ast.CallExpression)
	if ok && nameBegins(call.Callee, "__name") && len(call.ArgumentList) > 0 {
		definition = call.ArgumentList[0] // see keepNames
	}
	var params []*ast.Binding
	switch fn := definition.(type) {
	case *ast.FunctionLiteral:
		params = fn.ParameterList.List
	case *ast.ArrowFunctionLiteral:
		params = fn.ParameterList.List
	}
	if len(params) < 2 {
		return nil
	}
	upstream, ok := params[1].Target.(*ast.Identifier)
	if !ok {
		return nil
	}
	visitor(func(node any) {
		if n, ok := node.(*ast.BinaryExpression); ok && n.Comparison {
			if isStatusOf(n.Left, upstream.Name) || isStatusOf(n.Right, upstream.Name) {
				found = append(found, n)
			}
		}
	}).node(definition)
	return found
}

func isStatusOf(e ast.Expression, variable unistring.String) bool {
	dot, ok := e.(*ast.DotExpression)
	return ok && dot.Identifier.Name == "status" && isNamed(dot.Left, variable)
}
