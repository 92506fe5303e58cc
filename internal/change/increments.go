package change

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// The store does not check schemas, so concurrent increments could together exceed the limits of one. An increment of a
// document with a schema therefore gets a guard: the condition that the document is still the one that was validated.
//
// Of several increments that have read the same version, only one passes its guard, and each of the others wastes a log
// entry. So the increments of a node take turns, and only those of different nodes compete. The loser tries again. The
// caller has not set the guard, and never sees it fail.

const (
	// contentionTimeout is how long an increment may wait for its turn and lose to other writers.
	contentionTimeout = 10 * time.Second
	// maxContentionPause is the longest pause after a loss. It limits how many log entries an increment wastes.
	maxContentionPause = 20 * time.Millisecond
)

// needsGuard reports whether c is an increment that needs a guard if its document has a schema. It needs none if the
// caller's own condition requires a certain version, or no document.
func (c Change) needsGuard() bool {
	return c.Increment != nil && c.If.Mode != state.Absent && c.If.Mode != state.AtVersion
}

// runInTurn calls run with new attempts at the changes until one does not fail by its guard. It returns that attempt
// and its error, or nil and an error if it gives up.
//
// The turn ends before the caller handles a rejection. That may take a round trip to the leader, and a crowd of
// rejected changes must not keep the others waiting.
func (w *Writer) runInTurn(ctx context.Context, changes []Change, run func(*attempt) error) (*attempt, error) {
	deadline := time.Now().Add(contentionTimeout)
	endTurn, err := w.awaitTurn(ctx, changes, deadline)
	if err != nil {
		return nil, err
	}
	defer endTurn()

	for losses := 1; ; losses++ {
		current := w.newAttempt(changes)
		err := run(current)

		document, lost := current.failedGuard(err)
		if !lost {
			return current, err
		}
		if !current.awaitRetry(ctx, losses, deadline) {
			return nil, contendedError(document)
		}
	}
}

// awaitTurn waits until no other change of this node increments a document for which changes need a guard. The caller
// must call end after its last attempt.
func (w *Writer) awaitTurn(ctx context.Context, changes []Change, deadline time.Time) (end func(), err error) {
	documents := w.documentsToGuard(changes)
	if w.Turns == nil || len(documents) == 0 {
		return func() {}, nil
	}

	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return w.Turns.take(ctx, documents)
}

// documentsToGuard predicts which documents get a guard in an attempt at the changes. Turns only prevent wasted
// attempts, so it does no harm if a schema changes afterwards.
func (w *Writer) documentsToGuard(changes []Change) (documents []resource.Key) {
	if !slices.ContainsFunc(changes, Change.needsGuard) {
		return nil
	}

	reader := w.newAttempt(changes) // it is never run
	reader.db = w.Store.DB()
	if reader.db == nil {
		return nil
	}

	schemas := map[resource.Key]*collectionSchema{}
	for _, c := range changes {
		doc, ok := c.Object.(*resource.Document)
		if !ok || !c.needsGuard() {
			continue
		}

		// The first attempt gets the same error, and reports it.
		coll, err := reader.cachedSchema(schemas, doc.References()[0].Target)
		if err == nil && coll.hasSchema() {
			documents = append(documents, doc.Key())
		}
	}
	return documents
}

// failedGuard returns the document whose guard has made the attempt fail with err, or false if err has another reason.
// If several operations have failed, the first one counts.
func (a *attempt) failedGuard(err error) (document resource.Key, ok bool) {
	failed, ok := errors.AsType[*state.OpError](err)
	if !ok || resource.CodeOf(err) != resource.PreconditionFailed {
		return resource.Key{}, false
	}
	return failed.Key, slices.Contains(a.guarded, failed.Key)
}

// awaitRetry waits until an increment that has lost to other writers so many times should try again. It returns false
// if the increment should give up instead.
func (a *attempt) awaitRetry(ctx context.Context, losses int, deadline time.Time) bool {
	// Even a change that has used up its time in the queue or in the compiler gets the usual number of attempts.
	if losses >= maxAttempts && time.Now().After(deadline) {
		return false
	}

	pause := min(time.Duration(losses)*time.Millisecond, maxContentionPause)
	select {
	case <-time.After(pause):
	case <-ctx.Done():
		return false
	}

	a.awaitMissedCommits(ctx) // if this fails, the next attempt loses too, or finds that there is no leader
	return true
}

// contendedError returns the error of an increment that has given up.
func contendedError(document resource.Key) error {
	return resource.Errorf(
		resource.Overloaded,
		"nothing was changed: too many writes of %s at once; try again, or count in a collection without a schema",
		document,
	)
}
