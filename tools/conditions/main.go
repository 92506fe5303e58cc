// Command conditions fails if a Go file has a condition that is easy to misread: one that follows a side effect in the
// header of an if or switch, or that mixes && and || without parentheses.
//
//	conditions file...
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
)

const (
	sideEffect = "move this statement to its own line, before the condition"
	mixed      = "put parentheses around this operand of ||"
)

func main() {
	var problems []error
	for _, name := range os.Args[1:] {
		problems = append(problems, check(name, nil))
	}

	if err := errors.Join(problems...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1) //nolint:forbidigo // this is a main
	}
}

// check returns all problems of a file. If source is nil, it reads the file.
func check(name string, source any) error {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}

	var problems []error
	reportIf := func(found bool, at ast.Node, fix string) {
		if found {
			problems = append(problems, fmt.Errorf("%s: %s", positions.Position(at.Pos()), fix))
		}
	}

	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.IfStmt:
			reportIf(hasSideEffect(node.Init), node.Init, sideEffect)
		case *ast.SwitchStmt:
			reportIf(hasSideEffect(node.Init), node.Init, sideEffect)
		case *ast.BinaryExpr:
			if node.Op == token.LOR {
				reportIf(isConjunction(node.X), node.X, mixed)
				reportIf(isConjunction(node.Y), node.Y, mixed)
			}
		}
	}
	return errors.Join(problems...)
}

// hasSideEffect reports whether the statement before a condition does more than to declare variables, or to receive
// the err or ok that the condition tests. init may be nil.
func hasSideEffect(init ast.Stmt) bool {
	if init == nil {
		return false
	}

	assignment, isAssignment := init.(*ast.AssignStmt)
	if !isAssignment {
		return true
	}
	if assignment.Tok == token.DEFINE {
		return false
	}

	last, isName := assignment.Lhs[len(assignment.Lhs)-1].(*ast.Ident)
	return !isName || (last.Name != "err" && last.Name != "ok")
}

func isConjunction(expr ast.Expr) bool {
	binary, isBinary := expr.(*ast.BinaryExpr)
	return isBinary && binary.Op == token.LAND
}
