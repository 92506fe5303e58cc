package compiler

import (
	"path"
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
	"github.com/dop251/goja/file"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"
)

// Unexported describes a variable that has the name of a hook, and that the entry module sees without exporting it.
type Unexported struct {
	// Position is that of its declaration, if the author can edit that.
	Position string
	// Foreign is true unless the entry's own file declares it.
	Foreign bool
	// Hidden is true if a package declares it.
	Hidden bool
	// Used is true if other code calls it or passes it on.
	Used bool
	// Bundled is true if it is among the exports all the same, because package npm had to keep it.
	Bundled bool
}

// span is a range of the bundle.
type span struct{ from, to file.Idx }

func spanOf(n ast.Node) span { return span{n.Idx0(), n.Idx1()} }

func (s span) has(at file.Idx) bool { return s.from <= at && at < s.to }

// hookFinder finds out where the names of hooks come from. It needs no scopes, because esbuild renames each local
// that shadows another variable; it appends a number then.
type hookFinder struct {
	*tree
	hooks []string

	exported, declared map[string]ast.Expression // the objects that the bundle passes to the runtime
	own                string                    // the entry's own file
	generated          span                      // code that the author has not written
	ignored            map[ast.Expression]bool   // operands whose value is neither called nor passed on

	definitions map[string][]span // of variables, including globals
	uses        map[string][]file.Idx
	imports     map[string][]file.Idx // x.name, which is how esbuild reads an import from a CommonJS module

	classes   []span                // that enclose the current node
	owners    map[string][]span     // the classes and objects that define a member
	selfReads map[string][]file.Idx // this.name
}

// findHooks sets the fields that tell the author's hooks from other functions with their names.
func (p *Script) findHooks(t *tree, hooks []string) {
	f := &hookFinder{
		tree: t, hooks: hooks, ignored: map[ast.Expression]bool{}, definitions: map[string][]span{},
		uses: map[string][]file.Idx{}, imports: map[string][]file.Idx{}, owners: map[string][]span{}, selfReads: map[string][]file.Idx{},
	}
	walk(t.Program, f.visit)
	_, wrapped := f.exported["default"].(*ast.DotExpression)
	p.ESModule, p.Unexported, p.Helpers = !wrapped, map[string]Unexported{}, map[string]string{}
	for _, name := range hooks {
		if u, ok := f.unexported(name); ok {
			p.Unexported[name] = u
		}
		if position, ok := f.helper(name); ok {
			p.Helpers[name] = position
		}
	}
}

func (f *hookFinder) relevant(name unistring.String) bool {
	return slices.ContainsFunc(f.hooks, func(hook string) bool { return strings.HasPrefix(string(name), hook) })
}

func (f *hookFinder) record(in map[string][]span, name unistring.String, n ast.Node) {
	if f.relevant(name) && !f.generated.has(n.Idx0()) {
		in[string(name)] = append(in[string(name)], spanOf(n))
	}
}

func (f *hookFinder) use(in map[string][]file.Idx, id *ast.Identifier, e ast.Expression) {
	if f.relevant(id.Name) && !f.ignored[e] && !f.generated.has(id.Idx) {
		in[string(id.Name)] = append(in[string(id.Name)], id.Idx)
	}
}

func (f *hookFinder) ignore(e ast.Expression) {
	if id, ok := e.(*ast.Identifier); ok && f.relevant(id.Name) {
		f.ignored[e] = true
	}
}

// define records the variables of a binding or an assignment.
func (f *hookFinder) define(target, whole ast.Node) {
	eachBound(target, func(id *ast.Identifier) {
		f.ignore(id)
		f.record(f.definitions, id.Name, whole)
	})
}

func (f *hookFinder) visit(node any) {
	switch n := node.(type) {
	case *ast.Expression:
		if id, ok := (*n).(*ast.Identifier); ok {
			f.use(f.uses, id, id)
		}
	case *ast.PropertyShort:
		f.use(f.uses, &n.Name, &n.Name)
	case *ast.FunctionDeclaration:
		f.define(n.Function.Name, n)
	case *ast.Binding:
		if n.Initializer != nil { // esbuild may hoist the declaration; the assignment then follows
			f.define(n.Target, &ast.AssignExpression{Left: n.Target, Right: n.Initializer})
		}
	case *ast.AssignExpression:
		f.assignment(n)
	case *ast.UnaryExpression: // such as typeof
		f.ignore(n.Operand)
	case *ast.DotExpression:
		if name := n.Identifier.Name; name != "call" && name != "apply" && name != "bind" {
			f.ignore(n.Left)
		}
		if _, ok := n.Left.(*ast.ThisExpression); ok {
			f.use(f.selfReads, &n.Identifier, n)
		} else if isGlobalObject(n.Left) {
			f.use(f.uses, &n.Identifier, n)
		} else {
			f.use(f.imports, &n.Identifier, n)
		}
	case *ast.CallExpression:
		f.call(n)
	case *ast.ObjectLiteral:
		for _, property := range n.Value {
			f.record(f.owners, memberName(property), n)
		}
	case *ast.ClassLiteral:
		f.leaveClasses(n.Idx0())
		f.classes = append(f.classes, spanOf(n))
		for _, element := range n.Body {
			f.record(f.owners, memberName(element), n)
		}
	}
}

func (f *hookFinder) leaveClasses(at file.Idx) {
	f.classes = slices.DeleteFunc(f.classes, func(class span) bool { return !class.has(at) })
}

func (f *hookFinder) assignment(n *ast.AssignExpression) {
	var object ast.Expression
	var name unistring.String
	switch left := n.Left.(type) {
	case *ast.DotExpression:
		object, name = left.Left, left.Identifier.Name
	case *ast.BracketExpression:
		object, name = left.Left, keyName(left.Member)
	default:
		f.define(left, n)
		return
	}
	switch {
	case isNamed(object, runtimeParam) && name == "exported":
		f.generated, f.exported = spanOf(n), members(n.Right)
	case isNamed(object, runtimeParam) && name == "declared": // appended to the entry, so it maps to the end of that
		f.generated, f.declared, f.own = spanOf(n), members(n.Right), f.position(n.Idx0()).Filename
	case !f.relevant(name):
	case isGlobalObject(object):
		f.setGlobal(name, n.Right, n)
		f.ignored[n.Left] = true
	default:
		f.leaveClasses(n.Idx0())
		f.owners[string(name)] = append(f.owners[string(name)], append(f.classes, spanOf(n))[0])
		f.ignored[n.Left] = n.Operator == jstoken.ASSIGN
	}
}

func (f *hookFinder) call(n *ast.CallExpression) {
	if len(n.ArgumentList) < 2 {
		return
	}
	switch id, _ := n.Callee.(*ast.Identifier); {
	case id != nil && strings.HasPrefix(string(id.Name), "__name"):
		f.ignore(n.ArgumentList[0])
	case id != nil && strings.HasPrefix(string(id.Name), "__export"):
		f.generated = spanOf(n)
	case isGlobalObject(n.ArgumentList[0]): // Object.defineProperty, Object.assign
		f.record(f.definitions, keyName(n.ArgumentList[1]), n)
		for name, value := range members(n.ArgumentList[1]) {
			f.setGlobal(unistring.String(name), value, value)
		}
	}
}

func (f *hookFinder) setGlobal(name unistring.String, value ast.Expression, whole ast.Node) {
	if isNamed(value, name) {
		f.ignore(value)
	}
	f.record(f.definitions, name, whole)
}

// unexported describes the variable that the bundle offers under the name of a hook.
func (f *hookFinder) unexported(name string) (u Unexported, ok bool) {
	var value ast.Expression
	if test, ok := f.declared[name].(*ast.ConditionalExpression); ok {
		value = test.Alternate
	}
	if id, ok := f.exported[name].(*ast.Identifier); ok && slices.Contains(f.original.unexported, name) {
		value, u.Bundled = id, true
	}
	id, ok := value.(*ast.Identifier)
	if !ok { // an import from a CommonJS module, or a constant
		if dot, ok := value.(*ast.DotExpression); ok {
			u.Foreign, u.Used = true, len(f.imports[string(dot.Identifier.Name)]) > 0 || !f.relevant(dot.Identifier.Name)
		}
		return u, value != nil
	}
	all := f.definitions[string(id.Name)]
	i := slices.IndexFunc(all, func(s span) bool { return u.Bundled || f.isOwn(s.from) })
	if i < 0 {
		u.Foreign, u.Used = len(all) > 0, len(f.uses[string(id.Name)]) > 0
		u.Hidden = len(all) > 0 && f.editable(all[0].from) == ""
		return u, true
	}
	u.Position = f.editable(all[i].from)
	for other, e := range f.exported {
		u.Used = u.Used || other != name && isNamed(e, id.Name)
	}
	for _, at := range f.uses[string(id.Name)] {
		j, _ := slices.BinarySearchFunc(all, at, func(s span, at file.Idx) int { return int(s.from - at - 1) })
		inside := j > 0 && all[j-1].has(at) // recursion, or hook = wrap(hook)
		u.Used = u.Used || !inside && (u.Bundled || f.isOwn(at))
	}
	return u, true
}

// isOwn reports whether a position is in the entry's own file.
func (f *hookFinder) isOwn(at file.Idx) bool {
	name := f.position(at).Filename
	if name != f.own || !f.original.mapped {
		return name == f.own
	}
	// If the entry file only re-exports, the bundle ends with another file.
	return !strings.Contains(name, packagesDir) && (f.original.file == "" || path.Base(name) == path.Base(f.original.file))
}

// helper reports whether a member with the name of a hook is only known as one that its own class or object calls.
func (f *hookFinder) helper(name string) (position string, ok bool) {
	reads := slices.Sorted(slices.Values(f.selfReads[name]))
	for _, owner := range f.owners[name] {
		if f.files[f.position(owner.from).Filename] == "" { // in a package
			continue
		}
		if i, _ := slices.BinarySearch(reads, owner.from); i == len(reads) || !owner.has(reads[i]) {
			return "", false
		}
		position = f.editable(owner.from)
	}
	return position, len(reads) > 0
}
