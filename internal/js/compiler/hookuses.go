package compiler

import (
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/file"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"
)

// span is the half-open range [from, to) of positions in the bundled code.
type span struct{ from, to file.Idx }

func spanOf(n ast.Node) span { return span{n.Idx0(), n.Idx1()} }

func (s span) contains(at file.Idx) bool { return s.from <= at && at < s.to }

// hookFinder finds the definitions and uses of hook names in a bundle. It does not track scopes, because esbuild
// appends a number to the name of each local variable that shadows another variable.
type hookFinder struct {
	*tree
	hooks []string

	exported, declared map[string]ast.Expression // members of __dgate__.exported and __dgate__.declared, by name
	entryFile          string                    // name of the entry module's source file
	generatedSpan      span                      // the generated code visited last; hook names inside it are ignored
	ignoredRefs        map[ast.Expression]bool   // references that do not count as uses, as in typeof x

	definitions        map[string][]span // where each variable or global is defined
	uses               map[string][]file.Idx
	commonJSImportUses map[string][]file.Idx // positions of x.name, the form that esbuild gives to CommonJS imports

	classes         []span                    // the classes that enclose the current node
	ownersByMember  map[string][]span         // maps a member name to the classes and objects that define the member
	isObjectLiteral map[span]bool             // which spans in ownersByMember are object literals
	selfReads       map[string][]file.Idx     // positions of this.name expressions, by name
	lastAssignments map[unistring.String]span // maps a member name to the last assignment to that member so far
	objectLiteralOf map[unistring.String]span // the object literal that a variable holds
}

// isHookName reports whether name may belong to a hook. A prefix is enough, because esbuild appends numbers to names.
func (f *hookFinder) isHookName(name unistring.String) bool {
	return slices.ContainsFunc(f.hooks, func(hook string) bool { return strings.HasPrefix(string(name), hook) })
}

// recordSpan adds the span of n to byName, if name may be a hook's and n is not generated code.
func (f *hookFinder) recordSpan(byName map[string][]span, name unistring.String, n ast.Node) {
	if f.isHookName(name) && !f.generatedSpan.contains(n.Idx0()) {
		byName[string(name)] = append(byName[string(name)], spanOf(n))
	}
}

// recordUse adds the position of id to byName if id may name a hook. It skips generated code, and an expression e that
// ignoreAsUse has marked. e is id itself, or the member access that contains it.
func (f *hookFinder) recordUse(byName map[string][]file.Idx, id *ast.Identifier, e ast.Expression) {
	if f.isHookName(id.Name) && !f.ignoredRefs[e] && !f.generatedSpan.contains(id.Idx) {
		byName[string(id.Name)] = append(byName[string(id.Name)], id.Idx)
	}
}

// ignoreAsUse marks references to hook names that do not count as uses.
func (f *hookFinder) ignoreAsUse(operands ...ast.Expression) {
	for _, e := range operands {
		id, _ := e.(*ast.Identifier)
		if dot, ok := e.(*ast.DotExpression); ok {
			id = &dot.Identifier
		}
		if id != nil && f.isHookName(id.Name) {
			f.ignoredRefs[e] = true
		}
	}
}

// define records the definition of each variable in target. whole is the declaration or assignment that sets them.
func (f *hookFinder) define(target, whole ast.Node) {
	eachBoundIdentifier(target, func(id *ast.Identifier) {
		if assignment, ok := whole.(*ast.AssignExpression); ok {
			if literal, ok := assignment.Right.(*ast.ObjectLiteral); ok {
				f.objectLiteralOf[id.Name] = spanOf(literal)
			}
		}
		f.ignoreAsUse(id)
		f.recordSpan(f.definitions, id.Name, whole)
	})
}

// visit records the definitions and uses of hook names in one node. A use is a reference that may call the hook or pass
// it on. One that only tests or compares it is not a use.
func (f *hookFinder) visit(node any) {
	switch n := node.(type) {
	case *ast.Expression: // an expression's field in its parent; see walk
		if id, ok := (*n).(*ast.Identifier); ok {
			f.recordUse(f.uses, id, id)
		}
	case *ast.PropertyShort:
		f.recordUse(f.uses, &n.Name, &n.Name)
	case *ast.FunctionDeclaration:
		f.define(n.Function.Name, n)
	case *ast.Binding:
		// Skip a declaration without an initializer. esbuild may have hoisted it, in which case a later assignment is
		// the real definition.
		if n.Initializer != nil {
			f.define(n.Target, &ast.AssignExpression{Left: n.Target, Right: n.Initializer})
		}
	case *ast.AssignExpression:
		f.visitAssignment(n)
	case *ast.UnaryExpression: // an operand, as in typeof hook or !hook, does not count as a use
		f.ignoreAsUse(n.Operand)
	case *ast.IfStatement:
		f.ignoreAsUse(n.Test)
	case *ast.ConditionalExpression:
		f.ignoreAsUse(n.Test)
	case *ast.BinaryExpression:
		// In a && b, only b can be passed on. In a || b and a ?? b, both can. Other operators pass on neither.
		if n.Operator == jstoken.LOGICAL_AND {
			f.ignoreAsUse(n.Left)
		} else if n.Operator != jstoken.LOGICAL_OR && n.Operator != jstoken.COALESCE {
			f.ignoreAsUse(n.Left, n.Right)
		}
	case *ast.DotExpression:
		f.visitMemberAccess(n)
	case *ast.CallExpression:
		f.visitCall(n)
	case *ast.ObjectLiteral:
		for _, property := range n.Value {
			if name := memberName(property); f.isHookName(name) {
				f.recordSpan(f.ownersByMember, name, n)
				f.isObjectLiteral[spanOf(n)] = true
			}
		}
	case *ast.ClassLiteral:
		f.leaveClasses(n.Idx0())
		f.classes = append(f.classes, spanOf(n))
		for _, element := range n.Body {
			f.recordSpan(f.ownersByMember, memberName(element), n)
		}
	}
}

// visitMemberAccess classifies x.name as the use of a global, of an import, or of the object's own member.
func (f *hookFinder) visitMemberAccess(n *ast.DotExpression) {
	name := n.Identifier.Name
	if name != "call" && name != "apply" && name != "bind" { // hook.call(…) is a use, but hook.name is not
		f.ignoreAsUse(n.Left)
	}

	_, isSelf := n.Left.(*ast.ThisExpression)
	if id, ok := n.Left.(*ast.Identifier); ok { // an object can also refer to itself by name
		isSelf = f.objectLiteralOf[id.Name].contains(id.Idx)
	}

	switch {
	case isGlobalObject(n.Left):
		f.recordUse(f.uses, &n.Identifier, n)
	case !isSelf:
		f.recordUse(f.commonJSImportUses, &n.Identifier, n)
	case !f.lastAssignments[name].contains(n.Identifier.Idx):
		// The object reads its own member. The condition excludes a read that only serves to reassign the member, as in
		// this.hook = this.hook.bind(this).
		f.recordUse(f.selfReads, &n.Identifier, n)
	}
}

// leaveClasses drops the classes that do not enclose the given position.
func (f *hookFinder) leaveClasses(at file.Idx) {
	f.classes = slices.DeleteFunc(f.classes, func(class span) bool { return !class.contains(at) })
}

// visitAssignment records what an assignment defines: a variable, a global, a member, or one of the bundle's generated
// lists of hooks, __dgate__.exported and __dgate__.declared.
func (f *hookFinder) visitAssignment(n *ast.AssignExpression) {
	var object ast.Expression
	var name unistring.String
	switch left := n.Left.(type) {
	case *ast.DotExpression:
		object = left.Left
		name = left.Identifier.Name
	case *ast.BracketExpression:
		object = left.Left
		name = keyName(left.Member)
	default:
		f.define(left, n)
		return
	}

	switch {
	case isIdentifierNamed(object, runtimeParam) && name == "exported":
		f.generatedSpan = spanOf(n)
		f.exported = objectMembers(n.Right)
	case isIdentifierNamed(object, runtimeParam) && name == "declared":
		// This assignment was appended to the entry module, so its source position identifies that module's file.
		f.entryFile = f.position(n.Idx0()).Filename
		f.generatedSpan = spanOf(n)
		f.declared = objectMembers(n.Right)
	case !f.isHookName(name): // irrelevant
	case isGlobalObject(object):
		f.setGlobal(name, n.Right, n)
		f.ignoredRefs[n.Left] = true
	default:
		f.ownersByMember[string(name)] = append(f.ownersByMember[string(name)], f.ownerOfAssigned(n))
		f.ignoredRefs[n.Left] = true
		f.lastAssignments[name] = spanOf(n)
	}
}

// ownerOfAssigned returns the owner of the member that n assigns to: the outermost enclosing class, or outside of a
// class the assignment itself.
func (f *hookFinder) ownerOfAssigned(n *ast.AssignExpression) span {
	f.leaveClasses(n.Idx0())
	if len(f.classes) > 0 {
		return f.classes[0]
	}
	return spanOf(n)
}

// visitCall handles the calls that define globals, and those whose arguments do not count as uses: logging and
// esbuild's helpers.
func (f *hookFinder) visitCall(n *ast.CallExpression) {
	if method, ok := n.Callee.(*ast.DotExpression); ok && isIdentifierNamed(method.Left, "console") {
		f.ignoreAsUse(n.ArgumentList...)
	}
	if len(n.ArgumentList) < 2 {
		return
	}

	id, _ := n.Callee.(*ast.Identifier)
	switch {
	case id != nil && strings.HasPrefix(string(id.Name), "__name"): // esbuild's __name(fn, "name")
		f.ignoreAsUse(n.ArgumentList[0])
	case id != nil && strings.HasPrefix(string(id.Name), "__export"): // esbuild's list of a module's exports
		f.generatedSpan = spanOf(n)
	case isGlobalObject(n.ArgumentList[0]):
		// The call defines globals, as in Object.defineProperty(globalThis, "name", …) or Object.assign(globalThis,
		// {…}).
		f.recordSpan(f.definitions, keyName(n.ArgumentList[1]), n)
		for name, value := range objectMembers(n.ArgumentList[1]) {
			f.setGlobal(unistring.String(name), value, value)
		}
	}
}

// setGlobal records that the node whole defines a global. Copying a variable of the same name is not a use of it.
func (f *hookFinder) setGlobal(name unistring.String, value ast.Expression, whole ast.Node) {
	if isIdentifierNamed(value, name) {
		f.ignoreAsUse(value)
	}
	f.recordSpan(f.definitions, name, whole)
}
