package request

import (
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
	"github.com/dgate-io/caddy-dgate/internal/web/stall"
)

// Writer is the response writer of the dgate handler. It records the status and adds the global headers.
type Writer struct {
	caddyhttp.ResponseWriterWrapper
	Headers         GlobalHeaders
	Request         *http.Request
	Status          int  // 0 until the final header is written
	HandlerReturned bool // whether the handler returned normally
	// OnFinalHeader is called with the final header, unless it is nil.
	OnFinalHeader func()

	edit     func(http.Header) // see EditLast
	lastSent time.Time         // when a part of a response of unknown length was last sent; zero for other responses
	member   crowdMember
}

// EditLast registers edit to change the final header after all steps and hooks, if w is or wraps the dgate handler's
// [Writer]. Of several edits, the one that was registered first runs last.
func EditLast(w http.ResponseWriter, edit func(http.Header)) {
	switch w := w.(type) {
	case *Writer:
		earlier := w.edit
		w.edit = func(header http.Header) {
			edit(header)
			if earlier != nil {
				earlier(header)
			}
		}
	case interface{ Unwrap() http.ResponseWriter }:
		EditLast(w.Unwrap(), edit)
	}
}

// WriteHeader implements [http.ResponseWriter]. For the final header, it records the status, adds the global headers
// and applies the edits of [EditLast].
func (w *Writer) WriteHeader(status int) {
	if w.Status == 0 && (status >= 200 || status == http.StatusSwitchingProtocols) {
		w.Status = status
		if w.OnFinalHeader != nil {
			w.OnFinalHeader()
		}
		if status == http.StatusOK && w.Request != nil && mayStream(w.Request) {
			// A module or a Caddy handler may be proxying a two-way stream, so let the request body pause.
			const serviceLimitsPauses = false
			LiftBodyIdle(w.Request, serviceLimitsPauses)
		}

		w.Headers.addMissing(w.Header(), w.Request)
		if status >= http.StatusBadRequest && w.Request != nil {
			if state := StateOf(w.Request); state.isWritingOwnError() {
				state.SetIDHeader(w.Header())
			}
		}
		if w.edit != nil {
			w.edit(w.Header())
		}
		w.noteTransfer()
		httpwriter.PreventSniffingByEncode(w.ResponseWriter, status, w.Header())
		if w.Header()["Content-Length"] == nil {
			w.lastSent = time.Now()
		}
	}
	w.ResponseWriter.WriteHeader(status)
}

// PreventsSniffingByEncode implements [httpwriter.SniffingPreventer].
func (*Writer) PreventsSniffingByEncode() {}

// ensureHeader writes the implicit 200 header.
func (w *Writer) ensureHeader() {
	if w.Status == 0 {
		w.WriteHeader(http.StatusOK)
	}
}

// Write implements [http.ResponseWriter].
func (w *Writer) Write(p []byte) (int, error) {
	w.ensureHeader()
	if !w.mayWrite(len(p)) {
		stall.DropUnsent(w.Request)
		return 0, memory.ErrShort
	}
	defer w.noteSent()

	n, err := w.ResponseWriter.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) { // the client has stopped reading
		stall.DropUnsent(w.Request)
	}
	return n, err
}

// noteSent starts a pause. The time in a write is the client's, so it does not count.
func (w *Writer) noteSent() {
	if !w.lastSent.IsZero() {
		w.lastSent = time.Now()
	}
}

// hasStalled reports whether the source of a response of unknown length is keeping the client waiting.
func (w *Writer) hasStalled() bool {
	return !w.lastSent.IsZero() && upstream.IsStall(w.Header(), time.Since(w.lastSent))
}

// ReadFrom implements [io.ReaderFrom].
func (w *Writer) ReadFrom(r io.Reader) (int64, error) {
	w.ensureHeader()
	if !w.lastSent.IsZero() {
		return io.Copy(struct{ io.Writer }{w}, r) // through Write, which notes the pauses
	}
	return w.ResponseWriterWrapper.ReadFrom(r)
}

// FlushError supports [http.ResponseController].
func (w *Writer) FlushError() error {
	w.ensureHeader()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// FinalStatus returns the status that the client gets if the handler returns err.
func (w *Writer) FinalStatus(err error) int {
	switch {
	case err != nil:
		return StatusOf(err)
	case w.Status != 0:
		return w.Status
	case w.HandlerReturned:
		return http.StatusOK
	}
	return http.StatusInternalServerError // the handler is panicking
}

var _ io.ReaderFrom = (*Writer)(nil)

// AddGlobalHeaders sets the global headers for an error response, which Caddy writes.
func (w *Writer) AddGlobalHeaders() { w.Headers.addMissing(w.Header(), w.Request) }
