package change

import (
	"context"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// Divider splits resources, which are in dependency order, into batches that each fit in a command. It returns their
// indexes, and for each batch those of the resources in earlier batches that it needs.
type Divider func([]resource.Object) (batches, needs [][]int, err error)

func (w *Writer) divide(changes []Change) (batches, needs [][]int, err error) {
	if w.Divide == nil {
		return nil, nil, nil
	}
	objs := make([]resource.Object, len(changes))
	for i, c := range changes {
		objs[i] = c.Object
	}
	return w.Divide(objs)
}

func pick(changes []Change, indexes []int) []Change {
	picked := make([]Change, len(indexes))
	for i, n := range indexes {
		picked[i] = changes[n]
	}
	return picked
}

// PlanBatches returns the warnings and errors of storing any number of resources, and changes nothing.
func (w *Writer) PlanBatches(ctx context.Context, changes []Change) (warnings lint.Findings, err error) {
	batches, needs, err := w.divide(changes)
	if err == nil && len(batches) < 2 {
		plan, err := w.Plan(ctx, changes...)
		return plan.Warnings, err
	}
	for i := 0; err == nil && i < len(batches); i++ {
		var plan Plan
		plan, err = w.Plan(ctx, pick(changes, slices.Concat(needs[i], batches[i]))...)
		warnings = append(warnings, plan.Warnings...)
	}
	return warnings.Unique(), err
}

// applyListed stores resources and the records of their files, in one transaction if they fit. Otherwise it checks all
// batches before it stores the first. The node's own record precedes the batches and their listings follow them, so
// that after an interruption the same files count as an edit, and the previous files as a rollback.
func (w *Writer) applyListed(
	ctx context.Context, changes []Change, records []state.Op,
) (warnings lint.Findings, err error) {
	batches, _, err := w.divide(changes)
	if err != nil {
		return nil, err
	}
	if len(batches) < 2 {
		if warnings, err = w.applyWith(ctx, changes, records); resource.CodeOf(err) != resource.TooLarge ||
			w.Divide == nil {
			return warnings, err
		}
	}
	if _, err := w.PlanBatches(ctx, changes); err != nil {
		return nil, err
	}
	changed := make(map[resource.Key]bool, len(changes))
	for _, c := range changes {
		changed[listingKey(c.Target())] = true
	}
	if err := w.storeRecords(ctx, records, func(op state.Op) bool { return changed[op.Key] }); err != nil {
		return nil, err
	}
	for i, batch := range batches {
		more, err := w.applyWith(ctx, pick(changes, batch), nil)
		if warnings = append(warnings, more...); err != nil {
			return warnings, fmt.Errorf(
				"%w; this was batch %d of %d, and any earlier ones were applied", err, i+1, len(batches),
			)
		}
	}
	return warnings, w.storeRecords(ctx, records, func(op state.Op) bool { return !changed[op.Key] })
}

// storeRecords stores records in as many commands as they need.
func (w *Writer) storeRecords(ctx context.Context, records []state.Op, skip func(state.Op) bool) (err error) {
	records = slices.DeleteFunc(slices.Clone(records), skip)
	for len(records) > 0 && err == nil {
		n, size := 1, len(records[0].Data)
		for ; n < min(len(records), state.MaxOps) && size+len(records[n].Data) < state.MaxCommandSize/2; n++ {
			size += len(records[n].Data)
		}
		_, err = w.applyWith(ctx, nil, records[:n])
		records = records[n:]
	}
	return err
}

func (w *Writer) applyWith(
	ctx context.Context, changes []Change, records []state.Op,
) (warnings lint.Findings, err error) {
	err = w.attempts(ctx, changes, func(a *attempt) error {
		a.beside = records
		results, err := a.run(ctx)
		warnings = results.Warnings
		return err
	})
	return warnings, err
}
