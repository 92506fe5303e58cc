package compiler

import (
	"strings"

	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/unistring"
)

// esbuild renames functions and classes whose names would collide in a bundle, and then restores the original name of
// each:
//
//	function a2() {}
//	__name(a2, "a");
//	var b = __name(() => {}, "b"), C = class { static { __name(this, "C"); } };
//
// Only the first of these calls is needed, because JavaScript infers the names of b and C. A call costs time whenever
// its function is created, so dropRedundantNameCalls removes the others. If none remains, it also removes __name
// itself.

// nameHelpers holds a program's __name functions, which esbuild generates to set the name property of functions and
// classes. There can be several (__name, __name2, ...), because a module may itself be an esbuild bundle.
type nameHelpers map[unistring.String]*nameHelper

type nameHelper struct {
	binding *ast.Binding
	called  bool
}

// dropRedundantNameCalls removes redundant __name calls. code is the text of the program.
func dropRedundantNameCalls(program *ast.Program, code string) {
	helpers := nameHelpers{}
	var defPropBinding *ast.Binding // esbuild's alias of Object.defineProperty

	walk(program, func(node any) {
		if binding, ok := node.(*ast.Binding); ok && isBindingOf(binding, "__defProp") {
			defPropBinding = binding
		}
		helpers.simplify(node)
	})

	allUnused := helpers.dropUncalled()
	// __defProp is unused too if it occurs only in its declaration and in __name.
	if allUnused && defPropBinding != nil && strings.Count(code, "__defProp") == 2 {
		defPropBinding.Initializer = nil
	}
}

func isBindingOf(binding *ast.Binding, name unistring.String) bool {
	id, ok := binding.Target.(*ast.Identifier)
	return ok && id.Name == name
}

// simplify removes a redundant __name call from one node of a [walk]. It also records the helper that the node
// defines or still calls.
func (helpers nameHelpers) simplify(node any) {
	switch node := node.(type) {
	case *ast.Binding:
		id, ok := node.Target.(*ast.Identifier)
		if !ok {
			return
		}
		if strings.HasPrefix(id.Name.String(), "__name") && isNameHelper(helpers.unwrap(node.Initializer)) {
			helpers[id.Name] = &nameHelper{binding: node}
		}
		node.Initializer = helpers.dropInferred(node.Initializer, id.Name)
	case *ast.AssignExpression:
		if id, ok := node.Left.(*ast.Identifier); ok {
			node.Right = helpers.dropInferred(node.Right, id.Name)
		}
	case *ast.PropertyShort:
		node.Initializer = helpers.dropInferred(node.Initializer, node.Name.Name)
	case *ast.PropertyKeyed:
		node.Value = helpers.dropInferred(node.Value, keyName(node.Key))
	case *ast.FieldDefinition:
		node.Initializer = helpers.dropInferred(node.Initializer, keyName(node.Key))
	case *ast.ClassLiteral:
		if node.Name != nil {
			helpers.dropNameBlock(node, node.Name.Name)
		}
	case *ast.ExpressionStatement: // __name(a, "a")
		if f, name, ok := helpers.parseCall(node.Expression); ok && isIdentifierNamed(f, name) {
			node.Expression = &ast.NullLiteral{Idx: f.Idx0()}
		}
	case *ast.Expression: // walk also passes a pointer to each expression, so that it can be replaced
		*node = helpers.inline(*node)
	case *ast.CallExpression: // a call that has survived the cases above
		if _, _, ok := helpers.parseCall(node); ok {
			helpers[node.Callee.(*ast.Identifier).Name].called = true
		}
	}
}

// dropUncalled replaces the definition of each helper that is no longer called with null. It reports whether none is
// left.
func (helpers nameHelpers) dropUncalled() (allDropped bool) {
	allDropped = true
	for _, helper := range helpers {
		if helper.called {
			allDropped = false
		} else {
			helper.binding.Initializer = &ast.NullLiteral{Idx: helper.binding.Idx0()}
		}
	}
	return allDropped
}

// isNameHelper reports whether e is esbuild's definition of __name:
//
//	(target, value) => __defProp(target, "name", { value, configurable: true })
func isNameHelper(e ast.Expression) bool {
	f, ok := e.(*ast.ArrowFunctionLiteral)
	return ok && strings.HasPrefix(f.Source, "(target") && strings.Contains(f.Source, `, "name", { value`) &&
		strings.HasSuffix(f.Source, ", configurable: true })")
}

// parseCall returns the arguments of e if it is a __name call.
func (helpers nameHelpers) parseCall(e ast.Expression) (f ast.Expression, name unistring.String, ok bool) {
	call, ok := e.(*ast.CallExpression)
	if !ok || len(call.ArgumentList) != 2 {
		return nil, "", false
	}

	id, ok := call.Callee.(*ast.Identifier)
	if !ok || helpers[id.Name] == nil {
		return nil, "", false
	}

	s, ok := call.ArgumentList[1].(*ast.StringLiteral)
	if !ok {
		return nil, "", false
	}
	return call.ArgumentList[0], s.Value, true
}

// unwrap returns the first argument of a __name call, or else e.
func (helpers nameHelpers) unwrap(e ast.Expression) ast.Expression {
	if f, _, ok := helpers.parseCall(e); ok {
		return f
	}
	return e
}

// dropInferred returns e without its __name call if the call is redundant. e is being assigned to the variable or
// property called name, and JavaScript gives that name to an anonymous function or class automatically.
func (helpers nameHelpers) dropInferred(e ast.Expression, name unistring.String) ast.Expression {
	if f, givenName, ok := helpers.parseCall(e); ok && givenName == name && isAnonymous(f) {
		return f
	}
	if class, ok := e.(*ast.ClassLiteral); ok && class.Name == nil {
		helpers.dropNameBlock(class, name)
	}
	return e
}

// dropNameBlock removes the static block that sets a class's name if the class already has that name.
func (helpers nameHelpers) dropNameBlock(class *ast.ClassLiteral, name unistring.String) {
	if len(class.Body) == 0 {
		return
	}

	block, ok := class.Body[0].(*ast.ClassStaticBlock)
	if !ok || len(block.Block.List) != 1 {
		return
	}
	s, ok := block.Block.List[0].(*ast.ExpressionStatement)
	if !ok {
		return
	}

	f, givenName, ok := helpers.parseCall(s.Expression)
	if _, isThis := f.(*ast.ThisExpression); ok && isThis && givenName == name {
		class.Body = class.Body[1:]
	}
}

// inline replaces a __name call with a cheaper expression. A function that already has the name is used directly. An
// anonymous function f becomes {name: f}["name"], which names f by inference.
func (helpers nameHelpers) inline(e ast.Expression) ast.Expression {
	f, name, ok := helpers.parseCall(e)
	switch {
	case !ok:
		return e
	case isAnonymous(f):
		key := &ast.StringLiteral{Idx: f.Idx0(), Value: name}
		return &ast.BracketExpression{
			Left: &ast.ObjectLiteral{
				LeftBrace:  f.Idx0(),
				RightBrace: f.Idx1(),
				Value:      []ast.Property{&ast.PropertyKeyed{Key: key, Kind: ast.PropertyKindValue, Value: f}},
			},
			Member: key,
		}
	}

	if f, ok := f.(*ast.FunctionLiteral); ok && f.Name.Name == name {
		return f
	}
	return e
}

// isAnonymous reports whether e is an arrow function or an unnamed function expression. JavaScript names such a
// function after the variable or property that it is assigned to.
func isAnonymous(e ast.Expression) bool {
	switch f := e.(type) {
	case *ast.ArrowFunctionLiteral:
		return true
	case *ast.FunctionLiteral:
		return f.Name == nil
	}
	return false
}

// keyName returns the name of a property or private field, or "" if the key is computed.
func keyName(key ast.Expression) unistring.String {
	switch key := key.(type) {
	case *ast.StringLiteral:
		return key.Value
	case *ast.PrivateIdentifier:
		return "#" + key.Name
	}
	return ""
}
