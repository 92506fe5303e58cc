package check

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// checkModuleEditions compares the edition of each changed module with its stored one, and with those of its imports.
// An edition is a year that selects a set of defaults.
func (c *checker) checkModuleEditions(r *state.Reader) error {
	for _, m := range c.changedModules {
		if resource.CheckEdition(m.Edition) != nil { // reported elsewhere
			continue
		}
		old, _, err := state.Load[*resource.Module](r, m.Key())
		if err != nil {
			return err
		}
		c.warn(lint.EditionChangeFindings(old, m)...)

		if err := c.loadModule(r, m.Key()); err != nil {
			return err
		}
		for _, ref := range m.References() {
			if imported := c.modules[ref.Target]; imported != nil {
				c.warnOfImport(m, imported)
			}
		}
	}
	return nil
}

// checkBundleEditions compares the edition of modules[0], which the resource holder runs, with those of all modules
// that it imports, also indirectly or from the field modules of a route. It does nothing if neither the holder nor one
// of the modules changes.
func (c *checker) checkBundleEditions(holder resource.Key, modules []*resource.Module, prog *js.Program) {
	if !c.changed[c.changedModuleOrHolder(holder, modules)] {
		return
	}
	for _, m := range modules[1:] {
		if prog.Imports(m.Name) {
			c.warnOfImport(modules[0], m)
		}
	}
}

// warnOfImport reports a pair of modules once, however many routes run it.
func (c *checker) warnOfImport(importer, imported *resource.Module) {
	for _, f := range lint.ImportedEdition(importer, imported) {
		if !slices.Contains(c.findings, f) {
			c.warn(f)
		}
	}
}
