package websocket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// closeTimeout limits the duration of the closing handshake. It also limits how long a connection stays open after the
// hook call has ended.
const closeTimeout = 3 * time.Second

// maxQueued limits the number of messages in the send queue, because even an empty message uses memory.
const maxQueued = 1_000_000

// message is a data message, or the peer's close frame.
type message struct {
	kind       websocket.MessageType
	data       []byte
	closeFrame *websocket.CloseError
}

// conn is a WebSocket client connection. A message is read only when the script asks for it, so TCP flow control slows
// down a fast peer. Outgoing messages go into a bounded queue, which a goroutine writes to the socket.
type conn struct {
	client         *fetch.Client
	origin         *fetch.Origin
	checkPermitted func(context.Context) error // see [fetch.PermitOf]
	bodies         *js.Bodies
	limit          int64 // maximum size in bytes of a received message, and of the send queue

	callCtx     context.Context //nolint:containedctx // the closing handshake starts when this context is done
	socketCtx   context.Context //nolint:containedctx // the socket is closed immediately when this context is done
	closeSocket context.CancelFunc

	ws             *websocket.Conn // set by dial
	largestMessage int             // the size of the largest message so far, which is charged to the memory budget

	unsentBytes atomic.Int64  // bytes in the queue or being written
	wake        chan struct{} // tells the writer that c.queue or c.closeFrame has changed
	mu          sync.Mutex
	queue       []message
	closeFrame  *websocket.CloseError // the close frame to send once the queue is empty, or nil

	done       chan struct{}         // closed when the writer has ended
	closeReply *websocket.CloseError // the peer's reply to our close frame; valid once done is closed
}

func newConn(vm *js.VM, client *fetch.Client) *conn {
	c := &conn{
		client:         client,
		origin:         fetch.OriginOf(vm),
		bodies:         vm.Bodies(),
		limit:          vm.Limits().Body,
		callCtx:        vm.Context(),
		wake:           make(chan struct{}, 1),
		done:           make(chan struct{}),
		checkPermitted: fetch.PermitOf(vm),
	}
	//nolint:gosec // dial and writeLoop call c.closeSocket
	c.socketCtx, c.closeSocket = context.WithCancel(context.WithoutCancel(c.callCtx))
	return c
}

// RoundTrip implements [http.RoundTripper] for the opening handshake. It arranges for the underlying socket to be
// closed when c.socketCtx is done, because a peer can keep [websocket.Conn.Close] waiting indefinitely.
func (c *conn) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.checkPermitted != nil {
		if err := c.checkPermitted(r.Context()); err != nil {
			return nil, err
		}
	}

	resp, err := c.client.Upgrade(r, c.origin)
	if err != nil {
		return nil, err
	}

	socket := resp.Body
	context.AfterFunc(c.socketCtx, func() { _ = socket.Close() }) // pending reads and writes then return an error
	return resp, nil
}

// dial connects, starts the writer, and returns the subprotocol that the server has selected.
func (c *conn) dial(ctx context.Context, target string, options *websocket.DialOptions) (string, error) {
	options.HTTPClient = &http.Client{
		Transport: c, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}

	// If the hook call ends or times out while dialing, close the socket at once. Later, it gets a closing handshake
	// first.
	stop := context.AfterFunc(ctx, c.closeSocket)
	ws, _, err := websocket.Dial(c.socketCtx, target, options) //nolint:bodyclose // see RoundTrip
	stop()
	if err != nil {
		c.closeSocket()
		if urlErr, ok := errors.AsType[*url.Error](err); ok {
			err = urlErr.Err // omit the URL, which often contains an access token
		}
		return "", &networkError{err: err}
	}

	c.ws = ws
	ws.SetReadLimit(c.limit)
	context.AfterFunc(c.callCtx, func() {
		c.close(websocket.StatusGoingAway, "")
		time.AfterFunc(closeTimeout, c.closeSocket)
	})
	go c.writeLoop()
	return ws.Subprotocol(), nil
}

// send queues a message.
func (c *conn) send(m message) error {
	size := int64(len(m.data))
	if c.unsentBytes.Load()+size > c.limit {
		return &js.RangeError{
			Message: fmt.Sprintf(
				"WebSocket.send: more than %d bytes would be unsent (limit body): send less, or wait for bufferedAmount to fall",
				c.limit,
			),
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) >= maxQueued {
		return &js.RangeError{
			Message: fmt.Sprintf(
				"WebSocket.send: more than %d messages would be unsent: send fewer at once", maxQueued,
			),
		}
	}

	c.unsentBytes.Add(size)
	c.queue = append(c.queue, m)
	c.wakeWriter()
	return nil
}

// close starts the closing handshake once the queue is written. Later calls have no effect.
func (c *conn) close(code websocket.StatusCode, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeFrame == nil {
		c.closeFrame = &websocket.CloseError{Code: code, Reason: reason}
	}
	c.wakeWriter()
}

func (c *conn) wakeWriter() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// writeLoop sends queued messages until the connection ends.
func (c *conn) writeLoop() {
	defer close(c.done)
	defer c.ws.CloseNow() //nolint:errcheck // the connection has already ended, so CloseNow only frees buffers
	defer c.closeSocket()
	for {
		select {
		case <-c.wake:
		case <-c.socketCtx.Done():
			return
		}

		c.mu.Lock()
		batch := c.queue
		closeFrame := c.closeFrame
		c.queue = nil
		c.mu.Unlock()

		for i, m := range batch {
			if c.ws.Write(c.socketCtx, m.kind, m.data) != nil {
				// Leave the failure for c.receive to report, after it has delivered the messages that already arrived.
				<-c.socketCtx.Done()
				return
			}
			c.unsentBytes.Add(-int64(len(m.data)))
			batch[i] = message{} // frees the data early
		}

		if closeFrame != nil {
			c.closeHandshake(*closeFrame)
			return
		}
	}
}

// closeHandshake sends a close frame and waits for the peer's close frame.
func (c *conn) closeHandshake(frame websocket.CloseError) {
	timeout := time.AfterFunc(closeTimeout, c.closeSocket)
	defer timeout.Stop()
	err := c.ws.Close(frame.Code, frame.Reason)
	if reply, ok := errors.AsType[websocket.CloseError](err); ok {
		c.closeReply = &reply
	} else if err == nil && c.socketCtx.Err() == nil { // the peer has echoed our frame
		c.closeReply = &frame
	}
}

// receive waits for the next message or the peer's close frame. After a close frame or an error, the connection has
// ended.
func (c *conn) receive(context.Context) (message, error) {
	m, err := c.read()
	if err == nil {
		return m, nil
	}

	defer c.closeSocket()
	if frame, ok := errors.AsType[websocket.CloseError](err); ok {
		return message{closeFrame: &frame}, nil
	}
	if errors.Is(err, websocket.ErrMessageTooBig) {
		return m, &js.LimitError{
			Kind: js.Body, Message: fmt.Sprintf("WebSocket: a message is larger than %d bytes (limit body)", c.limit),
		}
	}

	if reply := c.awaitCloseReply(err); reply != nil {
		return message{closeFrame: reply}, nil
	}
	return m, &networkError{err: err}
}

// awaitCloseReply returns the peer's close frame if a read has failed with readErr because c.closeHandshake consumed
// that frame and closed the socket, which is a normal closure. It waits for the writer to finish. Otherwise, or if the
// hook call ends first, it returns nil.
func (c *conn) awaitCloseReply(readErr error) *websocket.CloseError {
	c.mu.Lock()
	closing := c.closeFrame != nil
	c.mu.Unlock()
	socketClosed := errors.Is(readErr, net.ErrClosed) || errors.Is(readErr, context.Canceled)
	if !closing || !socketClosed {
		return nil
	}

	select {
	case <-c.done:
		return c.closeReply
	case <-c.callCtx.Done():
		return nil
	}
}

func (c *conn) read() (message, error) {
	kind, r, err := c.ws.Reader(c.socketCtx)
	if err != nil {
		return message{}, err
	}

	data, err := io.ReadAll(&chargingReader{Reader: r, conn: c})
	if err == nil && kind == websocket.MessageText && !utf8.Valid(data) {
		err = errors.New("a text message is not valid UTF-8")
	}
	return message{kind: kind, data: data}, err
}

// chargingReader is a reader that charges a received message to the call's memory budget for bodies. Only the bytes
// beyond the size of the largest earlier message are charged.
type chargingReader struct {
	io.Reader
	conn *conn
	size int
}

// Read implements [io.Reader].
func (r *chargingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.size += n
	if r.size > r.conn.largestMessage {
		r.conn.bodies.Reserve(r.size - r.conn.largestMessage)
		r.conn.largestMessage = r.size
	}
	return n, err
}

// networkError is a connection failure. Scripts see it as a TypeError, like a network error from fetch.
type networkError struct{ err error }

func (e *networkError) Error() string   { return "WebSocket: " + e.err.Error() }
func (e *networkError) Unwrap() []error { return []error{&js.TypeError{Message: e.Error()}, e.err} }
