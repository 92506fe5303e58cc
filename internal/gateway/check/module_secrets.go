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

// checkNewSecrets refuses to create a secret that the top-level code of a stored module reads, because every call of
// that module would then fail.
func (c *checker) checkNewSecrets() {
	created := map[string][]string{}          // the names of new secrets, by namespace
	changedModules := map[resource.Key]bool{} // whether a module's source is replaced or deleted
	for _, ch := range c.changes {
		key := ch.TargetKey()
		if key.Kind == "module" {
			changedModules[key] = ch.Object == nil || !c.hasStoredSource(ch.Object.(*resource.Module))
		} else if key.Kind == "secret" && ch.Object != nil && !c.isSecretStored(key) {
			created[key.Namespace] = append(created[key.Namespace], key.Name)
		}
	}

	for _, namespace := range slices.Sorted(maps.Keys(created)) {
		for _, m := range c.modulesMentioning(namespace, created[namespace]) {
			if !changedModules[m.Key()] {
				c.refuseSecretsReadAtTopLevel(m, created[namespace])
			}
		}
	}
}

// hasStoredSource reports whether a module has the same source as the stored one.
func (c *checker) hasStoredSource(m *resource.Module) bool {
	stored, _, _ := state.Load[*resource.Module](c.db, m.Key())
	return stored != nil && bytes.Equal(stored.Payload, m.Payload)
}

// refuseSecretsReadAtTopLevel reports a defect of each secret among names that the top-level code of a module reads.
func (c *checker) refuseSecretsReadAtTopLevel(m *resource.Module, names []string) {
	for name, read := range c.engine.TopLevelReads(c.ctx, script.Source(m), c.options.LimitsOf(m), names) {
		secret := resource.Key{Kind: "secret", Namespace: m.Namespace, Name: name}
		c.warn(lint.Defect.At(secret, "name", "correct module %s first: %s", m.Name, read))
	}
}

// modulesMentioning returns the stored modules whose source contains "process", as in process.env, and one of the
// names. Compiling all modules would make creating a secret slow. A module that computes the name fails when it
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
