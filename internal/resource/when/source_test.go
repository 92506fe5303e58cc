package when

import (
	"go/ast"
	goparser "go/parser"
	"go/token"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// mayReadText lists the files and directories that may search the text of a condition.
var mayReadText = []string{
	"internal/resource/when/",
	// They look up placeholders for validation and feature levels, and must not link CEL.
	"internal/resource/kind_level.go",
	"internal/resource/route.go",
	// It recognizes the conditions that it has written itself, to replace them.
	"internal/importer/openapi/merge.go",
}

// searches matches the names of the functions that look into a string, in strings, bytes, regexp and our own packages.
var searches = regexp.MustCompile(
	`^(Contains|Count|Cut|Fields|Find|Has(Prefix|Suffix)|(Last)?Index|Match|PathParams|ReadsOf|Replace|Split|Trim)`,
)

// Two spellings of a condition must be treated alike, which a search of the text never achieves: use [Reads].
func TestNoPackageSearchesConditions(t *testing.T) {
	root, files, exempt := os.DirFS("../../.."), token.NewFileSet(), 0
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "node_modules", "tests"}, entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go"), strings.HasSuffix(name, "_test.go"):
			return nil
		}

		source, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		file, err := goparser.ParseFile(files, name, source, goparser.SkipObjectResolution)
		if err != nil {
			return err
		}

		for node := range ast.Preorder(file) {
			if call, ok := node.(*ast.CallExpr); !ok || !searchesCondition(call) {
				continue
			}
			if slices.ContainsFunc(mayReadText, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
				exempt++
			} else {
				t.Errorf("%s searches the text of a condition", files.Position(node.Pos()))
			}
		}

		return nil
	})
	if err != nil || exempt == 0 {
		t.Errorf("error %v; %d of the known searches were found", err, exempt)
	}
}

func searchesCondition(call *ast.CallExpr) bool {
	if fun, ok := call.Fun.(*ast.SelectorExpr); ok && lastName(fun.X) == "slices" {
		return false // it compares whole conditions
	}
	return searches.MatchString(lastName(call.Fun)) && slices.ContainsFunc(call.Args, func(arg ast.Expr) bool {
		return slices.Contains([]string{"When", "when"}, lastName(arg))
	})
}

// lastName returns When for step.When, and also for a conversion such as []byte(step.When).
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.CallExpr:
		if len(e.Args) == 1 && lastName(e.Fun) != "Reads" {
			return lastName(e.Args[0])
		}
	}
	return ""
}
