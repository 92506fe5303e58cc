package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Propose appends ops to the log as one atomic command and returns once this node has applied it.
//
// If the state machine rejects the command, nothing is changed and every node gets the same error. Any other error is a
// *[resource.Error] with one of these codes:
//
//   - no_leader: there was no leader within 5 s, or this node cannot write or is closed. Nothing was changed.
//   - overloaded: too many commands or bytes are in flight. Nothing was changed.
//   - too_large, bad_request: the command is invalid.
//   - outcome_unknown: the command was sent and may still be applied, but leadership was lost, ctx ended or 10 s
//     passed.
func (n *Node) Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error) {
	s, err := n.currentStore()
	if err != nil {
		return state.Outcome{}, err
	}
	if len(ops) == 0 {
		return state.Outcome{}, resource.Errorf(resource.BadRequest, "there is nothing to change")
	}

	cmd := state.Command{Ops: ops}
	// The origin says who made the change. It is attached only to changes that are kept in the history.
	if origin := state.OriginOf(ctx); origin.KeepsInHistory(ops) {
		cmd.Origin = &origin
	}
	return s.propose(ctx, cmd)
}

// propose sets a command's ID, time and proposer, submits it, and waits for the outcome. If the state machine rejects
// the command, it returns both the outcome and its error.
func (s *store) propose(ctx context.Context, cmd state.Command) (state.Outcome, error) {
	if err := s.checkWritable(); err != nil {
		return state.Outcome{}, err
	}
	if cmd.ClusterID == "" { // all but a cluster's first command, which sets the ID
		if err := s.waitForClusterID(ctx); err != nil {
			return state.Outcome{}, err
		}
	}

	// The feature level is the version of the log's format that all members understand.
	if err := s.membership.awaitFeatureLevel(ctx, cmd.Level()); err != nil {
		return state.Outcome{}, err
	}

	cmd.ID = s.inFlight.nextID(s.session)
	cmd.Time = s.now().UTC()
	cmd.Proposer = string(s.id())
	cmd.Since = s.db.AppliedIndex() // bounds the search for a duplicate of the command
	data, err := cmd.Encode()
	if err != nil {
		return state.Outcome{}, err
	}

	if err := s.inFlight.reserve(len(data)); err != nil {
		return state.Outcome{}, err
	}
	defer s.inFlight.release(len(data))

	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.timing.proposeTimeout, errors.New("timed out"))
	defer cancel()
	outcome, err := s.submit(ctx, &cmd, data)
	if err == nil {
		err = outcome.Err
	}
	return outcome, err
}

// waitForClusterID waits until this node has applied the command of [store.proposeFirstCommand], which sets the cluster
// ID. Other writes must wait for that command, because it also creates the default namespace.
func (s *store) waitForClusterID(ctx context.Context) error {
	if s.db.ClusterID() != "" {
		return nil
	}

	waitCtx, cancel := s.withLeaderTimeout(ctx)
	defer cancel()
	if err := pollUntil(waitCtx, func() bool { return s.db.ClusterID() != "" || s.stopped() }); err != nil {
		return s.rpc.noLeaderError(err)
	}
	if s.stopped() {
		return closedError()
	}
	return nil
}

// checkWritable returns an error if this node cannot accept writes.
func (s *store) checkWritable() error {
	if err := s.db.HaltErr(); err != nil {
		return &resource.Error{Code: resource.NoLeader, Message: "this node is read-only: " + err.Error(), Err: err}
	}

	// No other node can take a write that a sole voter refuses. So it waits for a disk that hangs, as during a snapshot
	// of its volume.
	storageErr := s.storageFailure()
	if errors.Is(storageErr, disk.ErrHung) && s.isSoleVoter(raft.Configuration{Servers: s.membership.servers()}) {
		storageErr = nil
	}
	return cmp.Or(s.membership.checkStillMember(), storageErr)
}

// submit retries until the command is applied or time runs out. data is the encoded command. Retrying after an unknown
// outcome is safe, because a command ID is applied at most once.
func (s *store) submit(ctx context.Context, cmd *state.Command, data []byte) (state.Outcome, error) {
	var uncertainErr error // the error of an attempt that may have been applied, or nil
	waitCtx, cancel := s.withLeaderTimeout(ctx)
	defer func() { cancel() }() // cancel is reassigned below
	for pause := retryPause; ; pause = min(2*pause, maxRetryPause) {
		currentLeader, err := s.leadership.wait(waitCtx)
		if err != nil {
			return state.Outcome{}, s.giveUpError(ctx, err, uncertainErr)
		}

		outcome, err := s.proposeOnce(ctx, currentLeader, cmd, data)
		switch {
		case err == nil && errors.Is(outcome.Err, state.ErrChunksMissing):
			// A large command is split across log entries, which the state machine buffers. It evicted this command's
			// entries to make room for other large commands, so send the command again.
			err = outcome.Err
		case err == nil && uncertainErr == nil && errors.Is(outcome.Err, state.ErrForgotten):
			// The command was rejected as too old to deduplicate, because this node is far behind. All earlier attempts
			// are known to have failed, so nothing was changed.
			return state.Outcome{}, &resource.Error{
				Code:    resource.NoLeader,
				Message: "this node is too far behind to change anything; try again",
				Err:     outcome.Err,
			}
		case err == nil && isLocalFailure(outcome.Err):
			return state.Outcome{}, unknownOutcome(outcome.Err)
		case err == nil:
			return outcome, nil
		case resource.CodeOf(err) == resource.Overloaded && uncertainErr == nil,
			resource.CodeOf(err) == resource.IndexTimeout:
			// Do not retry if the leader is overloaded and nothing was applied, or if the change is committed but this
			// node has not applied it yet.
			return outcome, err
		case ctx.Err() != nil: // the attempt was cut off, so it may have been applied
			uncertainErr = cmp.Or(s.storageFailure(), context.Cause(ctx))
		case !neverApplied(err):
			uncertainErr = err
			cancel()                                   // after an unknown outcome, restart the wait for a leader
			waitCtx, cancel = s.withLeaderTimeout(ctx) //nolint:fatcontext // derived from ctx, not nested
		}

		if ctx.Err() != nil || s.stopped() {
			return state.Outcome{}, s.giveUpError(ctx, err, uncertainErr)
		}

		// Pause with ctx rather than with waitCtx. After an unknown outcome, retries can continue past waitCtx's
		// deadline, and an expired context would skip the pause.
		s.leadership.waitForChange(ctx, currentLeader, pause)
		if uncertainErr == nil && waitCtx.Err() != nil {
			return state.Outcome{}, s.giveUpError(ctx, err, nil) // no attempt can have been applied
		}
	}
}

// giveUpError returns the error of a command that is not retried any more. lastErr is the most recent failure, and
// uncertainErr is that of an attempt that may have been applied, or nil.
func (s *store) giveUpError(ctx context.Context, lastErr, uncertainErr error) error {
	switch {
	case uncertainErr != nil:
		return unknownOutcome(uncertainErr)
	case s.stopped():
		return closedError()
	case ctx.Err() != nil:
		return &resource.Error{
			Code:    resource.NoLeader,
			Message: "the change was canceled before it was proposed",
			Err:     context.Cause(ctx),
		}
	}
	return s.rpc.noLeaderError(lastErr)
}

// withLeaderTimeout returns a child of ctx that expires after the leaderWait timeout.
func (s *store) withLeaderTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, s.cfg.timing.leaderWait, errors.New("none was elected in time"))
}

// proposeOnce proposes a command once, locally or through the leader. A rejection of the command is returned in the
// outcome's Err. After an error, the command may still have been applied unless [neverApplied] reports true.
func (s *store) proposeOnce(ctx context.Context, l leader, cmd *state.Command, data []byte) (state.Outcome, error) {
	if l.isSelf {
		// The leader corrects the command's timestamp if it is too far ahead of the cluster's time.
		data, err := s.limitCommandTime(*cmd, data)
		if err != nil {
			return state.Outcome{Err: err}, nil
		}
		return s.raftNode.Load().submit(ctx, state.SplitIntoEntries(data))
	}

	// Forward the command, and stop waiting for the response if the leader changes.
	leaderCtx, cancel := s.leadership.untilDeposed(ctx, l)
	defer cancel()
	if leaderCtx.Err() != nil && ctx.Err() == nil {
		return state.Outcome{}, raft.ErrNotLeader
	}

	var res commitResponse
	if err := s.rpc.callPeer(leaderCtx, s.rpc.leaderAddress(l), "propose", data, &res); err != nil {
		if isCommandRejection(err) {
			return state.Outcome{Err: err}, nil
		}
		return state.Outcome{}, err
	}

	// The command is committed. res.Counted has the new contents of the documents that it has incremented.
	return s.awaitOutcome(ctx, cmd.WithIncrementResults(res.Counted), res.Index)
}

// isCommandRejection reports whether the error of forwarding a command rejects the command itself. Otherwise the call
// has failed, or the leader could not process it, so it may be retried.
func isCommandRejection(err error) bool {
	if errors.Is(err, state.ErrForgotten) {
		return true
	}
	leaderErr, ok := errors.AsType[*resource.Error](err)
	if !ok {
		return false
	}

	switch leaderErr.Code {
	case resource.NoLeader, resource.Overloaded, resource.OutcomeUnknown, resource.Internal:
		return false
	default:
		return true
	}
}

// awaitOutcome waits until the command at index is applied here and returns its result.
func (s *store) awaitOutcome(ctx context.Context, cmd *state.Command, index uint64) (state.Outcome, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.timing.localApplyWait, errors.New("timed out"))
	defer cancel()
	if err := s.db.Wait(ctx, index); err != nil {
		return state.Outcome{Index: index}, &resource.Error{
			Code: resource.IndexTimeout, Err: err,
			Message: fmt.Sprintf(
				"the change is stored, at index %d, but this node does not have it yet", s.db.VersionOfEntry(index),
			),
		}
	}

	outcome, known, err := s.db.Outcome(cmd)
	if err == nil && !known {
		err = errors.New("it was applied too long ago")
	}
	if err != nil {
		return state.Outcome{Index: index}, fmt.Errorf(
			"outcome of the change at index %d: %w", s.db.VersionOfEntry(index), err,
		)
	}
	return outcome, nil
}

// servePropose makes one attempt to propose a forwarded command; the sender retries. The response has the command's log
// index. The codes no_leader and overloaded mean that nothing was done.
func (s *store) servePropose(ctx context.Context, from peer.Identity, r *http.Request) (any, error) {
	data, err := io.ReadAll(io.LimitReader(r.Body, state.MaxCommandSize+maxMessage))
	if err != nil {
		return nil, &resource.Error{Code: resource.NoLeader, Message: "the change did not arrive", Err: err}
	}
	cmd, err := state.Decode(data)
	if err != nil {
		return nil, &resource.Error{
			Code:    resource.BadRequest,
			Message: "the leader does not understand the change; perhaps it runs an older version: " + err.Error(),
			Err:     err,
		}
	}

	rn := s.raftNode.Load()
	if rn == nil || rn.raft.State() != raft.Leader {
		return nil, notLeader()
	}
	if err := s.checkWritable(); err != nil {
		return nil, err
	}

	// Wait for the cluster to reach the feature level that cmd needs, instead of rejecting cmd at once. The sender may
	// already have applied the entry that raises the level, while this leader has not.
	if err := s.membership.awaitFeatureLevel(ctx, cmd.Level()); err != nil {
		return nil, err
	}
	if data, err = s.limitCommandTime(*cmd, data); err != nil {
		return nil, err
	}

	if err := s.inFlight.reserve(len(data)); err != nil {
		return nil, err
	}
	defer s.inFlight.release(len(data))

	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.timing.proposeTimeout, errors.New("timed out"))
	defer cancel()
	outcome, err := rn.submit(ctx, state.SplitIntoEntries(data))
	switch {
	case neverApplied(err):
		return nil, notLeader()
	case err != nil:
		return nil, unknownOutcome(err)
	case isLocalFailure(outcome.Err):
		return nil, unknownOutcome(outcome.Err)
	case outcome.Err != nil:
		return nil, outcome.Err
	}

	// Tell the sender promptly that the entry is committed, because it waits to apply it.
	rn.commitNotices.add(raft.ServerID(from.ServerID), outcome.Index)
	return commitResponse{Index: outcome.Index, Counted: cmd.IncrementResults(outcome)}, nil
}

// neverApplied reports whether err guarantees that the command is not in the log.
func neverApplied(err error) bool {
	return errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress) || hadNoEffect(err) ||
		resource.CodeOf(err) == resource.NoLeader
}

// isLocalFailure reports whether err is a failure of this node rather than the command's deterministic result.
func isLocalFailure(err error) bool {
	var halted *state.HaltError
	var storage *state.StorageError
	return errors.As(err, &halted) || errors.As(err, &storage) || errors.Is(err, state.ErrClosed)
}

func unknownOutcome(err error) error {
	return &resource.Error{
		Code:    resource.OutcomeUnknown,
		Message: fmt.Sprintf("it is not known whether the change was made: %v", err),
		Err:     err,
	}
}

// proposeFirstCommand proposes the first command of a new cluster, which sets the cluster ID and the initial feature
// level, and creates the default namespace.
func (s *store) proposeFirstCommand(ctx context.Context) error {
	op, err := state.Put(
		&resource.Namespace{Name: resource.DefaultNamespace, Tags: []string{"default"}}, state.Condition{},
	)
	if err != nil {
		return err
	}

	ops := []state.Op{op}
	if commonLevel := s.membership.queryCommonLevel(ctx); commonLevel > 0 { // 0 if a member's level is unknown
		levelOp, err := featureLevelOp(commonLevel)
		if err != nil {
			return err
		}
		ops = append(ops, levelOp)
	}

	cmd := state.Command{ClusterID: cmp.Or(s.membership.boundClusterID(), form.NewID()), Ops: ops}
	if _, err := s.propose(ctx, cmd); err != nil {
		return fmt.Errorf("first command: %w", err)
	}
	return nil
}
