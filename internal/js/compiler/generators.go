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

	c := &helperCorrector{awaitHelpers: map[unistring.String]unistring.String{}}
	walk(program, c.visit)
	correctGeneratorBodies(program, c.awaitHelpers)
}

// helperCorrector is the state of the walk that corrects esbuild's helpers for async generators.
type helperCorrector struct {
	awaitHelpers map[unistring.String]unistring.String // the name of __await for each copy of __asyncGenerator

	helper          *ast.Binding     // the latest declaration of one of the helpers
	lastAwaitHelper unistring.String // __await in the latest "value instanceof __await"
	iteratorMethod  ast.Expression   // k in the latest "it[k] = …"
}

func (c *helperCorrector) visit(node any) {
	switch n := node.(type) {
	case *ast.Binding:
		if id, ok := n.Target.(*ast.Identifier); ok && n.Initializer != nil && isGeneratorHelper(id.Name.String()) {
			c.helper = n
			c.iteratorMethod = nil
		}
	case *ast.BinaryExpression:
		if id, ok := n.Right.(*ast.Identifier); ok && n.Operator == jstoken.INSTANCEOF {
			c.lastAwaitHelper = id.Name
		}
	case *ast.AssignExpression:
		if target, ok := n.Left.(*ast.BracketExpression); ok {
			c.iteratorMethod = target.Member
		}
	case *ast.NewExpression:
		c.correctAwaitFlag(n)
	case *ast.CallExpression:
		c.correctResume(n)
	}
}

// correctAwaitFlag replaces the 1 in a helper's new __await(promise, 1) with k === "return" ? 1 : 2.
func (c *helperCorrector) correctAwaitFlag(n *ast.NewExpression) {
	isFlagged := len(n.ArgumentList) == 2 && isNumber(n.ArgumentList[1])
	isInHelper := c.helper != nil && n.New < c.helper.Initializer.Idx1()
	if !isFlagged || !isInHelper || c.iteratorMethod == nil {
		return
	}

	n.ArgumentList[1] = &ast.ConditionalExpression{
		Test:       strictEqual(c.iteratorMethod, &ast.StringLiteral{Idx: n.New, Value: "return"}),
		Consequent: n.ArgumentList[1],
		Alternate:  &ast.NumberLiteral{Idx: n.New, Value: int64(2)},
	}
}

// correctResume makes a helper's resume(k === "return" ? k : "next", v[1] ? … : …, yes, no) also require v[1] === 1 for
// its first argument to be k. v[1] is the flag. It records which __await that helper uses.
func (c *helperCorrector) correctResume(n *ast.CallExpression) {
	isInHelper := c.helper != nil && n.LeftParenthesis < c.helper.Initializer.Idx1()
	if !isInHelper || len(n.ArgumentList) != 4 {
		return
	}
	method, _ := n.ArgumentList[0].(*ast.ConditionalExpression)
	value, _ := n.ArgumentList[1].(*ast.ConditionalExpression)
	if method == nil || value == nil {
		return
	}

	delegated := strictEqual(value.Test, &ast.NumberLiteral{Idx: n.LeftParenthesis, Value: int64(1)})
	method.Test = &ast.BinaryExpression{Operator: jstoken.LOGICAL_AND, Left: method.Test, Right: delegated}
	c.awaitHelpers[c.helper.Target.(*ast.Identifier).Name] = c.lastAwaitHelper
}

func strictEqual(a, b ast.Expression) ast.Expression {
	return &ast.BinaryExpression{Operator: jstoken.STRICT_EQUAL, Left: a, Right: b, Comparison: true}
}

// correctGeneratorBodies corrects the functions that esbuild passes to __asyncGenerator. A return statement must await
// its value before catch and finally blocks run, and the body of a method must be able to use super. awaitHelpers has
// the name of __await for each copy of __asyncGenerator.
func correctGeneratorBodies(program *ast.Program, awaitHelpers map[unistring.String]unistring.String) {
	c := &bodyCorrector{
		awaitHelpers:      awaitHelpers,
		isMethod:          map[ast.Node]bool{},
		awaitHelperByBody: map[ast.Node]unistring.String{},
	}
	walk(program, c.visit)
	for _, body := range c.bodiesWithSuper {
		*body = asMethod(*body)
	}
}

// bodyCorrector is the state of the walk of [correctGeneratorBodies].
type bodyCorrector struct {
	awaitHelpers      map[unistring.String]unistring.String
	isMethod          map[ast.Node]bool
	awaitHelperByBody map[ast.Node]unistring.String
	openFunctions     []ast.Node        // a stack, the innermost last
	bodiesWithSuper   []*ast.Expression // the generator bodies of methods that use super
}

func (c *bodyCorrector) visit(node any) {
	switch n := node.(type) {
	case *ast.MethodDefinition:
		c.isMethod[n.Body] = true
	case *ast.PropertyKeyed:
		if n.Kind == ast.PropertyKindMethod {
			c.isMethod[n.Value] = true
		}
	case *ast.FunctionLiteral:
		c.openFunctions = append(c.openFunctions, n)
	case *ast.ArrowFunctionLiteral:
		if block, ok := n.Body.(*ast.BlockStatement); ok {
			c.openFunctions = append(c.openFunctions, block)
		}
	case *ast.CallExpression:
		c.recordGeneratorBody(n)
	case *ast.ReturnStatement:
		c.awaitReturnedValue(n)
	}
}

// enclosing returns the innermost function around n, and forgets those that the walk has left.
func (c *bodyCorrector) enclosing(n ast.Node) ast.Node {
	last := len(c.openFunctions) - 1
	for last > 0 && !spanOf(c.openFunctions[last]).contains(n.Idx0()) {
		last--
	}
	c.openFunctions = c.openFunctions[:last+1]
	return c.openFunctions[last]
}

// recordGeneratorBody records the function in a call of the form __asyncGenerator(this, arguments, function* () {…}).
func (c *bodyCorrector) recordGeneratorBody(call *ast.CallExpression) {
	id, ok := call.Callee.(*ast.Identifier)
	if !ok || c.awaitHelpers[id.Name] == "" || len(call.ArgumentList) != 3 {
		return
	}
	body, ok := call.ArgumentList[2].(*ast.FunctionLiteral)
	if !ok || !body.Generator {
		return
	}

	c.awaitHelperByBody[body] = c.awaitHelpers[id.Name]
	if c.isMethod[c.enclosing(call)] && strings.Contains(body.Source, "super") {
		c.bodiesWithSuper = append(c.bodiesWithSuper, &call.ArgumentList[2])
	}
}

// awaitReturnedValue turns "return x" in a generator body into "return yield new __await(x)", which is how esbuild
// writes an await.
func (c *bodyCorrector) awaitReturnedValue(n *ast.ReturnStatement) {
	helper := c.awaitHelperByBody[c.enclosing(n)]
	if helper == "" || n.Argument == nil {
		return
	}

	await := &ast.NewExpression{
		New:          n.Return,
		Callee:       &ast.Identifier{Idx: n.Return, Name: helper},
		ArgumentList: []ast.Expression{n.Argument},
	}
	n.Argument = &ast.YieldExpression{Yield: n.Return, Argument: await}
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
