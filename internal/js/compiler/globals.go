package compiler

import (
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/file"
	jstoken "github.com/dop251/goja/token"
)

// Reference is a use of a global.
type Reference struct {
	Name, File   string
	Line, Column int
}

// globals finds the global variables that a bundle uses. A name is global if the bundle never declares it. Scopes need
// not be tracked, because esbuild renames any local variable whose name collides with a referenced global.
type globals struct {
	*tree
	runtimeDefines func(string) bool

	defined      map[string]bool // names that the bundle declares or assigns
	uses         []mention
	featureTests []mention // feature tests: typeof x, "x" in globalThis and globalThis.x
	// conditions holds the condition of each branch in the bundle, with the end position of the code that it controls.
	conditions []condition
}

// mention is an occurrence of a name in the bundle.
type mention struct {
	name string
	at   file.Idx
}

type condition struct {
	test ast.Node
	end  file.Idx
}

// collect records the declarations, variable uses and feature tests in node. It looks only at node itself, not at its
// children.
func (g *globals) collect(node any) {
	switch n := node.(type) {
	case *ast.Expression:
		if id, ok := (*n).(*ast.Identifier); ok {
			g.uses = append(g.uses, mention{name: id.Name.String(), at: id.Idx})
		}
	case *ast.PropertyShort:
		g.uses = append(g.uses, mention{name: n.Name.Name.String(), at: n.Name.Idx})
	case *ast.Binding:
		g.declare(n.Target)
	case *ast.ParameterList:
		g.declare(n.Rest)
	case *ast.CatchStatement:
		g.declare(n.Parameter)
	case *ast.ForDeclaration:
		g.declare(n.Target)
	case *ast.FunctionLiteral:
		g.declare(n.Name)
	case *ast.ClassLiteral:
		g.declare(n.Name)
	case *ast.AssignExpression:
		// An assignment such as globalThis.x = … or x = … defines x.
		if dot, ok := n.Left.(*ast.DotExpression); ok && isGlobalObject(dot.Left) {
			g.declare(&dot.Identifier)
		} else if n.Operator == jstoken.ASSIGN {
			g.declare(n.Left)
		}
	case *ast.CallExpression:
		// Calls such as Object.assign(globalThis, ...) and Object.defineProperty(globalThis, ...) define globals.
		if len(n.ArgumentList) > 1 && isGlobalObject(n.ArgumentList[0]) {
			g.declareKeys(n.ArgumentList[1])
		}
	default:
		g.collectFeatureTest(node)
	}
}

// collectFeatureTest records node if it is a feature test, such as typeof x, or a branch that may depend on such a
// test. In goja's syntax tree, Idx0 and Idx1 are the positions at which a node begins and ends.
func (g *globals) collectFeatureTest(node any) {
	switch n := node.(type) {
	case *ast.UnaryExpression:
		if id, ok := n.Operand.(*ast.Identifier); ok && n.Operator == jstoken.TYPEOF {
			g.featureTests = append(g.featureTests, mention{name: id.Name.String(), at: id.Idx})
		}
	case *ast.DotExpression:
		if isGlobalObject(n.Left) {
			g.featureTests = append(g.featureTests, mention{name: n.Identifier.Name.String(), at: n.Identifier.Idx})
		}
	case *ast.BinaryExpression:
		if key, ok := n.Left.(*ast.StringLiteral); ok && n.Operator == jstoken.IN && isGlobalObject(n.Right) {
			g.featureTests = append(g.featureTests, mention{name: key.Value.String(), at: key.Idx})
		}
		if n.Operator == jstoken.LOGICAL_AND || n.Operator == jstoken.LOGICAL_OR {
			g.conditions = append(g.conditions, condition{test: n.Left, end: n.Idx1()})
		}
	case *ast.ConditionalExpression:
		g.conditions = append(g.conditions, condition{test: n.Test, end: n.Idx1()})
	case *ast.IfStatement:
		g.conditions = append(g.conditions, condition{test: n.Test, end: n.Idx1()})
	case *ast.BlockStatement: // an early exit guards the rest of its block
		for _, statement := range n.List {
			if s, ok := statement.(*ast.IfStatement); ok && alwaysExits(s.Consequent) {
				g.conditions = append(g.conditions, condition{test: s.Test, end: n.RightBrace})
			}
		}
	}
}

// alwaysExits reports whether a statement ends with return or throw.
func alwaysExits(s ast.Statement) bool {
	switch s := s.(type) {
	case *ast.ReturnStatement, *ast.ThrowStatement:
		return true
	case *ast.BlockStatement:
		return len(s.List) > 0 && alwaysExits(s.List[len(s.List)-1])
	}
	return false
}

func isGlobalObject(e ast.Expression) bool {
	return isIdentifierNamed(e, "globalThis") || isIdentifierNamed(e, "self") || isIdentifierNamed(e, "global")
}

// declare records the names that a binding target declares.
func (g *globals) declare(target ast.Node) {
	eachBoundIdentifier(target, func(id *ast.Identifier) { g.defined[id.Name.String()] = true })
}

// declareKeys marks names as defined globals: the value of a string literal, or the keys of an object literal.
func (g *globals) declareKeys(e ast.Expression) {
	switch e := e.(type) {
	case *ast.StringLiteral:
		g.defined[e.Value.String()] = true
	case *ast.PropertyKeyed:
		g.declareKeys(e.Key)
	case *ast.ObjectLiteral:
		for _, property := range e.Value {
			g.declareKeys(property)
		}
	}
}

// locateIfUndefined returns the source position of m. It returns false if m needs no warning: the bundle or the runtime
// defines the name, or m is in a third-party package.
func (g *globals) locateIfUndefined(m mention) (Reference, bool) {
	if g.defined[m.name] || g.runtimeDefines(m.name) {
		return Reference{}, false
	}

	p := g.position(m.at)
	ref := Reference{Name: strings.Clone(m.name), File: p.Filename, Line: p.Line, Column: p.Column}
	return ref, g.moduleByFile[p.Filename] != "" // the file belongs to no module if it is from a package
}

// unguardedUses returns the first use of each undefined global, up to limit, skipping uses that a feature test guards.
// It adds the names that it returns to g.defined.
//
// A test such as typeof x, where x is undefined, guards two things. It guards every use of x in the same file, because
// the result may be stored in a variable. It also guards every other global in a branch whose condition contains the
// test.
func (g *globals) unguardedUses(limit int) (found []Reference) {
	testedInFile := map[Reference]bool{} // only Name and File are set
	var testPositions []file.Idx
	for _, test := range g.featureTests {
		if ref, ok := g.locateIfUndefined(test); ok {
			testedInFile[Reference{Name: ref.Name, File: ref.File}] = true
			testPositions = append(testPositions, test.at)
		}
	}
	slices.Sort(testPositions)
	guardedUntil := g.guardedExtents(testPositions)

	for _, use := range g.uses {
		ref, ok := g.locateIfUndefined(use)
		if !ok || testedInFile[Reference{Name: ref.Name, File: ref.File}] {
			continue
		}
		// Skip a use inside a branch that one of the earlier tests guards.
		earlierTests, _ := slices.BinarySearch(testPositions, use.at)
		if earlierTests > 0 && use.at < guardedUntil[earlierTests-1] {
			continue
		}
		g.defined[use.name] = true // skip later uses, so that each global is reported once
		found = append(found, ref)
		if len(found) == limit {
			break
		}
	}
	return found
}

// guardedExtents takes the sorted positions of feature tests. Element i of its result is the furthest position to which
// any of tests[:i+1] guards the code, by being in the condition of a branch.
func (g *globals) guardedExtents(tests []file.Idx) []file.Idx {
	if len(tests) == 0 {
		return nil
	}

	guardedUntil := make([]file.Idx, len(tests))
	for _, cond := range g.conditions {
		// Find the first test that lies within the condition.
		if i, _ := slices.BinarySearch(tests, cond.test.Idx0()); i < len(tests) && tests[i] < cond.test.Idx1() {
			guardedUntil[i] = max(guardedUntil[i], cond.end)
		}
	}
	for i := 1; i < len(tests); i++ {
		guardedUntil[i] = max(guardedUntil[i], guardedUntil[i-1])
	}
	return guardedUntil
}
