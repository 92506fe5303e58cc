package main

import (
	"go/ast"
	"go/constant"
	"go/types"
	"maps"
	"slices"

	"golang.org/x/tools/go/types/typeutil"
)

// textFlow finds the string constants that can end up in a variable. It is a graph of variables, which include fields,
// parameters and results. It ignores the order of statements, and treats a field as one variable for all values of its
// struct, so it may find too much. It follows neither interfaces nor iterators.
type textFlow struct {
	assigned map[*types.Var][]textSource // by assignments, literals and return statements
	passed   map[*types.Var][]textSource // to a parameter, by all calls
}

// textSource is either a constant or a variable.
type textSource struct {
	text     string
	variable *types.Var
	// inCall is set for a variable within one particular call. That call's arguments are sources of their own, and
	// those of other calls do not count. Otherwise a helper that joins words would bring in the words of all callers.
	inCall bool
}

func newTextFlow() *textFlow {
	return &textFlow{
		assigned: map[*types.Var][]textSource{},
		passed:   map[*types.Var][]textSource{},
	}
}

// textsReaching returns the non-empty constants that can end up in target, sorted. It does not look behind the
// variables for which stopsAt is true.
func (f *textFlow) textsReaching(target *types.Var, stopsAt func(*types.Var) bool) []string {
	texts := map[string]bool{}
	seen := map[textSource]bool{}

	var visit func(textSource)
	visit = func(source textSource) {
		if source.text != "" {
			texts[source.text] = true
		}
		if source.variable == nil || seen[source] || stopsAt(source.variable) {
			return
		}
		seen[source] = true

		inCall := source.inCall && !source.variable.IsField() // a field may have been set outside the call
		for _, next := range f.assigned[source.variable] {
			next.inCall = next.inCall || inCall
			visit(next)
		}
		if !inCall {
			for _, next := range f.passed[source.variable] {
				visit(next)
			}
		}
	}

	visit(textSource{variable: target})
	return slices.Sorted(maps.Keys(texts))
}

// addPackage adds the statements of a package to the graph.
func (f *textFlow) addPackage(files []*ast.File, info *types.Info) {
	for _, file := range files {
		ast.Walk(flowBuilder{flow: f, info: info}, file)
	}
}

// flowBuilder is the [ast.Visitor] that fills a [textFlow].
type flowBuilder struct {
	flow    *textFlow
	info    *types.Info
	results *types.Tuple // of the enclosing function
}

// Visit records where a node stores values.
func (b flowBuilder) Visit(node ast.Node) ast.Visitor {
	switch node := node.(type) {
	case *ast.FuncDecl:
		b.results = signatureOf(b.info.TypeOf(node.Name)).Results()
	case *ast.FuncLit:
		b.results = signatureOf(b.info.TypeOf(node)).Results()
	case *ast.ReturnStmt:
		for i := range b.results.Len() {
			b.assignNth(b.results.At(i), node.Results, i)
		}
	case *ast.AssignStmt:
		for i, target := range node.Lhs {
			b.assignNth(b.variableOf(target), node.Rhs, i)
		}
	case *ast.ValueSpec:
		for i, name := range node.Names {
			b.assignNth(b.variableOf(name), node.Values, i)
		}
	case *ast.RangeStmt:
		b.assign(b.variableOf(node.Key), node.X)
		b.assign(b.variableOf(node.Value), node.X)
	case *ast.CompositeLit:
		b.assignFields(node)
	case *ast.CallExpr:
		b.passArguments(node)
	}
	return b
}

// assignNth assigns the nth of some values, which may be the results of one call.
func (b flowBuilder) assignNth(target *types.Var, values []ast.Expr, n int) {
	if target == nil || len(values) == 0 {
		return
	}

	call, isCall := values[0].(*ast.CallExpr)
	_, isTuple := b.info.TypeOf(values[0]).(*types.Tuple)
	switch {
	case isCall && isTuple:
		b.flow.assigned[target] = append(b.flow.assigned[target], b.sourcesOfResult(call, n)...)
	case n < len(values):
		b.assign(target, values[n])
	}
}

func (b flowBuilder) assign(target *types.Var, value ast.Expr) {
	if target != nil {
		b.flow.assigned[target] = append(b.flow.assigned[target], b.sourcesOf(value)...)
		b.connectFunction(target, value)
	}
}

// assignFields records the fields of a struct literal.
func (b flowBuilder) assignFields(literal *ast.CompositeLit) {
	literalType := b.info.TypeOf(literal)
	if pointer, ok := literalType.(*types.Pointer); ok { // as for an element of []*T{{…}}
		literalType = pointer.Elem()
	}
	fields, ok := literalType.Underlying().(*types.Struct)
	if !ok {
		return
	}

	for i, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			b.assign(b.variableOf(pair.Key), pair.Value)
		} else {
			b.assign(fields.Field(i).Origin(), element)
		}
	}
}

func (b flowBuilder) passArguments(call *ast.CallExpr) {
	callee := b.calleeOf(call)
	if callee == nil {
		return
	}

	last := callee.Params().Len() - 1 // which takes the rest, if it is variadic
	for i, argument := range call.Args {
		if last < 0 {
			break // a method expression, whose only argument is the receiver
		}
		parameter := callee.Params().At(min(i, last)).Origin()
		b.flow.passed[parameter] = append(b.flow.passed[parameter], b.sourcesOf(argument)...)
		b.connectFunction(parameter, argument)
	}
}

// connectFunction lets the calls of target reach value, if both are functions.
func (b flowBuilder) connectFunction(target *types.Var, value ast.Expr) {
	declared := signatureOf(target.Type())
	actual := signatureOf(b.info.TypeOf(value))
	if declared == nil || actual == nil {
		return
	}

	for i := range min(declared.Params().Len(), actual.Params().Len()) {
		parameter := actual.Params().At(i)
		b.flow.passed[parameter] = append(b.flow.passed[parameter], textSource{variable: declared.Params().At(i)})
	}
	for i := range min(declared.Results().Len(), actual.Results().Len()) {
		result := declared.Results().At(i)
		b.flow.assigned[result] = append(b.flow.assigned[result], textSource{variable: actual.Results().At(i)})
	}
}

// sourcesOf returns the constants and variables from which an expression takes its text.
func (b flowBuilder) sourcesOf(expr ast.Expr) []textSource {
	if value := b.info.Types[expr].Value; value != nil && value.Kind() == constant.String {
		return []textSource{{text: constant.StringVal(value)}}
	}
	if t := b.info.TypeOf(expr); !canHoldText(t) {
		return sourcesOfStringer(t)
	}

	switch expr := ast.Unparen(expr).(type) {
	case *ast.BinaryExpr:
		return b.sourcesOfAll(expr.X, expr.Y)
	case *ast.CallExpr:
		return b.sourcesOfResult(expr, 0)
	case *ast.CompositeLit:
		return b.sourcesOfAll(expr.Elts...)
	case *ast.IndexExpr:
		return b.sourcesOf(expr.X)
	case *ast.SliceExpr:
		return b.sourcesOf(expr.X)
	default:
		return []textSource{{variable: b.variableOf(expr)}}
	}
}

func (b flowBuilder) sourcesOfAll(exprs ...ast.Expr) []textSource {
	var sources []textSource
	for _, expr := range exprs {
		if pair, ok := expr.(*ast.KeyValueExpr); ok {
			expr = pair.Value
		}
		sources = append(sources, b.sourcesOf(expr)...)
	}
	return sources
}

// sourcesOfResult returns the sources of a call's nth result: what the callee returns, and all arguments.
func (b flowBuilder) sourcesOfResult(call *ast.CallExpr, n int) []textSource {
	sources := b.sourcesOfAll(call.Args...)
	if callee := b.calleeOf(call); callee != nil {
		sources = append(sources, textSource{variable: callee.Results().At(n).Origin(), inCall: true})
	}
	return sources
}

// sourcesOfStringer returns the result of a type's method String, if it has one. The package fmt calls it.
func sourcesOfStringer(t types.Type) []textSource {
	if t == nil {
		return nil
	}

	member, _, _ := types.LookupFieldOrMethod(t, false, nil, "String")
	method, ok := member.(*types.Func)
	if !ok || method.Signature().Results().Len() != 1 {
		return nil
	}
	return []textSource{{variable: method.Origin().Signature().Results().At(0), inCall: true}}
}

// calleeOf returns the declared signature of what a call invokes, or nil for a conversion or a built-in function.
func (b flowBuilder) calleeOf(call *ast.CallExpr) *types.Signature {
	if function := typeutil.StaticCallee(b.info, call); function != nil {
		return function.Origin().Signature()
	}
	if !b.info.Types[call.Fun].IsValue() {
		return nil
	}
	return signatureOf(b.info.TypeOf(call.Fun))
}

// variableOf returns the variable that an expression such as x, x.field, x[i] or *x refers to, or nil.
func (b flowBuilder) variableOf(expr ast.Expr) *types.Var {
	switch expr := expr.(type) {
	case *ast.Ident:
		if variable, ok := b.info.ObjectOf(expr).(*types.Var); ok {
			return variable.Origin()
		}
	case *ast.SelectorExpr:
		return b.variableOf(expr.Sel)
	case *ast.IndexExpr:
		return b.variableOf(expr.X)
	case *ast.StarExpr:
		return b.variableOf(expr.X)
	}
	return nil
}

// signatureOf returns nil unless t is the type of a function.
func signatureOf(t types.Type) *types.Signature {
	if t == nil {
		return nil
	}
	signature, _ := t.Underlying().(*types.Signature)
	return signature
}

// canHoldText reports whether t is a string, an error, any, or a collection of these.
func canHoldText(t types.Type) bool {
	if t == nil {
		return false
	}
	if isError(t) {
		return true
	}

	switch t := t.Underlying().(type) {
	case *types.Basic:
		return t.Info()&types.IsString != 0
	case *types.Interface:
		return t.Empty()
	case *types.Tuple: // as for text, ok := texts[key]
		return t.Len() > 0 && canHoldText(t.At(0).Type())
	case *types.Slice:
		return canHoldText(t.Elem())
	case *types.Array:
		return canHoldText(t.Elem())
	case *types.Map:
		return canHoldText(t.Elem())
	}
	return false
}

func isError(t types.Type) bool {
	return types.Identical(t, types.Universe.Lookup("error").Type())
}
