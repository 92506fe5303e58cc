package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// structDocs holds the types of some packages, with their comments. They are keyed by qualified name, as in
// "handlers.Limits".
type structDocs struct {
	types             map[string]*doc.Type
	structsByModuleID map[string]string // struct names, by Caddy module ID
}

// field is one field of a struct, as JSON has it.
type field struct {
	name, doc  string
	typ        string // the JSON type, such as "list of string"
	structName string // the loaded struct that is its type or element type, or ""
	siteOnly   bool   // only a site can set it, not a resource that uses the policy
}

// loadStructs reads the packages that match some patterns.
func loadStructs(patterns ...string) (*structDocs, error) {
	s := &structDocs{types: map[string]*doc.Type{}, structsByModuleID: map[string]string{}}
	for _, pattern := range patterns {
		files, _ := filepath.Glob(filepath.Join(pattern, "*.go"))
		if files == nil {
			return nil, fmt.Errorf("%s has no Go files", pattern)
		}
		// Keep one file of each directory, so that each package is loaded once.
		files = slices.CompactFunc(files, func(a, b string) bool { return filepath.Dir(a) == filepath.Dir(b) })
		for _, file := range files {
			if err := s.loadPackage(filepath.Dir(file)); err != nil {
				return nil, err
			}
		}
	}
	return s, nil
}

// parsePackage parses the Go files in dir, without the tests. It fails if there are none.
func parsePackage(fileSet *token.FileSet, dir string) ([]*ast.File, error) {
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}

	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fileSet, name, nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s has no Go files", dir)
	}
	return files, nil
}

// loadPackage adds the types and Caddy modules of the package in dir.
func (s *structDocs) loadPackage(dir string) error {
	fileSet := token.NewFileSet()
	files, err := parsePackage(fileSet, dir)
	if err != nil {
		return err
	}

	pkg := files[0].Name.Name
	for _, file := range files {
		for _, decl := range file.Decls {
			s.recordModule(pkg, decl)
		}
	}

	pkgDocs, err := doc.NewFromFiles(fileSet, files, pkg, doc.AllDecls)
	if err != nil {
		return err
	}
	for _, t := range pkgDocs.Types {
		s.types[pkg+"."+t.Name] = t
	}
	return nil
}

// recordModule records the module ID that decl returns, if decl is a CaddyModule method.
func (s *structDocs) recordModule(pkg string, decl ast.Decl) {
	method, ok := decl.(*ast.FuncDecl)
	if !ok || method.Name.Name != "CaddyModule" || method.Recv == nil {
		return
	}

	ast.Inspect(method, func(n ast.Node) bool {
		// The ID is the only field of the returned caddy.ModuleInfo whose value is a string literal.
		kv, ok := n.(*ast.KeyValueExpr)
		if !ok {
			return true
		}
		if literal, ok := kv.Value.(*ast.BasicLit); ok {
			if id, err := strconv.Unquote(literal.Value); err == nil {
				s.structsByModuleID[id] = typeName(pkg, method.Recv.List[0].Type)
			}
		}
		return true
	})
}

// typeName returns the qualified name of the type in expr, or of its elements for a pointer or a list. It returns "" if
// the type has no name.
func typeName(pkg string, expr ast.Expr) string {
	switch e := expr.(type) {
	case *ast.Ident:
		return pkg + "." + e.Name
	case *ast.SelectorExpr:
		return fmt.Sprint(e.X) + "." + e.Sel.Name
	case *ast.StarExpr:
		return typeName(pkg, e.X)
	case *ast.ArrayType:
		return typeName(pkg, e.Elt)
	}
	return ""
}

// fields lists the JSON fields of the named struct, including those of embedded structs.
func (s *structDocs) fields(name string) []field {
	t, ok := s.types[name]
	if !ok {
		return nil
	}
	spec, ok := t.Decl.Specs[0].(*ast.TypeSpec)
	if !ok {
		return nil
	}
	body, ok := spec.Type.(*ast.StructType)
	if !ok {
		return nil
	}

	pkg, _, _ := strings.Cut(name, ".")
	var list []field
	for _, f := range body.Fields.List {
		if len(f.Names) == 0 { // embedded
			list = append(list, s.fields(typeName(pkg, f.Type))...)
		} else if described, ok := s.describeField(pkg, f); ok {
			list = append(list, described)
		}
	}
	return list
}

// describeField describes a field of a struct in pkg. It returns false if the field's tag gives it no JSON name.
func (s *structDocs) describeField(pkg string, f *ast.Field) (field, bool) {
	if f.Tag == nil {
		return field{}, false
	}
	tagText, _ := strconv.Unquote(f.Tag.Value) // the parser has accepted the literal
	tag := reflect.StructTag(tagText)
	jsonName, _, _ := strings.Cut(tag.Get("json"), ",")
	if jsonName == "" || jsonName == "-" {
		return field{}, false
	}

	described := field{name: jsonName, doc: f.Doc.Text(), typ: jsonType(f.Type), siteOnly: tag.Get("use") == "-"}
	if name := typeName(pkg, f.Type); s.types[name] != nil && strings.Contains(described.typ, "object") {
		described.structName = name // it has a section to link to
	}
	return described, true
}

// jsonType describes the JSON form of a Go type, such as "list of string".
func jsonType(expr ast.Expr) string {
	switch e := expr.(type) {
	case *ast.StarExpr:
		return jsonType(e.X)
	case *ast.ArrayType:
		return "list of " + jsonType(e.Elt)
	case *ast.MapType:
		return "object of " + jsonType(e.Value)
	case *ast.SelectorExpr:
		return cmp.Or(importedTypes[typeName("", e)], "object")
	case *ast.Ident:
		switch e.Name {
		case "string", "bool":
			return e.Name
		case "int", "int64", "uint64", "uint", "uint16", "uint32":
			return "integer"
		case "PlanLimit":
			return "integer or unlimited"
		}
	}
	return "object"
}

// importedTypes are the JSON types of fields whose Go type is from another package.
var importedTypes = map[string]string{
	"caddy.Duration": "duration", "policy.StringList": "string, or list of string", "policy.Size": "size",
	"json.RawMessage": "JSON", "http.Header": "object of list of string",
}
