package http1

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"syscall"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/tcpbuf"
)

// conn is a connection to an upstream. One request uses it at a time.
type conn struct {
	transport *Transport
	host      string // as in the URL
	netConn   net.Conn
	socket    syscall.Conn // the one under netConn, or nil
	tls       *tls.Conn    // the same as netConn if that uses TLS, and otherwise nil
	state     *tls.ConnectionState
	receiver  tcpbuf.Receiver // the mutex of the current responseBody guards it
	watch     watch           // checks whether the upstream has closed the idle connection
	pool      *idlePool       // holds the connection while it is idle

	fields []field // of the last request, sorted, without values

	hasServedRequest bool  // a request has got a response on it
	failed           bool  // a read has failed, so it cannot be reused
	readLimit        int64 // how many more bytes the response header may have
	idleSince        time.Time
	idleLimit        time.Duration // the Keep-Alive timeout that the last response has announced, or 0
}

func newConn(t *Transport, host string, nc net.Conn) *conn {
	c := &conn{transport: t, host: host, netConn: nc}
	c.socket, _ = nc.(syscall.Conn)
	tcpbuf.LimitUnsent(c.socket)
	c.watch.init(nc)
	return c
}

// mayCloseUnannounced reports whether the upstream may close an idle connection at any moment: it has announced no
// Keep-Alive timeout, and trustedIdleTime has passed.
func (c *conn) mayCloseUnannounced() bool {
	return c.idleLimit == 0 && time.Since(c.idleSince) > trustedIdleTime
}

// startTLS performs the TLS handshake. It returns errHTTP2 if the upstream chooses HTTP/2.
func (c *conn) startTLS(ctx context.Context, addr string, trace *httptrace.ClientTrace) error {
	nc, err := c.transport.handshake(ctx, c.netConn, addr, trace)
	if err != nil {
		return err
	}

	state := nc.ConnectionState()
	if state.NegotiatedProtocol == "h2" {
		nc.Close() //nolint:errcheck // nothing was sent
		return errHTTP2
	}

	c.netConn = nc
	c.tls = nc
	c.state = &state
	return nil
}

// Read implements [io.Reader] for the reader of responses. It fails if the response header is too long.
func (c *conn) Read(p []byte) (int, error) {
	if c.readLimit <= 0 {
		return 0, c.errHeaderTooLong()
	}
	if int64(len(p)) > c.readLimit {
		p = p[:c.readLimit]
	}

	n, err := c.netConn.Read(p)
	c.failed = c.failed || err != nil
	c.readLimit -= int64(n)
	return n, err
}

func (c *conn) errHeaderTooLong() error {
	return fmt.Errorf("net/http: server response headers exceeded %d bytes; aborted", c.headerLimit())
}

func (c *conn) headerLimit() int64 {
	if limit := c.transport.settings.MaxResponseHeaderBytes; limit > 0 {
		return limit
	}
	return 10 << 20 // the default of net/http
}

// roundTrip sends a request and waits for the header of its response. Canceling the request closes the connection, also
// while the body is being read.
func (c *conn) roundTrip(req *http.Request, trace *httptrace.ClientTrace) (*http.Response, error) {
	ctx := req.Context()
	body := &responseBody{conn: c, ctx: ctx, reader: c.transport.readers.Get().(*bufio.Reader)}
	body.reader.Reset(c)
	body.stopCloseOnCancel = context.AfterFunc(ctx, c.abort)

	res, err := c.sendAndReadHeader(req, body, trace)
	if err != nil {
		body.stopCloseOnCancel()
		c.abort()
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return nil, err
	}

	res.TLS = c.state
	c.idleLimit = announcedIdleLimit(res.Header)
	body.keepAlive = !res.Close && res.StatusCode > 199 // not after a 1xx status such as 101
	body.unknownLength = res.ContentLength < 0

	// The body's wrapper returns the connection to the pool when it ends. Without a body, that happens now.
	switch {
	case switchesProtocol(res):
		body.content = body.reader
		res.Body = &upgradedBody{body}
	case req.Method == http.MethodHead || res.ContentLength == 0:
		body.finish(io.EOF) //nolint:errcheck // it only returns io.EOF
	default:
		body.content = res.Body
		res.Body = body
	}
	return res, nil
}

// sendAndReadHeader sends req, and reads the header of its response from body.reader. If the request is sent by another
// goroutine, it sets body.upload.
func (c *conn) sendAndReadHeader(
	req *http.Request, body *responseBody, trace *httptrace.ClientTrace,
) (*http.Response, error) {
	if needsUploadGoroutine(req) {
		body.upload = c.startUpload(req)
		res, err := c.readHeader(body.reader, req, trace)
		return res, body.upload.finishRoundTrip(err)
	}

	if err := c.sendInOneWrite(req, trace); err != nil {
		return nil, err
	}
	return c.readHeaderWithTimeout(body.reader, req, trace)
}

// sendInOneWrite sends a request in a single write.
func (c *conn) sendInOneWrite(req *http.Request, trace *httptrace.ClientTrace) error {
	buf := c.transport.requests.Get().(*bytes.Buffer)
	defer func() {
		buf.Reset()
		c.transport.requests.Put(buf)
	}()

	if err := c.writeRequest(buf, req, trace); err != nil {
		return err
	}

	n, err := c.netConn.Write(buf.Bytes())
	if err != nil && n == 0 {
		return lostConnError{error: err, unsent: true}
	}
	return wrapBroken(err)
}

// readHeaderWithTimeout is like readHeader, but limited by the ResponseHeaderTimeout.
func (c *conn) readHeaderWithTimeout(
	r *bufio.Reader,
	req *http.Request,
	trace *httptrace.ClientTrace,
) (*http.Response, error) {
	if limit := c.transport.settings.ResponseHeaderTimeout; limit > 0 {
		timer := time.AfterFunc(limit, c.close)
		res, err := c.readHeader(r, req, trace)
		if !timer.Stop() {
			return nil, timeoutError{}
		}
		return res, err
	}
	return c.readHeader(r, req, trace)
}

// readHeader reads the header of the final response, and passes earlier 1xx responses to the trace.
func (c *conn) readHeader(r *bufio.Reader, req *http.Request, trace *httptrace.ClientTrace) (*http.Response, error) {
	c.readLimit = c.headerLimit()
	if _, err := r.Peek(1); err != nil {
		return nil, lostConnError{error: err}
	}
	if trace != nil && trace.GotFirstResponseByte != nil {
		trace.GotFirstResponseByte()
	}

	for {
		res, err := readResponse(r, req)
		if err != nil && c.readLimit <= 0 {
			err = c.errHeaderTooLong()
		}
		if err != nil {
			return nil, wrapBroken(err)
		}

		if res.StatusCode < 100 || res.StatusCode > 199 || res.StatusCode == http.StatusSwitchingProtocols {
			c.readLimit = math.MaxInt64 // the body has no limit
			return res, nil
		}
		if trace != nil && trace.Got1xxResponse != nil {
			if err := trace.Got1xxResponse(res.StatusCode, textproto.MIMEHeader(res.Header)); err != nil {
				return nil, wrapBroken(err)
			}
			c.readLimit = c.headerLimit() // the limit applies to each header that the trace accepts
		}
	}
}

func (c *conn) close() { c.netConn.Close() } //nolint:errcheck // what was to be sent is sent

// abort closes the connection of a request that is given up. In a crowd, it discards what the upstream has not
// accepted.
func (c *conn) abort() {
	if memory.Process.IsCrowded() {
		tcpbuf.DropBacklog(c.socket)
	}
	c.close()
}

// wrapBroken wraps an error of the connection in the words that net/http uses. It returns nil for nil.
func wrapBroken(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("net/http: HTTP/1.x transport connection broken: %w", err)
}

// timeoutError is the error for a response whose header has not arrived in time.
type timeoutError struct{}

func (timeoutError) Error() string   { return "net/http: timeout awaiting response headers" }
func (timeoutError) Timeout() bool   { return true }
func (timeoutError) Temporary() bool { return true }

// Is makes the error match [context.DeadlineExceeded], as the one of net/http does.
//
//nolint:errorlint // this is the Is of an error
func (timeoutError) Is(err error) bool { return err == context.DeadlineExceeded }
