package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// warningHelpers begins the source of each case.
const warningHelpers = `package p
type Finding struct{ Field, Message string }
func sprintf(format string, args ...any) string { return "" }
func warn(field, format string, args ...any) { _ = Finding{Field: field, Message: sprintf(format, args...)} }
`

func TestTextFlowFindsOnlyTheTextsOfMessages(t *testing.T) {
	for name, tt := range map[string]struct {
		source string
		want   []string
	}{
		"format in two pieces": {
			source: `func f() { warn("field", "a " + "%s", "b") }`,
			want:   []string{"a %s", "b"},
		},
		"variable": {
			source: `func f(x bool) { verb := "is"; if x { verb = "are" }; warn("", verb) }`,
			want:   []string{"are", "is"},
		},
		"second result": {
			source: `func g() (string, string) { return "other", "a" }; func f() { _, s := g(); warn("", s) }`,
			want:   []string{"a"},
		},
		"table": {
			source: `var rows = []struct{ key, text string }{{"key", "a"}}; func f() { warn("", rows[0].text) }`,
			want:   []string{"a"},
		},
		"map": {
			source: `var texts = map[string]string{"key": "a"}; func f() { s, _ := texts["key"]; warn("", s) }`,
			want:   []string{"a"},
		},
		"callback": {
			source: `func g(report func(string)) { report("a") }; func f() { g(func(s string) { warn("", s) }) }`,
			want:   []string{"a"},
		},
		"method String": {
			source: `type key int; func (key) String() string { return "a" }; func f(k key) { warn("", "%s", k) }`,
			want:   []string{"%s", "a"},
		},
		"later prefix": {
			source: `func f(w *Finding) { w.Message = "a: " + w.Message }`,
			want:   []string{"a: "},
		},
		"helper with another caller": {
			source: `func g(s string) string { return s + "!" }; func f() { warn("", g("a")); g("other") }`,
			want:   []string{"!", "a"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := textsOfMessages(t, warningHelpers+tt.source)
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("the texts that reach Finding.Message (-want +got):\n%s", diff)
			}
		})
	}
}

func textsOfMessages(t *testing.T, source string) []string {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, "p.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}

	files := []*ast.File{file}
	info := &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{},
		Defs:  map[*ast.Ident]types.Object{},
		Uses:  map[*ast.Ident]types.Object{},
	}
	pkg, err := new(types.Config).Check("p", positions, files, info)
	if err != nil {
		t.Fatal(err)
	}

	flow := newTextFlow()
	flow.addPackage(files, info)
	never := func(*types.Var) bool { return false }
	return flow.textsReaching(lookupField(pkg, "Finding", "Message"), never)
}
