package raftstorage

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/hashicorp/raft"
)

// finish stops new proposals and barriers from reaching raft, and waits for the pending ones to complete. It gives up
// if storage is failing, or after finishTime in case the disk hangs.
func (rn *raftNode) finish() {
	if rn.ending.Swap(true) {
		return // finish has already run, and a stopped raft would never complete the barrier below
	}
	ctx, cancel := context.WithTimeout(context.Background(), finishTime)
	defer cancel()
	for !rn.submitMu.TryLock() { // succeeds once every call of unlessStopping has returned
		if rn.retrying.Failed() != nil || !sleep(ctx, retryPause) {
			return
		}
	}
	rn.submitMu.Unlock()
	if rn.retrying.Failed() != nil {
		return
	}
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		_ = rn.result(rn.raft.Barrier(finishTime)) // the barrier completes only after all pending entries
	}()
	for {
		select {
		case <-answered:
			return
		case <-ctx.Done():
			return
		case <-time.After(retryPause):
			if rn.retrying.Failed() != nil {
				return
			}
		}
	}
}

// finishTime is the timeout of raftNode.finish. Raft never completes proposals that are still queued when it stops.
const finishTime = 5 * time.Second

// result waits for a future, or until raft exits. Raft abandons the futures in its buffered channels when it stops, so
// their Error method alone would block forever. Their field ShutdownCh prevents that, but raft leaves it nil, and their
// types are unexported.
func (rn *raftNode) result(future raft.Future) error {
	if shutdown := reflect.Indirect(reflect.ValueOf(future)).FieldByName("ShutdownCh"); shutdown.CanSet() {
		shutdown.Set(reflect.ValueOf(rn.stopped))
	}
	return future.Error()
}

// end stops raft and m's goroutines, waiting up to the shutdown timeout.
func (rn *raftNode) end() error {
	if rn.raft != nil {
		rn.finish()
	}
	rn.cancel()
	done := make(chan error, 1)
	go func() {
		var err error
		if rn.raft != nil {
			stopped := rn.raft.Shutdown()
			if t, ok := rn.transport.(raft.WithClose); ok {
				err = t.Close() // unblocks raft's network calls
			}
			err = errors.Join(err, stopped.Error())
		} else if t, ok := rn.transport.(raft.WithClose); ok {
			err = t.Close()
		}
		rn.stopOnce.Do(func() { close(rn.stopped) })
		rn.wg.Wait()
		rn.endOnce.Do(func() { close(rn.ended) })
		done <- err
	}()
	timer := time.NewTimer(rn.s.cfg.timing.shutdown)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		return errors.New("failed to stop raft")
	}
}
