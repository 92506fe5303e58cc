package adminext

import (
	"cmp"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// isManagedByKeysRole reports whether [resource.RoleKeys] may read and change resources of a kind.
func isManagedByKeysRole(kind string) bool { return kind == "consumer" || kind == "key" }

// admittingKeysRole returns a copy of m whose endpoints also admit [resource.RoleKeys].
func (m methods) admittingKeysRole() methods {
	all := methods{}
	for method, e := range m {
		e.admitsKeysRole = true
		all[method] = e
	}
	return all
}

// checkOutsideProjects keeps [resource.RoleKeys] from changing resources that a project owns. That includes all keys of
// a consumer that a project owns, because a new key would let the caller act as that consumer.
func (c *call) checkOutsideProjects(requested *change.Change) error {
	target := requested.TargetKey()
	stored, _, err := c.db.Get(target)
	if err != nil {
		return err
	}

	owningProject := resource.ProjectOf(stored.Data)
	// If the target is a key, the projects of its stored consumer and of its new consumer both count. Other kinds have
	// no consumer, and the empty name finds nothing.
	consumerNames := []string{gjson.GetBytes(stored.Data, "consumer").Str}
	if key, ok := requested.Object.(*resource.APIKey); ok {
		consumerNames = append(consumerNames, key.Consumer)
	}
	for _, name := range consumerNames {
		consumer, _, err := c.db.Get(resource.Key{Kind: "consumer", Namespace: target.Namespace, Name: name})
		if err != nil {
			return err
		}
		owningProject = cmp.Or(owningProject, resource.ProjectOf(consumer.Data))
	}

	if owningProject == "" {
		return nil
	}
	return c.rights.requireFor(
		"a change of "+target.String()+", which concerns the project "+owningProject+",", permWrite,
	)
}
