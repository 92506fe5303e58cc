package main

import (
	"errors"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

const modulePath = "github.com/dgate-io/caddy-dgate"

// addGoSource adds what only the Go source shows: the exported names, and the texts of warnings.
func addGoSource(set nameSet) error {
	product, err := loadProduct()
	if err != nil {
		return err
	}

	for _, pkg := range product {
		if isImportable(pkg) {
			set.add("package", pkg.PkgPath)
			addPackageNames(set, pkg.Types)
		}
	}
	return addWarningTexts(set, product)
}

// loadProduct parses and type-checks the packages of this module, except those that only serve its tests.
func loadProduct() ([]*packages.Package, error) {
	all, err := packages.Load(&packages.Config{Mode: packages.LoadSyntax}, "./...")
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(all) > 0 {
		return nil, errors.New("the packages above do not compile")
	}

	return slices.DeleteFunc(all, func(pkg *packages.Package) bool {
		return hasPathElement(pkg, "tests") || hasPathElement(pkg, "node_modules")
	}), nil
}

// isImportable reports whether another module can import a package.
func isImportable(pkg *packages.Package) bool {
	return pkg.Name != "main" && !hasPathElement(pkg, "internal")
}

func hasPathElement(pkg *packages.Package, element string) bool {
	return slices.Contains(strings.Split(pkg.PkgPath, "/"), element)
}

// addPackageNames adds the exported names of one package, with the fields and methods of its types.
func addPackageNames(set nameSet, pkg *types.Package) {
	for _, name := range pkg.Scope().Names() {
		object := pkg.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}

		qualified := pkg.Name() + "." + name
		set.add("go", qualified)
		if _, ok := object.(*types.TypeName); ok {
			addMemberNames(set, qualified, object.Type())
		}
	}
}

// addMemberNames adds the exported fields and methods of a type. The methods include those of embedded fields.
func addMemberNames(set nameSet, name string, t types.Type) {
	receiver := t
	if _, isInterface := t.Underlying().(*types.Interface); !isInterface {
		receiver = types.NewPointer(t) // its method set includes that of t
	}
	for method := range types.NewMethodSet(receiver).Methods() {
		if method.Obj().Exported() {
			set.add("go", name+"."+method.Obj().Name())
		}
	}

	if s, ok := t.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			if field.Exported() {
				set.add("go", name+"."+field.Name())
			}
		}
	}
}
