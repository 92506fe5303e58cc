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

	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/tcpbuf"
)

// responseBody is the body of a response. Once it has been read to its end, another request may use the connection.
type responseBody struct {
	conn              *conn
	reader            *bufio.Reader
	content           io.Reader
	ctx               context.Context //nolint:containedctx // of the request
	stopCloseOnCancel func() bool     // stops the request's context from closing the connection
	keepAlive         bool            // the response allows reusing the connection
	unknownLength     bool
	upload            *upload // nil if the request was sent in one write
	readSinceLimit    int     // bytes since the last call of limitWindow

	mu  sync.Mutex
	err error // how the body has ended, or nil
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

	b.readSinceLimit += n
	if b.readSinceLimit >= tcpbuf.Step {
		b.readSinceLimit = 0
		b.limitWindow()
	}
	return n, err
}

// limitWindow bounds what the upstream can send while the body is not being read.
func (b *responseBody) limitWindow() {
	b.mu.Lock()
	defer b.mu.Unlock()

	// Once the body has ended, the connection may belong to another request.
	if window := b.conn.transport.Window; window > 0 && b.err == nil {
		b.conn.receiver.Limit(b.conn.socket, window)
	}
}

// yieldToFlusher lets other goroutines run, as net/http does at the end of a response. If the length is unknown,
// reverse proxies flush the header from a timer that is due when they begin to read. If the body were written first,
// the server would sniff its type, and clients would get a Content-Type that they otherwise do not get.
func yieldToFlusher() {
	for range 2 { // the scheduler looks elsewhere first once in a while, but not twice in a row
		runtime.Gosched()
	}
}

// Arrived reports whether the rest of the body can be read without waiting.
func (b *responseBody) Arrived() bool {
	content, ok := b.content.(*fixedLengthBody)
	// At the end of the body, the reader may already belong to another request, so the length is checked first.
	return ok && (content.remaining == 0 || int64(b.reader.Buffered()) >= content.remaining)
}

// Close implements [io.Closer]. It does not read the rest of the body.
func (b *responseBody) Close() error {
	b.finish(errClosed) //nolint:errcheck // it says that the answer is closed
	return nil
}

// finish ends the body with err, which is [io.EOF] if it is complete, and either closes the connection or returns it to
// the pool. Only the first call has an effect. It returns the error with which the body has ended.
func (b *responseBody) finish(err error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return b.err
	}
	b.err = err

	c := b.conn
	c.receiver.EndResponse()
	stoppedBeforeCancel := b.stopCloseOnCancel()
	complete := err == io.EOF && stoppedBeforeCancel //nolint:errorlint // readers return it unwrapped
	if !complete || !b.leavesReusable(c) {
		c.close()
		// A failed read may only be the result of the cancellation, whose cause is then the better error.
		if err != io.EOF && err != errClosed && b.ctx.Err() != nil { //nolint:errorlint // ours
			b.err = context.Cause(b.ctx)
		}
		return b.err
	}

	// Return the buffered reader and the connection to their pools.
	b.reader.Reset(nil)
	c.transport.readers.Put(b.reader)
	c.hasServedRequest = true
	c.pool.put(c)
	return err
}

// leavesReusable reports whether c can take another request, now that this response has been read to its end. It may
// wait a moment for the end of the upload.
func (b *responseBody) leavesReusable(c *conn) bool {
	if !b.keepAlive || c.failed {
		return false
	}
	strayBytes := b.reader.Buffered() > 0 || (c.tls != nil && !isTLSDrained(c.tls))
	return !strayBytes && (b.upload == nil || b.upload.awaitSuccess())
}

// switchesProtocol reports whether the upstream continues in another protocol. This transport never asks for that, but
// it is up to the caller to reject it.
func switchesProtocol(res *http.Response) bool {
	return res.StatusCode == http.StatusSwitchingProtocols && res.Header.Get("Upgrade") != "" &&
		httpguts.HeaderValuesContainsToken(res.Header["Connection"], "Upgrade")
}

// upgradedBody is the body of a 101 response. It reads from and writes to the upstream in the new protocol.
type upgradedBody struct{ *responseBody }

// Write implements [io.Writer].
func (s *upgradedBody) Write(p []byte) (int, error) { return s.conn.netConn.Write(p) }

var _ httpmsg.ArrivalReporter = (*responseBody)(nil)
