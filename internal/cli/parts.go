package cli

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

// split divides the operations with the given indexes. The batches have indexes of p.ops too.
func (p *plan) split(limits divide.Limits, indexes []int, deleteFirst bool) ([]divide.Batch, error) {
	ops := make([]divide.Op, len(indexes))
	for i, n := range indexes {
		op := p.ops[n]
		ops[i] = divide.Op{Put: op.Put, Delete: op.Delete}
		if op.Put == nil {
			ops[i].First = deleteFirst && op.Delete.Kind != "document"
			continue
		}
		for _, name := range p.effects.Each[n].Displaces {
			key := op.Put.Key()
			key.Name = name
			ops[i].Displaces = append(ops[i].Displaces, key)
		}
	}
	batches, err := limits.Split(ops)
	for i, batch := range batches {
		batches[i] = divide.Batch{Ops: divide.Pick(indexes, batch.Ops), DryRun: divide.Pick(indexes, batch.DryRun)}
	}
	return batches, err
}

// ask has the server make the plan. If the operations do not fit in one transaction, it drops those that change
// nothing, and divides the rest only if that is still too much.
func (p *plan) ask(ctx context.Context, client *adminclient.Client) error {
	p.status.set("planning")
	defer p.status.clear()
	p.effects = &adminclient.Effects{Each: make([]adminapi.Effect, len(p.ops))}
	all := make([]int, len(p.ops))
	for i := range all {
		all[i] = i
	}
	batches, err := p.split(p.limits, all, false)
	if err != nil {
		return err
	}
	if len(batches) == 1 {
		p.parts = [][]int{batches[0].Ops}
		p.effects, err = client.Plan(ctx, p.ops)
		return err
	}
	changed, err := p.compare(ctx, client, batches)
	if adminclient.Unsupported(err) {
		batches, err = p.split(p.limits, all, true)
	} else if err == nil {
		batches, err = p.split(p.limits, changed, false)
	}
	if err != nil {
		return err
	}
	for i, batch := range batches {
		p.status.set("planning batch %d of %d", i+1, len(batches))
		p.parts = append(p.parts, batch.Ops)
		if err := p.planBatch(ctx, client, batch.DryRun); err != nil {
			return err
		}
	}
	across, err := p.warningsAcrossParts(ctx, client)
	if err != nil {
		return err
	}
	others, err := p.warningsOfOmitted(ctx, client, changed)
	if err != nil {
		return err
	}
	p.effects.Warnings = slices.Concat(p.effects.Warnings, across, others).Unique()
	p.effects.JSON, err = json.Marshal(
		adminapi.Applied{Index: p.effects.Index, Results: p.effects.Each, ReadOnly: p.effects.ReadOnly},
	)
	return err
}

// record keeps the server's answer about the operations with the given indexes.
func (p *plan) record(indexes []int, answer *adminclient.Effects) {
	for i, n := range indexes {
		p.effects.Each[n] = answer.Each[i]
	}
	p.effects.Index, p.effects.ReadOnly = cmp.Or(p.effects.Index, answer.Index), answer.ReadOnly
	p.effects.Warnings = append(p.effects.Warnings, answer.Warnings...)
}

func (p *plan) planBatch(ctx context.Context, client *adminclient.Client, indexes []int) error {
	if len(indexes) == 0 {
		return nil
	}
	answer, err := client.Plan(ctx, divide.Pick(p.ops, indexes))
	if err == nil {
		p.record(indexes, answer)
	}
	return err
}

// compare returns the indexes of the operations that have an effect, and puts the others into p.omitted.
func (p *plan) compare(ctx context.Context, client *adminclient.Client, batches []divide.Batch) ([]int, error) {
	for i, batch := range batches {
		p.status.set("comparing batch %d of %d", i+1, len(batches))
		answer, err := client.Compare(ctx, divide.Pick(p.ops, batch.Ops))
		if err != nil {
			return nil, err
		}
		p.record(batch.Ops, answer)
	}
	var changed []int
	for n, effect := range p.effects.Each {
		if effect.Action == adminapi.Unchanged {
			p.omitted = append(p.omitted, n)
		} else {
			changed = append(changed, n)
		}
	}
	return changed, nil
}

// warningsOfOmitted returns the warnings that the unchanged resources would get in smaller files. If there is room,
// each batch is planned together with the change, which may remove the cause of a warning.
func (p *plan) warningsOfOmitted(
	ctx context.Context, client *adminclient.Client, changed []int,
) (warnings lint.Findings, _ error) {
	if len(p.omitted) == 0 {
		return nil, nil
	}
	if halves, err := p.split(p.limits.Half(), changed, false); err != nil {
		return nil, err
	} else if len(halves) > 1 {
		changed = nil
	}
	batches, err := p.split(p.limits.Half(), p.omitted, false)
	if err != nil {
		return nil, err
	}
	for _, batch := range batches {
		answer, err := client.Plan(ctx, divide.Pick(p.ops, slices.Concat(changed, batch.Ops)))
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, answer.Warnings...)
	}
	return warnings, nil
}

// checkOmitted fails if a resource that the plan found unchanged has been modified since. For files that fit in one
// transaction, the server checks this atomically.
func (p *plan) checkOmitted(ctx context.Context, client *adminclient.Client) error {
	if len(p.omitted) == 0 {
		return nil
	}
	batches, err := p.split(p.limits, p.omitted, false)
	if err != nil {
		return err
	}
	for _, batch := range batches {
		now, err := client.Compare(ctx, divide.Pick(p.ops, batch.Ops))
		if err != nil {
			return err
		}
		for i, n := range batch.Ops {
			if e := now.Each[i]; e.Version != p.effects.Each[n].Version {
				return p.refused(resource.Errorf(
					resource.PreconditionFailed, "%s has version %d", nameOf(e.Kind, e.Key), e.Version,
				))
			}
		}
	}
	return nil
}

// apply makes the changes of the plan: all or none, or all or none of each part. It returns the indexes of the
// transactions, also after an error.
func (p *plan) apply(
	ctx context.Context, client *adminclient.Client, warn func(...lint.Finding),
) (indexes []uint64, err error) {
	if err := p.checkOmitted(ctx, client); err != nil {
		return nil, err
	}
	ops := p.guarded()
	for i, part := range p.parts {
		p.status.set("applying batch %d of %d", i+1, len(p.parts))
		done, err := client.Apply(ctx, divide.Pick(ops, part))
		p.status.clear()
		if err != nil && i > 0 {
			return indexes, fmt.Errorf(
				"%w; this was batch %d of %d, and earlier batches were applied: apply the files again for the rest",
				p.refused(err), i+1, len(p.parts),
			)
		}
		if err != nil {
			return nil, p.refused(err)
		}
		warn(done.Warnings...)
		if differs(done) {
			indexes = append(indexes, done.Index)
		}
	}
	return indexes, nil
}

// warningsAcrossParts plans the routing changes of all parts together. Parts that are harmless alone can open a
// path in combination: one deletes a guarded route, and another adds a wider one.
func (p *plan) warningsAcrossParts(ctx context.Context, client *adminclient.Client) (lint.Findings, error) {
	var routing []int
	parts := map[int]bool{}
	additive := true // a new route opens the same requests whichever other routes are added
	for i, part := range p.parts {
		for _, n := range part {
			effect := p.effects.Each[n]
			kind, ok := resource.ByName(effect.Kind)
			// A namespace can be deleted only with its consumers and collections, and has no routes by then.
			if !ok || effect.Action == adminapi.Unchanged || p.ops[n].Delete.Kind == "namespace" {
				continue
			}
			if kind.Routed || kind.Name == "secret" { // policies need their secrets
				routing = append(routing, n)
			}
			if kind.Routed {
				parts[i] = true
				additive = additive && effect.Action == adminapi.Created && kind.Name != "domain"
			}
		}
	}
	if len(parts) < 2 || additive {
		return nil, nil
	}
	batches, err := p.split(p.limits, routing, false)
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
	together, err := client.Plan(ctx, divide.Pick(p.ops, routing))
	if err != nil {
		return nil, err
	}
	return together.Warnings, nil
}
