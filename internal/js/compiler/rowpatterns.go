package compiler

import (
	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"

	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
)

// This file has the part of [rowBuilder] for functions that destructure their item.

// movePatternToBody turns ({ a }) => result into item => { let { a } = item; return result }, so that the item has a
// name. It returns the new body. It leaves other functions alone, and those whose result cannot be a row.
func movePatternToBody(params *ast.ParameterList, body ast.ConciseBody) ast.ConciseBody {
	pattern, isPattern := params.List[0].Target.(*ast.ObjectPattern)
	result := onlyResultOf(body)
	if !isPattern || result == nil || params.Rest != nil {
		return body
	}
	if _, isLiteral := result.(*ast.ObjectLiteral); !isLiteral && pattern.Rest == nil {
		return body
	}
	for i, param := range params.List { // the default value of a parameter could read the pattern's variables
		if _, isName := param.Target.(*ast.Identifier); param.Initializer != nil || (i > 0 && !isName) {
			return body
		}
	}

	at := pattern.LeftBrace
	item := &ast.Identifier{Name: runtimeParam + "item", Idx: at}
	params.List[0].Target = item
	binding := &ast.Binding{Target: pattern, Initializer: item}
	return &ast.BlockStatement{LeftBrace: at, RightBrace: at, List: []ast.Statement{
		&ast.LexicalDeclaration{Idx: at, Token: jstoken.LET, List: []*ast.Binding{binding}},
		&ast.ReturnStatement{Return: result.Idx0(), Argument: result},
	}}
}

// onlyResultOf returns the expression of a body that does nothing but return it, or nil.
func onlyResultOf(body ast.ConciseBody) ast.Expression {
	if expression, ok := body.(*ast.ExpressionBody); ok {
		return expression.Expression
	}
	return onlyReturned(body.(*ast.BlockStatement).List)
}

// onlyReturned returns the value of statements that are one return statement, or nil.
func onlyReturned(statements []ast.Statement) ast.Expression {
	if len(statements) != 1 {
		return nil
	}
	if s, ok := statements[0].(*ast.ReturnStatement); ok {
		return s.Argument
	}
	return nil
}

// rearrangement returns the row for a body of the form { const { a, b: c, ...rest } = item; return result }, where the
// result is the rest, or a literal of these variables and constants. For any other body, it returns nil.
func rearrangement(item *ast.Identifier, body ast.ConciseBody) []rowProperty {
	block, ok := body.(*ast.BlockStatement)
	if !ok {
		return nil
	}
	variables := destructuredVariables(item, block.List[0])
	if variables == nil {
		return nil
	}

	result := onlyReturned(block.List[1:])
	if name, ok := result.(*ast.Identifier); ok && variables[name.Name].Kind == jsjson.SpreadColumn {
		return []rowProperty{{Column: variables[name.Name]}}
	}

	computesMore := false
	properties := propertiesOf(result, func(value ast.Expression) rowProperty {
		switch value := value.(type) {
		case *ast.Identifier:
			if column, ok := variables[value.Name]; ok {
				return rowProperty{Column: column}
			}
			computesMore = true
		case *ast.StringLiteral, *ast.NumberLiteral, *ast.BooleanLiteral, *ast.NullLiteral:
		default:
			computesMore = true
		}
		return rowProperty{Kind: jsjson.ComputedColumn, value: value}
	})
	if computesMore {
		return nil
	}
	return properties
}

// destructuredVariables returns what each variable of const { a, b: c, ...rest } = item holds. It returns nil for any
// other statement, and for a pattern with defaults or nested patterns.
func destructuredVariables(item *ast.Identifier, s ast.Statement) map[unistring.String]jsjson.Column {
	declaration, ok := s.(*ast.LexicalDeclaration)
	if !ok || len(declaration.List) != 1 || !isIdentifierNamed(declaration.List[0].Initializer, item.Name) {
		return nil
	}
	pattern, ok := declaration.List[0].Target.(*ast.ObjectPattern)
	if !ok {
		return nil
	}

	variables := map[unistring.String]jsjson.Column{}
	var fields []string
	for _, property := range pattern.Properties {
		_, value := constantProperty(property)
		variable, ok := value.(*ast.Identifier)
		if !ok {
			return nil
		}
		field := memberName(property).String()
		variables[variable.Name] = jsjson.Column{Kind: jsjson.CopiedColumn, Field: field}
		fields = append(fields, field)
	}

	if rest, ok := pattern.Rest.(*ast.Identifier); ok {
		variables[rest.Name] = jsjson.Column{Kind: jsjson.SpreadColumn, Omitted: fields}
	}
	return variables
}
