package moduledata

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// reader reads the store as one request sees it. That includes the changes of a candidate (a change under test), if the
// request gets one. A request that a rehearsal replays sees the store as it was when the live request began, plus the
// replay's own writes.
type reader struct {
	stored *state.Reader
	db     *state.DB
	view   *overlay.View  // the candidate's changes, or nil
	run    *rehearsal.Run // the replay, or nil
}

// get reads a record. A key that cannot exist is not looked up.
func (r reader) get(key resource.Key) (state.Record, bool, error) {
	if resource.MustKind(key.Kind).CheckKey(key) != nil {
		return state.Record{}, false, nil
	}
	rec, found, err := r.view.Get(r.stored, key)
	if r.run == nil || err != nil || key.Kind == "secret" {
		return rec, found, err
	}

	replayRec, differs := r.replayDifferences(func(k resource.Key) bool { return k == key })[key]
	if replayRec != nil {
		return *replayRec, true, nil
	}
	if differs {
		return state.Record{}, false, nil // it does not exist in the replay
	}
	return rec, found, nil
}

// replayDifferences returns the selected records that a replay sees differently from the store, with nil for absent
// ones.
func (r reader) replayDifferences(selected func(resource.Key) bool) map[resource.Key]*state.Record {
	records, ok := r.db.Rewind(r.run.StartState.Index, selected)
	if !ok {
		r.run.MarkUndecided("too many documents have changed since the request began") // the replay cannot be judged
		records = map[resource.Key]*state.Record{}
	}
	for key, rec := range writesOf(r.run).all {
		if selected(key) {
			records[key] = rec
		}
	}
	return records
}

// page lists the documents of a collection by id, without the first offset ones. Patches are the documents that the
// request sees differently from the store, because of a candidate or a replay.
func (r reader) page(ctx context.Context, collection resource.Key, offset int) iter.Seq2[state.Record, error] {
	prefix := resource.DocumentNamePrefix(collection.Name)
	patches, patchesErr := r.patches(collection, prefix)
	if len(patches) == 0 && patchesErr == nil {
		return r.stored.ListFromOffset(ctx, "document", collection.Namespace, prefix, offset)
	}

	// The patches are merged into the stored documents by name. A nil patch is a deletion.
	pendingKeys := slices.SortedFunc(maps.Keys(patches), func(a, b resource.Key) int {
		return strings.Compare(a.Name, b.Name)
	})
	return func(yield func(state.Record, error) bool) {
		// emit yields a record, unless it is a deletion or comes before the offset. It reports whether to go on.
		emit := func(rec *state.Record) bool {
			if rec == nil {
				return true
			}
			offset--
			return offset >= 0 || yield(*rec, nil)
		}

		if patchesErr != nil {
			yield(state.Record{}, patchesErr)
			return
		}

		for rec, err := range r.stored.ListFromOffset(ctx, "document", collection.Namespace, prefix, 0) {
			if err != nil {
				yield(rec, err)
				return
			}
			// Emit the patches up to this name first. A patch for the same document replaces it.
			for ; len(pendingKeys) > 0 && pendingKeys[0].Name <= rec.Key.Name; pendingKeys = pendingKeys[1:] {
				if !emit(patches[pendingKeys[0]]) {
					return
				}
			}
			if _, patched := patches[rec.Key]; !patched && !emit(&rec) {
				return
			}
		}

		for _, key := range pendingKeys {
			if !emit(patches[key]) {
				return
			}
		}
	}
}

// patches returns the documents of a collection that the request sees differently from the store, with nil for those
// that it does not see at all. prefix is the start of the names of the collection's documents.
func (r reader) patches(collection resource.Key, prefix string) (patches map[resource.Key]*state.Record, err error) {
	changed := r.view.ChangedDocuments(collection)
	r.view.RecordUse(changed...) // notes that the request depends on them
	if !r.view.SeesChanges() {   // the request is not served by the candidate
		changed = nil
	}
	if len(changed) == 0 && r.run == nil {
		return nil, nil
	}

	patches = map[resource.Key]*state.Record{}
	for _, key := range changed {
		rec, found, err := r.view.Get(r.stored, key)
		if err != nil {
			return nil, err
		}
		patches[key] = nil
		if found {
			patches[key] = &rec
		}
	}

	if r.run != nil {
		maps.Copy(patches, r.replayDifferences(func(k resource.Key) bool {
			return k.Kind == "document" && k.Namespace == collection.Namespace && strings.HasPrefix(k.Name, prefix)
		}))
	}
	return patches, nil
}
