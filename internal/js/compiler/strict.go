package compiler

import (
	"fmt"
	"strings"

	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"
)

// esbuild emits a bundle as one function. ES modules are inlined in that function, and each CommonJS module or plain
// script is wrapped in a method:
//
//	(() => { var require_a = __commonJS({ "module:a"(exports, module) {…} }); …; var b = 1 })()
//
// ES modules must run in strict mode. Other modules must run in non-strict ("sloppy") mode unless they have their own
// "use strict" directive. Making the function strict would affect all the code inside it. The sloppy-mode methods are
// therefore moved out first, together with the variables that they use:
//
//	var init_c, sloppy = [{ "module:a"(exports, module) {…} }];
//	(() => { "use strict"; var require_a = __commonJS(sloppy[0]); …; var b = 1 })()
//
// Evaluation order and source positions are unchanged.

// makeStrict puts the ES modules of a bundle in strict mode. code is the text of the program.
func makeStrict(program *ast.Program, code string) error {
	outer, inner, err := bundleFunctions(program)
	if err != nil {
		return err
	}

	body := inner.Body.(*ast.BlockStatement)
	if sloppy := extractSloppy(body.List); len(sloppy) > 0 {
		shared := shareVariables(inner, sloppy, code)
		shared = append(shared, &ast.Binding{
			Target: &ast.Identifier{Name: sloppyName}, Initializer: &ast.ArrayLiteral{Value: sloppy},
		})
		outer.DeclarationList = append(outer.DeclarationList, &ast.VariableDeclaration{List: shared})
		outer.Body.List = append([]ast.Statement{&ast.VariableStatement{List: shared}}, outer.Body.List...)
	}

	directive := &ast.ExpressionStatement{Expression: &ast.StringLiteral{Literal: `"use strict"`, Value: "use strict"}}
	body.List = append([]ast.Statement{directive}, body.List...)
	return nil
}

// sloppyName names the generated array that holds the wrappers of non-strict ("sloppy mode") modules.
const sloppyName = runtimeParam + "sloppy"

// bundleFunctions returns the two functions that enclose a bundle: the wrapper that this package adds, and esbuild's
// IIFE inside it.
func bundleFunctions(program *ast.Program) (outer *ast.FunctionLiteral, inner *ast.ArrowFunctionLiteral, err error) {
	outer = wrapperFunction(program)
	if outer != nil {
		inner = invokedArrowFunction(outer.Body)
	}
	if inner == nil {
		return nil, nil, fmt.Errorf("js: the bundle is not a function")
	}
	return outer, inner, nil
}

// wrapperFunction returns the function literal that is the first statement of program, or nil.
func wrapperFunction(program *ast.Program) *ast.FunctionLiteral {
	if len(program.Body) == 0 {
		return nil
	}
	s, ok := program.Body[0].(*ast.ExpressionStatement)
	if !ok {
		return nil
	}
	fn, _ := s.Expression.(*ast.FunctionLiteral)
	return fn
}

// invokedArrowFunction returns the arrow function that the first statement of body defines and calls, or nil.
func invokedArrowFunction(body *ast.BlockStatement) *ast.ArrowFunctionLiteral {
	if len(body.List) == 0 {
		return nil
	}

	var expr ast.Expression
	switch s := body.List[0].(type) {
	case *ast.ExpressionStatement:
		expr = s.Expression
	case *ast.ReturnStatement: // a bundle with top-level await returns the result of the inner function
		expr = s.Argument
	}

	call, ok := expr.(*ast.CallExpression)
	if !ok {
		return nil
	}
	fn, _ := call.Callee.(*ast.ArrowFunctionLiteral)
	return fn
}

// extractSloppy removes the wrappers of non-strict modules from statements and returns them. Each wrapper is replaced
// with an expression that reads it from the array named by sloppyName.
func extractSloppy(statements []ast.Statement) (sloppy []ast.Expression) {
	for _, s := range statements {
		v, ok := s.(*ast.VariableStatement)
		if !ok {
			continue
		}
		for _, b := range v.List {
			call, ok := b.Initializer.(*ast.CallExpression)
			if !ok || len(call.ArgumentList) == 0 || !isIdentifierNamed(call.Callee, "__commonJS") {
				continue
			}
			module, ok := call.ArgumentList[0].(*ast.ObjectLiteral)
			if !ok || isStrict(module) {
				continue
			}

			call.ArgumentList[0] = &ast.BracketExpression{
				Left:   &ast.Identifier{Name: sloppyName, Idx: module.LeftBrace},
				Member: &ast.NumberLiteral{Idx: module.LeftBrace, Value: int64(len(sloppy))},
			}
			sloppy = append(sloppy, module)
		}
	}
	return sloppy
}

func isIdentifierNamed(e ast.Expression, name unistring.String) bool {
	id, ok := e.(*ast.Identifier)
	return ok && id.Name == name
}

// isStrict reports whether the only method of a module wrapper begins with "use strict".
func isStrict(module *ast.ObjectLiteral) bool {
	if len(module.Value) != 1 {
		return false
	}
	p, ok := module.Value[0].(*ast.PropertyKeyed)
	if !ok {
		return false
	}
	method, ok := p.Value.(*ast.FunctionLiteral)
	if !ok || len(method.Body.List) == 0 {
		return false
	}
	first, ok := method.Body.List[0].(*ast.ExpressionStatement)
	if !ok {
		return false
	}
	directive, ok := first.Expression.(*ast.StringLiteral)
	return ok && directive.Value == "use strict"
}

// shareVariables moves variables out of fn if any of the given modules uses them. It turns the variables' declarations
// into assignments, and returns the bindings to declare in the enclosing function.
func shareVariables(fn *ast.ArrowFunctionLiteral, modules []ast.Expression, code string) (shared []*ast.Binding) {
	words := wordsIn(modules, code) // each is a possible use of a variable
	isShared := func(b *ast.Binding) bool {
		id, ok := b.Target.(*ast.Identifier)
		// esbuild's __await helpers are always shared, because a later rewrite of generators adds uses that are not in
		// the text.
		return ok && (words[id.Name.String()] || strings.HasPrefix(id.Name.String(), "__await"))
	}

	// Take the shared variables out of fn's list of declarations.
	for _, d := range fn.DeclarationList {
		var own []*ast.Binding
		for _, b := range d.List {
			if isShared(b) {
				shared = append(shared, &ast.Binding{Target: b.Target})
			} else {
				own = append(own, b)
			}
		}
		d.List = own
	}

	body := fn.Body.(*ast.BlockStatement)
	body.List = declarationsToAssignments(body.List, isShared)
	return shared
}

// wordsIn returns the set of words in the text of nodes. code is the text of the program.
func wordsIn(nodes []ast.Expression, code string) map[string]bool {
	isSeparator := func(c rune) bool { return c < 0x80 && !isWordByte(byte(c)) && !isDigit(byte(c)) }
	words := map[string]bool{}
	for _, n := range nodes {
		text := code[n.Idx0()-1 : n.Idx1()-1] // positions count from 1
		for word := range strings.FieldsFuncSeq(text, isSeparator) {
			words[word] = true
		}
	}
	return words
}

// declarationsToAssignments returns statements with each "var x = value" of a shared variable replaced by "x = value".
// Each of the other variables gets a var statement of its own.
func declarationsToAssignments(statements []ast.Statement, isShared func(*ast.Binding) bool) []ast.Statement {
	var list []ast.Statement
	for _, s := range statements {
		v, ok := s.(*ast.VariableStatement)
		if !ok {
			list = append(list, s)
			continue
		}
		for _, b := range v.List {
			switch {
			case !isShared(b):
				list = append(list, &ast.VariableStatement{Var: v.Var, List: []*ast.Binding{b}})
			case b.Initializer != nil:
				target := b.Target.(*ast.Identifier)
				assignment := &ast.AssignExpression{Operator: jstoken.ASSIGN, Left: target, Right: b.Initializer}
				list = append(list, &ast.ExpressionStatement{Expression: assignment})
			}
		}
	}
	return list
}
