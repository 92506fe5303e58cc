package raftstorage

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/hashicorp/raft"
)

// drainProposals stops new proposals and barriers from reaching raft, and waits for the pending ones to complete. It
// gives up if storage is failing, or after drainTimeout in case the disk hangs.
func (rn *raftNode) drainProposals() {
	if rn.stopping.Swap(true) {
		return // this has already run, and a stopped raft would never complete the barrier below
	}

	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	for !rn.submitMu.TryLock() { // succeeds once every call of runUnlessStopping has returned
		if rn.retryingLog.CurrentFailures() != nil || !sleepUnlessDone(ctx, retryPause) {
			return
		}
	}
	rn.submitMu.Unlock()

	if rn.retryingLog.CurrentFailures() != nil {
		return
	}

	barrierDone := make(chan struct{})
	go func() {
		defer close(barrierDone)
		_ = rn.awaitFuture(rn.raft.Barrier(drainTimeout)) // the barrier completes only after all pending entries
	}()

	for {
		select {
		case <-barrierDone:
			return
		case <-ctx.Done():
			return
		case <-time.After(retryPause):
			if rn.retryingLog.CurrentFailures() != nil {
				return
			}
		}
	}
}

// drainTimeout bounds raftNode.drainProposals. Raft never completes proposals that are still queued when it stops.
const drainTimeout = 5 * time.Second

// awaitFuture waits for a future, or until raft exits. Raft abandons the futures in its buffered channels when it
// stops, so their Error method alone would block forever. Their field ShutdownCh prevents that, but raft leaves it nil.
// It is set by reflection, because the futures' types are unexported.
func (rn *raftNode) awaitFuture(future raft.Future) error {
	if shutdown := reflect.Indirect(reflect.ValueOf(future)).FieldByName("ShutdownCh"); shutdown.CanSet() {
		shutdown.Set(reflect.ValueOf(rn.raftExited))
	}
	return future.Error()
}

// shutdown stops raft and rn's goroutines, waiting up to the shutdown timeout.
func (rn *raftNode) shutdown() error {
	if rn.raft != nil {
		rn.drainProposals()
	}
	rn.cancel()

	done := make(chan error, 1)
	go func() { done <- rn.stopAndWait() }()

	timer := time.NewTimer(rn.store.cfg.timing.shutdownTimeout)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		return errors.New("failed to stop raft")
	}
}

// stopAndWait stops raft, if it has started, and closes the transport. It then waits for rn's goroutines, without a
// timeout.
func (rn *raftNode) stopAndWait() error {
	var raftStopped raft.Future
	if rn.raft != nil {
		raftStopped = rn.raft.Shutdown()
	}

	var err error
	if t, ok := rn.transport.(raft.WithClose); ok {
		err = t.Close() // unblocks raft's network calls
	}
	if raftStopped != nil {
		err = errors.Join(err, raftStopped.Error())
	}

	rn.stopOnce.Do(func() { close(rn.raftExited) })
	rn.wg.Wait()
	rn.endOnce.Do(func() { close(rn.ended) })
	return err
}
