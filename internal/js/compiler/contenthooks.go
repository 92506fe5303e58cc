package compiler

import (
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
)

// hookServingContent reports whether node defines a hook that can run before a guard (a step that admits only some
// clients), and that returns a successful response with a body. If so, it returns the hook's name. It does not follow
// variables or calls, because a false positive would stop a deployment.
func hookServingContent(node any) (hook string, found bool) {
	name, definition := definitionOf(node)
	if name != "authenticate" && name != "requestModifier" {
		return "", false
	}

	visitor(func(node any) {
		switch n := node.(type) {
		case *ast.ReturnStatement:
			found = found || isContent(n.Argument)
		case *ast.ExpressionBody:
			found = found || isContent(n.Expression)
		}
	}).walkNode(definition)
	return name.String(), found
}

// isContent reports whether e may evaluate to a new Response that has a body and a 2xx status.
func isContent(e ast.Expression) bool {
	switch e := e.(type) {
	case *ast.ConditionalExpression:
		return isContent(e.Consequent) || isContent(e.Alternate)
	case *ast.NewExpression:
		return isIdentifierNamed(e.Callee, "Response") && describesContent(e.ArgumentList)
	case *ast.CallExpression:
		dot, ok := e.Callee.(*ast.DotExpression)
		return ok && isIdentifierNamed(dot.Left, "Response") && dot.Identifier.Name == "json" &&
			describesContent(e.ArgumentList)
	}
	return false
}

// describesContent reports whether the arguments of a Response certainly give it a body and a 2xx status.
func describesContent(args []ast.Expression) bool {
	if len(args) < 2 {
		return len(args) == 1 // a body, with the default status 200
	}

	_, hasNullBody := args[0].(*ast.NullLiteral) // as for a CORS preflight
	options, ok := args[1].(*ast.ObjectLiteral)
	if !ok || hasNullBody {
		return false
	}

	mayBeFailure := func(property ast.Property) bool {
		keyed, ok := property.(*ast.PropertyKeyed)
		if !ok {
			return true // a spread or shorthand property might set the status
		}
		status, ok := keyed.Value.(*ast.NumberLiteral)
		succeeds := ok && strings.HasPrefix(status.Literal, "2")
		return keyName(keyed.Key) == "status" && !succeeds
	}
	return !slices.ContainsFunc(options.Value, mayBeFailure)
}
