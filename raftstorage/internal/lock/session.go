package lock

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Timing holds the session durations. Each is measured on one process's monotonic clock, never on the wall clock.
type Timing struct {
	TTL    time.Duration // how long the leader keeps a session that is not renewed
	Margin time.Duration // a node considers its session lost this long before the TTL ends
	Idle   time.Duration // how long a session without locks stays open
	Poll   time.Duration // how often a waiter rereads the lock
	Tick   time.Duration // how often the leader checks for expired sessions
	Close  time.Duration // how long closing may take to free the locks
	// GiveWay is how long a waiter pauses after a release on the same node, so that other nodes get a chance at the
	// lock.
	GiveWay time.Duration
}

// DefaultTiming returns the default durations.
func DefaultTiming() *Timing {
	return &Timing{
		TTL:     20 * time.Second,
		Margin:  2 * time.Second,
		Idle:    time.Minute,
		Poll:    5 * time.Second,
		Tick:    2 * time.Second,
		Close:   time.Second,
		GiveWay: 100 * time.Millisecond,
	}
}

// Group is the part of the store that sessions, locks and jobs use.
type Group interface {
	// CommitOps commits ops atomically and waits until they are applied locally.
	CommitOps(ctx context.Context, ops ...state.Op) (state.Outcome, error)
	// CatchUp waits until everything committed before the call is applied locally.
	CatchUp(ctx context.Context) error
	Database() *state.DB
	// Leads reports whether this node is the leader, which alone expires sessions.
	Leads() bool
}

// Manager owns this node's session and its locks.
type Manager struct {
	group     Group
	serverID  func() string // id of this node
	timing    Timing
	errClosed error           // returned after Close
	ctx       context.Context // canceled by Close
	cancel    context.CancelCauseFunc
	wg        sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	session *session
	opening chan struct{}        // non-nil while a session is being opened; closed when that attempt ends
	openErr error                // error of the last attempt to open a session
	queues  map[string][]*ticket // the waiters for each lock, by its name

	seen map[string]sighting // sessions of all nodes; used only to expire them
}

// New returns a Manager. The server function returns this node's ID. errClosed is the error that operations return
// after Close.
func New(group Group, server func() string, timing Timing, errClosed error) *Manager {
	m := &Manager{
		group:     group,
		serverID:  server,
		timing:    timing,
		errClosed: errClosed,
		queues:    map[string][]*ticket{},
		seen:      map[string]sighting{},
	}
	m.ctx, m.cancel = context.WithCancelCause(context.Background())
	return m
}

// session is the lease that a node's locks belong to. It begins when the node first takes a lock. When it is closed or
// expires, all its locks are released.
type session struct {
	key         resource.Key
	numWrites   uint64          // number of times that the session's record was written
	ctx         context.Context // ends with the session
	end         context.CancelCauseFunc
	expiryTimer *time.Timer // ends the session if it is not renewed in time

	mu       sync.Mutex
	users    int             // locks that are held or being acquired
	lastUsed time.Time       // when users was last decremented
	live     map[string]bool // holder.Attempt IDs of the locks that are held or being acquired
	// locks that an incomplete Acquire or Unlock may have left held, keyed by holder.Attempt
	unsettled map[string]unsettledLock
}

// unsettledLock is a lock that may still be stored as held by this node, because an Acquire or Unlock did not complete.
// [Manager.releaseUnsettled] releases it.
type unsettledLock struct {
	name  string // the lock's name
	since time.Time
}

// sessionData is the stored record of a session.
type sessionData struct {
	Server string `json:"server"`
	// Beat is incremented so that each renewal changes the record.
	Beat uint64 `json:"beat,omitempty"`
}

// Why a session ended.
var (
	errSessionOverdue = errors.New("the lock session could not be renewed in time")
	errSessionGone    = errors.New("this node's lock session has expired")
)

// retainSession returns this node's session, opening one if needed. The caller must call [session.release] when done.
func (m *Manager) retainSession(ctx context.Context) (*session, error) {
	for {
		m.mu.Lock()
		if m.closed {
			m.mu.Unlock()
			return nil, m.errClosed
		}
		if s := m.session; s != nil && s.ctx.Err() == nil {
			s.addUser()
			m.mu.Unlock()
			return s, nil
		}

		// Concurrent callers share one attempt to open a session.
		if m.opening == nil {
			m.opening = make(chan struct{})
			m.openErr = nil
			m.wg.Go(m.runSession)
		}
		opening := m.opening
		m.mu.Unlock()

		select {
		case <-opening:
		case <-ctx.Done():
			return nil, fmt.Errorf("open a session for locks: %w", context.Cause(ctx))
		}

		m.mu.Lock()
		err := m.openErr
		m.mu.Unlock()
		if err != nil {
			return nil, err
		}
	}
}

// runSession opens a session and keeps it alive until it ends.
func (m *Manager) runSession() {
	s, err := m.createSession()

	m.mu.Lock()
	close(m.opening)
	m.opening = nil
	m.openErr = err
	if err == nil && !m.closed {
		m.session = s
	}
	m.mu.Unlock()

	if err == nil {
		m.keepRenewing(s)
	}
}

// createSession stores a new session. The same command deletes this node's previous sessions and their locks, whether
// they were lost or left by an earlier process.
func (m *Manager) createSession() (*session, error) {
	var nonce [8]byte
	if _, err := rand.Read(nonce[:]); err != nil {
		return nil, err
	}

	server := m.serverID()
	data, err := json.Marshal(sessionData{Server: server, Beat: 1})
	if err != nil {
		return nil, err
	}
	key := resource.Key{Kind: state.Session, Name: server + "-" + hex.EncodeToString(nonce[:])}
	createOp := state.Op{Key: key, Data: data, If: state.Condition{Mode: state.Absent}}

	for {
		cleanupOps, err := m.opsToEndSessionsOf(server)
		if err != nil {
			return nil, err
		}

		proposedAt := time.Now()
		_, err = m.group.CommitOps(m.ctx, append(cleanupOps, createOp)...)
		// If the old sessions have changed since they were read, catch up with the leader and list them again.
		if len(cleanupOps) > 0 && isStaleStateError(err) {
			if err := m.group.CatchUp(m.ctx); err != nil {
				return nil, err
			}
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("open a session for locks: %w", err)
		}
		return m.newSession(key, proposedAt), nil
	}
}

// newSession creates the in-memory session for a stored record. The TTL starts at proposedAt, the time when the record
// was proposed.
func (m *Manager) newSession(key resource.Key, proposedAt time.Time) *session {
	s := &session{
		key: key, numWrites: 1, lastUsed: time.Now(), live: map[string]bool{}, unsettled: map[string]unsettledLock{},
	}
	s.ctx, s.end = context.WithCancelCause(m.ctx)
	deadline := proposedAt.Add(m.timing.TTL - m.timing.Margin)
	s.expiryTimer = time.AfterFunc(time.Until(deadline), func() { s.end(errSessionOverdue) })
	return s
}

// isStaleStateError reports whether a command failed because it was based on stale state.
func isStaleStateError(err error) bool {
	switch resource.CodeOf(err) {
	case resource.PreconditionFailed, resource.InUse, resource.NotFound, resource.ValidationFailed:
		return err != nil
	}
	return false
}

// keepRenewing renews the session until it ends or has been idle for too long.
func (m *Manager) keepRenewing(s *session) {
	defer s.expiryTimer.Stop()

	interval := m.timing.TTL / 3
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-s.ctx.Done():
			return
		}

		if m.detachIfIdle(s) {
			_ = m.deleteSession(m.ctx, s) // on failure, the leader or the next session deletes this session
			return
		}
		timer.Reset(m.renew(s, interval))
	}
}

// renew renews s by rewriting its stored record, and returns the delay until the next attempt. Only this node writes
// that record. The leader deletes a record that stops changing; see [Manager.expireUnrenewed]. If the record is gone,
// renew ends s.
func (m *Manager) renew(s *session, interval time.Duration) time.Duration {
	proposedAt := time.Now()
	ctx, cancel := context.WithTimeout(s.ctx, interval)
	defer cancel()

	err := m.rewriteRecord(ctx, s)
	switch {
	case err == nil:
		s.expiryTimer.Reset(time.Until(proposedAt.Add(m.timing.TTL - m.timing.Margin)))
		m.releaseUnsettled(ctx, s)
		return interval
	case resource.CodeOf(err) == resource.PreconditionFailed, resource.CodeOf(err) == resource.NotFound:
		s.end(errSessionGone)
	}
	return interval / 6 // retry soon after a failure
}

// rewriteRecord stores the next heartbeat of a session.
func (m *Manager) rewriteRecord(ctx context.Context, s *session) error {
	s.numWrites++
	data, err := json.Marshal(sessionData{Server: m.serverID(), Beat: s.numWrites})
	if err != nil {
		return err
	}

	op := state.Op{Key: s.key, Data: data, If: state.Condition{Mode: state.Present}}
	_, err = m.group.CommitOps(ctx, op)
	return err
}

// startGoroutine runs a goroutine that Close waits for. It returns false if the Manager is closed.
func (m *Manager) startGoroutine(run func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	m.wg.Go(run)
	return true
}

// addUser counts a lock that is held or being acquired, which keeps the session open until the matching release.
func (s *session) addUser() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users++
}

func (s *session) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users--
	s.lastUsed = time.Now()
}
