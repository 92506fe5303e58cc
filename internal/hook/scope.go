package hook

import (
	"cmp"
	"crypto/rand"
	"io"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Scope is one request as scripts see it. It is made once per request, may be
// run on several VMs one after the other, and is used by one goroutine at a time.
// It has 512 bytes: a larger object with pointers takes longer to allocate.
type Scope struct {
	w    http.ResponseWriter
	r    *http.Request
	info Info

	status int   // what response.status() chose, 0 if nothing
	rest   *rest // of the answer, what is still to be sent; nil if there is nothing
	broken error // why a script has not made all of the content
	body   requestBody
	query  *pairs

	wrote            bool // the header of the answer has been written
	open             bool // the script that has sent the last piece may have wanted to send more
	unsent           bool // the running hook has written something that is not flushed
	pathSet, hostSet bool
	readClient       bool // see ReadClient

	// failed is the error of the last hook that failed, and failedOn the VM that
	// its thrown value lives on.
	failed   *js.Error
	failedOn *js.VM

	frame *frame
	first frame
	late  *late // what the last hook has left to be done, or nil
}

// rest is content of an answer.
type rest struct {
	body io.ReadCloser
	size int64 // -1 if it is not known
}

// NewScope makes the Scope of a request. Answers go to w; what scripts change in
// the request is changed in r itself.
func NewScope(w http.ResponseWriter, r *http.Request, info Info) *Scope {
	if info.State == nil {
		info.State = new(State)
	}
	return &Scope{w: w, r: r, info: info}
}

// Answered tells whether a script has begun to answer the request.
func (s *Scope) Answered() bool { return s.wrote }

// PathChanged tells whether a script has set request.path: then the path is the
// script's own and no pattern needs to be stripped from it.
func (s *Scope) PathChanged() bool { return s.pathSet }

// HostChanged tells whether a script has set request.host: then the upstream gets
// that host, whatever the route says about preserving the client's.
func (s *Scope) HostChanged() bool { return s.hostSet }

// Broken is why a script has not made all of the answer that it has begun, or nil.
func (s *Scope) Broken() error { return s.broken }

// breakOff notes that a script has failed. What it has sent is whole only if it said so, or if
// there is no content.
func (s *Scope) breakOff(err error) {
	if s.wrote && s.open && s.r.Method != http.MethodHead && bodyAllowed(cmp.Or(s.status, http.StatusOK)) {
		s.broken = err
	}
}

// ID identifies the request.
func (s *Scope) ID() string {
	if s.info.State.id == "" {
		s.info.State.id = rand.Text()
	}
	return s.info.State.id
}

// writeHeader sends the header of the answer once, with the status that was chosen or else fallback.
func (s *Scope) writeHeader(fallback int) {
	if s.wrote {
		return
	}
	s.writeHead(cmp.Or(s.status, fallback), -1)
}

// writeHead sends the header of an answer whose body has that length, -1 if it is not known.
func (s *Scope) writeHead(status int, length int64) {
	s.wrote = true
	header := s.w.Header()
	for _, name := range Framing {
		if name != "Content-Length" || s.r.Method != http.MethodHead {
			delete(header, name)
		}
	}
	if length >= 0 && bodyAllowed(status) {
		setLength(header, length)
	}
	s.w.WriteHeader(status)
}

// Framing are the headers that say where a message ends and what becomes of its connection. They
// are the server's: what a script sets of them on an answer is dropped.
var Framing = [...]string{"Content-Length", "Transfer-Encoding", "Connection", "Keep-Alive", "Trailer", "Upgrade"}
