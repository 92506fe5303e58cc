package compiler

import (
	"slices"

	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/file"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"

	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
)

// maxRow is the largest number of properties in a literal that becomes a row.
const maxRow = 24

// These variables of the bundle's outermost function hold what the runtime supplies for rows. They are read for each
// item, also of an ordinary array, and a variable is faster to read than a property.
const (
	cursorVariable = runtimeParam + "cursor"
	rowVariable    = runtimeParam + "row"
	leafVariable   = runtimeParam + "leaf"
)

// declareRowVariables adds those variables to the bundle's outermost function.
func declareRowVariables(outer *ast.FunctionLiteral) {
	list := []*ast.Binding{
		{Target: &ast.Identifier{Name: cursorVariable}, Initializer: runtimeMember("cursor")},
		{Target: &ast.Identifier{Name: rowVariable}, Initializer: runtimeMember("row")},
		{Target: &ast.Identifier{Name: leafVariable}, Initializer: runtimeMember("leaf")},
	}
	outer.DeclarationList = append(outer.DeclarationList, &ast.VariableDeclaration{List: list})
	outer.Body.List = slices.Insert(outer.Body.List, 0, ast.Statement(&ast.VariableStatement{List: list}))
}

// rowBuilder gives a reader that returns an object literal a second way to do so. If map has passed it the cursor, it
// returns a row, which is a record that shares the item's text; see row.go in package jsjson.
//
//	i => ({ a: i.x, b: f(i.y), c: i.z.k })
//	i => i === cursor ? row(1, row(0, null), f(i.y), leaf("z", "k") ?? i.z.k) : { a: i.x, b: f(i.y), c: i.z.k }
//
// The numbers are indexes in steps. Here, step 0 copies x to a, and step 1 adds b and c. A step ends before the next
// computed value, because computing that may change the fields that the step copies.
type rowBuilder struct {
	steps []jsjson.RowStep
}

// rowProperty is a column of a row, with the expression of a computed one.
type rowProperty struct {
	jsjson.Column
	value ast.Expression
}

// rewrite adds rows to a function whose first parameter may be a cursor. It returns the body, which may be a new one.
func (b *rowBuilder) rewrite(params *ast.ParameterList, body ast.ConciseBody) ast.ConciseBody {
	if !slices.ContainsFunc(resultsOf(body), mayBeRow) {
		return body
	}

	body = movePatternToBody(params, body)
	item, ok := params.List[0].Target.(*ast.Identifier)
	if !ok || !mentions(item.Name, body) {
		return body
	}

	if properties := rearrangement(item, body); properties != nil {
		// The row takes the place of the whole body, so the variables are never read.
		shortcut := &ast.ReturnStatement{Return: item.Idx, Argument: b.row(item.Idx, properties)}
		block := body.(*ast.BlockStatement)
		test := &ast.IfStatement{If: item.Idx, Test: isRowCursor(item), Consequent: shortcut}
		block.List = slices.Insert(block.List, 0, ast.Statement(test))
		return block
	}

	for _, result := range resultsOf(body) {
		properties := propertiesOf(*result, func(value ast.Expression) rowProperty { return classify(item, value) })
		if properties != nil {
			row := b.row((*result).Idx0(), properties)
			*result = &ast.ConditionalExpression{Test: isRowCursor(item), Consequent: row, Alternate: *result}
		}
	}
	return body
}

// mayBeRow reports whether a result is an object literal, or a variable, which may hold the rest of a pattern.
func mayBeRow(result *ast.Expression) bool {
	switch (*result).(type) {
	case *ast.ObjectLiteral, *ast.Identifier:
		return true
	}
	return false
}

// row returns the calls that build a row.
func (b *rowBuilder) row(at file.Idx, properties []rowProperty) ast.Expression {
	var draft ast.Expression = &ast.NullLiteral{Idx: at}
	for len(properties) > 0 {
		var step jsjson.RowStep
		args := []ast.Expression{&ast.NumberLiteral{Idx: at, Value: int64(len(b.steps))}, draft}

		for len(properties) > 0 && properties[0].Kind == jsjson.ComputedColumn {
			step = append(step, properties[0].Column)
			args = append(args, properties[0].value)
			properties = properties[1:]
		}
		for len(properties) > 0 && properties[0].Kind != jsjson.ComputedColumn {
			step = append(step, properties[0].Column)
			properties = properties[1:]
		}

		b.steps = append(b.steps, step)
		draft = callOfBundleParam(rowVariable, at, args...)
	}
	return draft
}

func isRowCursor(item *ast.Identifier) ast.Expression {
	cursor := &ast.Identifier{Name: cursorVariable, Idx: item.Idx}
	return &ast.BinaryExpression{Operator: jstoken.STRICT_EQUAL, Left: item, Right: cursor, Comparison: true}
}

// propertiesOf returns the properties of an object literal, or nil if result is none or cannot be a row. describe
// classifies the value of a property or the operand of a spread.
func propertiesOf(result ast.Expression, describe func(ast.Expression) rowProperty) (properties []rowProperty) {
	literal, ok := result.(*ast.ObjectLiteral)
	if !ok || len(literal.Value) > maxRow || !mayCompileTwice(literal) {
		return nil
	}

	for _, property := range literal.Value {
		key := memberName(property).String()
		_, value := constantProperty(property)
		if spread, ok := property.(*ast.SpreadElement); ok {
			value = spread.Expression
		}
		if value == nil || !jsjson.IsRecordKey(key) {
			return nil
		}

		described := describe(value)
		if isSpread(property) != (described.Kind == jsjson.SpreadColumn) { // only the item can be spread
			return nil
		}
		described.Key = key
		properties = append(properties, described)
	}
	return properties
}

// mayCompileTwice reports whether a node is free of functions and tagged templates. Copies of nested functions would
// multiply, and a tag can tell two copies of a template apart.
func mayCompileTwice(node ast.Node) bool {
	may := true
	visitor(func(node any) {
		switch n := node.(type) {
		case *ast.FunctionLiteral, *ast.ArrowFunctionLiteral, *ast.ClassLiteral:
			may = false
		case *ast.TemplateLiteral:
			may = may && n.Tag == nil
		}
	}).walkNode(node)
	return may
}

// classify describes a value in a literal, in a function whose parameter is item.
func classify(item *ast.Identifier, value ast.Expression) rowProperty {
	var path []ast.Expression // the keys of a.b.c, as string literals
	object := value
	for !isIdentifierNamed(object, item.Name) {
		var key unistring.String
		object, key = constantMember(object)
		if object == nil {
			return rowProperty{Kind: jsjson.ComputedColumn, value: value}
		}
		path = slices.Insert(path, 0, ast.Expression(&ast.StringLiteral{Idx: value.Idx0(), Value: key}))
	}

	switch len(path) {
	case 0:
		return rowProperty{Kind: jsjson.SpreadColumn}
	case 1:
		return rowProperty{Kind: jsjson.CopiedColumn, Field: keyName(path[0]).String()}
	}
	leaf := callOfBundleParam(leafVariable, value.Idx0(), path...)
	leafOrValue := &ast.BinaryExpression{Operator: jstoken.COALESCE, Left: leaf, Right: value}
	return rowProperty{Kind: jsjson.ComputedColumn, value: leafOrValue}
}
