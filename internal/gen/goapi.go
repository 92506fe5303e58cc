package main

import (
	"context"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
)

// goPackages are those whose exported names other programs may use.
var goPackages = []string{
	"", "adminext", "caddymodule", "handlers", "handlers/policy", "handlers/policy/policytest", "raftstorage", "types",
}

// addGoNames adds the exported names of goPackages, with the fields and methods of their types.
func addGoNames(set nameSet) error {
	exportFileByPath, err := exportFiles()
	if err != nil {
		return err
	}

	packageImporter := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exportFileByPath[path]) //nolint:gosec // by go list
	})

	for _, dir := range goPackages {
		path := strings.TrimSuffix("github.com/dgate-io/caddy-dgate/"+dir, "/")
		pkg, err := packageImporter.Import(path)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		addPackageNames(set, pkg)
	}
	return nil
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

// exportFiles builds the packages, and returns the file with each one's export data, by import path.
func exportFiles() (map[string]string, error) {
	cmd := exec.CommandContext(
		context.Background(), "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./...",
	)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()

	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return files, err
}
