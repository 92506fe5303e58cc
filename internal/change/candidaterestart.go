package change

import (
	"cmp"
	"context"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// RestartCandidate is [Writer.StartCandidate] for the changes of a stored candidate (a change under test). The new
// canary replaces the stored candidate if that is a rehearsal, or gives it new settings if it is a running canary.
func (w *Writer) RestartCandidate(ctx context.Context, canary, stored *candidate.Record) (Results, error) {
	changes, err := w.changesOfCandidate(stored)
	if err != nil {
		return Results{}, err
	}
	canary.Follows = stored.ID // the canary takes over the changes of the stored candidate

	// A deployment is a set of changes that come from resource files.
	if stored.Deployment {
		ctx = state.AsDeployment(ctx)
	}

	results, err := w.StartCandidate(withCandidateStrictness(ctx, stored), canary, changes...)
	if resource.CodeOf(err) == resource.PreconditionFailed {
		err = outdatedCandidateError(err)
	}
	return results, err
}

// changesOfCandidate converts the operations of a stored candidate back to the changes that they came from.
func (w *Writer) changesOfCandidate(stored *candidate.Record) ([]Change, error) {
	ops, err := CandidateOps(stored)
	if err != nil {
		return nil, err
	}

	var changes []Change
	for _, op := range ops {
		rec := state.Record{Key: op.Key, Data: op.Data}
		// The resource of a precondition is listed but unchanged, so its data is the stored one.
		if op.OnlyPrecondition {
			if op.Key.Kind == "document" {
				continue // the candidate does not depend on it
			}
			var found bool
			if rec, found, err = w.Store.DB().Get(op.Key); err != nil {
				return nil, err
			}
			if !found {
				continue // it neither exists nor is created
			}
		}

		if op.Delete {
			changes = append(changes, Change{Key: op.Key, If: op.If})
			continue
		}
		change, err := w.ChangeToRestore(rec, op.If)
		if err != nil {
			return nil, err
		}
		change.Increment = op.Increment
		changes = append(changes, change)
	}
	return changes, nil
}

// CandidateDiff compares the resources that a candidate changes with the stored ones. It omits those for which visible
// returns false.
func CandidateDiff(
	r *state.Reader, c *candidate.Record, compare resource.Comparer, visible func(resource.Key) bool,
) ([]resource.Revision, error) {
	ops, err := CandidateOps(c)
	if err != nil {
		return nil, err
	}

	revisions := []resource.Revision{}
	for _, op := range ops {
		if op.OnlyPrecondition || !visible(op.Key) {
			continue
		}

		plan, err := planOp(r, op, compare)
		if err == nil && plan.Created {
			plan.Differences, err = createdFields(op, compare)
		}
		if err != nil {
			return nil, err
		}

		stored, _, err := r.Get(op.Key)
		if err != nil {
			return nil, err
		}

		change := describeOp(op, plan.Created)
		revisions = append(revisions, resource.Revision{
			Kind:    change.Kind,
			Key:     change.Key,
			Action:  change.Action,
			Fields:  plan.Differences,
			Project: cmp.Or(resource.ProjectOf(op.Data), resource.ProjectOf(stored.Data)),
		})
	}
	return revisions, nil
}

// createdFields lists the fields of the resource that op creates, as differences without old values.
func createdFields(op state.Op, compare resource.Comparer) ([]resource.Difference, error) {
	kind := resource.MustKind(op.Key.Kind)
	created, err := resource.DecodeStored(kind, op.Data)
	if err != nil {
		return nil, err
	}

	empty := kind.New()
	empty.SetKey(op.Key)
	fields, err := compare(empty, created)
	for i := range fields {
		fields[i].Old = nil
	}
	return fields, err
}
