package compiler

import (
	"slices"
	"strings"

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
	`test !value, or also has(name) if the value is optional, or set edition 2026 for the original DGate's API`

// emptyTestFinder searches one hook. A value is identified by its name; see [nameOfValue].
type emptyTestFinder struct {
	kinds constantTestFinder // only for its kindOf
	hook  unistring.String

	valueOfVariable map[unistring.String]string
	otherUses       map[string]int // how often each value is used in a way that may notice null
	sharesRequest   bool           // another function gets the request, and may check any value
	refusals        []emptyRefusal
}

// emptyRefusal is a comparison with "" that decides whether a request is refused.
type emptyRefusal struct {
	comparison ast.Node
	value      string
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
		valueOfVariable: map[unistring.String]string{},
		otherUses:       map[string]int{},
	}
	f.kinds.bindParameters(definition, kindCtx)
	visitor(f.countUses).walkNode(definition)
	visitor(f.findRefusals).walkNode(definition)

	for _, refusal := range f.refusals {
		if f.otherUses[refusal.value] == 0 && !f.sharesRequest {
			report(lint.OpenGuard, refusal.comparison, openGuardProblem)
		}
	}
}

// valueOf returns the value that e evaluates to, if that is a result of get.
func (f *emptyTestFinder) valueOf(e ast.Expression) (value string, found bool) {
	if f.kinds.kindOf(e) != kindGetResult {
		return "", false
	}

	switch e := e.(type) {
	case *ast.Identifier:
		return f.valueOfVariable[e.Name], true
	case *ast.CallExpression:
		if len(e.ArgumentList) > 0 {
			return nameOfValue(e.ArgumentList[0]), true
		}
	}
	return "", false
}

// nameOfValue returns the name that an argument of get or has stands for. Letter case does not matter in a header's.
func nameOfValue(argument ast.Expression) string { return strings.ToLower(keyName(argument).String()) }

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

	case *ast.PropertyShort:
		f.countUse(&n.Name, 1)

	case *ast.LexicalDeclaration:
		f.declare(n.List)
	case *ast.VariableStatement:
		f.declare(n.List)

	case *ast.BinaryExpression:
		if compared, _ := comparedWithEmpty(n); compared != nil {
			f.countUse(compared, -1)
		}

	case *ast.CallExpression:
		f.visitCall(n)
	}
}

// declare tracks the variables of a declaration.
func (f *emptyTestFinder) declare(bindings []*ast.Binding) {
	for _, binding := range bindings {
		f.kinds.bind(binding.Target, f.kinds.kindOf(binding.Initializer))

		variable, isPlain := binding.Target.(*ast.Identifier)
		if value, found := f.valueOf(binding.Initializer); found && isPlain {
			f.valueOfVariable[variable.Name] = value
			f.otherUses[value]--
		}
	}
}

// visitCall counts the uses by a call. The method has notices a missing value. Logging a value, or adding it to the
// request, does not.
func (f *emptyTestFinder) visitCall(call *ast.CallExpression) {
	if method, ok := call.Callee.(*ast.DotExpression); ok {
		name := method.Identifier.Name
		changesRequest := (name == "set" || name == "append") && f.isPartOfRequest(method.Left)

		switch {
		case name == "has" && len(call.ArgumentList) == 1:
			f.otherUses[nameOfValue(call.ArgumentList[0])]++
		case changesRequest, isIdentifierNamed(method.Left, "console"):
			for _, argument := range call.ArgumentList {
				f.discountText(argument)
			}
			return
		}
	}

	f.sharesRequest = f.sharesRequest || slices.ContainsFunc(call.ArgumentList, f.isPartOfRequest)
}

// isPartOfRequest reports whether e is an object from which a function can get the values.
func (f *emptyTestFinder) isPartOfRequest(e ast.Expression) bool {
	kind := f.kinds.kindOf(e)
	return kind == kindCtx || kind == kindRequest || kind == kindHeaders || kind == kindQuery
}

// discountText takes back the uses of the values that e is, or is concatenated from.
func (f *emptyTestFinder) discountText(e ast.Expression) {
	f.countUse(e, -1)

	switch e := e.(type) {
	case *ast.BinaryExpression:
		if e.Operator == jstoken.PLUS {
			f.discountText(e.Left)
			f.discountText(e.Right)
		}
	case *ast.TemplateLiteral:
		for _, part := range e.Expressions {
			f.discountText(part)
		}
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
	case *ast.CallExpression: // a redirect, as to a login
		method, ok := e.Callee.(*ast.DotExpression)
		return ok && method.Identifier.Name == "redirect" && f.hook != "requestHandler"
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
