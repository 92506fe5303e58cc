package change

import (
	"context"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// resetFinder finds the documents that a module or the plain API has written since they were last deployed. The history
// lacks those writes, so [attempt.overwrittenEditWarnings] cannot see them.
type resetFinder struct {
	reader   *state.Reader
	replaced map[uint64]map[resource.Key]uint64 // a cache for [resetFinder.versionsReplacedManually]
}

func newResetFinder(r *state.Reader) resetFinder {
	return resetFinder{reader: r, replaced: map[uint64]map[resource.Key]uint64{}}
}

// resetsDocument reports whether op is part of a deployment, and replaces the data of such a document.
func (f resetFinder) resetsDocument(ctx context.Context, op state.Op) (bool, error) {
	replacesDocument := op.Key.Kind == "document" && !op.Delete && op.Increment == nil
	if !replacesDocument || !state.OriginOf(ctx).IsFromResourceFiles() {
		return false, nil
	}

	stored, found, err := f.reader.Get(op.Key)
	if err != nil || !found {
		return false, err
	}
	if gjson.GetBytes(stored.Data, "data").Raw == gjson.GetBytes(op.Data, "data").Raw {
		return false, nil
	}

	// Look past manual changes, as when someone has corrected a counter.
	version := stored.Version
	for !f.reader.BypassedHistory(version) {
		replaced, err := f.versionsReplacedManually(version)
		if err != nil {
			return false, err
		}

		earlier := replaced[op.Key]
		if earlier == 0 || earlier >= version { // a restored backup can have versions out of order
			return false, nil
		}
		version = earlier
	}
	return true, nil
}

// versionsReplacedManually returns the versions that the resources of a transaction had before it. The result is empty
// if the transaction is a deployment, or has left the history.
func (f resetFinder) versionsReplacedManually(index uint64) (map[resource.Key]uint64, error) {
	if versions, cached := f.replaced[index]; cached {
		return versions, nil
	}

	versions := map[resource.Key]uint64{}
	f.replaced[index] = versions
	tx, err := f.reader.Transaction(index)
	if err != nil || tx == nil {
		return nil, err
	}
	deployed, err := f.reader.IsDeployment(tx)
	if err != nil || deployed {
		return nil, err
	}

	for _, revision := range tx.Changes {
		versions[revision.Key] = revision.VersionBefore
	}
	return versions, nil
}
