package compiler

import "github.com/dop251/goja/ast"

// addPositionsToEmptyLoops adds a source position to loops such as for (;;) {}. goja records positions only for
// expressions, so an interrupt in such a loop would be reported with a wrong or missing position.
func addPositionsToEmptyLoops(program *ast.Program) {
	walk(program, func(node any) {
		switch loop := node.(type) {
		case *ast.WhileStatement:
			positionEmptyLoop(loop.Test, &loop.Body, loop)
		case *ast.DoWhileStatement:
			positionEmptyLoop(loop.Test, &loop.Body, loop)
		case *ast.ForStatement:
			if loop.Update == nil {
				positionEmptyLoop(loop.Test, &loop.Body, loop)
			}
		}
	})
}

// positionEmptyLoop changes a loop that has an empty body and a constant or missing test. The new body is the
// expression "undefined" at the loop's position, which gives goja a position to record.
func positionEmptyLoop(test ast.Expression, body *ast.Statement, loop ast.Node) {
	switch test.(type) {
	case nil, *ast.BooleanLiteral, *ast.NumberLiteral:
	default:
		return
	}

	switch b := (*body).(type) {
	case *ast.EmptyStatement:
	case *ast.BlockStatement:
		if len(b.List) > 0 {
			return
		}
	default:
		return
	}

	*body = &ast.ExpressionStatement{Expression: &ast.Identifier{Name: "undefined", Idx: loop.Idx0()}}
}
