package streamwatch

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// RecheckInterval is how often a stream's credential is checked for a revocation.
const RecheckInterval = time.Second

var errExpired = errors.New("the credentials of the stream have expired")

// Stream is a request that a [Credential] can end. [Credential.Follow] calls at most one of its methods.
type Stream struct {
	ctx context.Context

	// A request that has announced a stream has these.
	cancel          context.CancelCauseFunc
	body            io.Closer    // see BodyToInterrupt
	hasHookDeadline *atomic.Bool // see [request.State.HookDeadlineFlag]

	// Any other has only its response, since a context of their own would slow all requests down.
	response http.ResponseWriter

	reason atomic.Pointer[error] // nil until the credential has ended the stream

	mu         sync.Mutex
	isFinished bool   // the handlers have returned
	stopTimer  func() // may be nil
}

// ExpireAt ends the stream at a time.
func (s *Stream) ExpireAt(due time.Time) {
	s.stopTimer = clock.At(due, func() { s.end(errExpired) })
}

// ExpireByDefaultAt ends the stream at a time, unless a hook has set another deadline by then.
func (s *Stream) ExpireByDefaultAt(due time.Time) {
	s.stopTimer = clock.At(due, func() {
		if s.hasHookDeadline == nil || !s.hasHookDeadline.Load() {
			s.end(errExpired)
		}
	})
}

// EndOnRevocation calls recheck regularly, and ends the stream once it returns an error. The calls do not overlap.
func (s *Stream) EndOnRevocation(recheck func(context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isFinished {
		return
	}

	timer := time.AfterFunc(RecheckInterval, func() {
		if err := recheck(s.ctx); err != nil {
			s.end(err)
		} else {
			s.EndOnRevocation(recheck)
		}
	})
	s.stopTimer = func() { timer.Stop() }
}

func (s *Stream) end(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isFinished { // the connection may belong to another request by now
		return
	}
	s.reason.Store(&reason)

	if s.cancel != nil {
		s.cancel(request.ErrAccessEnded)
		_ = s.body.Close() // the request has failed already
		return
	}

	// The server cancels a request whose deadline has passed: for reading in HTTP/1, and for writing in HTTP/2. Where
	// neither works, the stream ends with its next write.
	past := time.Unix(1, 0)
	_ = httpwriter.ServerController(s.response).SetWriteDeadline(past)
	_ = http.NewResponseController(s.response).SetReadDeadline(past)
}

func (s *Stream) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.isFinished = true
	if s.stopTimer != nil {
		s.stopTimer()
	}
	if s.cancel != nil {
		s.cancel(nil)
	}
}

// BodyToInterrupt returns what to close after canceling a request. Go's HTTP/2 transport does not notice a cancellation
// while it waits for more of the request body, so the quiet client of a bidirectional stream would keep receiving.
func BodyToInterrupt(r *http.Request) io.Closer {
	// In HTTP/1, Close would wait for the pending read. A tunnel closes itself, perhaps after a close frame.
	if r.ProtoMajor < 2 || r.Method == http.MethodConnect || r.Body == nil {
		return http.NoBody
	}
	return r.Body
}
