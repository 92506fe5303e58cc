package compiler

import (
	"regexp"

	"github.com/dop251/goja/ast"
)

// These match loops with an empty body in esbuild's output. Each begins with a literal, which makes the search fast.
var (
	emptyWhile = regexp.MustCompile(`while \([^()]*\) ?(?:;|\{\s*\})`)
	emptyFor   = regexp.MustCompile(`for \([^()]*\) ?(?:;|\{\s*\})`)
)

// positionEmptyLoops gives the loops that have neither a condition nor a body a position.
// goja knows positions of expressions only, and would say of a script that was
// interrupted in such a loop that it was at the expression before it, or at none.
func positionEmptyLoops(program *ast.Program, code string) {
	if !emptyWhile.MatchString(code) && !emptyFor.MatchString(code) { // which is rare, and the rest takes a while
		return
	}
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

// positionEmptyLoop gives an empty loop a body that reads a variable at the position of the loop.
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
