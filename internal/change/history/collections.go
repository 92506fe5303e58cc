package history

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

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

// spareUsedCollections removes the steps that would delete a collection with documents that stay, or its namespace.
func (p *planner) spareUsedCollections() error {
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
			return err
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
	}
	return nil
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
