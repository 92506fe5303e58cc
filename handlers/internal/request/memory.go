package request

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Enter counts the request as in progress, for the node's memory signal. It returns false if an outer handler has done
// so. Otherwise the caller must call [State.Leave].
func (s *State) Enter() bool {
	if s.hasEntered {
		return false
	}
	s.hasEntered = true
	memory.Process.BeginRequest()
	return true
}

// Leave undoes [State.Enter].
func (s *State) Leave() {
	s.hasEntered = false
	memory.Process.EndRequest()
}

// refusalFor returns the response to a lack of memory.
func refusalFor(cause error) error {
	return &httpmsg.StatusError{Status: http.StatusServiceUnavailable, RetryAfter: time.Second, Err: cause}
}

// MemoryOwner names a policy of the request's route in reports of the node's memory.
func (s *State) MemoryOwner(policy string) memory.Owner {
	return memory.Owner{Namespace: s.Names.Namespace, Route: s.Names.Route, Policy: policy}
}

// NewClaim returns a claim for a body that a policy keeps in memory until lifetime ends.
func (s *State) NewClaim(lifetime context.Context, policy string) *memory.Claim {
	claim := &memory.Claim{
		Signal:   memory.Process,
		Owner:    s.MemoryOwner(policy),
		Request:  &s.Script, // as in the claims of hooks
		Lifetime: lifetime,
	}
	if s.hasEntered {
		claim.Began = memory.Process.Mark()
	}
	return claim
}

// MayBeLarge reports whether a body of a declared length, or -1, needs a claim.
func MayBeLarge(length int64) bool { return length < 0 || length > memory.SmallBody }

// ReadBody reads up to limit bytes of a request's body, which a policy keeps until the request ends. If the node has no
// memory for it, the error is one for the client, and wraps [memory.ErrShort].
func ReadBody(r *http.Request, policy string, limit int64) ([]byte, error) {
	body := io.LimitReader(r.Body, limit)
	if MayBeLarge(r.ContentLength) {
		body = StateOf(r).NewClaim(r.Context(), policy).Reader(body)
	}

	const unknownSize = -1 // a client must not get memory for what it has only announced
	data, err := memory.ReadAll(body, unknownSize)
	if errors.Is(err, memory.ErrShort) {
		StateOf(r).ensureOptional().wasBodyRefused = true
		return nil, refusalFor(err)
	}
	return data, err
}

// failedForMemory reports whether the first failure of a request was a refusal by the node's memory signal, even if
// errorHandler or a cache has hidden it. err is the request's error, and may be nil.
func (s *State) failedForMemory(err error) bool {
	if s.Attempts.Status != 0 && s.Outcome == tail.Upstream { // the upstream has failed first
		return false
	}
	wasBodyRefused := s.optional != nil && s.optional.wasBodyRefused
	return wasBodyRefused || errors.Is(cmp.Or(s.Script.FirstHookError, err), memory.ErrShort)
}
