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
func (m *raftNode) finish() {
	if m.ending.Swap(true) {
		return // finish has already run, and a stopped raft would never complete the barrier below
	}
	ctx, cancel := context.WithTimeout(context.Background(), finishTime)
	defer cancel()
	for !m.handing.TryLock() { // succeeds once every call of unlessStopping has returned
		if m.retrying.Failed() != nil || !sleep(ctx, retryPause) {
			return
		}
	}
	m.handing.Unlock()
	if m.retrying.Failed() != nil {
		return
	}
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		_ = m.result(m.raft.Barrier(finishTime)) // the barrier completes only after all pending entries
	}()
	for {
		select {
		case <-answered:
			return
		case <-ctx.Done():
			return
		case <-time.After(retryPause):
			if m.retrying.Failed() != nil {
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
func (m *raftNode) result(future raft.Future) error {
	if shutdown := reflect.Indirect(reflect.ValueOf(future)).FieldByName("ShutdownCh"); shutdown.CanSet() {
		shutdown.Set(reflect.ValueOf(m.stopped))
	}
	return future.Error()
}

// end stops raft and m's goroutines, waiting up to the shutdown timeout.
func (m *raftNode) end() error {
	if m.raft != nil {
		m.finish()
	}
	m.cancel()
	done := make(chan error, 1)
	go func() {
		var err error
		if m.raft != nil {
			stopped := m.raft.Shutdown()
			if t, ok := m.transport.(raft.WithClose); ok {
				err = t.Close() // unblocks raft's network calls
			}
			err = errors.Join(err, stopped.Error())
		} else if t, ok := m.transport.(raft.WithClose); ok {
			err = t.Close()
		}
		m.stopOnce.Do(func() { close(m.stopped) })
		m.wg.Wait()
		m.endOnce.Do(func() { close(m.ended) })
		done <- err
	}()
	timer := time.NewTimer(m.s.cfg.timing.shutdown)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		return errors.New("failed to stop raft")
	}
}
