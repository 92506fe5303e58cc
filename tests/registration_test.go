package tests

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"testing"
)

// TestModulesCanBeScanned checks what Caddy's download page requires of a plugin, whose source it scans: each package
// registers its own modules, as RegisterModule(T{}) or RegisterModule(new(T)).
func TestModulesCanBeScanned(t *testing.T) {
	modules := 0
	for _, p := range pluginPackages(t) {
		var found moduleTypes
		for _, name := range p.GoFiles {
			path := filepath.Join(p.Dir, name)
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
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
				p.ImportPath,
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

// pluginPackages returns the plugin, and the packages of this module that it is linked with.
func pluginPackages(t *testing.T) (linked []pkg) {
	t.Helper()
	all := listPackages(t)
	plugin := slices.IndexFunc(all, func(p pkg) bool { return p.ImportPath == module })
	if plugin < 0 {
		t.Fatalf("go list did not find %s", module)
	}

	for i, p := range all {
		if i == plugin || slices.Contains(all[plugin].Deps, p.ImportPath) {
			linked = append(linked, p)
		}
	}
	return linked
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
