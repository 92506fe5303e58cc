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

	resultVars := nameResultVars(program)
	if len(resultVars) == 0 {
		return
	}

	for try, v := range resultVars {
		try.Finally.List = append(try.Finally.List, restoreResult(v))
	}
	eachReturn(program, func(n *ast.ReturnStatement, enclosing []tryBlock) {
		for _, b := range enclosing {
			if v := resultVars[b.try]; v != nil && b.block != b.try.Finally {
				storeResult(n, v)
			}
		}
	})
	for try, v := range resultVars {
		declareAround(try, v)
	}
}

// nameResultVars returns a variable for each try statement whose finally block has a return inside another try
// statement. The space in the names keeps them from colliding with the user's variables.
func nameResultVars(program *ast.Program) map[*ast.TryStatement]*ast.Identifier {
	vars := map[*ast.TryStatement]*ast.Identifier{}
	eachReturn(program, func(_ *ast.ReturnStatement, enclosing []tryBlock) {
		for i, b := range enclosing {
			hasInnerTry := i < len(enclosing)-1
			if hasInnerTry && b.block == b.try.Finally && vars[b.try] == nil {
				name := unistring.String(fmt.Sprint("result ", len(vars)))
				vars[b.try] = &ast.Identifier{Idx: b.block.RightBrace, Name: name}
			}
		}
	})
	return vars
}

// restoreResult returns the statement "v: try { return v } finally { break v }", where v is the variable and also the
// label. The break cancels the return, so this only restores the register.
func restoreResult(v *ast.Identifier) ast.Statement {
	try := &ast.TryStatement{
		Try:     v.Idx,
		Body:    blockAt(v, &ast.ReturnStatement{Return: v.Idx, Argument: v}),
		Finally: blockAt(v, &ast.BranchStatement{Idx: v.Idx, Token: jstoken.BREAK, Label: v}),
	}
	return &ast.LabelledStatement{Label: v, Statement: try}
}

// storeResult turns "return x" into "return v = (void v, x)". The comma expression keeps an anonymous function from
// getting the variable's name.
func storeResult(n *ast.ReturnStatement, v *ast.Identifier) {
	values := []ast.Expression{&ast.UnaryExpression{Operator: jstoken.VOID, Idx: n.Return, Operand: v}}
	if n.Argument != nil {
		values = append(values, n.Argument)
	}
	sequence := &ast.SequenceExpression{Sequence: values}
	n.Argument = &ast.AssignExpression{Operator: jstoken.ASSIGN, Left: v, Right: sequence}
}

// declareAround wraps a statement in "try { let v; … } finally {}". The wrapper is a try statement too, so it can
// replace the original in place, without a change to the parent node.
func declareAround(try *ast.TryStatement, v *ast.Identifier) {
	inner := *try
	let := &ast.LexicalDeclaration{Idx: try.Try, Token: jstoken.LET, List: []*ast.Binding{{Target: v}}}
	*try = ast.TryStatement{Try: try.Try, Body: blockAt(try, let, &inner), Finally: blockAt(v)}
}

// blockAt returns a block of statements with the source position of at.
func blockAt(at ast.Node, list ...ast.Statement) *ast.BlockStatement {
	return &ast.BlockStatement{LeftBrace: at.Idx0(), List: list, RightBrace: at.Idx0()}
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
