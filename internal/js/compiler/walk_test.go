package compiler

import (
	"reflect"
	"slices"
	"testing"

	"github.com/dop251/goja"
	"github.com/dop251/goja/ast"
)

// Reflection finds every node that goja's types have.
func TestWalkAgreesWithReflection(t *testing.T) {
	program, err := goja.Parse("", `
var [a = 1, , ...b] = [1, ...c], { d, e: f = 2, [g]: h, i = 3, ...j } = { k, l: /x/, m() {}, get n() {}, ...o };
class A extends (B) { #p = 1; static q; [r]() { super.s(#p in this, this.#p, new.target) } static { t } }
async function u(v = 1, ...w) { await x?.y?.[z]?.(null); for await (const a of b) debugger; return }
function* gen() { yield; yield* a }
l: for (let a = 1; a; a++) for (var b; ; ) for (c; ; ) for (var d in e) for (f.g of h) continue l;
do if (a) b; else ; while (true); while (a) with (b) throw new C(d);
switch (a) { case 1: b; default: c }
try { a } catch ({ b }) { c } try {} catch {} try {} finally { d }
const k = (a, b ? () => 1 : (c) => { d += -e * "f" });`+"tag`a${b}c`")
	if err != nil {
		t.Fatal(err)
	}

	var got, want []any
	walk(program, func(node any) { got = append(got, node) })
	walkValue(reflect.ValueOf(program.Body), func(node any) { want = append(want, node) })
	if !slices.Equal(got, want) {
		t.Errorf("visited %d nodes, want %d in the same order", len(got), len(want))
	}
}

func walkValue(v reflect.Value, f func(node any)) {
	switch v.Kind() {
	case reflect.Interface:
		if v.Type() == expressionType && !v.IsNil() {
			f(v.Addr().Interface())
		}
		walkValue(v.Elem(), f)

	case reflect.Pointer:
		if v.IsNil() {
			return
		}
		node := v.Interface()
		if _, ok := node.(*ast.Identifier); ok {
			return
		}
		f(node)
		if e := v.Elem(); e.Kind() == reflect.Struct {
			walkValue(e, f)
		}

	case reflect.Slice:
		for i := range v.Len() {
			walkValue(v.Index(i), f)
		}
	case reflect.Struct:
		if v.Type().PkgPath() != astPath {
			return // positions of the parser
		}
		for i := range v.NumField() {
			// it duplicates nodes of the body
			if f0 := v.Type().Field(i); f0.IsExported() && f0.Name != "DeclarationList" {
				walkValue(v.Field(i), f)
			}
		}
	}
}

var (
	astPath        = reflect.TypeFor[ast.Program]().PkgPath()
	expressionType = reflect.TypeFor[ast.Expression]()
)
