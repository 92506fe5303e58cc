package change

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxAttempts is how often a change is tried if what it depends on keeps changing. For example, a schema may be
// replaced after a document was validated against it, or a secret after the change decided to keep its stored value.
const maxAttempts = 3

// maxCounts replaces maxAttempts where concurrent writes are normal: for incrementing a document that has a schema, and
// for a write that each step of a schema change makes outdated.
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
	schemas  []*schemaChange
}

func (w *Writer) attempt(changes []Change) *attempt {
	return &attempt{writer: w, changes: changes, found: &mistakes{several: len(changes) > 1}}
}

// outdated reports whether the attempt failed only because something that it had read has changed since, so that
// another attempt may succeed. A failed precondition of the caller does not count.
func (a *attempt) outdated(err error) bool {
	if errors.Is(err, state.ErrOutdated) {
		return len(a.found.fields) == 0
	}
	conditionFailed := err != nil && resource.CodeOf(err) == resource.PreconditionFailed
	// If the caller's conditions hold, the one that failed was added by the attempt.
	return conditionFailed && a.kept && a.demands() == nil
}

// demands returns an error unless the caller's preconditions hold.
func (a *attempt) demands() error {
	ops := make([]state.Op, len(a.changes))
	for i, c := range a.changes {
		ops[i] = state.Require(c.Target(), c.If)
	}
	return a.db.Check(ops)
}

// catchUpTime is how long [attempt.behind] waits for this node to apply what the cluster has committed.
const catchUpTime = 2 * time.Second

// behind handles a rejection that may only mean that this node lags. For example, a user creates a service on one node,
// and then its route on another, which has not received the service yet. behind waits until this node has caught up,
// and reports that the change should be tried again. Otherwise it returns the error for the caller.
//
// If the node cannot catch up, the rejection stands. The exception is a failed precondition, which becomes the error
// no_leader: callers act on that answer, so it must not come from stale data.
func (a *attempt) behind(ctx context.Context, err error) (again bool, answer error) {
	f, ok := a.writer.Store.(follower)
	if !ok || err == nil {
		return false, err
	}
	rejectedByLocalState := !a.flawed && !a.agreed && slices.Contains(ofState, resource.CodeOf(err))
	if !rejectedByLocalState {
		return false, err
	}
	condition := resource.CodeOf(err) == resource.PreconditionFailed
	if !condition && f.Leads() { // a deposed leader may still believe that it leads, so preconditions need the barrier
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

// catchUp waits until this node has what made the leader reject an attempt as outdated. Otherwise, the next attempt
// would read the same stale data.
func (a *attempt) catchUp(ctx context.Context) bool {
	f, ok := a.writer.Store.(follower)
	if !ok || !a.agreed || f.Leads() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	return f.Barrier(ctx) == nil
}

// ofState are the codes of refusals that depend on what is stored.
var ofState = []resource.Code{
	resource.ValidationFailed, resource.NotFound, resource.Conflict, resource.InUse, resource.PreconditionFailed,
}

// look validates and compiles the changes without storing them. Applying them can still reveal other errors.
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
	drift, err := a.driftWarnings(ctx)
	if err != nil {
		return nil, err
	}
	warnings, err = a.compile(ctx)
	warnings = slices.Concat(warnings, expiryWarnings(a.changes), secrets, files, drift)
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
	if err := a.recordCopiedEdits(ctx); err != nil {
		return Results{}, err
	}
	return a.propose(ctx, warnings)
}

// propose commits the operations through Raft, and waits until they are in effect on this node.
func (a *attempt) propose(ctx context.Context, warnings lint.Findings) (Results, error) {
	a.agreed = true
	conditions, err := a.announceSchemas(ctx)
	if err != nil {
		a.withdrawSchemas(ctx, conditions)
		return Results{}, err
	}
	a.beside = slices.Concat(a.beside, conditions)
	outcome, err := a.writer.Store.Propose(ctx, a.withLevel(slices.Concat(a.ops, a.beside))...)
	if err = explainPending(cmp.Or(err, outcome.Err)); err != nil {
		a.withdrawSchemas(ctx, conditions)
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

// withLevel makes operations wait for the feature level of the changes. See [Change.Level].
func (a *attempt) withLevel(ops []state.Op) []state.Op {
	for _, c := range a.changes {
		ops[0].Level = max(ops[0].Level, c.Level)
	}
	return ops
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

// compile checks that the gateway could run the resources as they would be after the changes. It returns its errors
// together with those that the attempt has already found.
func (a *attempt) compile(ctx context.Context) (warnings lint.Findings, err error) {
	code := a.compiler()
	if slices.ContainsFunc(a.changes, func(c Change) bool {
		o, ok := c.Object.(*resource.Consumer)
		return ok && o.Plan != ""
	}) {
		code = a.writer.Code // it knows the plans of the rate limits
	}
	if slices.ContainsFunc(a.changes, a.createsSecret) {
		code = a.writer.Code // it knows what modules read from process.env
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

// live waits until the change is in effect on this node. The change is already stored, so every error says that. live
// also waits if the write changed nothing, because it may be the retry of a write that timed out here.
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
