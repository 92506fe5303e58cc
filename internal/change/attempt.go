package change

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// maxAttempts is how often a change is tried whose ground changes while it is made: a document that
// was checked with a schema that is replaced, or a secret that is kept while it is replaced.
const maxAttempts = 3

// maxCounts is how often a document is counted up that others count up as well, and that has a schema.
const maxCounts = 100

// attempt is one try of some changes.
type attempt struct {
	writer  *Writer
	db      *state.DB
	changes []Change
	ops     []state.Op // of the changes, in their order
	beside  []state.Op // what else is to happen with them
	found   *mistakes
	kept    bool // whether an operation has a condition that the caller did not ask for
	counts  bool // whether that is because of a document that counts
	flawed  bool // whether something is wrong whatever is stored
	agreed  bool // whether the leader was asked

	promotes bool // whether the changes are those of a candidate
	own      ownEdits
}

func (w *Writer) attempt(changes []Change) *attempt {
	return &attempt{writer: w, changes: changes, found: &mistakes{several: len(changes) > 1}}
}

// outdated tells that the attempt failed because something changed since it looked, and not because of what the
// caller demands.
func (a *attempt) outdated(err error) bool {
	return errors.Is(err, state.ErrOutdated) ||
		a.kept && err != nil && resource.CodeOf(err) == resource.PreconditionFailed && a.demands() == nil
}

// demands tells whether the conditions of the caller hold.
func (a *attempt) demands() error {
	ops := make([]state.Op, len(a.changes))
	for i, c := range a.changes {
		ops[i] = state.Require(c.Target(), c.If)
	}
	return a.db.Check(ops)
}

// catchUpTime is how long a change that is refused waits for what others may have agreed on.
const catchUpTime = 2 * time.Second

// behind tells that the attempt failed because of what this node has or has not, and that it has
// everything now: somebody who created a service on one node creates its route on another. Otherwise
// it gives the error to answer. If nobody can tell what was agreed on, mistakes are answered as this
// node sees them, but not that a condition does not hold: who asks for that relies on the answer.
func (a *attempt) behind(ctx context.Context, err error) (again bool, answer error) {
	f, ok := a.writer.Store.(follower)
	if !ok || err == nil || a.flawed || a.agreed || !slices.Contains(ofState, resource.CodeOf(err)) {
		return false, err
	}
	condition := resource.CodeOf(err) == resource.PreconditionFailed
	if !condition && f.Leads() { // one that leads no more and does not know it yet may say so, too
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	switch barrier := f.Barrier(ctx); {
	case barrier == nil:
		return true, nil
	case condition:
		return false, &resource.Error{
			Code:    resource.NoLeader,
			Message: "nothing was changed: there is no leader to check the precondition",
			Err:     barrier,
		}
	}
	return false, err
}

// ofState are the codes of refusals that depend on what is stored.
var ofState = []resource.Code{
	resource.ValidationFailed, resource.NotFound, resource.Conflict, resource.InUse, resource.PreconditionFailed,
}

// look finds what is wrong with the changes, but for what only shows when they are applied.
func (a *attempt) look(ctx context.Context) (warnings lint.Findings, err error) {
	if err := allowed(ctx, a.changes); err != nil {
		return nil, err
	}
	a.db = a.writer.Store.DB()
	if a.db == nil {
		return nil, resource.Errorf(resource.NoLeader, "the store is not open yet")
	}
	if f, ok := a.writer.Store.(follower); ok && a.db.Applied() == 0 && !f.Leads() {
		return nil, resource.Errorf(
			resource.NoLeader, "this node is not part of a cluster yet, so it cannot validate changes",
		)
	}
	if err := a.check(ctx); err != nil {
		return nil, err
	}
	secrets, err := a.secretWarnings()
	if err != nil {
		return nil, err
	}
	files, err := a.fileWarnings(ctx)
	if err != nil {
		return nil, err
	}
	warnings, err = a.compile(ctx)
	warnings = slices.Concat(warnings, expiryWarnings(a.changes), secrets, files)
	return warnings, cmp.Or(err, CheckStrict(ctx, warnings))
}

func (a *attempt) run(ctx context.Context) (Results, error) {
	warnings, err := a.look(ctx)
	if err != nil {
		return Results{}, err
	}
	return a.store(ctx, warnings)
}

// store encrypts and proposes changes that have passed [attempt.look].
func (a *attempt) store(ctx context.Context, warnings lint.Findings) (Results, error) {
	// Last of all, so that nothing is encrypted for a change that is refused.
	if err := a.fillSecrets(a.writer.sealed(ctx)); err != nil {
		return Results{}, err
	}
	if err := a.found.err(); err != nil {
		return Results{}, err
	}
	if err := a.recordOwnEdits(ctx); err != nil {
		return Results{}, err
	}
	return a.propose(ctx, warnings)
}

// propose has the operations agreed on, and waits until they are in use.
func (a *attempt) propose(ctx context.Context, warnings lint.Findings) (Results, error) {
	a.agreed = true
	outcome, err := a.writer.Store.Propose(ctx, slices.Concat(a.ops, a.beside)...)
	if err == nil {
		err = outcome.Err
	}
	if err != nil {
		return Results{Index: outcome.Index}, err
	}
	results := Results{Index: outcome.Index, Transaction: a.transaction(outcome), Warnings: warnings}
	if err := a.live(ctx, outcome); err != nil {
		return results, err
	}
	if len(outcome.Results) != len(a.ops)+len(a.beside) {
		return results, fmt.Errorf("%d changes have %d results", len(a.ops)+len(a.beside), len(outcome.Results))
	}
	for i, r := range outcome.Results[:len(a.ops)] {
		one := Result{Index: outcome.Index, Created: r.Created, Changed: r.Changed}
		if !a.ops[i].Delete {
			if one.Object, err = r.Record.Object(); err != nil {
				return results, err
			}
		}
		results.Each = append(results.Each, one)
	}
	return results, nil
}

// transaction returns the history's index of a command. A changed resource has it as its version, which stays
// correct if a restore follows at once.
func (a *attempt) transaction(outcome state.Outcome) uint64 {
	if i := slices.IndexFunc(outcome.Results, func(r state.OpResult) bool { return r.Changed }); i >= 0 {
		return outcome.Results[i].Version
	}
	return a.db.VersionOf(outcome.Index)
}

// compiler returns nil if no change affects routing.
func (a *attempt) compiler() Code {
	for _, c := range a.changes {
		if kind, ok := resource.ByName(c.Target().Kind); ok && kind.Routed {
			return a.writer.Code
		}
	}
	return nil
}

// compile asks the code whether it could run what the changes leave. Its mistakes are reported
// together with those that were found before.
func (a *attempt) compile(ctx context.Context) (warnings lint.Findings, err error) {
	code := a.compiler()
	if slices.ContainsFunc(a.changes, func(c Change) bool {
		o, ok := c.Object.(*resource.Consumer)
		return ok && o.Plan != ""
	}) {
		code = a.writer.Code // it knows the plans of the rate limits
	}
	if code == nil {
		return nil, a.found.err()
	}
	warnings, err = code.Check(ctx, a.db, a.changes)
	if err != nil && len(resource.FieldErrors(err)) == 0 && a.found.none() {
		return nil, err
	}
	for _, f := range resource.FieldErrors(err) {
		a.found.field(f)
	}
	return warnings, a.found.err()
}

// live waits until the change is in use. It is stored by then, and the error must say so. What
// was stored like this already is waited for as well: whoever stored it may have given up waiting.
func (a *attempt) live(ctx context.Context, outcome state.Outcome) error {
	code := a.compiler()
	if code == nil {
		return nil // it is read from the state, which has it
	}
	var index uint64
	for _, r := range outcome.Results {
		index = max(index, r.Version)
	}
	err := code.Live(ctx, a.db.EntryOf(index))
	if err != nil && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)) {
		return &resource.Error{
			Code: resource.IndexTimeout, Err: err,
			Message: fmt.Sprintf("the change is stored, at index %d, but not active on this node yet", index),
		}
	}
	if err != nil {
		return fmt.Errorf("stored at index %d, but not active: %w", index, err)
	}
	return nil
}

// expiryWarnings reports resources that have already expired.
func expiryWarnings(changes []Change) (warnings lint.Findings) {
	for _, c := range changes {
		if c.Object != nil {
			warnings = append(warnings, lint.Expired(c.Object, time.Now())...)
		}
	}
	return warnings
}
