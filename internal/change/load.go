package change

import (
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// Listed is a resource in one of a node's resource files.
type Listed struct {
	Object resource.Object
	File   string
	// Recheck has the resource checked even if it is stored as listed, because the node's configuration has changed.
	Recheck bool
}

// LoadMode selects what [Writer.Load] applies.
type LoadMode int

const (
	// Edited applies new and edited resources.
	Edited LoadMode = iota
	// Reloaded also restores resources that were changed or deleted since, except credentials.
	Reloaded
	// RecordOnly applies nothing, and records that the node has applied the files earlier.
	RecordOnly
)

// Loaded is the result of [Writer.Load].
type Loaded struct {
	// Skipped are the resources that differ from the stored ones and were not applied. It is also set after an error.
	Skipped  []Listed
	Warnings lint.Findings
	// Recorded is false if some member cannot store the record yet. Except in mode [RecordOnly], all
	// resources were applied then.
	Recorded bool

	withheld bool // whether the files have the changes of a canary that was not promoted
}

// maxLoads is how often a load is tried while other nodes load their files.
const maxLoads = 10

// Load applies the resource files of a node, in one transaction if they fit. listed is in dependency order.
// A resource is applied if
//
//   - no node has applied this edition of it before,
//   - the node goes back to it from a later edition, which is a rollback,
//   - the mode is [Reloaded], it is no credential, and no node has applied a later edition, or
//   - it is missing, is no credential, and a resource that is applied refers to it.
//
// So a node that restarts, is new, or catches up with the others' files overwrites nothing.
func (w *Writer) Load(ctx context.Context, node string, listed []Listed, mode LoadMode) (loaded Loaded, err error) {
	db := w.Store.DB()
	if len(listed) == 0 { // there is only something to do if the node had files before
		if db == nil {
			return loaded, nil
		}
		if _, found, err := db.Get(loaderKey(node)); err != nil || !found {
			return loaded, err
		}
	}
	for range maxLoads {
		if err := w.catchUp(ctx); err != nil {
			return loaded, err
		}
		loaded, err = w.load(ctx, node, listed, mode)
		switch code := resource.CodeOf(err); {
		case code == resource.PreconditionFailed:
		// valid files must not keep the node from starting
		case loaded.withheld && mode == Edited && slices.Contains(ofState, code):
			loaded.Warnings = append(
				loaded.Warnings,
				lint.FileEditSkipped.New(
					"skipping the other edits too, which fail without those of the canary: %v", err,
				),
			)
			return loaded, nil
		default:
			return loaded, err
		}
	}
	return loaded, &resource.Error{
		Code: resource.Overloaded, Message: "the resources of the files keep changing", Err: err,
	}
}

// catchUp waits until this node has what other nodes have loaded.
func (w *Writer) catchUp(ctx context.Context) error {
	db := w.Store.DB()
	if db == nil {
		return resource.Errorf(resource.NoLeader, "the store is not open yet")
	}
	f, ok := w.Store.(follower)
	if !ok {
		return nil
	}
	if db.Applied() > 0 || f.Leads() {
		if err := f.Barrier(ctx); err != nil {
			return err
		}
	}
	if db.ClusterID() == "" {
		return resource.Errorf(
			resource.NoLeader, "this node is not part of a cluster yet, so it cannot validate changes",
		)
	}
	return nil
}

// load is one try. It fails with the code precondition_failed if something that it read has changed.
func (w *Writer) load(ctx context.Context, node string, listed []Listed, mode LoadMode) (Loaded, error) {
	a := w.attempt(nil)
	a.db = w.Store.DB()
	loaded := Loaded{Recorded: a.db.UsedLevel() >= state.LevelRollouts}
	var changes []Change
	var records []state.Op
	var revived lint.Findings
	switch {
	case loaded.Recorded:
		l := &loader{attempt: a, mode: mode}
		if err := l.plan(ctx, node, listed); err != nil {
			return loaded, err
		}
		records = l.records
		if mode != RecordOnly {
			changes, loaded.Skipped = l.split()
			revived, loaded.withheld = l.revived, l.withholds
		}
	case mode != RecordOnly:
		for _, one := range listed {
			if _, same, _ := a.stored(one.Object); !same || one.Recheck { // applying it reports an error
				changes = append(changes, Change{Object: one.Object})
			}
		}
	}
	if len(changes)+len(records) == 0 {
		loaded.Warnings = revived
		return loaded, nil
	}
	warnings, err := w.applyListed(ctx, changes, records)
	loaded.Warnings = append(warnings, revived...)
	return loaded, err
}
