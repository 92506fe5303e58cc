package moduledata

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	hoststate "github.com/dgate-io/caddy-dgate/internal/js/host/state"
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

// page lists the documents of a collection that page selects, by id and regardless of its limits. Patches are the
// documents that the request sees differently from the store, because of a candidate or a replay.
func (r reader) page(ctx context.Context, collection resource.Key, page hoststate.Page) iter.Seq2[state.Record, error] {
	prefix := resource.DocumentNamePrefix(collection.Name) + page.Prefix
	after := resource.DocumentNamePrefix(collection.Name) + page.After
	isSelected := func(key resource.Key) bool { return strings.HasPrefix(key.Name, prefix) && key.Name > after }

	patches, err := r.patches(collection, isSelected)
	if err != nil {
		return func(yield func(state.Record, error) bool) { yield(state.Record{}, err) }
	}
	if len(patches) == 0 && page.After == "" {
		return r.stored.ListFromOffset(ctx, "document", collection.Namespace, prefix, page.Offset)
	}

	stored := r.stored.ListAfter(ctx, "document", collection.Namespace, prefix, after)
	return func(yield func(state.Record, error) bool) {
		toSkip := page.Offset
		yieldPatched(stored, patches, func(rec state.Record, err error) bool {
			if err == nil && toSkip > 0 {
				toSkip--
				return true
			}
			return yield(rec, err)
		})
	}
}

// yieldPatched yields the stored documents, merged by name with patches. A patch replaces the stored document with its
// key, and a nil patch deletes it.
func yieldPatched(
	stored iter.Seq2[state.Record, error], patches map[resource.Key]*state.Record, yield func(state.Record, error) bool,
) {
	pending := slices.SortedFunc(maps.Keys(patches), func(a, b resource.Key) int {
		return strings.Compare(a.Name, b.Name)
	})
	pending = slices.DeleteFunc(pending, func(key resource.Key) bool { return patches[key] == nil })

	for rec, err := range stored {
		if err != nil {
			yield(rec, err)
			return
		}
		for len(pending) > 0 && pending[0].Name <= rec.Key.Name {
			if !yield(*patches[pending[0]], nil) {
				return
			}
			pending = pending[1:]
		}
		if _, patched := patches[rec.Key]; !patched && !yield(rec, nil) {
			return
		}
	}

	for _, key := range pending {
		if !yield(*patches[key], nil) {
			return
		}
	}
}

// patches returns the documents of a collection that the request sees differently from the store, with nil for those
// that it does not see at all. It considers only the selected ones, and isSelected must reject other collections.
func (r reader) patches(
	collection resource.Key, isSelected func(resource.Key) bool,
) (patches map[resource.Key]*state.Record, err error) {
	var changed []resource.Key
	for _, key := range r.view.ChangedDocuments(collection) {
		if isSelected(key) {
			changed = append(changed, key)
		}
	}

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
			return k.Kind == "document" && k.Namespace == collection.Namespace && isSelected(k)
		}))
	}
	return patches, nil
}
