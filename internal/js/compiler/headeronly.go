package compiler

import (
	"regexp"
	"slices"
	"strings"

	"github.com/dop251/goja"
	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/parser"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"
	"github.com/evanw/esbuild/pkg/api"
)

// maxHeaderOnly is the size of the largest source that OnlyEditsHeaders looks at.
const maxHeaderOnly = 32 << 10

// exportList matches the statement in which esbuild collects all exports. goja cannot parse it.
var exportList = regexp.MustCompile(`\nexport \{[^}]*\};\n$`)

// OnlyEditsHeaders reports whether all functions of a module, called as hooks, do nothing but edit headers and log.
// Such a module cannot reject a request. It also returns the names of the request headers that are edited.
//
// The checks that keep requests from avoiding an access guard depend on the result, so only a small subset of the
// language is accepted: no imports, branches, or calls other than those in harmlessMembers.
func OnlyEditsHeaders(src Source) (requestHeaders []string, ok bool) {
	if len(src.Code) > maxHeaderOnly || CheckSizeAndNesting(src) != nil {
		return nil, false
	}

	options := api.TransformOptions{Loader: api.LoaderTS, Format: api.FormatESModule}
	if src.Lang == JavaScript {
		options.Loader = api.LoaderJS
	}
	out := api.Transform(string(src.Code), options)
	program, err := goja.Parse("", string(exportList.ReplaceAll(out.Code, nil)), parser.WithDisableSourceMaps)
	if err != nil || len(out.Errors) > 0 {
		return nil, false
	}

	check := headerCheck{types: map[unistring.String]string{"console": "console", "crypto": "crypto", "Date": "Date"}}
	ok = check.acceptStatements(program.Body)
	isHost := func(name string) bool { return strings.EqualFold(name, "Host") }
	if src.StandardObjects && slices.ContainsFunc(check.edited, isHost) { // editing that header sets request.host
		return nil, false
	}
	return check.edited, ok
}

// harmlessMembers maps the members that may be used, as "type.name", to the type of their result. The type "value" is a
// plain value, and "edit" marks a call that changes a request header.
var harmlessMembers = map[string]string{
	"ctx.request()": "request", "ctx.response()": "response", "ctx.upstream()": "response",
	"ctx.id": "value", "ctx.pathParam()": "value",

	"request.headers": "requestHeaders", "request.query": "query", "query.get()": "value",
	"request.method": "value", "request.host": "value", "request.path": "value",
	"requestHeaders.get()": "value",
	"requestHeaders.set()": "edit", "requestHeaders.append()": "edit", "requestHeaders.delete()": "edit",

	"response.headers": "headers", "headers.get()": "value",
	"headers.set()": "value", "headers.append()": "value", "headers.delete()": "value",

	"console.log()": "value", "console.info()": "value", "crypto.randomUUID()": "value", "Date.now()": "value",
}

// headerCheck infers the types of expressions from harmlessMembers. The type "" stands for anything that is not
// accepted. It needs no scopes, because esbuild renames a variable that shadows another.
type headerCheck struct {
	types  map[unistring.String]string // by variable
	edited []string                    // names of the request headers that are changed
}

func (c *headerCheck) acceptStatements(list []ast.Statement) bool {
	return !slices.ContainsFunc(list, func(s ast.Statement) bool { return !c.acceptStatement(s) })
}

func (c *headerCheck) acceptStatement(s ast.Statement) bool {
	switch s := s.(type) {
	case *ast.ExpressionStatement:
		return c.typeOf(s.Expression) != ""
	case *ast.FunctionDeclaration:
		return c.declare(s.Function.Name, c.typeOf(s.Function))
	case *ast.LexicalDeclaration:
		return !slices.ContainsFunc(s.List, func(b *ast.Binding) bool {
			return !c.declare(b.Target, c.typeOf(b.Initializer))
		})
	}
	return false
}

// declare records the type of a variable, and reports whether the declaration is accepted.
func (c *headerCheck) declare(target ast.Node, typ string) bool {
	id, ok := target.(*ast.Identifier)
	if ok {
		c.types[id.Name] = typ
	}
	return ok && typ != ""
}

// typeOf returns the type of an expression, or "" if it is not accepted.
func (c *headerCheck) typeOf(e ast.Expression) string {
	switch e := e.(type) {
	case *ast.StringLiteral, *ast.NumberLiteral:
		return "value"
	case *ast.Identifier:
		return c.types[e.Name]
	case *ast.TemplateLiteral:
		if e.Tag == nil && c.areValues(e.Expressions...) {
			return "value"
		}
	case *ast.BinaryExpression:
		joins := e.Operator == jstoken.PLUS || e.Operator == jstoken.LOGICAL_OR || e.Operator == jstoken.COALESCE
		if joins && c.areValues(e.Left, e.Right) {
			return "value"
		}
	case *ast.DotExpression:
		return harmlessMembers[c.typeOf(e.Left)+"."+string(e.Identifier.Name)]
	case *ast.CallExpression:
		return c.typeOfCall(e)
	case *ast.FunctionLiteral:
		return c.typeOfFunction(e.ParameterList, e.Body)
	case *ast.ArrowFunctionLiteral:
		return c.typeOfFunction(e.ParameterList, e.Body)
	}
	return ""
}

func (c *headerCheck) areValues(list ...ast.Expression) bool {
	return !slices.ContainsFunc(list, func(e ast.Expression) bool { return c.typeOf(e) != "value" })
}

// typeOfCall is typeOf for a call. It also records the name of an edited request header, which must be a literal.
func (c *headerCheck) typeOfCall(e *ast.CallExpression) string {
	method, ok := e.Callee.(*ast.DotExpression)
	if !ok || !c.areValues(e.ArgumentList...) {
		return ""
	}

	result := harmlessMembers[c.typeOf(method.Left)+"."+string(method.Identifier.Name)+"()"]
	if result == "edit" && len(e.ArgumentList) > 0 {
		name, ok := e.ArgumentList[0].(*ast.StringLiteral)
		if !ok {
			return ""
		}
		c.edited = append(c.edited, name.Value.String())
	}
	return result
}

// typeOfFunction returns "function" if the function is accepted as a hook, and otherwise "".
func (c *headerCheck) typeOfFunction(params *ast.ParameterList, body ast.ConciseBody) string {
	parameterTypes := []string{"ctx", "response"} // a hook gets these, in this order
	if params.Rest != nil || len(params.List) > len(parameterTypes) {
		return ""
	}
	for i, param := range params.List {
		if param.Initializer != nil || !c.declare(param.Target, parameterTypes[i]) {
			return ""
		}
	}

	switch body := body.(type) {
	case *ast.BlockStatement:
		if !c.acceptStatements(body.List) {
			return ""
		}
	case *ast.ExpressionBody:
		if typ := c.typeOf(body.Expression); typ != "value" && typ != "edit" {
			return ""
		}
	}
	return "function"
}
