package check

import (
	"bytes"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// secretExistsFunc returns a function that reports whether the namespace of m has a secret after the changes. It
// decrypts nothing.
func (c *checker) secretExistsFunc(m *resource.Module) func(name string) bool {
	return func(name string) bool {
		key := resource.Key{Kind: "secret", Namespace: m.Namespace, Name: name}
		for _, ch := range slices.Backward(c.changes) {
			if ch.TargetKey() == key {
				return ch.Object != nil
			}
		}
		return c.isSecretStored(key)
	}
}

// isSecretStored reports whether a secret exists before the changes. One that cannot be read counts as absent.
func (c *checker) isSecretStored(key resource.Key) bool {
	secret, _, _ := state.Load[*resource.Secret](c.db, key)
	return secret != nil
}

// newSecretWarnings reports the unchanged modules whose top-level code reads a secret that the changes create.
func (c *checker) newSecretWarnings() {
	created := map[string][]string{} // the names of new secrets, by namespace
	changedModules := map[resource.Key]bool{}
	for _, ch := range c.changes {
		key := ch.TargetKey()
		if key.Kind == "module" {
			changedModules[key] = true
		} else if key.Kind == "secret" && ch.Object != nil && !c.isSecretStored(key) {
			created[key.Namespace] = append(created[key.Namespace], key.Name)
		}
	}

	for _, namespace := range slices.Sorted(maps.Keys(created)) {
		for _, m := range c.modulesMentioning(namespace, created[namespace]) {
			if !changedModules[m.Key()] {
				c.warnOfTopLevelSecrets(m, created[namespace])
			}
		}
	}
}

// warnOfTopLevelSecrets reports the secrets among names that the top-level code of a module reads.
func (c *checker) warnOfTopLevelSecrets(m *resource.Module, names []string) {
	isNew := func(name string) bool { return slices.Contains(names, name) }
	// Errors are ignored, because whatever else is wrong with the module is no reason to reject the secret.
	findings, _ := c.engine.CheckWithSecrets(c.ctx, script.Source(m), c.options.LimitsOf(m), isNew)
	findings = slices.DeleteFunc(findings, func(f lint.Finding) bool { return f.Rule != lint.TopLevelSecret })
	c.warn(findings.UnderField("payload", "").AttributedTo(m.Key())...) // "": no prefix for the messages
}

// modulesMentioning returns the stored modules whose source contains "process", as in process.env, and one of the
// names. Compiling all modules would make creating a secret slow. A module that computes the name is reported when it
// runs.
func (c *checker) modulesMentioning(namespace string, names []string) (modules []*resource.Module) {
	_ = c.db.View(func(r *state.Reader) error { // a damaged module is no reason to reject a secret
		for rec, err := range r.List("module", namespace) {
			if err != nil {
				return err
			}
			obj, err := rec.Object()
			if err != nil {
				return err
			}

			m := obj.(*resource.Module)
			mentions := func(word string) bool { return bytes.Contains(m.Payload, []byte(word)) }
			if mentions("process") && slices.ContainsFunc(names, mentions) {
				modules = append(modules, m)
			}
		}
		return nil
	})
	return modules
}
