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

// structs are the exported structs of some packages, with their comments. They go by the name of
// their package and their own, as in "handlers.Limits".
type structs struct {
	types   map[string]*doc.Type
	funcs   map[string]string // comments of functions, and of methods as "handlers.Limits.Set"
	modules map[string]string // by the id of the Caddy module that they are
}

// field is one field of a struct, as JSON has it.
type field struct {
	name, doc  string
	typ        string // in words
	structName string // the struct that it has or has a list of, if one of ours
	siteOnly   bool   // whether resources cannot set it, which use the struct as a policy
}

// loadStructs reads the packages that match some patterns.
func loadStructs(dirs ...string) (*structs, error) {
	s := &structs{types: map[string]*doc.Type{}, funcs: map[string]string{}, modules: map[string]string{}}
	for _, pattern := range dirs {
		files, _ := filepath.Glob(filepath.Join(pattern, "*.go"))
		if files == nil {
			return nil, fmt.Errorf("%s has no Go files", pattern)
		}
		for _, file := range slices.CompactFunc(files, func(a, b string) bool {
			return filepath.Dir(a) == filepath.Dir(b)
		}) {
			if err := s.load(filepath.Dir(file)); err != nil {
				return nil, err
			}
		}
	}
	return s, nil
}

func (s *structs) load(dir string) error {
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return err
	}
	set := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(set, name, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	if len(files) == 0 {
		return fmt.Errorf("%s has no Go files", dir)
	}
	pkg := files[0].Name.Name
	for _, file := range files {
		for _, decl := range file.Decls {
			s.recordModule(pkg, decl)
			s.recordFuncDoc(pkg, decl)
		}
	}
	docs, err := doc.NewFromFiles(set, files, pkg, doc.AllDecls)
	if err != nil {
		return err
	}
	for _, t := range docs.Types {
		s.types[pkg+"."+t.Name] = t
	}
	return nil
}

// recordModule notes the id that a method CaddyModule gives.
func (s *structs) recordModule(pkg string, decl ast.Decl) {
	method, ok := decl.(*ast.FuncDecl)
	if !ok || method.Name.Name != "CaddyModule" || method.Recv == nil {
		return
	}
	ast.Inspect(method, func(n ast.Node) bool {
		if kv, ok := n.(*ast.KeyValueExpr); ok {
			if id, ok := kv.Value.(*ast.BasicLit); ok {
				if name, err := strconv.Unquote(id.Value); err == nil {
					s.modules[name] = typeName(pkg, method.Recv.List[0].Type)
				}
			}
		}
		return true
	})
}

// recordFuncDoc notes what is said of a function.
func (s *structs) recordFuncDoc(pkg string, decl ast.Decl) {
	f, ok := decl.(*ast.FuncDecl)
	if !ok {
		return
	}
	name := pkg
	if f.Recv != nil {
		name = typeName(pkg, f.Recv.List[0].Type)
	}
	s.funcs[name+"."+f.Name.Name] = f.Doc.Text()
}

// grammar is the syntax in the comment of a function that reads a part of a Caddyfile: one of a package,
// or a method of a struct.
func (s *structs) grammar(owner, function string) string {
	var b strings.Builder
	for line := range strings.Lines(s.funcs[owner+"."+function]) {
		if strings.HasPrefix(line, "\t") {
			b.WriteString(line)
		}
	}
	return b.String()
}

// typeName is the name of the type in an expression, that of its elements if it is a list; empty if
// the type has none.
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

// fields lists what a struct has in JSON, embedded fields included.
func (s *structs) fields(name string) []field {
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
		structName := typeName(pkg, f.Type)
		if len(f.Names) == 0 {
			list = append(list, s.fields(structName)...)
			continue
		}
		if f.Tag == nil {
			continue
		}
		tag, _ := strconv.Unquote(f.Tag.Value)
		key, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ",")
		if key == "" || key == "-" {
			continue
		}
		typ := jsonType(f.Type)
		if s.types[structName] == nil || !strings.Contains(typ, "object") {
			structName = ""
		}
		list = append(list, field{
			name: key, doc: f.Doc.Text(), typ: typ, structName: structName, siteOnly: reflect.StructTag(tag).Get("use") == "-",
		})
	}
	return list
}

// jsonType says what a type is in JSON.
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
		}
	}
	return "object"
}

// importedTypes are the JSON types of fields whose Go type is from another package.
var importedTypes = map[string]string{
	"caddy.Duration": "duration", "policy.StringList": "string, or list of string", "policy.Size": "size",
	"json.RawMessage": "JSON", "http.Header": "object of list of string",
}
