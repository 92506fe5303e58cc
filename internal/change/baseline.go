package change

import (
	"bytes"
	"context"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// assignBaselines sets the [resource.Baseline] that each document will be stored with. a.changes must not be the
// caller's slice.
func (a *attempt) assignBaselines(ctx context.Context) error {
	for i, c := range a.changes {
		// An increment leaves the rest of the stored JSON as it is.
		doc, isDocument := c.Object.(*resource.Document)
		if !isDocument || c.isRestored || c.Increment != nil {
			continue
		}

		baseline, err := a.baselineAfter(state.OriginOf(ctx), doc)
		if err != nil {
			return err
		}
		a.changes[i].Object = withBaseline(doc, baseline)
	}
	return nil
}

// baselineAfter returns the baseline of doc after a write with the given origin.
func (a *attempt) baselineAfter(origin state.Origin, doc *resource.Document) (resource.Baseline, error) {
	rec, _, err := a.db.Get(doc.Key())
	if err != nil {
		return resource.Baseline{}, err
	}
	baseline := resource.BaselineOf(rec.Data)

	if origin.IsFromResourceFiles() {
		return a.baselineFromFiles(doc, baseline)
	}
	if isProgram(origin) || baseline.Entry == "" {
		return baseline, nil
	}

	// A command does not count as a program's write, and does not hide one either.
	stored, err := rec.Object()
	if err != nil {
		return baseline, err
	}
	if stored.(*resource.Document).Digest() == baseline.Content {
		baseline.Content = doc.Digest()
	}
	return baseline, nil
}

// baselineFromFiles returns the baseline of a document that files store. current is the stored one.
func (a *attempt) baselineFromFiles(doc *resource.Document, current resource.Baseline) (resource.Baseline, error) {
	// Applying an export must not rewrite all documents.
	if current.Entry == "" && doc.Project == "" {
		if _, same, err := a.compareWithStored(doc); same || err != nil {
			return current, err
		}
	}

	digest := doc.Digest()
	return resource.Baseline{Entry: digest, Content: digest}, nil
}

// isProgram reports whether a change comes from a module or the plain API, as opposed to files, a command, the console
// or an undo.
func isProgram(origin state.Origin) bool {
	return origin.Source == "" && !origin.Deployment && origin.Reverts == 0 && !origin.Rollback
}

// withBaseline returns obj with another baseline if it is a document. It does not modify obj.
func withBaseline(obj resource.Object, baseline resource.Baseline) resource.Object {
	doc, isDocument := obj.(*resource.Document)
	if !isDocument || doc.Baseline == baseline {
		return obj
	}

	changed := *doc
	changed.Baseline = baseline
	return &changed
}

// changesOnlyBaseline reports whether op gives a stored document another baseline, and changes nothing else.
func changesOnlyBaseline(op state.Op, stored state.Record) bool {
	if op.Key.Kind != "document" || op.Increment != nil {
		return false
	}
	obj, err := stored.Object()
	if err != nil {
		return false
	}

	data, err := resource.Encode(withBaseline(obj, resource.BaselineOf(op.Data)))
	return err == nil && bytes.Equal(data, op.Data)
}
