package plan

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// splitIntoBatches divides the operations at the given indexes of p.Ops into batches that each fit in one transaction.
// The batches also hold indexes of p.Ops.
func (p *Plan) splitIntoBatches(limits divide.Limits, indexes []int) ([]divide.Batch, error) {
	ops := make([]divide.Op, len(indexes))
	for i, opIndex := range indexes {
		op := p.Ops[opIndex]
		ops[i] = divide.Op{Put: op.Put, Delete: op.Delete}
		if op.Put == nil {
			continue
		}
		// A put displaces the stored resources that conflict with it, such as the same route under its former name.
		// Their deletion must be in the same batch.
		for _, name := range p.Effects.PerOperation[opIndex].Displaces {
			key := op.Put.Key()
			key.Name = name
			ops[i].Displaces = append(ops[i].Displaces, key)
		}
	}

	batches, err := limits.Split(ops)
	// Split has numbered the positions in ops. These are translated back to indexes of p.Ops.
	for i, batch := range batches {
		batches[i] = divide.Batch{
			OpIndexes:     divide.ItemsAt(indexes, batch.OpIndexes),
			DryRunIndexes: divide.ItemsAt(indexes, batch.DryRunIndexes),
		}
	}
	return batches, err
}

// FetchEffects has the server plan p.Ops, and sets p.Effects and p.Transactions. If the operations do not fit in one
// transaction, it leaves out those that change nothing, and divides the rest only if that is still too much. Each batch
// then becomes one element of p.Transactions, which this file calls a part.
func (p *Plan) FetchEffects(ctx context.Context, client *adminclient.Client) error {
	p.statusLine.Set("planning")
	defer p.statusLine.Clear()

	p.Effects = &adminclient.Effects{PerOperation: make([]adminapi.Effect, len(p.Ops))}
	all := p.allOpIndexes()
	batches, err := p.splitIntoBatches(p.limits, all)
	if err != nil {
		return err
	}
	if len(batches) == 1 {
		p.Transactions = [][]int{batches[0].OpIndexes}
		p.Effects, err = client.Plan(ctx, p.Ops)
		return err
	}

	changed, err := p.findChangedOps(ctx, client, batches)
	if err != nil {
		return err
	}
	batches, err = p.splitIntoBatches(p.limits, changed)
	if err != nil {
		return err
	}
	return p.planInParts(ctx, client, batches, changed)
}

func (p *Plan) allOpIndexes() []int {
	all := make([]int, len(p.Ops))
	for i := range all {
		all[i] = i
	}
	return all
}

// planInParts makes each batch a part of p.Transactions, has the server plan it, and completes p.Effects. changed has
// the indexes of the operations that are known to have an effect.
func (p *Plan) planInParts(
	ctx context.Context,
	client *adminclient.Client,
	batches []divide.Batch,
	changed []int,
) error {
	for i, batch := range batches {
		p.statusLine.Set("planning batch %d of %d", i+1, len(batches))
		p.Transactions = append(p.Transactions, batch.OpIndexes)
		// DryRunIndexes has the batch's operations, and what they need from earlier batches, which are not applied yet.
		if err := p.planBatch(ctx, client, batch.DryRunIndexes); err != nil {
			return err
		}
	}

	crossPartWarnings, err := p.warningsAcrossParts(ctx, client)
	if err != nil {
		return err
	}
	omittedOpWarnings, err := p.warningsOfOmitted(ctx, client, changed)
	if err != nil {
		return err
	}

	p.Effects.Warnings = slices.Concat(p.Effects.Warnings, crossPartWarnings, omittedOpWarnings).Unique()
	p.Effects.JSON, err = json.Marshal(
		adminapi.Applied{Index: p.Effects.Index, Results: p.Effects.PerOperation, ReadOnly: p.Effects.TokenIsReadOnly},
	)
	return err
}

// recordEffects stores the effects that the server has returned for the operations with the given indexes.
func (p *Plan) recordEffects(indexes []int, effects *adminclient.Effects) {
	for i, n := range indexes {
		p.Effects.PerOperation[n] = effects.PerOperation[i]
	}
	p.Effects.Index = cmp.Or(p.Effects.Index, effects.Index)
	p.Effects.TokenIsReadOnly = effects.TokenIsReadOnly
	p.Effects.Warnings = append(p.Effects.Warnings, effects.Warnings...)
}

// planBatch has the server plan the operations with the given indexes, and records their effects.
func (p *Plan) planBatch(ctx context.Context, client *adminclient.Client, indexes []int) error {
	if len(indexes) == 0 {
		return nil
	}
	effects, err := client.Plan(ctx, divide.ItemsAt(p.Ops, indexes))
	if err == nil {
		p.recordEffects(indexes, effects)
	}
	return err
}

// findChangedOps returns the indexes of the operations that have an effect, and puts the others into p.omitted.
func (p *Plan) findChangedOps(ctx context.Context, client *adminclient.Client, batches []divide.Batch) ([]int, error) {
	for i, batch := range batches {
		p.statusLine.Set("comparing batch %d of %d", i+1, len(batches))
		effects, err := client.Compare(ctx, divide.ItemsAt(p.Ops, batch.OpIndexes))
		if err != nil {
			return nil, err
		}
		p.recordEffects(batch.OpIndexes, effects)
	}

	var changed []int
	for opIndex, effect := range p.Effects.PerOperation {
		if effect.Action == adminapi.Unchanged {
			p.omitted = append(p.omitted, opIndex)
		} else {
			changed = append(changed, opIndex)
		}
	}
	return changed, nil
}

// warningsOfOmitted returns the warnings that the unchanged operations in p.omitted would have got if the files had fit
// in one transaction. changed has the indexes of the other operations. If there is room, each batch of unchanged
// operations is planned together with the changed ones, because a change may remove the cause of a warning.
func (p *Plan) warningsOfOmitted(
	ctx context.Context, client *adminclient.Client, changed []int,
) (warnings lint.Findings, _ error) {
	if len(p.omitted) == 0 {
		return nil, nil
	}

	// Half of a transaction is for the changed operations, and half for a batch of unchanged ones.
	changedBatches, err := p.splitIntoBatches(p.limits.Half(), changed)
	if err != nil {
		return nil, err
	}
	if len(changedBatches) > 1 { // the changes do not fit in their half, so plan without them
		changed = nil
	}

	batches, err := p.splitIntoBatches(p.limits.Half(), p.omitted)
	if err != nil {
		return nil, err
	}
	for _, batch := range batches {
		effects, err := client.Plan(ctx, divide.ItemsAt(p.Ops, slices.Concat(changed, batch.OpIndexes)))
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, effects.Warnings...)
	}
	return warnings, nil
}

// CheckOmittedUnchanged fails if a resource that the plan found unchanged has been modified since. For files that fit
// in one transaction, the server checks this atomically.
func (p *Plan) CheckOmittedUnchanged(ctx context.Context, client *adminclient.Client) error {
	return p.checkVersions(ctx, client, p.omitted)
}

// IsOutdated reports whether the server says that a resource of the plan has been modified since.
func (p *Plan) IsOutdated(ctx context.Context, client *adminclient.Client) bool {
	return resource.CodeOf(p.checkVersions(ctx, client, p.allOpIndexes())) == resource.PreconditionFailed
}

// checkVersions fails if the resource of one of the given operations now has another version than in the plan.
func (p *Plan) checkVersions(ctx context.Context, client *adminclient.Client, indexes []int) error {
	if len(indexes) == 0 {
		return nil
	}

	batches, err := p.splitIntoBatches(p.limits, indexes)
	if err != nil {
		return err
	}
	for _, batch := range batches {
		current, err := client.Compare(ctx, divide.ItemsAt(p.Ops, batch.OpIndexes))
		if err != nil {
			return err
		}
		for i, opIndex := range batch.OpIndexes {
			if e := current.PerOperation[i]; e.Version != p.Effects.PerOperation[opIndex].Version {
				return p.ExplainApplyError(resource.Errorf(
					resource.PreconditionFailed, "%s has version %d", FormatName(e.Kind, e.Key), e.Version,
				))
			}
		}
	}
	return nil
}

// Apply makes the changes of the plan, with one atomic transaction for each part. It returns the history's index of
// each transaction that changed something, even after an error.
func (p *Plan) Apply(
	ctx context.Context, client *adminclient.Client, warn func(...lint.Finding),
) (historyIndexes []uint64, err error) {
	if err := p.CheckOmittedUnchanged(ctx, client); err != nil {
		return nil, err
	}

	ops := p.ConditionalOps()
	for i, part := range p.Transactions {
		p.statusLine.Set("applying batch %d of %d", i+1, len(p.Transactions))
		effects, err := client.Apply(ctx, divide.ItemsAt(ops, part))
		p.statusLine.Clear()
		if err != nil && i > 0 {
			return historyIndexes, fmt.Errorf(
				"%w; this was batch %d of %d, and earlier batches were applied: apply the files again for the rest",
				p.ExplainApplyError(err), i+1, len(p.Transactions),
			)
		}
		if err != nil {
			return nil, p.ExplainApplyError(err)
		}

		warn(effects.Warnings...)
		if HasChanges(effects) {
			historyIndexes = append(historyIndexes, effects.Index)
		}
	}
	return historyIndexes, nil
}

// warningsAcrossParts plans the routing changes of all transactions together, and returns the warnings. Transactions
// that are harmless alone can open a path in combination: one deletes a guarded route, and another adds a wider one.
func (p *Plan) warningsAcrossParts(ctx context.Context, client *adminclient.Client) (lint.Findings, error) {
	routingOps, interact := p.routingChanges()
	if !interact {
		return nil, nil // the plans of the parts have said everything
	}

	batches, err := p.splitIntoBatches(p.limits, routingOps)
	if err != nil {
		return nil, err
	}
	if len(batches) > 1 {
		return lint.Findings{
			lint.ExposureUnchecked.New(
				"the routing changes do not fit in one transaction, so their combined exposure is not checked; apply fewer at a time, or run audit afterwards",
			),
		}, nil
	}

	together, err := client.Plan(ctx, divide.ItemsAt(p.Ops, routingOps))
	if err != nil {
		return nil, err
	}
	return together.Warnings, nil
}

// routingChanges returns the indexes of the operations that change routing, or a secret that policies may need.
// interact is false if the changes of routing are all in one part, or only add resources.
func (p *Plan) routingChanges() (opIndexes []int, interact bool) {
	partsWithRouting := map[int]bool{}
	onlyAdds := true // a new route opens the same requests whichever other routes are added
	for i, part := range p.Transactions {
		for _, opIndex := range part {
			effect := p.Effects.PerOperation[opIndex]
			kind, ok := resource.KindByName(effect.Kind)
			// Skip the deletion of a namespace: it can be planned only together with its consumers and collections, and
			// the namespace has no routes by then.
			if !ok || effect.Action == adminapi.Unchanged || p.Ops[opIndex].Delete.Kind == "namespace" {
				continue
			}

			if kind.AffectsRouting || kind.Name == "secret" {
				opIndexes = append(opIndexes, opIndex)
			}
			if kind.AffectsRouting {
				partsWithRouting[i] = true
				onlyAdds = onlyAdds && effect.Action == adminapi.Created && kind.Name != "domain"
			}
		}
	}
	return opIndexes, len(partsWithRouting) > 1 && !onlyAdds
}
