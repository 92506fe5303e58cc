// Command unchanged prints the names of the tests of a release that today's tests repeat word for word, so that
// .ci/compat need not run them twice.
//
//	unchanged today's-tests released-package...
//
// The first argument is a directory of packages. A test is unchanged if one of them has its function, and every
// declaration of its package that it uses. It may have moved to another file or package.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1) //nolint:forbidigo // this is a main
	}
}

func run(out io.Writer, args []string) error {
	if len(args) < 2 {
		return errors.New("usage: unchanged today's-tests released-package [released-package...]")
	}

	current, err := readDeclarations(filepath.Join(args[0], "*"))
	if err != nil {
		return err
	}

	// Two packages can have tests of the same name, and go test would skip both.
	unchanged, changed := map[string]bool{}, map[string]bool{}
	for _, dir := range args[1:] {
		released, err := readDeclarations(dir)
		if err != nil {
			return err
		}

		for name := range released {
			switch {
			case !strings.HasPrefix(name, "Test") || name == "TestMain":
			case released.areIn(current, name, map[string]bool{}):
				unchanged[name] = true
			default:
				changed[name] = true
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(unchanged)) {
		if !changed[name] {
			fmt.Fprintln(out, name)
		}
	}
	return nil
}

// A declaration is a function, method, type, variable or constant at the top level of a file.
type declaration struct {
	text string   // without its doc comment
	uses []string // all identifiers in it, which includes more than it really uses
}

// declarations has them by name. Methods of different types can share one.
type declarations map[string][]declaration

// areIn reports whether current has the declarations with a name, and all that these use.
func (d declarations) areIn(current declarations, name string, visited map[string]bool) bool {
	if visited[name] {
		return true
	}
	visited[name] = true

	for _, released := range d[name] {
		isSame := func(other declaration) bool { return other.text == released.text }
		if !slices.ContainsFunc(current[name], isSame) {
			return false
		}

		for _, used := range released.uses {
			if !d.areIn(current, used, visited) {
				return false
			}
		}
	}
	return true
}

// readDeclarations reads the test files in the directories that match a pattern.
func readDeclarations(dirs string) (declarations, error) {
	files, err := filepath.Glob(filepath.Join(dirs, "*_test.go"))
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s has no tests", dirs)
	}

	found := declarations{}
	for _, file := range files {
		if err := found.addFile(file); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (d declarations) addFile(path string) error {
	source, err := os.ReadFile(path) //nolint:gosec // the caller names the directory
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}

	for _, node := range file.Decls {
		text := source[node.Pos()-file.FileStart : node.End()-file.FileStart]
		found := declaration{text: string(text), uses: identifiers(node)}
		for _, name := range declaredNames(node) {
			d[name] = append(d[name], found)
		}
	}
	return nil
}

func identifiers(node ast.Node) (names []string) {
	for inner := range ast.Preorder(node) {
		if identifier, ok := inner.(*ast.Ident); ok && identifier.Name != "_" {
			names = append(names, identifier.Name)
		}
	}
	return names
}

func declaredNames(node ast.Decl) (names []string) {
	switch node := node.(type) {
	case *ast.FuncDecl:
		return []string{node.Name.Name}

	case *ast.GenDecl:
		for _, spec := range node.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				names = append(names, spec.Name.Name)
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					names = append(names, name.Name)
				}
			}
		}
	}
	return names
}
