package model

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// playWording checks that no released warning is reworded, because the values of deploy --accept end with a digest of
// their message. The project of playCLI raises only some warnings, so this reads the source.
//
// Each case is a text that the old release passes to a call together with a rule. A build has the case if it has that
// text anywhere, so the code may move.
func playWording(t *testing.T, b build) transcript {
	released := readTexts(t, oldBuild().source)
	if len(released.ofWarnings) == 0 {
		t.Fatal("found no message of a warning")
	}

	own := readTexts(t, b.source)
	results := transcript{}
	for _, text := range released.ofWarnings {
		results["wording/"+text] = "reworded\n"
		if own.all[text] {
			results["wording/"+text] = "kept\n"
		}
	}

	return results
}

// sourceTexts has the constant strings of a source tree.
type sourceTexts struct {
	all        map[string]bool
	ofWarnings []string

	rules map[string]bool // the names of their variables
	calls []*ast.CallExpr
}

func readTexts(t *testing.T, source string) *sourceTexts {
	texts := &sourceTexts{all: map[string]bool{}, rules: map[string]bool{}}
	for _, dir := range []string{"adminext", "caddymodule", "handlers", "internal"} {
		err := fs.WalkDir(os.DirFS(source), dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}

			file, err := parser.ParseFile(
				token.NewFileSet(),
				filepath.Join(source, path),
				nil,
				parser.SkipObjectResolution,
			)
			if err == nil {
				ast.Inspect(file, texts.visit)
			}

			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	for _, call := range texts.calls {
		method, _ := call.Fun.(*ast.SelectorExpr)
		namesRule := (method != nil && texts.isRule(method.X)) || slices.ContainsFunc(call.Args, texts.isRule)
		if !namesRule {
			continue
		}
		for _, argument := range call.Args {
			texts.ofWarnings = append(texts.ofWarnings, phrasesOf(argument)...)
		}
	}

	return texts
}

func (s *sourceTexts) visit(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.ValueSpec:
		if len(node.Values) == 1 && isCallOf("define", node.Values[0]) {
			s.rules[node.Names[0].Name] = true
		}
	case *ast.CallExpr:
		s.calls = append(s.calls, node)
	case ast.Expr:
		for _, phrase := range phrasesOf(node) {
			s.all[phrase] = true
		}
	}

	return true
}

func isCallOf(function string, expr ast.Expr) bool {
	call, ok := expr.(*ast.CallExpr)
	if !ok {
		return false
	}
	name, ok := call.Fun.(*ast.Ident)
	return ok && name.Name == function
}

// isRule reports whether an expression is a rule's variable, from within the package lint or from another.
func (s *sourceTexts) isRule(expr ast.Expr) bool {
	if selector, ok := expr.(*ast.SelectorExpr); ok {
		pkg, ok := selector.X.(*ast.Ident)
		return ok && pkg.Name == "lint" && s.rules[selector.Sel.Name]
	}
	name, ok := expr.(*ast.Ident)
	return ok && s.rules[name.Name]
}

// phrasesOf returns the constant parts of a concatenation that have several words. Adjacent literals count as one, so
// that a message can be wrapped anew.
func phrasesOf(expr ast.Expr) []string {
	const separator = "\x00"
	var flatten func(ast.Expr) string
	flatten = func(expr ast.Expr) string {
		if sum, ok := expr.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
			return flatten(sum.X) + flatten(sum.Y)
		}
		if literal, ok := expr.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
			return text
		}
		return separator
	}

	return slices.DeleteFunc(strings.Split(flatten(expr), separator), func(part string) bool {
		return len(strings.Fields(part)) < 2
	})
}
