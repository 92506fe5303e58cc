package main

import (
	"errors"
	"go/types"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/tools/go/packages"
)

// addWarningTexts adds the format strings of warnings, and the phrases that are inserted into them. They are promised,
// because the values of deploy --accept end with a digest of the message.
func addWarningTexts(set nameSet, product []*packages.Package) error {
	flow := newTextFlow()
	var message *types.Var
	for _, pkg := range product {
		flow.addPackage(pkg.Syntax, pkg.TypesInfo)
		if pkg.PkgPath == modulePath+"/internal/resource/lint" {
			message = lookupField(pkg.Types, "Finding", "Message")
		}
	}
	if message == nil {
		return errors.New("the field lint.Finding.Message does not exist")
	}

	for _, text := range flow.textsReaching(message, isNotWording) {
		set.add("warning", strconv.Quote(text))
	}
	return nil
}

// wholeOperations are the packages whose errors a warning quotes when it says that validating a Caddyfile, loading a
// node's files or decrypting a backup has failed. Nearly any error can get there, and deploy sees no such warning.
var wholeOperations = []string{"caddymodule", "internal/change", "internal/store/keyring"}

// isNotWording reports whether a variable holds users' data, or an arbitrary error. The constants that it gets
// elsewhere in the program are no part of a warning's wording, and stay free to change.
func isNotWording(v *types.Var) bool {
	if v.Pkg() == nil {
		return true
	}
	dir, inModule := strings.CutPrefix(v.Pkg().Path(), modulePath+"/")

	switch {
	case isError(v.Type()):
		return v.IsField() || slices.Contains(wholeOperations, dir)
	case v.IsField():
		ofResource := dir == "internal/resource" && v.Exported()
		return ofResource || v.Name() == "File" || !inModule
	default:
		return false
	}
}

// lookupField returns a field of one of a package's structs, or nil.
func lookupField(pkg *types.Package, structName, fieldName string) *types.Var {
	declared := pkg.Scope().Lookup(structName)
	if declared == nil {
		return nil
	}

	member, _, _ := types.LookupFieldOrMethod(declared.Type(), false, pkg, fieldName)
	field, _ := member.(*types.Var)
	return field
}
