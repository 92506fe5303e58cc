package tests

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestModulesCanBeScanned checks what Caddy's download page requires of a plugin, whose source it scans: each package
// registers its own modules, as RegisterModule(T{}) or RegisterModule(new(T)).
func TestModulesCanBeScanned(t *testing.T) {
	const format = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}	{{end}}{{end}}`
	packages, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", format, "..").Output()
	if err != nil {
		t.Fatal(err)
	}

	modules := 0
	for line := range strings.Lines(string(packages)) {
		var found moduleTypes
		for name := range strings.SplitSeq(strings.TrimSpace(line), "\t") {
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(file, found.visit)
		}

		slices.Sort(found.declared)
		slices.Sort(found.registered)
		if !slices.Equal(found.declared, found.registered) {
			t.Errorf(
				"%s: the package declares the modules %q, and registers %q",
				strings.Fields(line)[0],
				found.declared,
				found.registered,
			)
		}

		modules += len(found.declared)
	}
	if modules == 0 {
		t.Error("found no module")
	}
}

// moduleTypes has the names of a package's types that are Caddy modules.
type moduleTypes struct{ declared, registered []string }

func (m *moduleTypes) visit(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.FuncDecl:
		if node.Recv != nil && node.Name.Name == "CaddyModule" {
			receiver := node.Recv.List[0].Type
			if pointer, ok := receiver.(*ast.StarExpr); ok {
				receiver = pointer.X
			}
			m.declared = append(m.declared, types.ExprString(receiver))
		}

	case *ast.CallExpr:
		if types.ExprString(node.Fun) == "caddy.RegisterModule" {
			m.registered = append(m.registered, registeredType(node.Args[0]))
		}
	}

	return true
}

// registeredType returns the T of T{} or new(T). Any other argument is returned as it is written.
func registeredType(argument ast.Expr) string {
	switch argument := argument.(type) {
	case *ast.CompositeLit:
		return types.ExprString(argument.Type)
	case *ast.CallExpr:
		if types.ExprString(argument.Fun) == "new" {
			return types.ExprString(argument.Args[0])
		}
	}
	return "the expression " + types.ExprString(argument)
}
