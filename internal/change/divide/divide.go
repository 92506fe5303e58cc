// Package divide splits a change that is too large for one transaction into batches that can be applied in turn.
package divide

import (
	"cmp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The limits of a server for one transaction.
const (
	MaxOperations = 10_000
	maxBytes      = 23 << 20
)

// Limits bound a batch. The zero value stands for the limits of a server.
type Limits struct{ Operations, Bytes int }

func (l Limits) orDefaults() Limits {
	return Limits{Operations: cmp.Or(l.Operations, MaxOperations), Bytes: cmp.Or(l.Bytes, maxBytes)}
}

// Half returns limits under which two batches together fit in l.
func (l Limits) Half() Limits {
	l = l.orDefaults()
	return Limits{Operations: max(l.Operations/2, 1), Bytes: l.Bytes / 2}
}

// Op stores or deletes a resource.
type Op struct {
	// Put is nil for a deletion.
	Put    resource.Object
	Delete resource.Key
	// Displaces are the stored resources that conflict with Put, such as the same route under its former name. If the
	// change deletes them, it does so in the same batch.
	Displaces []resource.Key
}

// Batch is one transaction. It refers to operations by their indexes in the argument of [Limits.Split].
type Batch struct {
	// OpIndexes are the operations to apply. They depend only on each other and on those of earlier batches.
	OpIndexes []int
	// DryRunIndexes are the operations with which to validate the batch before any batch is applied. It adds what
	// OpIndexes need from earlier batches, and omits the deletion of resources that may be in use until those are
	// applied.
	DryRunIndexes []int
}

// ItemsAt returns the items at some indexes.
func ItemsAt[T any](items []T, indexes []int) []T {
	picked := make([]T, len(indexes))
	for i, n := range indexes {
		picked[i] = items[n]
	}
	return picked
}

// referencedKinds lists the kinds that other resources can use, each before those that it can use itself.
var referencedKinds = []string{"consumer", "collection", "service", "module", "secret", "namespace"}

// applyOrder returns the position of an operation in the order of applying, lowest first. Deletions come last, when
// nothing uses their resources any more.
func (op Op) applyOrder() int {
	const (
		firstPuts   = 0
		routingPuts = 1
		bulkPuts    = 2 // and the following positions, one for each kind
	)
	lastPuts := bulkPuts + len(resource.AllKinds)
	deletions := lastPuts + 1

	if op.Put == nil {
		// Kinds that nothing uses come first, with the index -1. The others follow in the order of referencedKinds.
		return deletions + 1 + slices.Index(referencedKinds, op.Delete.Kind)
	}

	// The stage of a kind says when its resources are stored: before those that affect routing, or after them.
	switch kind := resource.MustKind(op.Put.Key().Kind); kind.Stage {
	case resource.StageFirst: // kinds that any resource may need
		return firstPuts
	case resource.StageBulk: // kinds with many resources, to which no earlier stage refers
		return bulkPuts + slices.Index(resource.AllKinds, kind)
	case resource.StageLast:
		return lastPuts
	}
	return routingPuts
}

// Split divides operations into batches, and returns at least one. The puts must be in dependency order. Deletions, and
// puts of kinds with a [resource.Stage], may be anywhere, because Split sorts them by [Op.applyOrder].
func (l Limits) Split(ops []Op) ([]Batch, error) {
	d, err := newDivider(l.orDefaults(), ops)
	if err != nil {
		return nil, err
	}
	sortedIndexes := indexesInApplyOrder(ops)

	d.startBatch()
	for _, i := range sortedIndexes {
		if d.assigned[i] {
			continue
		}
		group := d.withInseparable(i)
		if !d.fitsLastBatch(group) {
			d.startBatch()
		}
		for _, member := range group {
			d.addToLastBatch(member)
		}
	}

	// A single batch can be validated as it is.
	if len(d.batches) == 1 {
		d.batches[0].DryRunIndexes = slices.Sorted(slices.Values(sortedIndexes))
	}
	return d.batches, nil
}

// indexesInApplyOrder returns the indexes of ops, stably sorted by [Op.applyOrder].
func indexesInApplyOrder(ops []Op) []int {
	indexes := make([]int, len(ops))
	orders := make([]int, len(ops))
	for i, op := range ops {
		indexes[i] = i
		orders[i] = op.applyOrder()
	}
	slices.SortStableFunc(indexes, func(a, b int) int { return orders[a] - orders[b] })
	return indexes
}

// SplitObjects splits resources, which are in dependency order, within the limits of a server.
func SplitObjects(objs []resource.Object) (groups [][]resource.Object, err error) {
	if len(objs) == 0 {
		return nil, nil
	}

	ops := make([]Op, len(objs))
	for i, obj := range objs {
		ops[i].Put = obj
	}

	batches, err := Limits{}.Split(ops)
	for _, batch := range batches {
		groups = append(groups, ItemsAt(objs, batch.OpIndexes))
	}
	return groups, err
}

// divider holds the state of [Limits.Split].
type divider struct {
	limits          Limits
	ops             []Op
	sizes           []int                // the encoded size of each operation
	puts, deletions map[resource.Key]int // indexes of ops

	assigned []bool // whether an operation is in a batch yet
	batches  []Batch
	// inLastBatch is the set of operations in the last batch and in its dry run, and lastBatchBytes is their size.
	inLastBatch    map[int]bool
	lastBatchBytes int
}

// newDivider returns a divider without batches. It fails if a put cannot be encoded to find its size.
func newDivider(limits Limits, ops []Op) (*divider, error) {
	d := &divider{
		limits:    limits,
		ops:       ops,
		sizes:     make([]int, len(ops)),
		assigned:  make([]bool, len(ops)),
		puts:      make(map[resource.Key]int, len(ops)),
		deletions: map[resource.Key]int{},
	}
	for i, op := range ops {
		if op.Put == nil {
			d.deletions[op.Delete] = i
			continue
		}

		data, err := resource.EncodeRequest(op.Put)
		if err != nil {
			return nil, err
		}
		d.sizes[i] = len(data) + len(op.Put.Metadata().Project)
		d.puts[op.Put.Key()] = i
	}
	return d, nil
}

func (d *divider) startBatch() {
	d.batches = append(d.batches, Batch{})
	d.inLastBatch = map[int]bool{}
	d.lastBatchBytes = 0
}

// withInseparable returns the index of operation i together with the unassigned operations that must not be in a later
// batch: the operations on the resources that i displaces (see [Op.Displaces]), and the puts of the resources that i
// refers to. Those puts can follow i in ops: for example, a service is listed before the modules in its steps.
func (d *divider) withInseparable(i int) []int {
	group := []int{i}
	include := func(opIndexByKey map[resource.Key]int, key resource.Key) {
		if n, ok := opIndexByKey[key]; ok && !d.assigned[n] && !slices.Contains(group, n) {
			group = append(group, n)
		}
	}

	// group grows during the loop, so that dependencies are followed transitively.
	for next := 0; next < len(group); next++ {
		op := d.ops[group[next]]
		for _, key := range op.Displaces {
			include(d.deletions, key)
			include(d.puts, key) // the displaced resource may give up a path that op takes over
		}
		if op.Put == nil {
			continue
		}
		for _, ref := range op.Put.References() {
			include(d.puts, ref.Target)
		}
	}
	return group
}

// fitsLastBatch reports whether the last batch has room for a group of operations, and its dry run for their
// dependencies. Anything fits into an empty batch.
func (d *divider) fitsLastBatch(group []int) bool {
	all := slices.Clone(group)
	for _, i := range group {
		all = append(all, d.missingDependencies(i)...)
	}

	size := d.lastBatchBytes
	for _, n := range all {
		size += d.sizes[n]
	}
	return len(d.inLastBatch) == 0 || (len(d.inLastBatch)+len(all) <= d.limits.Operations && size <= d.limits.Bytes)
}

// addToLastBatch puts operation i into the last batch, and into its dry run together with its dependencies.
func (d *divider) addToLastBatch(i int) {
	last := &d.batches[len(d.batches)-1]
	for _, n := range append(d.missingDependencies(i), i) {
		d.inLastBatch[n] = true
		d.lastBatchBytes += d.sizes[n]
		// The dry run omits the deletion of a resource that may still be in use until earlier batches are applied.
		if !slices.Contains(referencedKinds, d.ops[n].Delete.Kind) {
			last.DryRunIndexes = append(last.DryRunIndexes, n)
		}
	}

	last.OpIndexes = append(last.OpIndexes, i)
	d.assigned[i] = true
}

// missingDependencies returns the operations of earlier batches that operation i depends on, directly or not, and that
// the last dry run lacks.
func (d *divider) missingDependencies(i int) []int {
	found := []int{i}
	include := func(opIndexByKey map[resource.Key]int, keys []resource.Key) {
		for _, key := range keys {
			n, ok := opIndexByKey[key]
			inEarlierBatch := ok && d.assigned[n] && !d.inLastBatch[n]
			if inEarlierBatch && !slices.Contains(found, n) {
				found = append(found, n)
			}
		}
	}

	// found grows during the loop, so that dependencies are followed transitively.
	for next := 0; next < len(found); next++ {
		if op := d.ops[found[next]]; op.Put != nil {
			include(d.puts, NeededKeys(op.Put))
			include(d.puts, op.Displaces)
			include(d.deletions, op.Displaces)
		}
	}
	return found[1:] // without i itself
}

// NeededKeys returns the keys of the resources that obj refers to, and of the secrets that its policies use.
func NeededKeys(obj resource.Object) (keys []resource.Key) {
	for _, ref := range obj.References() {
		keys = append(keys, ref.Target)
	}
	if holder, ok := obj.(resource.PolicyHolder); ok {
		for _, use := range resource.SecretUses(holder) {
			keys = append(keys, use.Secret)
		}
	}
	return keys
}
