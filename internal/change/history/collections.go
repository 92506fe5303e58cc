package history

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// RevertKeepingCollections is like [Revert], but a collection that the transaction created stays if it has gained
// documents. So do those documents, and the collection's namespace.
func RevertKeepingCollections(db *state.DB, index uint64, credentials Credentials) (*Undo, error) {
	return revert(db, index, &planner{credentials: credentials, keepsCollections: true})
}

// isInCreatedCollection reports whether key is that of a document whose collection the reverted transaction created.
func (p *planner) isInCreatedCollection(key resource.Key) bool {
	if key.Kind != "document" {
		return false
	}
	collection := resource.Key{Kind: "collection", Namespace: key.Namespace, Name: key.Fields()["collection"]}
	return slices.Contains(p.createdCollections, collection)
}

// collectionsCreatedBy returns the keys of the collections that a transaction created.
func collectionsCreatedBy(tx *state.Transaction) (keys []resource.Key) {
	for _, rev := range tx.Changes {
		if rev.Key.Kind == "collection" && !rev.Before.Exists() {
			keys = append(keys, rev.Key)
		}
	}
	return keys
}

// spareUsedCollections removes the steps that would delete a collection with documents that stay. Unless the caller
// has asked for that, it also adds a problem for each, and reports that the revert is refused.
func (p *planner) spareUsedCollections() (refused bool, _ error) {
	deleted := map[resource.Key]bool{}
	for _, step := range p.undo.steps {
		deleted[step.target.Key] = step.target.Data == nil
	}

	for _, collection := range p.createdCollections {
		if !deleted[collection] {
			continue
		}
		document, found, err := p.firstRemainingDocument(collection, deleted)
		if err != nil {
			return false, err
		}
		if !found {
			continue
		}

		p.spare(collection, document)
		namespace := resource.Key{Kind: "namespace", Name: collection.Namespace}
		if deleted[namespace] {
			deleted[namespace] = false
			p.spare(namespace, collection)
		}

		if !p.keepsCollections {
			refused = true
			p.addUsedCollectionProblem(collection, document)
		}
	}
	return refused, nil
}

// addUsedCollectionProblem adds the problem that a document needs a collection, with the ways out.
func (p *planner) addUsedCollectionProblem(collection, document resource.Key) {
	const hint = "use --keep-collections to keep the collection with its documents, and revert the rest"
	if p.lastChangeOf(document) == nil { // a module or the plain API has written it
		p.addProblem("%s needs %s: %s", document, collection, hint)
		return
	}
	p.addProblem("%s needs %s, %s", document, collection, p.describeLastChange(document, "revert that first, or "+hint))
}

// firstRemainingDocument returns a document of a collection that is not among those to be deleted.
func (p *planner) firstRemainingDocument(
	collection resource.Key, deleted map[resource.Key]bool,
) (document resource.Key, found bool, _ error) {
	for referrer, err := range p.r.Referrers(collection) {
		if err != nil {
			return resource.Key{}, false, err
		}
		if referrer.Kind == "document" && !deleted[referrer] {
			return referrer, true, nil
		}
	}
	return resource.Key{}, false, nil
}

// spare replaces the step that deletes a resource with a warning that user needs it.
func (p *planner) spare(key, user resource.Key) {
	p.undo.steps = slices.DeleteFunc(p.undo.steps, func(step undoStep) bool { return step.target.Key == key })
	p.undo.Warnings = append(p.undo.Warnings, lint.StillNeeded.At(key, "", "%s stays because %s needs it", key, user))
}
