package compiler

import (
	"slices"

	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// A constant test refuses its module. This file recognizes those that do no harm, which code has when it is written for
// both the Fetch API and DGate's own objects.

// markRedundantTests marks the constant tests in a chain of && or || that has a working test of the same value, as in
// token === null || token === "", or name === "te" || name === "Te".
func (f constantTestFinder) markRedundantTests(chain *ast.BinaryExpression) {
	if chain.Operator != jstoken.LOGICAL_AND && chain.Operator != jstoken.LOGICAL_OR {
		return
	}

	var constant, working []ast.Expression
	for _, operand := range operandsOf(chain, chain.Operator) {
		if f.isConstantTest(operand) {
			constant = append(constant, operand)
		} else {
			working = append(working, operand)
		}
	}

	for _, test := range constant {
		tested := f.valuesIn(test)
		isTested := func(v testedValue) bool { return slices.Contains(tested, v) }
		for _, other := range working {
			f.redundant[test] = f.redundant[test] || slices.ContainsFunc(f.valuesIn(other), isTested)
		}
	}
}

// operandsOf returns a, b and c for an expression such as a || b || c.
func operandsOf(e ast.Expression, operator jstoken.Token) []ast.Expression {
	if binary, ok := e.(*ast.BinaryExpression); ok && binary.Operator == operator {
		return append(operandsOf(binary.Left, operator), operandsOf(binary.Right, operator)...)
	}
	return []ast.Expression{e}
}

// isConstantTest reports whether e itself is a constant test.
func (f constantTestFinder) isConstantTest(e ast.Expression) (isConstant bool) {
	f.report = func(lint.Rule, ast.Node, string) { isConstant = true } // f is a copy
	switch e := e.(type) {
	case *ast.CallExpression:
		f.visitCall(e)
	case *ast.BinaryExpression:
		if e.Comparison {
			f.visit(e)
		}
	}
	return isConstant
}

// testedValue identifies a value by the name of its variable, or by the argument of a call such as get("a").
type testedValue struct {
	kind valueKind
	name string
}

// valuesIn returns the results of get and getCookie, and the header names, that an expression reads.
func (f constantTestFinder) valuesIn(e ast.Expression) (values []testedValue) {
	visitor(func(node any) {
		part, isExpression := node.(*ast.Expression)
		if !isExpression {
			return
		}

		var v testedValue
		switch n := (*part).(type) {
		case *ast.Identifier:
			v = testedValue{f.kindOf(n), n.Name.String()}
		case *ast.CallExpression:
			if len(n.ArgumentList) > 0 {
				v = testedValue{f.kindOf(n), keyName(n.ArgumentList[0]).String()}
			}
		}
		if v.kind == kindGetResult || v.kind == kindCookie || v.kind == kindHeaderName {
			values = append(values, v)
		}
	}).walkExpr(&e)
	return values
}

// isLikeEmptyString reports whether the fallback of ?? can stand for "": it is that, or undefined, or a zero, which is
// what Number makes of "".
func isLikeEmptyString(e ast.Expression) bool {
	switch e := e.(type) {
	case *ast.StringLiteral:
		return e.Value == "" || e.Value == "0"
	case *ast.NumberLiteral:
		return e.Literal == "0"
	case *ast.UnaryExpression:
		return e.Operator == jstoken.VOID // esbuild writes undefined as void 0
	}
	return false
}
