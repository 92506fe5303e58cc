package compiler

import (
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"

	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
)

// maxReader is the size in bytes of the largest function that findReaders examines.
const maxReader = 4 << 10

// findReaders finds the functions that use their first or second parameter only to reach its properties. Such a
// function cannot tell an item of parsed JSON from a cursor that points to it, so array methods need not create an
// object for each item; see package jsjson. It also lets these functions return rows; see [rowBuilder].
//
// It must run before lowerObjects, which hides spread and rest in calls. outer is the bundle's outermost function.
func (s *Script) findReaders(program *ast.Program, outer *ast.FunctionLiteral) {
	s.Readers = map[string]jsjson.Reader{}
	var rows rowBuilder

	// examine records a function, and returns its body, which may be a new one.
	examine := func(source string, params *ast.ParameterList, body ast.ConciseBody) ast.ConciseBody {
		reader := readerOf(source, params, body)
		if reader[0] || reader[1] {
			s.Readers[source] = reader
		}
		if !reader[0] {
			return body
		}
		return rows.rewrite(params, body)
	}

	// An async function or a generator may still run when the cursor has moved on.
	walk(program, func(node any) {
		switch fn := node.(type) {
		case *ast.ArrowFunctionLiteral:
			if !fn.Async {
				fn.Body = examine(fn.Source, fn.ParameterList, fn.Body)
			}
		case *ast.FunctionLiteral:
			if !fn.Async && !fn.Generator {
				fn.Body = examine(fn.Source, fn.ParameterList, fn.Body).(*ast.BlockStatement)
			}
		}
	})

	s.RowSteps = rows.steps
	if len(rows.steps) > 0 {
		declareRowVariables(outer)
	}
}

// readerOf reports which parameters of a function may be cursors.
func readerOf(source string, params *ast.ParameterList, body ast.ConciseBody) (reader jsjson.Reader) {
	if len(source) > maxReader || strings.Contains(source, "arguments") {
		return reader
	}

	for i, param := range params.List[:min(len(reader), len(params.List))] {
		name, isName := param.Target.(*ast.Identifier)
		if !isName {
			reader[i] = isConstantPattern(param.Target)
			continue
		}

		uses := usesOf(name.Name, params, body)
		for _, result := range resultsOf(body) {
			if i == 0 && isIdentifierNamed(*result, name.Name) { // the caller replaces the cursor with its item
				uses.reads++
			}
		}
		reader[i] = uses.areOnlyReads()
	}
	return reader
}

// variableUses counts how code uses the variables of one name. A variable that shadows another counts too, which can
// only cost an optimization.
type variableUses struct {
	name    unistring.String
	all     int
	reads   int  // uses that test for null, spread, or read, assign or delete a property with a constant key
	escapes bool // whether the value is the this of a call, or is used in a closure, which may run later
}

func usesOf(name unistring.String, nodes ...ast.Node) variableUses {
	uses := variableUses{name: name}
	walkAll(uses.visit, nodes)
	return uses
}

func (u *variableUses) areOnlyReads() bool { return u.all == u.reads && !u.escapes }

func (u *variableUses) visit(node any) {
	switch n := node.(type) {
	case *ast.Expression:
		if isIdentifierNamed(*n, u.name) {
			u.all++
		}
	case *ast.PropertyShort:
		if n.Name.Name == u.name {
			u.all++
		}
	case *ast.DotExpression, *ast.BracketExpression:
		u.countRead(u.isMember(n.(ast.Expression)))
	case *ast.BinaryExpression: // esbuild writes v?.k as v == null ? void 0 : v.k
		_, withNull := n.Right.(*ast.NullLiteral)
		isTest := (n.Operator == jstoken.EQUAL && withNull) || n.Operator == jstoken.LOGICAL_AND
		u.countRead(isTest && isIdentifierNamed(n.Left, u.name))
	case *ast.Binding:
		u.countRead(isConstantPattern(n.Target) && isIdentifierNamed(n.Initializer, u.name))
	case *ast.ObjectLiteral:
		for _, property := range n.Value {
			spread, ok := property.(*ast.SpreadElement)
			u.countRead(ok && isIdentifierNamed(spread.Expression, u.name))
		}
	case *ast.CallExpression:
		u.escapes = u.escapes || u.isMember(n.Callee)
	case *ast.TemplateLiteral:
		u.escapes = u.escapes || u.isMember(n.Tag)
	case *ast.ArrowFunctionLiteral, *ast.FunctionLiteral, *ast.ClassLiteral:
		u.escapes = u.escapes || mentions(u.name, n.(ast.Node))
	}
}

func (u *variableUses) countRead(isRead bool) {
	if isRead {
		u.reads++
	}
}

// isMember reports whether e is a property of the variable.
func (u *variableUses) isMember(e ast.Expression) bool {
	object, _ := constantMember(e)
	return isIdentifierNamed(object, u.name)
}

// mentions reports whether a node uses a variable of that name.
func mentions(name unistring.String, node ast.Node) (found bool) {
	visitor(func(node any) {
		switch n := node.(type) {
		case *ast.Expression:
			found = found || isIdentifierNamed(*n, name)
		case *ast.PropertyShort:
			found = found || n.Name.Name == name
		}
	}).walkNode(node)
	return found
}

// constantMember splits object.key or object["key"]. For any other expression, object is nil.
func constantMember(e ast.Expression) (object ast.Expression, key unistring.String) {
	switch e := e.(type) {
	case *ast.DotExpression:
		return e.Left, e.Identifier.Name
	case *ast.BracketExpression:
		if key, ok := e.Member.(*ast.StringLiteral); ok && jsjson.IsRecordKey(key.Value.String()) {
			return e.Left, key.Value
		}
	}
	return nil, ""
}

// isConstantPattern reports whether target is an object pattern without computed keys, which could be symbols.
func isConstantPattern(target ast.BindingTarget) bool {
	pattern, ok := target.(*ast.ObjectPattern)
	return ok && !slices.ContainsFunc(pattern.Properties, func(property ast.Property) bool {
		key, _ := constantProperty(property)
		return key == nil
	})
}

// resultsOf returns the places of the expressions that a function returns at its end.
func resultsOf(body ast.ConciseBody) []*ast.Expression {
	switch body := body.(type) {
	case *ast.ExpressionBody:
		return branchesOf(&body.Expression)
	case *ast.BlockStatement:
		if len(body.List) == 0 {
			return nil
		}
		if last, ok := body.List[len(body.List)-1].(*ast.ReturnStatement); ok {
			return branchesOf(&last.Argument)
		}
	}
	return nil
}

// branchesOf returns the places of the values that a conditional expression chooses from, or else e itself.
func branchesOf(e *ast.Expression) []*ast.Expression {
	if conditional, ok := (*e).(*ast.ConditionalExpression); ok {
		return append(branchesOf(&conditional.Consequent), branchesOf(&conditional.Alternate)...)
	}
	return []*ast.Expression{e}
}
