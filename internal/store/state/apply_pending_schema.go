package state

import (
	"fmt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The schema of a collection that has documents changes in three steps, so that applying never decodes a document, and
// other writers never wait:
//
//  1. The proposer stores the new schema as a [PendingSchema]. From then on, whoever writes a document validates it
//     against both schemas. If it matches only the current one, the write succeeds and deletes the pending schema.
//  2. The proposer validates the documents that were stored before step 1.
//  3. It stores the collection with [Op.Revalidated], and requires that the pending schema still has its version.
//
// So the outcome depends on whether concurrent writes match the new schema, but not on how many there are. A pending
// schema that a crash leaves behind rejects no document, and is deleted when the schema next changes.

// PendingSchemaKey returns the key of a collection's [PendingSchema].
func PendingSchemaKey(collection resource.Key) resource.Key {
	return resource.Key{Kind: PendingSchema, Namespace: collection.Namespace, Name: collection.Name}
}

// Pending is the result of validating a document against a [PendingSchema]. It is zero if there was none.
type Pending struct {
	// Version is that of the pending schema.
	Version uint64
	// Violated is set if the document does not match it.
	Violated bool
}

// dropObsoletePendingSchemas deletes the pending schemas that the command completes, supersedes or violates. That is
// the case if the command stores a document that violates one, or if it creates or deletes the collection, or changes
// the collection's schema. An effect is what the command does to one resource.
func (p *plan) dropObsoletePendingSchemas() error {
	for _, e := range p.effects {
		collection, storesDocument := collectionOf(e)
		mustDrop := storesDocument && e.pending.Violated
		if e.key.Kind == "collection" && e.changed() {
			collection = e.key
			// A collection's fingerprint changes with its schema.
			mustDrop = e.old == nil || e.new == nil || e.old.fingerprint != e.new.fingerprint
		}
		if !mustDrop {
			continue
		}

		pending, err := p.valueAfterCommand(PendingSchemaKey(collection))
		if err != nil {
			return err
		}
		if pending == nil {
			continue
		}

		dropped, err := p.ensureEffect(PendingSchemaKey(collection))
		if err != nil {
			return err
		}
		dropped.new = nil // deletes it
	}
	return nil
}

// checkPendingSchema records a failure if e stores a document that was not validated against the pending schema.
func (p *plan) checkPendingSchema(e *effect) error {
	collection, ok := collectionOf(e)
	if !ok {
		return nil
	}
	pending, err := p.valueAfterCommand(PendingSchemaKey(collection))
	if pending != nil && pending.version != e.pending.Version {
		p.addFailure(e.opIndex, e.key, &resource.Error{
			Code: resource.Conflict, Err: ErrDependencyChanged,
			Message: fmt.Sprintf("the schema of collection %s is being changed; try again", collection.Name),
		})
	}
	return err
}

// collectionOf returns the collection in which e stores a document, or false if e does something else.
func collectionOf(e *effect) (resource.Key, bool) {
	if e.key.Kind != "document" || e.new == nil || len(e.new.refs) == 0 || !e.changed() {
		return resource.Key{}, false
	}
	return e.new.refs[0].Target, true // a document's first reference is to its collection
}
