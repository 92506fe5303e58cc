package request

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

const (
	// maxDrained is how much of a body net/http discards in order to keep the connection.
	maxDrained = 256 << 10
	// bufferedBeforeHeader is how much of a response net/http is certain to buffer before it sends the header.
	bufferedBeforeHeader = 1 << 10
	// drainTime is how long the end of a response waits for the rest of a short body.
	drainTime = 2 * time.Second
)

// Upload is the response writer of an HTTP/1.x request with a body. It is the first of the layers that a body passes;
// requestBody in package upstream describes them all.
//
// Before net/http sends a response header, it discards up to 256 KiB of the unread body, to get to the next request on
// the connection. If the proxy is still forwarding that body, those bytes go missing without an error. net/http
// discards nothing on a connection that is to be closed. So if a response begins before the body has ended, Upload has
// the connection closed after that response.
//
// It avoids the close in three cases, provided that nothing has read from the body and the request has no Expect
// header. A short body is one with a Content-Length of at most 256 KiB.
//
//   - The status is 400 or more, and no module could still read the body. net/http may discard it.
//   - The body is short, and the response has a known length or is small enough for net/http to hold back. If the
//     header has to go out before the handler ends, Upload first reads the body into memory.
//   - The body is short, and more than 1 KiB of a response of unknown length is written before any flush. Upload calls
//     [http.ResponseController.EnableFullDuplex], which also stops the discarding. net/http could then take the unread
//     rest for the next request, so End discards it.
type Upload struct {
	caddyhttp.ResponseWriterWrapper
	request     *http.Request
	body        uploadBody
	status      int
	written     int  // bytes of the response, counted until the body is protected
	protected   bool // the unread body needs no further protection
	rejected    bool // the body is left to net/http, because the response needs none
	runsModules bool // a module may read the body after any status
	duplex      bool // net/http leaves the unread body to End
}

// uploadBody is the body of the request.
type uploadBody struct {
	src            io.ReadCloser
	fullyRead      atomic.Bool // nothing is left on the connection
	closed         atomic.Bool // reads fail unless fullyRead is set, because net/http may discard the rest
	mayBeDiscarded atomic.Bool // net/http may discard the unread part unnoticed, if an outer handler flushes the header

	readStarted atomic.Bool // or may start at any moment; see [MarkUploadForwarded]

	mu        sync.Mutex // held during a read
	reader    io.Reader  // src, or what has been read from it in advance
	err       error      // of the last read
	remaining int64      // unread bytes; negative if the length is unknown
}

// GuardUpload replaces the body of r, and returns the writer for its response. The caller must call End. It returns nil
// for a request that needs no protection. runsModules says whether a module may read the body after any status.
func GuardUpload(w http.ResponseWriter, r *http.Request, runsModules bool) *Upload {
	inMemory := r.GetBody != nil
	if r.ProtoMajor != 1 || !httpmsg.HasBody(r) || inMemory {
		return nil
	}

	u := &Upload{
		ResponseWriter: w, request: r, runsModules: runsModules,
	}

	u.body.src = r.Body
	u.body.reader = r.Body
	u.body.remaining = r.ContentLength
	r.Body = &u.body
	return u
}

// MarkUploadForwarded notes that a transport has the request body, if w is or wraps an [Upload]. An upstream's early
// response can overtake the transport's first read. The body would then seem unused, and the response would wait for
// it.
func MarkUploadForwarded(w http.ResponseWriter) {
	switch w := w.(type) {
	case *Upload:
		w.body.readStarted.Store(true)
	case interface{ Unwrap() http.ResponseWriter }:
		MarkUploadForwarded(w.Unwrap())
	}
}

// Read implements [io.Reader].
func (b *uploadBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.readStarted.Store(true)
	if b.closed.Load() && !b.fullyRead.Load() {
		return 0, http.ErrBodyReadAfterClose
	}

	n, err := b.reader.Read(p)
	b.err = err
	if b.remaining > 0 {
		b.remaining -= int64(n)
	}

	if err == io.EOF { //nolint:errorlint // readers return it unwrapped
		// The body ends early because net/http has discarded a part of it.
		if b.remaining > 0 && b.mayBeDiscarded.Load() {
			return n, io.ErrUnexpectedEOF
		}
		b.fullyRead.Store(true)
	}
	return n, err
}

// Close implements [io.Closer]. It leaves closing the source to the server, because that would wait for the rest of the
// body.
func (b *uploadBody) Close() error {
	b.closed.Store(true)
	return nil
}

// WriteHeader implements [http.ResponseWriter].
func (u *Upload) WriteHeader(status int) {
	if u.status == 0 && httpwriter.IsFinalStatus(status) {
		u.status = status
		u.protected = status == http.StatusSwitchingProtocols
		const sendingHeader, streaming = false, false // net/http only stores the status for now
		u.protectUnreadBody(sendingHeader, streaming)
	}
	u.ResponseWriter.WriteHeader(status)
}

// Write implements [http.ResponseWriter].
func (u *Upload) Write(p []byte) (int, error) {
	if !u.protected {
		u.written += len(p)
		sendingHeader := u.written > bufferedBeforeHeader
		u.protectUnreadBody(sendingHeader, u.lacksLength())
	}
	return u.ResponseWriter.Write(p)
}

// ReadFrom implements [io.ReaderFrom].
func (u *Upload) ReadFrom(r io.Reader) (int64, error) {
	const sendingHeader = true
	u.protectUnreadBody(sendingHeader, u.lacksLength())
	return u.ResponseWriterWrapper.ReadFrom(r)
}

// FlushError supports [http.ResponseController].
func (u *Upload) FlushError() error {
	const sendingHeader, streaming = true, true // a flushed response may be a stream
	u.protectUnreadBody(sendingHeader, streaming)
	return http.NewResponseController(u.ResponseWriter).Flush()
}

func (u *Upload) lacksLength() bool { return u.Header()["Content-Length"] == nil }

// protectUnreadBody keeps net/http from silently discarding the unread part of the body, in one of the ways that
// [Upload] describes. sendingHeader says that net/http is about to send the header, and so would wait for a short body
// too. streaming says that the response may be one direction of a two-way stream.
func (u *Upload) protectUnreadBody(sendingHeader, streaming bool) {
	body := &u.body
	u.protected = u.protected || body.fullyRead.Load()
	if u.protected {
		return
	}

	if !body.mu.TryLock() { // a read is pending
		u.protected = true
		u.closeConnection()
		return
	}
	defer body.mu.Unlock()

	var keepConn bool
	switch {
	case body.readStarted.Load(), u.request.Header["Expect"] != nil:
		keepConn = false
	case u.status >= http.StatusBadRequest && !u.runsModules: // a rejection needs no body
		body.closed.Store(true)
		u.rejected = true
		u.limitWaitForUnusedBody()
		keepConn = true
	case body.remaining < 0 || body.remaining > maxDrained: // the body is not short
		keepConn = false
	case !sendingHeader: // the decision can wait
		body.mayBeDiscarded.Store(true)
		return
	case streaming: // the client may wait for the response before it sends the rest
		keepConn = u.tryFullDuplex()
	default:
		keepConn = body.readIntoMemory()
	}

	u.protected = true
	if !keepConn {
		u.closeConnection()
	}
}

// tryFullDuplex enables full duplex after a long write, and reports whether it has. Such a write of unknown length may
// be the whole response, in which case full duplex keeps the connection.
func (u *Upload) tryFullDuplex() bool {
	u.duplex = u.written > bufferedBeforeHeader &&
		http.NewResponseController(u.ResponseWriter).EnableFullDuplex() == nil
	return u.duplex
}

// readIntoMemory reads the body in advance, and reports whether all of it has arrived. The caller must hold b.mu.
func (b *uploadBody) readIntoMemory() bool {
	data, err := io.ReadAll(b.src)
	complete := err == nil
	if complete {
		b.reader = bytes.NewReader(data)
	} else {
		b.reader = io.MultiReader(bytes.NewReader(data), b.src)
	}
	b.fullyRead.Store(complete)
	return complete
}

// closeConnection makes the server close the connection after the response. It pretends that the body is too large,
// because the server then also waits a moment, in which a client that is still sending can read the response.
func (u *Upload) closeConnection() {
	w := u.ResponseWriter
	for {
		wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			break
		}
		w = wrapper.Unwrap()
	}

	// Exceeding the limit of a MaxBytesReader is what tells the server's own writer.
	_, _ = http.MaxBytesReader(w, io.NopCloser(strings.NewReader("x")), 0).Read(make([]byte, 1))
	if u.written == 0 { // in case a writer cannot be unwrapped
		u.Header().Set("Connection", "close")
	}
}

// End finishes the upload when the handler returns. It interrupts a pending read, makes later reads fail, and has the
// connection closed unless it can take another request. A body that is still unread is left to Caddy's error routes.
func (u *Upload) End() {
	body := &u.body
	body.closed.Store(true)
	isComplete := body.fullyRead.Load() && u.request.Context().Err() == nil
	if isComplete || u.status == http.StatusSwitchingProtocols {
		return
	}

	if u.duplex { // the response has not announced a close
		if !u.drain() {
			u.closeConnection()
		}
		return
	}

	if !body.mu.TryLock() {
		u.abortPendingRead()
		return
	}
	defer body.mu.Unlock()
	if body.readStarted.Load() {
		u.closeConnection()
		return
	}

	// Nothing has read the body, so the error routes get the original.
	if u.request.Body == io.ReadCloser(body) {
		u.request.Body = body.src
	}
	// With an Expect header, the connection must be closed. Caddy's wrapper hides from net/http that the client awaits
	// 100 Continue, so the server would wait for the body while the client waits for the server.
	if u.request.Header["Expect"] != nil {
		u.closeConnection()
	} else if !u.protected || u.rejected { // since the rejection, a step may have restored a longer limit
		u.limitWaitForUnusedBody()
	}
}

// abortPendingRead interrupts the read that holds the body's lock, and has the connection closed.
func (u *Upload) abortPendingRead() {
	if u.interruptRead() {
		// Wait for the read to fail. Otherwise the server would lift its deadline, and then wait for the client.
		u.body.mu.Lock()
		defer u.body.mu.Unlock()
	}
	u.closeConnection()
}

// drain discards the rest of the body, and reports whether the connection can take another request.
func (u *Upload) drain() bool {
	timer := time.AfterFunc(drainTime, func() { u.interruptRead() })
	u.body.mu.Lock()
	defer u.body.mu.Unlock()
	_, err := io.Copy(io.Discard, u.body.src)
	return timer.Stop() && err == nil && u.request.Context().Err() == nil
}

// interruptRead makes a pending read fail, and reports whether it could.
func (u *Upload) interruptRead() bool {
	return http.NewResponseController(u.ResponseWriter).SetReadDeadline(time.Unix(1, 0)) == nil
}

// ReplaceIfBodyTimeout returns a 408 error in place of err if err is a 499 (client closed) that was caused by a timeout
// in reading the body. A read that times out cancels the request before it returns, which ends a waiting hook as if the
// client had left. u and err may be nil.
func (u *Upload) ReplaceIfBodyTimeout(err error) error {
	if !u.isPartlyRead() || StatusOf(err) != httpmsg.StatusClientClosed {
		return err
	}

	// The lock is held until the failing read returns, which may never happen, so another goroutine waits for it.
	lastReadErr := make(chan error, 1)
	go func() {
		u.body.mu.Lock()
		defer u.body.mu.Unlock()
		lastReadErr <- u.body.err
	}()

	select {
	case failure := <-lastReadErr:
		if timeout := httpmsg.AsBodyTimeout(failure); timeout != nil {
			return timeout
		}
	case <-time.After(drainTime): // something else has canceled the request, and End interrupts the read
	}
	return err
}

// isPartlyRead reports whether the body has been asked for, and has not all arrived. u may be nil.
func (u *Upload) isPartlyRead() bool {
	return u != nil && u.body.readStarted.Load() && !u.body.fullyRead.Load()
}

// ConsumedBody replaces a request body that has been read from, so that Caddy's error routes do not mistake the rest
// for the whole body.
type ConsumedBody struct{}

// Read implements [io.Reader].
func (ConsumedBody) Read([]byte) (int, error) { return 0, http.ErrBodyReadAfterClose }

// Close implements [io.Closer].
func (ConsumedBody) Close() error { return nil }

var _ io.ReaderFrom = (*Upload)(nil)
