package lock

import (
	"encoding/json"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// ReleaseFromBeforeRestart releases, in the background, the locks that this node held before it restarted, so that
// other nodes need not wait for them to expire. It ends the stored sessions to which those locks belong. Call it before
// this node takes any lock.
func (m *Manager) ReleaseFromBeforeRestart() {
	oldSessions, err := m.sessionNamesOf(m.serverID())
	if err != nil || len(oldSessions) == 0 {
		return // the leader expires any remaining sessions later
	}
	m.startGoroutine(func() { m.endSessionsWithRetries(oldSessions) })
}

// sessionNamesOf returns the names of a server's stored sessions. It skips those that cannot be decoded.
func (m *Manager) sessionNamesOf(server string) (map[string]bool, error) {
	names := map[string]bool{}
	err := m.group.Database().View(func(r *state.Reader) error {
		for rec, err := range r.List(state.Session, "") {
			if err != nil {
				return err
			}
			var data sessionData
			if json.Unmarshal(rec.Data, &data) == nil && data.Server == server {
				names[rec.Key.Name] = true
			}
		}
		return nil
	})
	return names, err
}

// endSessionsWithRetries ends the named sessions and deletes their locks. It tries until that is committed, the
// sessions are gone or cannot be read, or the manager stops.
func (m *Manager) endSessionsWithRetries(names map[string]bool) {
	isNamed := func(rec state.Record, _ sessionData) bool { return names[rec.Key.Name] }
	for {
		ops, err := m.opsToEndSessions(isNamed)
		if err != nil || len(ops) == 0 {
			return
		}

		_, err = m.group.CommitOps(m.ctx, ops...)
		if err == nil {
			return
		}
		if isStaleStateError(err) && m.group.CatchUp(m.ctx) == nil {
			continue // the local state has caught up, so try again at once
		}

		select {
		case <-time.After(m.timing.Tick):
		case <-m.ctx.Done():
			return
		}
	}
}

// opsToEndSessionsOf returns the operations that end all stored sessions of a server.
func (m *Manager) opsToEndSessionsOf(server string) (ops []state.Op, err error) {
	return m.opsToEndSessions(func(_ state.Record, data sessionData) bool { return data.Server == server })
}

// opsToEndSessions returns the operations that end the selected sessions and delete their locks.
func (m *Manager) opsToEndSessions(selected func(state.Record, sessionData) bool) (ops []state.Op, err error) {
	err = m.group.Database().View(func(r *state.Reader) error {
		ended := map[string]bool{}
		for rec, err := range r.List(state.Session, "") {
			if err != nil {
				return err
			}
			var data sessionData
			if json.Unmarshal(rec.Data, &data) == nil && selected(rec, data) {
				ended[rec.Key.Name] = true
				ops = append(ops, deleteOp(rec))
			}
		}

		if len(ended) == 0 {
			return nil
		}
		locks, err := deleteLockOps(r, ended)
		ops = append(locks, ops...)
		return err
	})
	return ops, err
}

// deleteLockOps returns the operations that delete the locks of sessions.
func deleteLockOps(r *state.Reader, sessions map[string]bool) (ops []state.Op, err error) {
	for rec, err := range r.List(state.Lock, "") {
		if err != nil {
			return nil, err
		}
		if sessions[holderOf(rec).Session] {
			ops = append(ops, deleteOp(rec))
		}
	}
	return ops, nil
}

// deleteOp returns the operation that deletes rec, provided that it has not changed.
func deleteOp(rec state.Record) state.Op {
	return state.Delete(rec.Key, state.Condition{Mode: state.AtVersion, Version: rec.Version})
}
