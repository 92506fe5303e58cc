package compiler

import (
	"net/textproto"
	"strings"

	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// The objects that hooks receive resemble those of the Fetch API, but differ in ways that cannot change any more, and
// that make some common tests always true or always false. Nothing reveals that at run time, so the code of each hook
// is searched for such tests. Only values that come from the hook's parameters through variables count, so a real
// Response or Headers is never reported.

// valueKind is what an expression in a hook is known to evaluate to.
type valueKind uint8

const (
	kindUnknown valueKind = iota
	kindCtx
	kindRequest
	kindUpstream
	kindHeaders // headers, or their entries
	kindQuery
	kindGet         // the method get of headers or a query
	kindGetResult   // the result of get
	kindHeaderNames // a list of header names
	kindHeaderName  // one header name
	kindResponse
	kindGetCookie // the method getCookie of a response
	kindCookie    // the result of getCookie
	kindForEach   // the method forEach of headers
)

// memberKinds gives the kind of each known member, by the kind of its object and its name.
var memberKinds = map[valueKind]map[unistring.String]valueKind{
	kindCtx:      {"request": kindRequest, "upstream": kindUpstream, "query": kindQuery, "response": kindResponse},
	kindResponse: {"getCookie": kindGetCookie},
	kindRequest:  {"headers": kindHeaders, "query": kindQuery},
	kindUpstream: {"headers": kindHeaders},
	kindHeaders:  {"get": kindGet, "keys": kindHeaderNames, "entries": kindHeaders, "forEach": kindForEach},
	kindQuery:    {"get": kindGet},
}

// standardMembers replaces memberKinds for a module with standard objects, whose hooks receive objects that follow the
// Fetch API. There, only getCookie behaves unexpectedly.
var standardMembers = map[valueKind]map[unistring.String]valueKind{
	kindCtx:      {"response": kindResponse},
	kindResponse: memberKinds[kindResponse],
}

// constantTestFinder searches one hook for tests whose result is constant. It needs no scopes, because esbuild renames
// a variable that shadows another. A variable with the same name as one in an earlier block replaces it.
type constantTestFinder struct {
	members   map[valueKind]map[unistring.String]valueKind
	variables map[unistring.String]valueKind
	redundant map[ast.Node]bool // see [constantTestFinder.markRedundantTests]
	report    func(rule lint.Rule, at ast.Node, warning string)
}

// definitionOf returns the function or variable that node declares, if any.
func definitionOf(node any) (name unistring.String, definition ast.Node) {
	switch n := node.(type) {
	case *ast.FunctionDeclaration:
		if n.Function.Name != nil {
			name = n.Function.Name.Name
			definition = n.Function
		}
	case *ast.Binding:
		if id, ok := n.Target.(*ast.Identifier); ok {
			name = id.Name
			definition = n.Initializer
		}
	}
	return name, definition
}

// findConstantTests reports the tests whose result is constant, if node defines a hook. hasStandardObjects is true for
// a module whose hooks receive objects that follow the Fetch API.
func findConstantTests(node any, hasStandardObjects bool, report func(lint.Rule, ast.Node, string)) {
	name, definition := definitionOf(node)
	paramKinds := []valueKind{kindCtx}
	switch name {
	case "responseModifier":
		paramKinds = append(paramKinds, kindUpstream)
	case "fetchUpstream", "requestModifier", "requestHandler", "errorHandler", "authenticate": // these get only ctx
	default:
		return
	}

	finder := constantTestFinder{
		members:   memberKinds,
		variables: map[unistring.String]valueKind{},
		redundant: map[ast.Node]bool{},
	}
	finder.report = func(rule lint.Rule, at ast.Node, problem string) {
		if !finder.redundant[at] {
			report(rule, at, problem)
		}
	}
	if hasStandardObjects {
		finder.members = standardMembers
	}
	finder.bindParameters(definition, paramKinds...)
	visitor(finder.visit).walkNode(definition)
}

// bindParameters records that the parameters of the function fn have the given kinds, in order.
func (f constantTestFinder) bindParameters(fn ast.Node, kinds ...valueKind) {
	if call, ok := fn.(*ast.CallExpression); ok && hasNamePrefix(call.Callee, "__name") && len(call.ArgumentList) > 0 {
		fn = call.ArgumentList[0] // unwrap esbuild's __name(fn, "name")
	}

	var params []*ast.Binding
	switch fn := fn.(type) {
	case *ast.FunctionLiteral:
		params = fn.ParameterList.List
	case *ast.ArrowFunctionLiteral:
		params = fn.ParameterList.List
	}

	for i, param := range params[:min(len(params), len(kinds))] {
		f.bind(param.Target, kinds[i])
	}
}

// bind records the variables of a declaration, which may destructure an object.
func (f constantTestFinder) bind(target ast.Node, kind valueKind) {
	switch t := target.(type) {
	case *ast.Identifier:
		f.variables[t.Name] = kind
	case *ast.ObjectPattern:
		for _, property := range t.Properties {
			if short, ok := property.(*ast.PropertyShort); ok {
				f.variables[short.Name.Name] = f.members[kind][short.Name.Name]
			}
		}
	}
}

// kindOf infers the kind of an expression. A call without arguments has the kind of its callee, so that ctx.request()
// is like ctx.request.
func (f constantTestFinder) kindOf(e ast.Expression) valueKind {
	switch e := e.(type) {
	case *ast.Identifier:
		return f.variables[e.Name]
	case *ast.DotExpression:
		return f.members[f.kindOf(e.Left)][e.Identifier.Name]
	// A loop that deletes from a list runs over a copy, [...list], which has the kind of the list.
	case *ast.ArrayLiteral:
		if len(e.Value) == 1 {
			if spread, ok := e.Value[0].(*ast.SpreadElement); ok {
				return f.kindOf(spread.Expression)
			}
		}
	case *ast.CallExpression:
		return f.kindOfCall(e)
	}
	return kindUnknown
}

func (f constantTestFinder) kindOfCall(call *ast.CallExpression) valueKind {
	callee := f.kindOf(call.Callee)
	switch {
	case callee == kindGet:
		return kindGetResult
	case callee == kindGetCookie:
		return kindCookie
	case len(call.ArgumentList) == 0:
		return callee
	}
	return kindUnknown
}

// visit tracks the variables that node binds, and reports node if it is a constant test.
func (f constantTestFinder) visit(node any) {
	switch n := node.(type) {
	case *ast.LexicalDeclaration:
		for _, b := range n.List {
			f.bind(b.Target, f.kindOf(b.Initializer))
		}
	case *ast.AssignExpression:
		f.bind(n.Left, kindUnknown) // a reassigned variable is no longer known
	case *ast.ForOfStatement:
		if declaration, ok := n.Into.(*ast.ForDeclaration); ok {
			f.bindItem(declaration.Target, f.kindOf(n.Source))
		}
	case *ast.CallExpression:
		f.visitCall(n)
	case *ast.BinaryExpression:
		f.markRedundantTests(n)
		if n.Comparison {
			f.checkComparison(n, n.Left, n.Right)
			f.checkComparison(n, n.Right, n.Left)
		} else if n.Operator == jstoken.COALESCE && f.kindOf(n.Left) == kindGetResult && !isLikeEmptyString(n.Right) {
			f.report(lint.Defect, n, `get returns "" for a missing value, so ?? has no effect; use ||`)
		}
	}
}

// visitCall tracks the parameters of a callback of headers.forEach, and checks a call of startsWith on a header name.
func (f constantTestFinder) visitCall(call *ast.CallExpression) {
	dot, ok := call.Callee.(*ast.DotExpression)
	if !ok || len(call.ArgumentList) == 0 {
		return
	}

	if f.kindOf(dot) == kindForEach {
		f.bindParameters(call.ArgumentList[0], kindUnknown, kindHeaderName) // the callback gets (value, name)
	} else if dot.Identifier.Name == "startsWith" {
		f.checkHeaderName(call, dot.Left, call.ArgumentList[0])
	}
}

// bindItem records the variable of a loop over a list.
func (f constantTestFinder) bindItem(target ast.Node, list valueKind) {
	item := kindUnknown
	// As in for (const [name, value] of headers).
	if entry, ok := target.(*ast.ArrayPattern); ok && len(entry.Elements) > 0 {
		target = entry.Elements[0]
		if list == kindHeaders {
			item = kindHeaderName
		}
	} else if list == kindHeaderNames {
		item = kindHeaderName
	}
	f.bind(target, item)
}

// checkComparison reports the comparison at if e can never equal other.
func (f constantTestFinder) checkComparison(at ast.Node, e, other ast.Expression) {
	_, isNull := other.(*ast.NullLiteral)
	_, isString := other.(*ast.StringLiteral)
	switch kind := f.kindOf(e); {
	case kind == kindGetResult && isNull:
		f.report(lint.Defect, at, `get returns "" for a missing value, never null; use has`)
	case kind == kindCookie && isString:
		f.report(lint.Defect, at, "getCookie returns an object, never a string; compare getCookie(name)?.value")
	default:
		f.checkHeaderName(at, e, other)
	}
}

// checkHeaderName reports a header name that is compared with a lower-case string, although names are in canonical
// form.
func (f constantTestFinder) checkHeaderName(at ast.Node, name, other ast.Expression) {
	if literal, ok := other.(*ast.StringLiteral); ok && f.kindOf(name) == kindHeaderName {
		text := literal.Value.String()
		if spelled := textproto.CanonicalMIMEHeaderKey(text); spelled != text && text == strings.ToLower(text) {
			f.report(lint.Defect, at, "header names are spelled like "+spelled+"; test name.toLowerCase()")
		}
	}
}
