package http1

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"runtime"
	"sync"

	"golang.org/x/net/http/httpguts"
)

// responseBody is the body of an answer. When it was read to its end, another request may use the connection.
type responseBody struct {
	conn          *conn
	reader        *bufio.Reader
	content       io.Reader
	ctx           context.Context //nolint:containedctx // of the request
	stopCancel    func() bool     // ends waiting for a cancelled request
	keepAlive     bool            // the connection, afterwards
	unknownLength bool            // how long it is
	upload        *upload         // nil if the request was sent in one write

	mu  sync.Mutex
	err error // how it has ended
}

var errClosed = errors.New("http: read on closed response body")

// Read implements [io.Reader].
func (b *responseBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	err := b.err
	b.mu.Unlock()
	if err != nil {
		return 0, err
	}
	n, err := b.content.Read(p)
	if err != nil {
		err = b.finish(err)
		if err == io.EOF && n > 0 && b.unknownLength { //nolint:errorlint // the end itself
			yieldToFlusher()
		}
	}
	return n, err
}

// yieldToFlusher lets other goroutines run, as net/http does at the end of an answer. If the length is not known,
// reverse proxies send the header from a timer that is due when they begin to read. Did the content come first, a
// server would guess its type: clients would get a Content-Type that they do not get otherwise.
func yieldToFlusher() {
	for range 2 { // the scheduler looks elsewhere first once in a while, but not twice in a row
		runtime.Gosched()
	}
}

// Arrived tells whether all that is left can be read without waiting.
func (b *responseBody) Arrived() bool {
	content, ok := b.content.(*measured)
	// at its end, others may use the reader
	return ok && (content.left == 0 || int64(b.reader.Buffered()) >= content.left)
}

// Close implements [io.Closer]. What is left of the answer is not read.
func (b *responseBody) Close() error {
	b.finish(errClosed) //nolint:errcheck // it says that the answer is closed
	return nil
}

// finish ends the answer, the first time that it is called, and returns how it has ended.
func (b *responseBody) finish(err error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return b.err
	}
	b.err = err
	c := b.conn
	stopped := b.stopCancel()
	complete := err == io.EOF && stopped //nolint:errorlint // readers return it unwrapped
	if !complete || !b.leavesReusable(c) {
		c.close()
		if err != io.EOF && err != errClosed && b.ctx.Err() != nil { //nolint:errorlint // ours
			b.err = context.Cause(b.ctx)
		}
		return b.err
	}
	b.reader.Reset(nil)
	c.t.readers.Put(b.reader)
	c.used = true
	c.pool.put(c)
	return err
}

// leavesReusable reports whether c can take another request, now that this response has been read to its end. It may
// wait a moment for the end of the upload.
func (b *responseBody) leavesReusable(c *conn) bool {
	if !b.keepAlive || c.failed {
		return false
	}
	strayBytes := b.reader.Buffered() > 0 || (c.tls != nil && !drained(c.tls))
	return !strayBytes && (b.upload == nil || b.upload.succeeded())
}

// switchesProtocol tells whether the upstream goes on in another protocol. Nobody has asked for it, but it is up to the
// caller to refuse that.
func switchesProtocol(res *http.Response) bool {
	return res.StatusCode == http.StatusSwitchingProtocols && res.Header.Get("Upgrade") != "" &&
		httpguts.HeaderValuesContainsToken(res.Header["Connection"], "Upgrade")
}

// upgradedBody is what the upstream says in another protocol, and takes what is said to it.
type upgradedBody struct{ *responseBody }

// Write implements [io.Writer].
func (s *upgradedBody) Write(p []byte) (int, error) { return s.conn.nc.Write(p) }
