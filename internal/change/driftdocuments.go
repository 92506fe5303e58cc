package change

import (
	"context"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// resetsDocument reports whether op is part of a deployment, and replaces the data of a document that a module or the
// plain API wrote last. The history lacks those writes, so [attempt.overwrittenEditWarnings] cannot see them.
func resetsDocument(ctx context.Context, r *state.Reader, op state.Op) (bool, error) {
	replacesDocument := op.Key.Kind == "document" && !op.Delete && op.Increment == nil
	if !replacesDocument || !state.OriginOf(ctx).IsFromResourceFiles() {
		return false, nil
	}

	stored, found, err := r.Get(op.Key)
	if err != nil || !found {
		return false, err
	}

	changesData := gjson.GetBytes(stored.Data, "data").Raw != gjson.GetBytes(op.Data, "data").Raw
	return changesData && r.BypassedHistory(stored.Version), nil
}
