package compiler

import (
	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// In the original DGate's API, get returns "" for a missing header or query parameter, so a guard may refuse only that.
// With standard objects the value is null, and such a guard admits everyone.
//
// A test for "" is not wrong by itself, as for ?pretty. It is reported only if it decides a refusal, and the hook does
// nothing else with the value that could notice null.

const openGuardProblem = `get returns null for a missing value, which passes this test for ""; ` +
	`test !value, or set edition 2026 for the original DGate's API`

// emptyTestFinder searches one hook. A value is identified by the argument of the call of get that returns it.
type emptyTestFinder struct {
	kinds constantTestFinder // only for its kindOf
	hook  unistring.String

	valueOfVariable map[unistring.String]unistring.String
	otherUses       map[unistring.String]int // how often each value is used in a way that may notice null
	refusals        []emptyRefusal
}

// emptyRefusal is a comparison with "" that decides whether a request is refused.
type emptyRefusal struct {
	comparison ast.Node
	value      unistring.String
}

// findOpenGuards reports the refusals that a missing value passes, if node defines a hook with standard objects.
func findOpenGuards(node any, report func(lint.Rule, ast.Node, string)) {
	name, definition := definitionOf(node)
	if name != "requestModifier" && name != "authenticate" && name != "requestHandler" {
		return
	}

	f := &emptyTestFinder{
		kinds:           constantTestFinder{members: memberKinds, variables: map[unistring.String]valueKind{}},
		hook:            name,
		valueOfVariable: map[unistring.String]unistring.String{},
		otherUses:       map[unistring.String]int{},
	}
	f.kinds.bindParameters(definition, kindCtx)
	visitor(f.countUses).walkNode(definition)
	visitor(f.findRefusals).walkNode(definition)

	for _, refusal := range f.refusals {
		if f.otherUses[refusal.value] == 0 {
			report(lint.OpenGuard, refusal.comparison, openGuardProblem)
		}
	}
}

// valueOf returns the value that e evaluates to, if that is a result of get.
func (f *emptyTestFinder) valueOf(e ast.Expression) (value unistring.String, found bool) {
	if f.kinds.kindOf(e) != kindGetResult {
		return "", false
	}

	switch e := e.(type) {
	case *ast.Identifier:
		return f.valueOfVariable[e.Name], true
	case *ast.CallExpression:
		if len(e.ArgumentList) > 0 {
			return keyName(e.ArgumentList[0]), true
		}
	}
	return "", false
}

// countUse adds n to the uses of the value of e, if it has one.
func (f *emptyTestFinder) countUse(e ast.Expression, n int) {
	if value, found := f.valueOf(e); found {
		f.otherUses[value] += n
	}
}

// countUses counts every use of a value, and takes back those that cannot notice null.
func (f *emptyTestFinder) countUses(node any) {
	switch n := node.(type) {
	case *ast.Expression:
		f.countUse(*n, 1)

	case *ast.LexicalDeclaration:
		for _, binding := range n.List {
			f.declare(binding)
		}

	case *ast.BinaryExpression:
		if compared, _ := comparedWithEmpty(n); compared != nil {
			f.countUse(compared, -1)
		}

	case *ast.CallExpression:
		f.visitCall(n)
	}
}

// declare tracks the variables of a declaration.
func (f *emptyTestFinder) declare(binding *ast.Binding) {
	f.kinds.bind(binding.Target, f.kinds.kindOf(binding.Initializer))

	variable, isPlain := binding.Target.(*ast.Identifier)
	if value, found := f.valueOf(binding.Initializer); found && isPlain {
		f.valueOfVariable[variable.Name] = value
		f.otherUses[value]--
	}
}

// visitCall handles the methods of headers and queries: has notices a missing value, and set only passes it on.
func (f *emptyTestFinder) visitCall(call *ast.CallExpression) {
	method, ok := call.Callee.(*ast.DotExpression)
	if !ok {
		return
	}

	switch name, args := method.Identifier.Name, call.ArgumentList; {
	case name == "has" && len(args) == 1:
		f.otherUses[keyName(args[0])]++
	case (name == "set" || name == "append") && len(args) == 2:
		f.countUse(args[1], -1)
	}
}

// findRefusals adds the tests of node to f.refusals.
func (f *emptyTestFinder) findRefusals(node any) {
	switch n := node.(type) {
	case *ast.IfStatement:
		f.checkTest(n.Test, f.refuses(n.Consequent), n.Alternate != nil && f.refuses(n.Alternate))

	case *ast.ConditionalExpression:
		f.checkTest(n.Test, f.refuses(n.Consequent), f.refuses(n.Alternate))

	case *ast.BlockStatement: // as in: if (token !== "") return; throw …
		for i := 1; i < len(n.List); i++ {
			previous, isIf := n.List[i-1].(*ast.IfStatement)
			_, isNextIf := n.List[i].(*ast.IfStatement)
			if isIf && !isNextIf && previous.Alternate == nil && returns(previous.Consequent) {
				f.checkTest(previous.Test, false, f.refuses(n.List[i]))
			}
		}
	}
}

// checkTest adds the comparisons in test by which an empty value leads to a branch that refuses.
func (f *emptyTestFinder) checkTest(test ast.Expression, refusesIfTrue, refusesIfFalse bool) {
	binary, ok := test.(*ast.BinaryExpression)
	if !ok {
		return
	}
	if binary.Operator == jstoken.LOGICAL_AND || binary.Operator == jstoken.LOGICAL_OR {
		f.checkTest(binary.Left, refusesIfTrue, refusesIfFalse)
		f.checkTest(binary.Right, refusesIfTrue, refusesIfFalse)
		return
	}

	compared, isTrueIfEmpty := comparedWithEmpty(binary)
	refusesIfEmpty := (isTrueIfEmpty && refusesIfTrue) || (!isTrueIfEmpty && refusesIfFalse)
	if value, found := f.valueOf(compared); found && refusesIfEmpty {
		f.refusals = append(f.refusals, emptyRefusal{comparison: binary, value: value})
	}
}

// comparedWithEmpty returns what e compares with "", or nil.
func comparedWithEmpty(e *ast.BinaryExpression) (compared ast.Expression, isTrueIfEmpty bool) {
	isTrueIfEmpty = e.Operator == jstoken.STRICT_EQUAL || e.Operator == jstoken.EQUAL
	isInequality := e.Operator == jstoken.STRICT_NOT_EQUAL || e.Operator == jstoken.NOT_EQUAL
	isEmpty := func(e ast.Expression) bool {
		literal, ok := e.(*ast.StringLiteral)
		return ok && literal.Value == ""
	}

	switch {
	case !isTrueIfEmpty && !isInequality:
	case isEmpty(e.Right):
		return e.Left, isTrueIfEmpty
	case isEmpty(e.Left):
		return e.Right, isTrueIfEmpty
	}
	return nil, false
}

// refuses reports whether a branch throws, fails, names the status 401 or 403, or returns what ends the request in this
// hook.
func (f *emptyTestFinder) refuses(branch ast.Node) (found bool) {
	visitor(func(node any) {
		switch n := node.(type) {
		case *ast.ThrowStatement:
			found = true
		case *ast.NumberLiteral:
			found = found || n.Literal == "401" || n.Literal == "403"
		case *ast.CallExpression:
			found = found || isIdentifierNamed(n.Callee, "fail")
		case *ast.ReturnStatement:
			found = found || f.isRefusingResult(n.Argument)
		}
	}).walkNode(branch)
	return found
}

// isRefusingResult reports whether the hook refuses a request by returning e, which may be nil.
func (f *emptyTestFinder) isRefusingResult(e ast.Expression) bool {
	switch e := e.(type) {
	case nil, *ast.NullLiteral:
		return f.hook == "authenticate"
	case *ast.BooleanLiteral:
		return !e.Value
	case *ast.CallExpression, *ast.NewExpression: // such as a redirect to a login
		return f.hook != "requestHandler" && !isContent(e)
	}
	return false
}

// returns reports whether a branch ends with a return statement.
func returns(branch ast.Statement) bool {
	if block, ok := branch.(*ast.BlockStatement); ok && len(block.List) > 0 {
		branch = block.List[len(block.List)-1]
	}
	_, isReturn := branch.(*ast.ReturnStatement)
	return isReturn
}
