package lint

import (
	"cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

var (
	// EditionChanged is the rule for a stored module that gets another API.
	EditionChanged = define("module-edition-changed",
		"The `edition` of a stored module changes, and with it what its code means. A test for `\"\"` or for null may "+
			"stop rejecting requests that lack a header or a query parameter.",
		"Review each use of `get`, of header names and of `upstream.status(n)`. `!value` works in both editions. To "+
			"postpone the review, set the earlier `edition` on the module. Files that name no edition are refused until "+
			"you write one, or give `apply` this name with `--accept`.")
	importedEdition = define("import-across-editions",
		"A module imports a stored module of another edition. Imported code runs with the edition of the module that "+
			"the step names, so a test for `\"\"` or null in that code may stop rejecting requests.",
		"Review the imported code, and give both modules the same `edition`.")
)

// EditionChangeFindings reports a module whose new edition gives its hooks different objects than before. old is
// the stored version of m, and may be nil.
func EditionChangeFindings(old, m *resource.Module) Findings {
	if old == nil || old.StandardObjects() == m.StandardObjects() {
		return nil
	}
	var f Findings
	f.Add(EditionChanged, "edition", "the edition changes to %d, %s: review the code, or set edition: %d on the module",
		moduleEdition(m), editionEffect(m), moduleEdition(old))
	return f.AttributedTo(m.Key())
}

// ImportedEdition reports an imported module that was written for different objects than the importer's hooks get.
func ImportedEdition(importer, imported *resource.Module) Findings {
	if importer.StandardObjects() == imported.StandardObjects() {
		return nil
	}
	var f Findings
	f.Add(importedEdition, "edition",
		"imports module %s of edition %d, which runs here as %d, %s: review it, and give both the same edition",
		imported.Name, moduleEdition(imported), moduleEdition(importer), editionEffect(importer))
	return f.AttributedTo(importer.Key())
}

func moduleEdition(m *resource.Module) int { return cmp.Or(m.Edition, resource.Edition2026) }

// editionEffect describes, for a message, how the edition of m differs from the other one.
func editionEffect(m *resource.Module) string {
	if m.StandardObjects() {
		return `where get returns null instead of "", header names are in lower case, and upstream.status() is gone`
	}
	return `where get returns "" instead of null, and header names are capitalized`
}
