package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// What a server takes in one change: so many operations, and so many bytes of resources.
const (
	maxOperations = 10_000
	maxResources  = 23 << 20
)

// division is how operations are sent that are too many for one change.
type division struct {
	// parts have numbers of operations. What they need is in the same part or in one before.
	parts [][]int
	// grounds are what each part needs of those before.
	grounds [][]int
}

// turn is when an operation is sent. Deleted resources can refer to each other, so they go first, in one part.
func turn(op adminclient.Operation) int {
	key := op.Delete
	if op.Put != nil {
		key = op.Put.Key()
	}
	switch kind := resource.MustKind(key.Kind); {
	case kind.Stage == resource.StageLast:
		return 3 + len(resource.All)
	case op.Put == nil:
		return 0
	case kind.Stage == resource.StageFirst:
		return 1
	case kind.Stage == resource.StageBulk:
		return 3 + slices.Index(resource.All, kind)
	}
	return 2
}

type divider struct {
	division
	ops   []adminclient.Operation
	sizes []int                // of their resources
	puts  map[resource.Key]int // what is stored, by its number
	sent  []bool               // what the parts have so far
	// there is what the last part has, or its ground, and size how large that is.
	there map[int]bool
	size  int
}

// divide makes a division of operations that are in dependency order, except for kinds with a [resource.Stage].
func divide(ops []adminclient.Operation) (division, error) {
	d := &divider{
		ops:   ops,
		sizes: make([]int, len(ops)),
		puts:  make(map[resource.Key]int, len(ops)),
		sent:  make([]bool, len(ops)),
	}
	turns := make([][]int, 4+len(resource.All))
	for i, op := range ops {
		if op.Put != nil {
			data, err := resource.EncodeRequest(op.Put)
			if err != nil {
				return division{}, err
			}
			d.sizes[i], d.puts[op.Put.Key()] = len(data), i
		}
		turns[turn(op)] = append(turns[turn(op)], i)
	}
	d.begin()
	for t, numbers := range turns {
		for _, i := range numbers {
			if d.sent[i] {
				continue
			}
			together := d.withModules(i)
			if t > 0 && !d.fits(together) {
				d.begin()
			}
			for _, n := range together {
				d.add(n)
			}
		}
	}
	return d.division, nil
}

// Divide splits resources, which are in dependency order, as apply does. It returns the indexes of each batch, and
// of the resources in earlier batches that it needs.
func Divide(objs []resource.Object) (batches, needs [][]int, err error) {
	if len(objs) == 0 {
		return nil, nil, nil
	}
	ops := make([]adminclient.Operation, len(objs))
	for i, obj := range objs {
		ops[i].Put = obj
	}
	divided, err := divide(ops)
	return divided.parts, divided.grounds, err
}

// Batches returns the batches of [Divide].
func Batches(objs []resource.Object) ([][]resource.Object, error) {
	parts, _, err := Divide(objs)
	batches := make([][]resource.Object, len(parts))
	for i, part := range parts {
		for _, n := range part {
			batches[i] = append(batches[i], objs[n])
		}
	}
	return batches, err
}

func (d *divider) begin() {
	d.parts, d.grounds = append(d.parts, nil), append(d.grounds, nil)
	d.there, d.size = map[int]bool{}, 0
}

// withModules returns an operation, followed by those that are still to put the modules in its steps. Namespaces and
// services come before modules.
func (d *divider) withModules(i int) []int {
	together := []int{i}
	if holder, ok := d.ops[i].Put.(resource.PolicyHolder); ok {
		for _, ref := range resource.ModuleUses(holder) {
			if n, ok := d.puts[ref.Target]; ok && !d.sent[n] && !slices.Contains(together, n) {
				together = append(together, n)
			}
		}
	}
	return together
}

// fits tells whether there is room in the last part for some operations, and for their ground.
func (d *divider) fits(together []int) bool {
	size, all := d.size, slices.Clone(together)
	for _, i := range together {
		all = append(all, d.needed(i)...)
	}
	for _, n := range all {
		size += d.sizes[n]
	}
	return len(d.there) == 0 || len(d.there)+len(all) <= maxOperations && size <= maxResources
}

func (d *divider) add(i int) {
	last := len(d.parts) - 1
	for _, n := range d.needed(i) {
		d.grounds[last] = append(d.grounds[last], n)
		d.there[n], d.size = true, d.size+d.sizes[n]
	}
	d.parts[last] = append(d.parts[last], i)
	d.there[i], d.sent[i], d.size = true, true, d.size+d.sizes[i]
}

// needed are the operations of earlier parts whose resources another one needs, in one or more steps, but for those
// there. What comes later can only be a secret that a policy of its namespace needs.
func (d *divider) needed(i int) []int {
	all := []int{i}
	for at := 0; at < len(all); at++ {
		if d.ops[all[at]].Put == nil {
			continue
		}
		for _, key := range needs(d.ops[all[at]].Put) {
			if n, ok := d.puts[key]; ok && d.sent[n] && !d.there[n] && !slices.Contains(all, n) {
				all = append(all, n)
			}
		}
	}
	return all[1:]
}

// needs are the resources that one refers to, and the secrets of its policies.
func needs(obj resource.Object) (keys []resource.Key) {
	for _, ref := range obj.References() {
		keys = append(keys, ref.Target)
	}
	if user, ok := obj.(resource.PolicyHolder); ok {
		for _, use := range resource.SecretUses(user) {
			keys = append(keys, use.Secret)
		}
	}
	return keys
}

func pick(ops []adminclient.Operation, numbers []int) []adminclient.Operation {
	picked := make([]adminclient.Operation, len(numbers))
	for i, n := range numbers {
		picked[i] = ops[n]
	}
	return picked
}

// ask has the server make the plan, one for each part. Nothing is applied between them, so each has
// its ground.
func (p *plan) ask(ctx context.Context, client *adminclient.Client) error {
	p.status.set("planning")
	defer p.status.clear()
	divided, err := divide(p.ops)
	if err != nil {
		return err
	}
	p.parts = divided.parts
	if len(p.parts) == 1 {
		p.effects, err = client.Plan(ctx, p.ops)
		return err
	}
	results := make([]json.RawMessage, len(p.ops))
	p.effects = &adminclient.Effects{Each: make([]adminapi.Effect, len(p.ops))}
	for i, part := range p.parts {
		p.status.set("planning batch %d of %d", i+1, len(p.parts))
		part = slices.Concat(divided.grounds[i], part)
		answer, err := client.Plan(ctx, pick(p.ops, part))
		if err != nil {
			return err
		}
		var body struct {
			Results []json.RawMessage `json:"results"`
		}
		if err := json.Unmarshal(answer.JSON, &body); err != nil {
			return err
		}
		for at, n := range part {
			p.effects.Each[n], results[n] = answer.Each[at], body.Results[at]
		}
		if i == 0 {
			p.effects.Index, p.effects.ReadOnly = answer.Index, answer.ReadOnly
		}
		p.effects.Warnings = append(p.effects.Warnings, answer.Warnings...)
	}
	across, err := p.warningsAcrossParts(ctx, client)
	if err != nil {
		return err
	}
	p.effects.Warnings = append(p.effects.Warnings, across...).Unique() // a resource can be in several plans
	whole := map[string]any{"index": p.effects.Index, "results": results}
	if p.effects.ReadOnly {
		whole["readOnly"] = true
	}
	p.effects.JSON, err = json.Marshal(whole)
	return err
}

// apply makes the changes of the plan: all or none, or all or none of each part. It returns the indexes of the
// transactions, also after an error.
func (p *plan) apply(
	ctx context.Context, client *adminclient.Client, warn func(...lint.Finding),
) (indexes []uint64, err error) {
	ops := p.guarded()
	for i, part := range p.parts {
		p.status.set("applying batch %d of %d", i+1, len(p.parts))
		done, err := client.Apply(ctx, pick(ops, part))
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
	var ops []adminclient.Operation
	parts := map[int]bool{}
	additive := true // a new route opens the same requests whichever other routes are added
	for i, part := range p.parts {
		for _, n := range part {
			effect := p.effects.Each[n]
			kind, ok := resource.ByName(effect.Kind)
			if !ok || effect.Action == adminapi.Unchanged {
				continue
			}
			if kind.Routed || kind.Name == "secret" { // policies need their secrets
				ops = append(ops, p.ops[n])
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
	divided, err := divide(ops)
	if err != nil {
		return nil, err
	}
	if len(divided.parts) > 1 {
		return lint.Findings{
			lint.ExposureUnchecked.New(
				"the routing changes do not fit in one transaction, so their combined exposure is not checked; apply fewer at a time, or run audit afterwards",
			),
		}, nil
	}
	together, err := client.Plan(ctx, ops)
	if err != nil {
		return nil, err
	}
	return together.Warnings, nil
}
