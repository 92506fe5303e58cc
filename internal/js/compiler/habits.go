package compiler

import (
	"net/textproto"
	"strings"

	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// The objects of hooks resemble those of the Fetch API, but differ in released ways that turn a common test into
// a constant. Nothing shows that at run time, so the code of each hook is searched for such tests. Only values that
// come from the hook's parameters through variables count, so a real Response or Headers is never reported.

// part is what an expression is known to be.
type part uint8

const (
	unknownPart part = iota
	ctxPart
	requestPart
	upstreamPart
	headersPart // also its entries
	queryPart
	getPart    // the method get of headers or a query
	valuePart  // its result
	namesPart  // a list of header names
	namePart   // one of them
	statusPart // the method upstream.status
	responsePart
	getCookiePart // its method getCookie
	cookiePart    // the result of that
	eachPart      // the method forEach of headers
)

var partMembers = map[part]map[unistring.String]part{
	ctxPart:      {"request": requestPart, "upstream": upstreamPart, "query": queryPart, "response": responsePart},
	responsePart: {"getCookie": getCookiePart},
	requestPart:  {"headers": headersPart, "query": queryPart},
	upstreamPart: {"headers": headersPart, "status": statusPart},
	headersPart:  {"get": getPart, "keys": namesPart, "entries": headersPart, "forEach": eachPart},
	queryPart:    {"get": getPart},
}

// standardMembers replaces partMembers for a module with standard objects, in which only getCookie is peculiar.
var standardMembers = map[part]map[unistring.String]part{
	ctxPart:      {"response": responsePart},
	responsePart: partMembers[responsePart],
}

// habits searches one hook. It needs no scopes, because esbuild renames a variable that shadows another. One that has
// the name of a variable in an earlier block replaces that.
type habits struct {
	members   map[part]map[unistring.String]part
	variables map[unistring.String]part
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

// findHabits reports the tests that cannot work, if node defines a hook.
func findHabits(node any, standard bool, report func(lint.Rule, ast.Node, string)) {
	name, definition := definitionOf(node)
	parts := []part{ctxPart}
	switch name {
	case "responseModifier":
		parts = append(parts, upstreamPart)
	case "fetchUpstream", "requestModifier", "requestHandler", "errorHandler", "authenticate":
	default:
		return
	}
	h := habits{partMembers, map[unistring.String]part{}, report}
	if standard {
		h.members = standardMembers
	}
	h.bindParameters(definition, parts...)
	visitor(h.visit).node(definition)
}

func (h habits) bindParameters(fn ast.Node, parts ...part) {
	if call, ok := fn.(*ast.CallExpression); ok && nameBegins(call.Callee, "__name") && len(call.ArgumentList) > 0 {
		fn = call.ArgumentList[0] // see keepNames
	}
	var params []*ast.Binding
	switch fn := fn.(type) {
	case *ast.FunctionLiteral:
		params = fn.ParameterList.List
	case *ast.ArrowFunctionLiteral:
		params = fn.ParameterList.List
	}
	for i, param := range params[:min(len(params), len(parts))] {
		h.bind(param.Target, parts[i])
	}
}

// bind records the variables of a declaration, which may destructure an object.
func (h habits) bind(target ast.Node, p part) {
	switch t := target.(type) {
	case *ast.Identifier:
		h.variables[t.Name] = p
	case *ast.ObjectPattern:
		for _, property := range t.Properties {
			if short, ok := property.(*ast.PropertyShort); ok {
				h.variables[short.Name.Name] = h.members[p][short.Name.Name]
			}
		}
	}
}

func (h habits) partOf(e ast.Expression) part {
	switch e := e.(type) {
	case *ast.Identifier:
		return h.variables[e.Name]
	case *ast.DotExpression:
		return h.members[h.partOf(e.Left)][e.Identifier.Name]
	case *ast.ArrayLiteral: // a copy, for a loop that deletes
		if len(e.Value) == 1 {
			if spread, ok := e.Value[0].(*ast.SpreadElement); ok {
				return h.partOf(spread.Expression)
			}
		}
	case *ast.CallExpression:
		switch p := h.partOf(e.Callee); {
		case p == getPart:
			return valuePart
		case p == getCookiePart:
			return cookiePart
		case len(e.ArgumentList) == 0 && p != statusPart: // as in ctx.request()
			return p
		}
	}
	return unknownPart
}

func (h habits) visit(node any) {
	switch n := node.(type) {
	case *ast.LexicalDeclaration:
		for _, b := range n.List {
			h.bind(b.Target, h.partOf(b.Initializer))
		}
	case *ast.AssignExpression:
		h.bind(n.Left, unknownPart)
	case *ast.ForOfStatement:
		if declaration, ok := n.Into.(*ast.ForDeclaration); ok {
			h.bindItem(declaration.Target, h.partOf(n.Source))
		}
	case *ast.CallExpression:
		dot, ok := n.Callee.(*ast.DotExpression)
		switch {
		case !ok || len(n.ArgumentList) == 0:
		case h.partOf(dot) == eachPart:
			h.bindParameters(n.ArgumentList[0], unknownPart, namePart)
		case dot.Identifier.Name == "startsWith":
			h.checkName(n, dot.Left, n.ArgumentList[0])
		}
	case *ast.BinaryExpression:
		if n.Comparison {
			h.checkComparison(n, n.Left, n.Right)
			h.checkComparison(n, n.Right, n.Left)
		} else if n.Operator == jstoken.COALESCE && h.partOf(n.Left) == valuePart && !isEmptyString(n.Right) {
			h.report(lint.ConstantTest, n, `get returns "" for a missing value, so ?? has no effect; use ||`)
		}
	}
}

// bindItem records the variable of a loop over a list.
func (h habits) bindItem(target ast.Node, list part) {
	item := unknownPart
	if entry, ok := target.(*ast.ArrayPattern); ok && len(entry.Elements) > 0 {
		target = entry.Elements[0]
		if list == headersPart {
			item = namePart
		}
	} else if list == namesPart {
		item = namePart
	}
	h.bind(target, item)
}

func (h habits) checkComparison(at ast.Node, e, other ast.Expression) {
	_, isNull := other.(*ast.NullLiteral)
	_, isString := other.(*ast.StringLiteral)
	switch p := h.partOf(e); {
	case p == statusPart:
		h.report(lint.ConstantTest, at, "status of the upstream response is a method; compare statusCode")
	case p == valuePart && isNull:
		h.report(lint.ConstantTest, at, `get returns "" for a missing value, never null; use has`)
	case p == cookiePart && isString:
		h.report(lint.ConstantTest, at, "getCookie returns an object, never a string; compare getCookie(name)?.value")
	default:
		h.checkName(at, e, other)
	}
}

// checkName reports a header name that is tested for a string which it cannot have.
func (h habits) checkName(at ast.Node, name, other ast.Expression) {
	if literal, ok := other.(*ast.StringLiteral); ok && h.partOf(name) == namePart {
		text := literal.Value.String()
		if spelled := textproto.CanonicalMIMEHeaderKey(text); spelled != text && text == strings.ToLower(text) {
			h.report(lint.ConstantTest, at, "header names are spelled like "+spelled+"; test name.toLowerCase()")
		}
	}
}

func isEmptyString(e ast.Expression) bool {
	literal, ok := e.(*ast.StringLiteral)
	return ok && literal.Value == ""
}
