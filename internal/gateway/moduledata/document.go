package moduledata

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	hoststate "github.com/dgate-io/caddy-dgate/internal/js/host/state"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/internal/web/effects"
)

func documentKey(k hoststate.Key) resource.Key {
	return resource.MustKind("document").KeyOf(k.Namespace, k.Collection, k.ID)
}

// CatchUp implements the host module's store.
func (d *Data) CatchUp(ctx context.Context) error {
	if rehearsal.RunOf(ctx) != nil {
		return nil // a replay sees the documents as they were when its request began
	}

	w, err := d.writer(ctx)
	if err != nil {
		return err
	}
	return w.CatchUp(ctx)
}

// Document implements the host module's store. It returns a document and whether it exists, if callerNamespace may read
// its collection.
func (d *Data) Document(
	ctx context.Context, callerNamespace string, key hoststate.Key,
) (*resource.Document, bool, error) {
	var rec state.Record
	var found bool
	err := d.readState(ctx, func(r reader) error {
		_, err := d.readAllowedCollection(r, callerNamespace, collectionKey(key.Namespace, key.Collection))
		if err != nil {
			return err
		}
		rec, found, err = r.get(documentKey(key))
		return err
	})
	if err != nil || !found {
		return nil, false, err
	}

	doc, err := decode[*resource.Document](rec)
	return doc, err == nil, err
}

// Documents implements the host module's store. It returns one page of a collection, if callerNamespace may read it.
func (d *Data) Documents(
	ctx context.Context, callerNamespace string, page hoststate.Page,
) ([]*resource.Document, error) {
	// A large page is read twice, because a crowd that waits for memory must hold neither pages nor transactions.
	recs, size, err := d.readPage(ctx, callerNamespace, page, memory.SmallBody)
	if err == nil && size > memory.SmallBody {
		reserveInSteps(page, size)
		if ctx.Err() != nil { // the call was refused, probably together with many others
			return nil, context.Cause(ctx)
		}
		recs, _, err = d.readPage(ctx, callerNamespace, page, page.MaxBytes)
	}
	if err != nil {
		return nil, err
	}

	docs := make([]*resource.Document, len(recs))
	for i, rec := range recs {
		docs[i], err = decode[*resource.Document](rec)
		if err != nil {
			return nil, err
		}
		recs[i] = state.Record{} // or the page would be in memory twice
	}
	return docs, nil
}

// reserveInSteps reserves the memory of a page as that of a body which is arriving. All calls that wait are woken when
// there is room, so each must ask again, and learn whether the pages of the others have taken it.
func reserveInSteps(page hoststate.Page, size int64) {
	for left := size; left > 0 && page.Reserve != nil; left -= memory.SmallBody {
		page.Reserve(int(min(left, memory.SmallBody)))
	}
}

// readPage returns the size of a page's documents, and their records unless that size exceeds maxKept.
func (d *Data) readPage(
	ctx context.Context, callerNamespace string, page hoststate.Page, maxKept int64,
) (recs []state.Record, size int64, err error) {
	collection := collectionKey(page.Namespace, page.Collection)
	err = d.readState(ctx, func(r reader) error {
		if _, err := d.readAllowedCollection(r, callerNamespace, collection); err != nil {
			return err
		}

		count := 0
		for rec, err := range r.page(ctx, collection, page) {
			if err != nil || count == page.Limit {
				return err
			}
			count++

			size += int64(len(rec.Data))
			switch {
			case size > page.MaxBytes:
				return resource.Errorf(
					resource.TooLarge,
					"the documents are larger than the %d bytes that a script may buffer: use a smaller limit",
					page.MaxBytes,
				)
			case size > maxKept:
				recs = nil
			default:
				recs = append(recs, rec)
			}
		}
		return nil
	})
	return recs, size, err
}

// ChangeDocuments implements the host module's store. It applies all changes or none, and returns the resulting
// documents, with nil for a deleted one. In a rehearsal, the changes are only simulated.
func (d *Data) ChangeDocuments(ctx context.Context, changes []hoststate.Change) ([]*resource.Document, error) {
	w, err := d.writer(ctx)
	if err != nil {
		return nil, err
	}

	storeChanges, err := toStoreChanges(changes, overlay.ViewOf(ctx))
	if err != nil {
		return nil, err
	}

	if run := rehearsal.RunOf(ctx); run != nil {
		return d.simulateChanges(ctx, run, storeChanges)
	}

	write := effects.Of(ctx).Begin()
	results, err := w.Apply(ctx, storeChanges...)
	if err != nil {
		if resource.CodeOf(err) != resource.OutcomeUnknown && ctx.Err() == nil {
			write.HadNoEffect()
		}
		return nil, err
	}

	docs := make([]*resource.Document, len(changes))
	for i, r := range results.Each {
		d.recordLastUse(collectionKey(changes[i].Namespace, changes[i].Collection))
		docs[i], _ = r.Object.(*resource.Document) // nil if it was deleted
	}
	return docs, nil
}

// toStoreChanges converts a script's changes, which must have distinct targets. It records in view that the request
// depends on each document and its collection. view is nil unless a rehearsal or canary is running.
func toStoreChanges(changes []hoststate.Change, view *overlay.View) ([]change.Change, error) {
	storeChanges := make([]change.Change, len(changes))
	seen := make(map[resource.Key]bool, len(changes))
	for i, c := range changes {
		key := documentKey(c.Key)
		if seen[key] {
			return nil, resource.Errorf(resource.BadRequest, "two of the changes target %s", key)
		}
		seen[key] = true

		view.RecordUse(key, collectionKey(c.Namespace, c.Collection))
		storeChanges[i] = change.Change{Key: key, Increment: c.Increment, If: storeCondition(c.If)}
		if !c.Delete {
			storeChanges[i].Object = &resource.Document{
				ID:         c.ID,
				Collection: c.Collection,
				Namespace:  c.Namespace,
				Data:       c.Data,
				ExpiresAt:  resource.Time{Time: c.ExpiresAt},
			}
		}
	}
	return storeChanges, nil
}

// DeleteDocument implements the host module's store.
func (d *Data) DeleteDocument(ctx context.Context, key hoststate.Key, cond *hoststate.Condition) error {
	err := d.readState(ctx, func(r reader) error {
		_, err := d.readAllowedCollection(r, key.Namespace, collectionKey(key.Namespace, key.Collection))
		return err
	})
	if err != nil {
		return err
	}

	_, err = d.ChangeDocuments(ctx, []hoststate.Change{{Key: key, Delete: true, If: cond}})
	if cond == nil && resource.CodeOf(err) == resource.NotFound {
		return nil // the document is gone, as requested
	}
	return err
}

func storeCondition(c *hoststate.Condition) state.Condition {
	if c == nil {
		return state.Condition{}
	}
	return state.IfVersion(c.Version)
}
