package compiler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"
)

// correctFinally works around a goja bug. A call has one register for the value that it returns after its finally
// blocks. A return inside a finally block overwrites that register, even if an exception or a break then cancels that
// return. Where this can happen, correctFinally edits the syntax tree so that the value is kept in a variable too, and
// is restored at the end of the finally block. code is the text of the program.
func correctFinally(program *ast.Program, code string) {
	if !strings.Contains(code, "finally") {
		return
	}

	// Name a variable for each try statement whose finally block has a return inside another try statement. The space
	// in the name keeps it from colliding with the user's variables.
	resultVars := map[*ast.TryStatement]*ast.Identifier{}
	eachReturn(program, func(_ *ast.ReturnStatement, enclosing []tryBlock) {
		for i, b := range enclosing {
			hasInnerTry := i < len(enclosing)-1
			if hasInnerTry && b.block == b.try.Finally && resultVars[b.try] == nil {
				resultVars[b.try] = &ast.Identifier{
					Idx: b.block.RightBrace, Name: unistring.String(fmt.Sprint("result ", len(resultVars))),
				}
			}
		}
	})
	if len(resultVars) == 0 {
		return
	}

	newBlock := func(at ast.Node, list ...ast.Statement) *ast.BlockStatement {
		return &ast.BlockStatement{LeftBrace: at.Idx0(), List: list, RightBrace: at.Idx0()}
	}

	// End each such finally block with "v: try { return v } finally { break v }", where v is the variable and also the
	// label. The break cancels the return, so this only restores the register.
	for try, resultVar := range resultVars {
		try.Finally.List = append(
			try.Finally.List,
			&ast.LabelledStatement{Label: resultVar, Statement: &ast.TryStatement{
				Try:  resultVar.Idx,
				Body: newBlock(resultVar, &ast.ReturnStatement{Return: resultVar.Idx, Argument: resultVar}),
				Finally: newBlock(
					resultVar,
					&ast.BranchStatement{Idx: resultVar.Idx, Token: jstoken.BREAK, Label: resultVar},
				),
			}},
		)
	}

	// Make the returns in the try and catch blocks store their value: "return x" becomes "return v = (void v, x)". The
	// comma expression keeps an anonymous function from getting the variable's name.
	eachReturn(program, func(n *ast.ReturnStatement, enclosing []tryBlock) {
		for _, b := range enclosing {
			if v := resultVars[b.try]; v != nil && b.block != b.try.Finally {
				values := []ast.Expression{&ast.UnaryExpression{Operator: jstoken.VOID, Idx: n.Return, Operand: v}}
				if n.Argument != nil {
					values = append(values, n.Argument)
				}
				n.Argument = &ast.AssignExpression{
					Operator: jstoken.ASSIGN, Left: v, Right: &ast.SequenceExpression{Sequence: values},
				}
			}
		}
	})

	// Wrap the statement in "try { let v; … } finally {}", which declares the variable. The wrapper is a try statement
	// too, so it can replace the original in place, without a change to the parent node.
	for try, v := range resultVars {
		inner := *try
		let := &ast.LexicalDeclaration{Idx: try.Try, Token: jstoken.LET, List: []*ast.Binding{{Target: v}}}
		*try = ast.TryStatement{Try: try.Try, Body: newBlock(try, let, &inner), Finally: newBlock(v)}
	}
}

// tryBlock is one of the blocks of a try statement, or the body of a function if try is nil.
type tryBlock struct {
	block *ast.BlockStatement
	try   *ast.TryStatement
}

// eachReturn calls f with every return statement and the blocks that enclose it in its function, outermost first.
func eachReturn(program *ast.Program, f func(*ast.ReturnStatement, []tryBlock)) {
	tryOfBlock := map[ast.Node]*ast.TryStatement{} // nil for the body of a function
	// open is the stack of blocks around the current node. walk has no callback for leaving a node, so enclosing pops
	// the blocks that do not contain n, and returns the rest.
	var open []tryBlock
	enclosing := func(n ast.Node) []tryBlock {
		for len(open) > 0 && !spanOf(open[len(open)-1].block).contains(n.Idx0()) {
			open = open[:len(open)-1]
		}
		return open
	}

	walk(program, func(node any) {
		switch n := node.(type) {
		case *ast.FunctionLiteral:
			tryOfBlock[n.Body] = nil
		case *ast.ArrowFunctionLiteral:
			tryOfBlock[n.Body] = nil
		case *ast.TryStatement:
			tryOfBlock[n.Body] = n
			tryOfBlock[n.Finally] = n
			if n.Catch != nil {
				tryOfBlock[n.Catch.Body] = n
			}
		case *ast.BlockStatement:
			if try, ok := tryOfBlock[n]; ok {
				open = append(enclosing(n), tryBlock{block: n, try: try})
			}
		case *ast.ReturnStatement:
			for i, b := range slices.Backward(enclosing(n)) {
				if b.try == nil { // the function's body
					f(n, open[i+1:])
					return
				}
			}
		}
	})
}
