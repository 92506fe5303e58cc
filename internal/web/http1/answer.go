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

// answer is the body of an answer. When it was read to its end, another request may use the connection.
type answer struct {
	conn    *conn
	reader  *bufio.Reader
	content io.Reader
	ctx     context.Context //nolint:containedctx // of the request
	stop    func() bool     // ends waiting for a cancelled request
	keep    bool            // the connection, afterwards
	unsure  bool            // how long it is
	upload  *upload         // nil if the request was sent in one write

	mu  sync.Mutex
	err error // how it has ended
}

var errClosed = errors.New("http: read on closed response body")

// Read implements [io.Reader].
func (a *answer) Read(p []byte) (int, error) {
	a.mu.Lock()
	err := a.err
	a.mu.Unlock()
	if err != nil {
		return 0, err
	}
	n, err := a.content.Read(p)
	if err != nil {
		err = a.end(err)
		if err == io.EOF && n > 0 && a.unsure { //nolint:errorlint // the end itself
			letFlush()
		}
	}
	return n, err
}

// letFlush lets other goroutines run, as net/http does at the end of an answer. If the length is not known, reverse
// proxies send the header from a timer that is due when they begin to read. Did the content come first, a server
// would guess its type: clients would get a Content-Type that they do not get otherwise.
func letFlush() {
	for range 2 { // the scheduler looks elsewhere first once in a while, but not twice in a row
		runtime.Gosched()
	}
}

// Arrived tells whether all that is left can be read without waiting.
func (a *answer) Arrived() bool {
	content, ok := a.content.(*measured)
	// at its end, others may use the reader
	return ok && (content.left == 0 || int64(a.reader.Buffered()) >= content.left)
}

// Close implements [io.Closer]. What is left of the answer is not read.
func (a *answer) Close() error {
	a.end(errClosed) //nolint:errcheck // it says that the answer is closed
	return nil
}

// end ends the answer, the first time that it is called, and returns how it has ended.
func (a *answer) end(err error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil {
		return a.err
	}
	a.err = err
	c := a.conn
	stopped := a.stop()
	complete := err == io.EOF && stopped //nolint:errorlint // readers return it unwrapped
	if !complete || !a.leavesReusable(c) {
		c.close()
		if err != io.EOF && err != errClosed && a.ctx.Err() != nil { //nolint:errorlint // ours
			a.err = context.Cause(a.ctx)
		}
		return a.err
	}
	a.reader.Reset(nil)
	c.t.readers.Put(a.reader)
	c.used = true
	c.idle.put(c)
	return err
}

// leavesReusable reports whether c can take another request, now that this response has been read to its end. It may
// wait a moment for the end of the upload.
func (a *answer) leavesReusable(c *conn) bool {
	if !a.keep || c.failed {
		return false
	}
	strayBytes := a.reader.Buffered() > 0 || (c.tls != nil && !drained(c.tls))
	return !strayBytes && (a.upload == nil || a.upload.succeeded())
}

// switches tells whether the upstream goes on in another protocol. Nobody has asked for it, but it is up to the caller
// to refuse that.
func switches(res *http.Response) bool {
	return res.StatusCode == http.StatusSwitchingProtocols && res.Header.Get("Upgrade") != "" &&
		httpguts.HeaderValuesContainsToken(res.Header["Connection"], "Upgrade")
}

// stream is what the upstream says in another protocol, and takes what is said to it.
type stream struct{ *answer }

// Write implements [io.Writer].
func (s *stream) Write(p []byte) (int, error) { return s.conn.nc.Write(p) }
