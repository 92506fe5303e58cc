package compiler

import (
	"strings"

	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/parser"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"
)

// correctAsyncGenerators works around a bug in the helpers with which esbuild implements async generators. After a call
// of return(), they resume every await with another return(), which skips the rest of a finally block. That is right
// only if a yield* is awaiting the return() of its own iterator. code is the text of the program.
//
// The helper __yieldStar flags each of its awaits with 1, as in new __await(promise, 1). The fix keeps that flag only
// for an await of return(), and makes __asyncGenerator resume with return() only if the flag is 1.
func correctAsyncGenerators(program *ast.Program, code string) {
	if !strings.Contains(code, "__asyncGenerator") {
		return
	}

	equal := func(a, b ast.Expression) ast.Expression {
		return &ast.BinaryExpression{Operator: jstoken.STRICT_EQUAL, Left: a, Right: b, Comparison: true}
	}

	awaitHelpers := map[unistring.String]unistring.String{} // the name of __await for each copy of __asyncGenerator
	var lastAwaitHelper unistring.String
	var helper *ast.Binding           // the latest declaration of one of the helpers
	var iteratorMethod ast.Expression // k in the latest "it[k] = …"

	walk(program, func(node any) {
		switch n := node.(type) {
		case *ast.Binding:
			if id, ok := n.Target.(*ast.Identifier); ok && n.Initializer != nil && isGeneratorHelper(id.Name.String()) {
				helper = n
				iteratorMethod = nil
			}
		case *ast.BinaryExpression:
			// In "value instanceof __await", the right side names the helper.
			if id, ok := n.Right.(*ast.Identifier); ok && n.Operator == jstoken.INSTANCEOF {
				lastAwaitHelper = id.Name
			}
		case *ast.AssignExpression:
			if target, ok := n.Left.(*ast.BracketExpression); ok {
				iteratorMethod = target.Member
			}
		case *ast.NewExpression: // In new __await(promise, 1), replace 1 with k === "return" ? 1 : 2.
			isFlagged := len(n.ArgumentList) == 2 && isNumber(n.ArgumentList[1])
			isInHelper := helper != nil && n.New < helper.Initializer.Idx1()
			if isFlagged && isInHelper && iteratorMethod != nil {
				n.ArgumentList[1] = &ast.ConditionalExpression{
					Test:       equal(iteratorMethod, &ast.StringLiteral{Idx: n.New, Value: "return"}),
					Consequent: n.ArgumentList[1], Alternate: &ast.NumberLiteral{Idx: n.New, Value: int64(2)},
				}
			}
		case *ast.CallExpression:
			// In resume(k === "return" ? k : "next", v[1] ? … : …, yes, no), also require v[1] === 1. v[1] is the flag.
			isInHelper := helper != nil && n.LeftParenthesis < helper.Initializer.Idx1()
			if !isInHelper || len(n.ArgumentList) != 4 {
				return
			}
			resumeMethod, _ := n.ArgumentList[0].(*ast.ConditionalExpression)
			if value, ok := n.ArgumentList[1].(*ast.ConditionalExpression); ok && resumeMethod != nil {
				delegated := equal(value.Test, &ast.NumberLiteral{Idx: n.LeftParenthesis, Value: int64(1)})
				resumeMethod.Test = &ast.BinaryExpression{
					Operator: jstoken.LOGICAL_AND, Left: resumeMethod.Test, Right: delegated,
				}
				awaitHelpers[helper.Target.(*ast.Identifier).Name] = lastAwaitHelper
			}
		}
	})

	correctGeneratorBodies(program, awaitHelpers)
}

// correctGeneratorBodies corrects the functions that esbuild passes to __asyncGenerator. A return statement must await
// its value before catch and finally blocks run, and the body of a method must be able to use super. awaitHelpers has
// the name of __await for each copy of __asyncGenerator.
func correctGeneratorBodies(program *ast.Program, awaitHelpers map[unistring.String]unistring.String) {
	isMethod := map[ast.Node]bool{}
	awaitHelperByBody := map[ast.Node]unistring.String{}
	var openFunctions []ast.Node // a stack, the innermost last

	// enclosing returns the innermost function around n, and forgets those that the walk has left.
	enclosing := func(n ast.Node) ast.Node {
		for len(openFunctions) > 1 && !spanOf(openFunctions[len(openFunctions)-1]).contains(n.Idx0()) {
			openFunctions = openFunctions[:len(openFunctions)-1]
		}
		return openFunctions[len(openFunctions)-1]
	}

	var bodiesWithSuper []*ast.Expression // the generator bodies of methods that use super
	walk(program, func(node any) {
		switch n := node.(type) {
		case *ast.MethodDefinition:
			isMethod[n.Body] = true
		case *ast.PropertyKeyed:
			if n.Kind == ast.PropertyKindMethod {
				isMethod[n.Value] = true
			}
		case *ast.FunctionLiteral:
			openFunctions = append(openFunctions, n)
		case *ast.ArrowFunctionLiteral:
			if block, ok := n.Body.(*ast.BlockStatement); ok {
				openFunctions = append(openFunctions, block)
			}
		case *ast.CallExpression:
			// Match __asyncGenerator(this, arguments, function* () {…}).
			id, ok := n.Callee.(*ast.Identifier)
			if !ok || awaitHelpers[id.Name] == "" || len(n.ArgumentList) != 3 {
				return
			}
			body, ok := n.ArgumentList[2].(*ast.FunctionLiteral)
			if !ok || !body.Generator {
				return
			}

			awaitHelperByBody[body] = awaitHelpers[id.Name]
			if isMethod[enclosing(n)] && strings.Contains(body.Source, "super") {
				bodiesWithSuper = append(bodiesWithSuper, &n.ArgumentList[2])
			}
		case *ast.ReturnStatement:
			// Turn "return x" into "return yield new __await(x)", which is how esbuild writes an await.
			if await := awaitHelperByBody[enclosing(n)]; await != "" && n.Argument != nil {
				n.Argument = &ast.YieldExpression{Yield: n.Return, Argument: &ast.NewExpression{
					New: n.Return, Callee: &ast.Identifier{Idx: n.Return, Name: await},
					ArgumentList: []ast.Expression{n.Argument},
				}}
			}
		}
	})

	for _, body := range bodiesWithSuper {
		*body = asMethod(*body)
	}
}

// asMethod turns a function into a method whose super forwards to that of the surrounding code.
func asMethod(function ast.Expression) ast.Expression {
	const code = `({ body() {}, __proto__: new globalThis.Proxy({}, { get: (_, k) => super[k], set: (_, k, v) => (super[k] = v, true) }) }).body`
	program, _ := parser.ParseFile(nil, "", code, 0) // the code is valid
	method := program.Body[0].(*ast.ExpressionStatement).Expression.(*ast.DotExpression)
	method.Left.(*ast.ObjectLiteral).Value[0].(*ast.PropertyKeyed).Value = function
	return method
}

// isGeneratorHelper reports whether name is one of esbuild's helpers for async generators, or a numbered copy of one.
func isGeneratorHelper(name string) bool {
	return strings.HasPrefix(name, "__asyncGenerator") || strings.HasPrefix(name, "__yieldStar")
}
