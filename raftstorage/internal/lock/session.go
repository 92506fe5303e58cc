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
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// Timing are the spans of sessions. No wall clock is in it: all of them are measured on the
// monotonic clock of one process.
type Timing struct {
	TTL    time.Duration // how long a session lives without a sign of life, as the leader sees it
	Margin time.Duration // how much earlier its own node takes it for lost
	Idle   time.Duration // after how long without locks a session is closed
	Poll   time.Duration // how often the stored lock is looked at while it is waited for
	Tick   time.Duration // how often the leader looks for sessions that have ended
	Close  time.Duration // how long closing may take to free the locks
	// GiveWay is how long the next caller on a node waits before it asks for the lock.
	GiveWay time.Duration
}

// DefaultTiming are the usual spans.
func DefaultTiming() *Timing {
	return &Timing{
		TTL: 20 * time.Second, Margin: 2 * time.Second, Idle: time.Minute, Poll: 5 * time.Second,
		Tick: 2 * time.Second, Close: time.Second, GiveWay: 100 * time.Millisecond,
	}
}

// Group is what sessions, locks and jobs need of the store.
type Group interface {
	// Change has ops agreed on and applied here, all or none of them.
	Change(ctx context.Context, ops ...state.Op) (state.Outcome, error)
	// Current returns when everything that was agreed on before is applied here.
	Current(ctx context.Context) error
	Database() *state.DB
	// Leads tells whether this node leads: of all nodes, one is enough to end sessions.
	Leads() bool
	// Calls tells whether the leader must be called, too, see [Group.Calls]. The code not_found means
	// that the session does not live any more.
	Calls() bool
	KeepAlive(ctx context.Context, session string) error
}

// Manager has the session of this node, which holds the locks of this node.
type Manager struct {
	group  Group
	server func() string // id of this node
	timing Timing
	gone   error           // what callers are told after it is closed
	ctx    context.Context // ends when the locker is closed
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	session *session
	opening chan struct{} // closed when the attempt to open a session is over; nil if there is none
	failure error         // of the last attempt
	queues  map[string][]*ticket

	seen map[string]sighting // sessions of all nodes; for the goroutine that watches over them
}

// New makes a manager that has locked nothing yet. Server gives the id of this node, and gone is what
// callers are told after Close.
func New(group Group, server func() string, timing Timing, gone error) *Manager {
	l := &Manager{group: group, server: server, timing: timing, gone: gone, queues: map[string][]*ticket{}, seen: map[string]sighting{}}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	return l
}

// session is from when a node first locks something until it is closed, or has not been heard of
// for so long that its locks were given to others.
type session struct {
	key     resource.Key
	beats   uint64          // how often its record was written
	ctx     context.Context // ends with the session
	end     context.CancelCauseFunc
	overdue *time.Timer // ends the session

	mu       sync.Mutex
	users    int              // locks that are held or being acquired
	unused   time.Time        // since when there are none
	live     map[string]bool  // attempts that hold a lock, or may come to do so
	doubtful map[string]doubt // attempts that must not hold their lock
}

// doubt is about an attempt of which it is not known what became.
type doubt struct {
	name  string // of the lock
	since time.Time
}

type sessionData struct {
	Server string `json:"server"`
	// Beat makes the record another one each time that it is written.
	Beat uint64 `json:"beat,omitempty"`
}

// Why a session ended.
var (
	errSessionOverdue = errors.New("the lock session could not be renewed in time")
	errSessionGone    = errors.New("this node's lock session has expired")
)

// use finds the session or opens one. The caller calls leave when it does not need it any more.
func (l *Manager) use(ctx context.Context) (*session, error) {
	for {
		l.mu.Lock()
		if l.closed {
			l.mu.Unlock()
			return nil, l.gone
		}
		if s := l.session; s != nil && s.ctx.Err() == nil {
			s.enter()
			l.mu.Unlock()
			return s, nil
		}
		if l.opening == nil {
			l.opening, l.failure = make(chan struct{}), nil
			l.wg.Go(l.open)
		}
		opening := l.opening
		l.mu.Unlock()
		select {
		case <-opening:
		case <-ctx.Done():
			return nil, fmt.Errorf("open a session for locks: %w", context.Cause(ctx))
		}
		l.mu.Lock()
		err := l.failure
		l.mu.Unlock()
		if err != nil {
			return nil, err
		}
	}
}

// open opens a session and keeps it alive until it ends.
func (l *Manager) open() {
	s, err := l.begin()
	l.mu.Lock()
	close(l.opening)
	l.opening, l.failure = nil, err
	if err == nil && !l.closed {
		l.session = s
	}
	l.mu.Unlock()
	if err == nil {
		l.keep(s)
	}
}

// begin stores a new session. Those that this node has left behind, in earlier runs or when it
// lost one, end in the same command together with their locks.
func (l *Manager) begin() (*session, error) {
	var nonce [8]byte
	if _, err := rand.Read(nonce[:]); err != nil {
		return nil, err
	}
	server := l.server()
	data, err := json.Marshal(sessionData{server, 1})
	if err != nil {
		return nil, err
	}
	key := resource.Key{Kind: state.Session, Name: server + "-" + hex.EncodeToString(nonce[:])}
	put := state.Op{Key: key, Data: data, If: state.Condition{Mode: state.Absent}}
	for {
		ops, err := l.leftBehind(server)
		if err != nil {
			return nil, err
		}
		sent := time.Now()
		_, err = l.group.Change(l.ctx, append(ops, put)...)
		if len(ops) > 0 && outdated(err) {
			if err := l.group.Current(l.ctx); err != nil {
				return nil, err
			}
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("open a session for locks: %w", err)
		}
		return l.began(key, sent), nil
	}
}

// began is a session that was stored when it was asked for at sent, or later.
func (l *Manager) began(key resource.Key, sent time.Time) *session {
	s := &session{key: key, beats: 1, unused: time.Now(), live: map[string]bool{}, doubtful: map[string]doubt{}}
	s.ctx, s.end = context.WithCancelCause(l.ctx)
	s.overdue = time.AfterFunc(time.Until(sent.Add(l.timing.TTL-l.timing.Margin)), func() { s.end(errSessionOverdue) })
	return s
}

// outdated tells that a command was made of a state that has changed since.
func outdated(err error) bool {
	switch resource.CodeOf(err) {
	case resource.PreconditionFailed, resource.InUse, resource.NotFound, resource.ValidationFailed:
		return err != nil
	}
	return false
}

// keep writes the record of the session anew until it ends, or is closed because nothing has been
// locked for a while.
func (l *Manager) keep(s *session) {
	defer s.overdue.Stop()
	every := l.timing.TTL / 3
	timer := time.NewTimer(every)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-s.ctx.Done():
			return
		}
		if l.retire(s) {
			_ = l.free(l.ctx, s) // otherwise the leader, or the next session, does it
			return
		}
		timer.Reset(l.refresh(s, every))
	}
}

// refresh writes the record once and says when to do so again. Nobody else writes it, but it is deleted
// when it has not changed for a while, see [Manager.expire].
func (l *Manager) refresh(s *session, every time.Duration) time.Duration {
	sent := time.Now()
	ctx, cancel := context.WithTimeout(s.ctx, every)
	defer cancel()
	s.beats++
	data, err := json.Marshal(sessionData{l.server(), s.beats})
	if err == nil {
		_, err = l.group.Change(ctx, state.Op{Key: s.key, Data: data, If: state.Condition{Mode: state.Present}})
	}
	if err == nil && l.group.Calls() {
		err = l.group.KeepAlive(ctx, s.key.Name)
	}
	switch {
	case err == nil:
		s.overdue.Reset(time.Until(sent.Add(l.timing.TTL - l.timing.Margin)))
		l.settle(ctx, s)
		return every
	case resource.CodeOf(err) == resource.PreconditionFailed, resource.CodeOf(err) == resource.NotFound:
		s.end(errSessionGone)
	}
	return every / 6
}

// start runs something that close waits for. It is false if the locker is closed.
func (l *Manager) start(run func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.wg.Go(run)
	return true
}

func (s *session) enter() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users++
}

func (s *session) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users--
	s.unused = time.Now()
}
