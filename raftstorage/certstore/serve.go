package certstore

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// socketRequest is a request from a process that does not have the store open.
type socketRequest struct {
	Key       string        `json:"key"`
	Value     []byte        `json:"value,omitempty"`
	Recursive bool          `json:"recursive,omitempty"`
	Lease     time.Duration `json:"lease,omitempty"`
	// Lock is the ID of the lock to release, from socketResponse.Lock.
	Lock uint64 `json:"lock,omitempty"`
}

// socketResponse is the response to a socketRequest.
type socketResponse struct {
	Value []byte            `json:"value,omitempty"`
	Keys  []string          `json:"keys,omitempty"`
	Info  certmagic.KeyInfo `json:"info"`
	OK    bool              `json:"ok,omitempty"`
	Lock  uint64            `json:"lock,omitempty"`
	// Missing says that the key does not exist.
	Missing bool `json:"missing,omitempty"`
	// Code and Error say what went wrong.
	Code  resource.Code `json:"code,omitempty"`
	Error string        `json:"error,omitempty"`
}

// Server serves the storage to other processes over a Unix socket.
type Server struct {
	storage *Storage
	dir     string
	server  *http.Server
	served  chan struct{} // closed when Serve has returned

	mu         sync.Mutex
	lastLockID uint64
	locks      map[uint64]*clientLock
}

// clientLock is a lock held on behalf of another process.
type clientLock struct {
	release  chan struct{} // closed to request the release
	released chan struct{} // closed after the release, once err is set
	err      error
	once     sync.Once
}

// Serve serves storage to other processes of the same user until the Server is closed. The caller must have the store
// in dir open.
func Serve(dir string, storage *Storage) (*Server, error) {
	l, err := listen(dir)
	if err != nil {
		return nil, err
	}

	s := &Server{storage: storage, dir: dir, served: make(chan struct{}), locks: map[uint64]*clientLock{}}
	s.server = &http.Server{Handler: s, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute}
	go func() {
		defer close(s.served)
		_ = s.server.Serve(l) // returns on Close
	}()
	return s, nil
}

// Close stops the server and releases the locks of other processes.
func (s *Server) Close() error {
	err := s.server.Close()
	<-s.served

	if removeErr := os.Remove(filepath.Join(s.dir, SocketName)); !errors.Is(removeErr, fs.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}

	for _, l := range s.clientLocks() {
		l.once.Do(func() { close(l.release) })
		<-l.released
	}
	return err
}

// ServeHTTP implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request socketRequest
	r.Body = http.MaxBytesReader(w, r.Body, 2*MaxValue)
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		reply(w, errorResponse(&resource.Error{
			Code: resource.BadRequest, Message: "the request cannot be read", Err: err,
		}))
		return
	}

	const wait = true
	switch r.URL.Path {
	case "/lock":
		s.acquireAndHoldLock(w, r, request, wait)
	case "/trylock":
		s.acquireAndHoldLock(w, r, request, !wait)
	default:
		reply(w, s.handle(r.Context(), r.URL.Path, request))
	}
}

// handle performs the operation that path names. It serves everything except acquiring locks.
func (s *Server) handle(ctx context.Context, path string, request socketRequest) (res socketResponse) {
	var err error
	switch path {
	case "/ping":
	case "/load":
		res.Value, err = s.storage.Read(ctx, request.Key)
	case "/store":
		err = s.storage.Store(ctx, request.Key, request.Value)
	case "/delete":
		err = s.storage.Delete(ctx, request.Key)
	case "/exists":
		res.OK = s.storage.Exists(ctx, request.Key)
	case "/list":
		res.Keys, err = s.storage.List(ctx, request.Key, request.Recursive)
	case "/stat":
		res.Info, err = s.storage.Stat(ctx, request.Key)
	case "/renew":
		err = s.storage.RenewLockLease(ctx, request.Key, request.Lease)
	case "/unlock":
		err = s.unlock(request.Lock)
	default:
		err = resource.Errorf(
			resource.BadRequest,
			"the process that has the store open does not support %s: it runs another version",
			path,
		)
	}

	if err != nil {
		return errorResponse(err)
	}
	return res
}

func errorResponse(err error) socketResponse {
	return socketResponse{Missing: errors.Is(err, fs.ErrNotExist), Code: resource.CodeOf(err), Error: err.Error()}
}

func reply(w http.ResponseWriter, response socketResponse) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response) // fails only if the caller is gone
}

// acquireAndHoldLock acquires a lock and keeps the request open until the client unlocks or disconnects. With wait, it
// waits until the lock is free.
func (s *Server) acquireAndHoldLock(w http.ResponseWriter, r *http.Request, request socketRequest, wait bool) {
	ok, err := s.acquire(r.Context(), request.Key, wait)
	if err != nil {
		reply(w, errorResponse(err))
		return
	}
	if !ok {
		reply(w, socketResponse{}) // not OK: someone else holds the lock
		return
	}
	s.holdLock(w, r, request.Key)
}

// acquire takes a lock, and reports whether it has succeeded. With wait, it waits until the lock is free.
func (s *Server) acquire(ctx context.Context, name string, wait bool) (bool, error) {
	if wait {
		return true, s.storage.Lock(ctx, name)
	}
	return s.storage.TryLock(ctx, name)
}

// holdLock sends the client an ID for the lock that has been acquired for it. It releases that lock when the client
// unlocks or disconnects, and returns only then.
func (s *Server) holdLock(w http.ResponseWriter, r *http.Request, name string) {
	held := &clientLock{release: make(chan struct{}), released: make(chan struct{})}
	s.mu.Lock()
	s.lastLockID++
	id := s.lastLockID
	s.locks[id] = held
	s.mu.Unlock()

	reply(w, socketResponse{OK: true, Lock: id})
	_ = http.NewResponseController(w).Flush() // if the client is gone, r.Context() ends the wait below
	select {
	case <-held.release:
	case <-r.Context().Done():
	}

	held.err = s.storage.Unlock(context.WithoutCancel(r.Context()), name)
	s.mu.Lock()
	delete(s.locks, id)
	s.mu.Unlock()
	close(held.released)
}

// unlock makes the request that holds a client's lock release it, and returns the result.
func (s *Server) unlock(id uint64) error {
	s.mu.Lock()
	l := s.locks[id]
	s.mu.Unlock()
	if l == nil {
		return nil
	}
	l.once.Do(func() { close(l.release) })
	<-l.released
	return l.err
}

func (s *Server) clientLocks() []*clientLock {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.locks))
}
