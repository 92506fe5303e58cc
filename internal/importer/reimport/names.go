package reimport

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// checkNames returns an error if an imported resource would take over a name that others depend on: in an import from
// Kong, that of a project's resource or of a different resource from another import, and in any import, that of a
// consumer whose keys were created elsewhere.
func (p *planner) checkNames(imported []resource.Object) error {
	if p.format == Kong {
		for _, obj := range imported {
			if err := p.checkReplaceable(obj); err != nil {
				return err
			}
		}
	}

	// If a consumer's name passes to another username, a key that this import does not manage would pass to that person
	// too.
	for _, k := range OfType[*resource.APIKey](p.stored) {
		consumer := resource.Key{Kind: "consumer", Namespace: k.Namespace, Name: k.Consumer}
		if p.imported[k.Key()] == nil && !p.ownedByThisImport[k.Key()] && p.changesUsername(consumer) {
			return fmt.Errorf(
				"%s would pass to another username, which gets the name %s; keep the earlier consumers in their order, "+
					"or move the key into the file",
				k.Key(),
				k.Consumer,
			)
		}
	}
	return nil
}

// checkReplaceable returns an error if the stored resource with the name of obj belongs to a project, or comes from
// another import and conflicts with obj.
func (p *planner) checkReplaceable(obj resource.Object) error {
	key := obj.Key()
	old := p.storedByKey[key]
	if old != nil && old.Metadata().Project != "" {
		return fmt.Errorf(
			"%s belongs to the project %s; pass --project, or use another name", old.Key(), old.Metadata().Project,
		)
	}
	if p.IsFromOtherImport(key) && p.conflictsWithStored(obj) {
		return fmt.Errorf(
			"%s would replace a different one of the import %s; pass the files of both to one import, "+
				"or use other names or another namespace", key, importNameOf(old),
		)
	}
	return nil
}

// conflictsWithStored reports whether an imported resource differs so much from the stored one of its name that it
// cannot replace it.
func (p *planner) conflictsWithStored(obj resource.Object) bool {
	switch old := p.storedByKey[obj.Key()].(type) {
	case *resource.Route:
		// A claim is a set of requests that a route matches. No imported route would serve this one.
		return slices.ContainsFunc(old.Claims(), func(c resource.Claim) bool { return p.routesByClaim[c.Token] == nil })
	case *resource.Service:
		next, ok := obj.(*resource.Service)
		return ok && !slices.Equal(old.URLs, next.URLs)
	case *resource.Module:
		next, ok := obj.(*resource.Module)
		return ok && !bytes.Equal(old.Payload, next.Payload)
	case *resource.Consumer:
		next, ok := obj.(*resource.Consumer)
		return ok && !slices.Equal(old.Tags, next.Tags)
	}
	return p.ChangedSecrets[obj.Key()]
}

// changesUsername reports whether the name of a stored consumer passes to another username.
func (p *planner) changesUsername(key resource.Key) bool {
	old, stored := p.storedByKey[key].(*resource.Consumer)
	username, imported := p.Usernames[key.Name]
	return stored && imported && cmp.Or(usernameOf(old), username) != username
}

// usernameOf returns the username that an import has recorded because it differs from the name, or "".
func usernameOf(consumer *resource.Consumer) string {
	var data struct{ ImportUsername string }
	_ = json.Unmarshal(consumer.Data, &data) // other data has no username
	return data.ImportUsername
}
