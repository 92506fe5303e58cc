package hook

import (
	"cmp"
	"net/http"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// Scope holds the state of one request for the hooks that handle it. It is created once per request, may be used with
// several VMs in turn, and is used by one goroutine at a time. Keep the struct small: each module of a request
// allocates one.
type Scope struct {
	w    http.ResponseWriter
	r    *http.Request
	info Info

	ownHostTransport http.RoundTripper // see SetOwnHostTransport

	listedHost atomic.Pointer[string] // see frame.ListedHost; background work reads it too

	status          int            // the status that the script set, or 0
	pendingResponse *fetch.Answer  // the Response that a hook returned and SendPendingResponse has yet to send, or nil
	responseWatch   *responseWatch // set if a Worker's call waits for the end of pendingResponse
	upload          *upload        // the request body if it is shared with a Worker or the next handler, or nil
	truncatedBy     error          // why a started response could not be completed, or nil
	body            requestBody
	query           *queryParams
	addedHeaders    http.Header // see NoteAdded

	headerWritten      bool // the response header has been written
	responseUnfinished bool // a script has written to the response without ending it
	hasUnflushedWrites bool // the running hook has written something that is not flushed
	hostSet            bool // a script has set request.host
	passThrough        bool // the Worker has called ctx.passThroughOnException
	readClientData     bool // a hook may have read more than the method and URL

	// lastHookErr is the most recent hook error. lastHookErrVM is the VM that threw it, the only one on which
	// lastHookErr.Value is valid.
	lastHookErr   *js.Error
	lastHookErrVM *js.VM

	frame      *frame          // the current frame, or nil
	first      frame           // the first frame, which saves an allocation
	background *backgroundWork // the last hook's background work, or nil
}

// NewScope returns the Scope for a request. Responses are written to w, and scripts modify r in place.
func NewScope(w http.ResponseWriter, r *http.Request, info Info) *Scope {
	if info.State == nil {
		info.State = new(State)
	}
	return &Scope{w: w, r: r, info: info}
}

// HasStartedResponse reports whether a script has started the response.
func (s *Scope) HasStartedResponse() bool { return s.headerWritten }

// HostChanged reports whether a script has set request.host. If so, the upstream gets that host, regardless of the
// route's preserveHost.
func (s *Scope) HostChanged() bool { return s.hostSet }

// TruncationError returns the error that kept a script from completing a response that it had started, or nil.
func (s *Scope) TruncationError() error { return s.truncatedBy }

// markTruncatedIfOpen handles a hook's failure. If the script had started a response body without ending it,
// markTruncatedIfOpen stores err in s.truncatedBy to mark the response as truncated.
func (s *Scope) markTruncatedIfOpen(err error) {
	unfinished := s.headerWritten && s.responseUnfinished
	if unfinished && s.r.Method != http.MethodHead && bodyAllowed(cmp.Or(s.status, http.StatusOK)) {
		s.truncatedBy = err
	}
}

// writeHeader sends the response header, unless it has been sent already. It uses the status that the script set, or
// else the fallback status.
func (s *Scope) writeHeader(fallback int) {
	if s.headerWritten {
		return
	}
	s.writeHeaderWithLength(cmp.Or(s.status, fallback), -1)
}

// writeHeaderWithLength sends the response header for a body of the given length, or -1 if unknown.
func (s *Scope) writeHeaderWithLength(status int, length int64) {
	s.headerWritten = true
	header := s.w.Header()

	for _, name := range FramingHeaders {
		if name != "Content-Length" || s.r.Method != http.MethodHead {
			delete(header, name)
		}
	}
	if length >= 0 && bodyAllowed(status) {
		setLength(header, length)
	}

	httpwriter.PreventSniffingByEncode(s.w, status, header)
	s.w.WriteHeader(status)
}

// FramingHeaders lists the headers for message framing and connection management. The server controls them, so values
// that a script sets on a response are dropped.
var FramingHeaders = [...]string{
	"Content-Length",
	"Transfer-Encoding",
	"Connection",
	"Keep-Alive",
	"Trailer",
	"Upgrade",
}
