package moduledata

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// replayWrites are the documents that a replay has written. A replay runs a live request again in a rehearsal, so its
// writes are not stored, and only that replay sees them.
type replayWrites struct {
	writeMu sync.Mutex // held for a whole write
	records sync.Map   // *state.Record by resource.Key; nil if deleted
}

func writesOf(run *rehearsal.Run) *replayWrites { return rehearsal.Local[replayWrites](run) }

func (w *replayWrites) all(yield func(resource.Key, *state.Record) bool) {
	w.records.Range(func(key, rec any) bool { return yield(key.(resource.Key), rec.(*state.Record)) })
}

// errReplay is what a replay gets for a write that it cannot simulate.
var errReplay = errors.New("a rehearsal does not change collections")

// rejectInReplay notes that the request depends on a collection that it is about to change. In a replay, it returns an
// error.
func rejectInReplay(ctx context.Context, collection resource.Key) error {
	overlay.ViewOf(ctx).RecordUse(collection)
	if run := rehearsal.RunOf(ctx); run != nil {
		run.MarkUndecided("a module changes a collection") // the replay is inconclusive
		return errReplay
	}
	return nil
}

// simulateChanges applies document changes to the private state of a replay, either all of them or none. It returns
// each document after its change, or nil for a deletion. Its errors have the same codes as those of real writes.
func (d *Data) simulateChanges(
	ctx context.Context, run *rehearsal.Run, changes []change.Change,
) ([]*resource.Document, error) {
	writes := writesOf(run)
	writes.writeMu.Lock()
	defer writes.writeMu.Unlock()

	after := make([]*state.Record, len(changes))
	err := d.readState(ctx, func(r reader) (err error) {
		for i, c := range changes {
			after[i], err = r.simulateChange(c)
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	docs := make([]*resource.Document, len(changes))
	for i, c := range changes {
		writes.records.Store(c.Key, after[i])
		effect := map[string]any{"document": c.Key.Name}
		if after[i] != nil {
			docs[i], err = decode[*resource.Document](*after[i])
			if err != nil {
				return nil, err
			}
			effect["data"] = json.RawMessage(bytes.Clone(docs[i].Data))
			effect["expiry"] = docs[i].Expires()
		}
		// The write is recorded, so that the rehearsal can compare it.
		run.RecordEffect(rehearsal.Effect{Kind: "document writes", Target: c.Key.Name, Value: effect})
	}
	return docs, nil
}

// simulateChange returns the record of a document after a change, or nil if the change deletes it.
func (r reader) simulateChange(c change.Change) (*state.Record, error) {
	before, found, err := r.get(c.Key)
	if err != nil {
		return nil, err
	}

	existsUnexpectedly := c.If.Mode == state.Absent && found
	hasOtherVersion := c.If.Mode == state.AtVersion && (!found || before.Version != c.If.Version)
	if existsUnexpectedly || hasOtherVersion {
		return nil, resource.Errorf(
			resource.PreconditionFailed,
			"document %s is at version %d, not %d", c.Key.Name, before.Version, c.If.Version,
		)
	}

	if c.Object != nil {
		return r.simulatePut(c, before, found)
	}
	if !found {
		return nil, resource.Errorf(resource.NotFound, "document not found: %s", c.Key.Name)
	}
	return nil, nil
}

// simulatePut returns the record of a document after a change that stores or increments it. before is its record so
// far, if found is true.
func (r reader) simulatePut(c change.Change, before state.Record, found bool) (*state.Record, error) {
	doc := c.Object.(*resource.Document)
	if err := doc.Validate(); err != nil {
		return nil, resource.ValidationError(err)
	}
	data, err := resource.Encode(doc)
	if err != nil {
		return nil, err
	}
	// The time and the version derive from the moment at which the replayed request began.
	now := r.run.StartState.Time.UTC()
	rec := &state.Record{
		Key:       c.Key,
		Data:      data,
		CreatedAt: now,
		UpdatedAt: now,
		Version:   max(before.Version, r.run.StartState.Index) + 1,
	}
	if found {
		rec.CreatedAt = before.CreatedAt
	}
	// An increment adds to the stored document if there is one, and otherwise to the data of the change.
	if c.Increment != nil {
		if found {
			rec.Data = before.Data
		}
		rec.Data, err = c.Increment.AddTo(rec.Data)
		if err != nil {
			return nil, resource.ValidationError(err)
		}
	}

	if found && bytes.Equal(rec.Data, before.Data) {
		rec = &before // a write that changes nothing keeps the version
	}
	return rec, r.checkSchema(*rec)
}

// checkSchema checks a document against its collection.
func (r reader) checkSchema(rec state.Record) error {
	doc, err := decode[*resource.Document](rec)
	if err != nil {
		return err
	}

	stored, found, err := r.get(collectionKey(doc.Namespace, doc.Collection))
	if err != nil {
		return err
	}
	if !found {
		return resource.Errorf(resource.ValidationFailed, "collection not found: %s", doc.Collection)
	}

	collection, err := decode[*resource.Collection](stored)
	if err != nil {
		return err
	}
	if err := collection.CheckDocument(doc); err != nil {
		return resource.ValidationError(err)
	}
	return nil
}
