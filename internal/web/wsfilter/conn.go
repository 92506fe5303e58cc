package wsfilter

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gobwas/ws"
)

// maxDelayedReplies limits the bytes of replies that wait for the end of a streamed message.
const maxDelayedReplies = 1 << 20

// maxWrite is the most bytes of a message that are written to the client at once.
const maxWrite = 64 << 10

// Conn is the client's connection as a relay sees it: Read returns the frames for the upstream, and Write takes the
// upstream's. A direction continues only when its last message has been written, so messages never queue up.
type Conn struct {
	client  io.ReadWriteCloser
	handler Handler

	closing   atomic.Pointer[Close] // set by BeginClose
	closeCode atomic.Uint32         // of the first close frame

	stopped  chan struct{} // closed by BeginClose or Close, to end the waits for memory
	stopOnce sync.Once

	readMu     sync.Mutex // held by Read
	fromClient decoder
	unparsed   []byte
	toUpstream output // its data is what Read has yet to return
	readErr    error
	readEnded  bool

	writeMu      sync.Mutex // held by Write
	fromUpstream decoder
	writeEnded   bool

	sendMu               sync.Mutex // held while writing to the client, which both directions do
	midFrame, midMessage bool       // where the last write has ended
	delayedReplies       []byte
	sentClose            bool // also set by End: nothing more is written
}

// New returns a filter for a client. early has the bytes that were read together with the handshake. Closing client
// must interrupt its reads and writes. The caller must call [Conn.End].
func New(client io.ReadWriteCloser, early []byte, handler Handler) *Conn {
	c := &Conn{client: client, handler: handler, unparsed: early, stopped: make(chan struct{})}
	c.fromClient = decoder{conn: c, sender: Client, state: ws.StateServerSide}
	c.fromUpstream = decoder{conn: c, sender: Upstream, state: ws.StateClientSide}
	return c
}

// Read implements [io.Reader].
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}

	c.readMu.Lock()
	defer c.readMu.Unlock()

	for len(c.toUpstream.data) == 0 {
		c.toUpstream.data = nil // an idle connection keeps no buffer
		c.fromClient.releaseBudget()
		if err := c.advance(p); err != nil {
			return 0, err
		}
	}

	c.fromClient.noteWritten()
	n := copy(p, c.toUpstream.data)
	c.toUpstream.data = c.toUpstream.data[n:]
	return n, nil
}

// advance takes one step toward more data for the upstream. It may read into buffer.
func (c *Conn) advance(buffer []byte) error {
	switch {
	case c.readEnded:
		return net.ErrClosed
	case c.isClosing() && (c.fromClient.sawClose || c.readErr != nil):
		c.closeUpstream()
	case len(c.unparsed) > 0:
		c.unparsed = c.decodeFromClient(c.unparsed)
	case c.readErr != nil:
		return c.readErr
	default:
		var n int
		n, c.readErr = c.client.Read(buffer)
		c.unparsed = bytes.Clone(c.decodeFromClient(buffer[:n]))
	}
	return nil
}

// decodeFromClient consumes input up to the end of one frame, and returns the rest, or nil.
func (c *Conn) decodeFromClient(input []byte) []byte {
	out, rest := c.fromClient.next(input)
	if len(out.data) > 0 {
		c.toUpstream = out
	}
	if len(rest) == 0 {
		return nil
	}
	return rest
}

// Write implements [io.Writer].
func (c *Conn) Write(p []byte) (int, error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if c.writeEnded {
		return 0, net.ErrClosed
	}

	for rest := p; len(rest) > 0; {
		var out output
		out, rest = c.fromUpstream.next(rest)
		if err := c.send(out); err != nil {
			return 0, err
		}
		c.fromUpstream.releaseBudget()
	}
	return len(p), nil
}

// send writes the upstream's output to the client, followed by what has waited for it.
func (c *Conn) send(out output) error {
	if len(out.data) == 0 {
		return nil
	}

	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	if c.sentClose {
		return nil
	}

	c.midFrame = out.midFrame
	c.midMessage = out.midMessage
	c.sentClose = !out.closeCode.Empty()

	// Pieces tell a slow reader from one that has stopped.
	for piece := range slices.Chunk(out.data, maxWrite) {
		if _, err := c.client.Write(piece); err != nil {
			return err
		}
		c.fromUpstream.noteWritten()
	}

	c.sendOwnFrames()
	return nil
}

// reply sends the handler's messages to the client.
func (c *Conn) reply(messages []Message) {
	if len(messages) == 0 || c.isClosing() {
		return
	}

	c.sendMu.Lock()
	overflows := len(c.delayedReplies) > maxDelayedReplies
	if !overflows && !c.sentClose {
		for _, message := range messages {
			c.delayedReplies = append(c.delayedReplies, encodeMessage(Upstream, message)...)
		}
		c.sendOwnFrames()
	}
	c.sendMu.Unlock()

	if overflows {
		c.handler.Overloaded(errTooManyReplies)
		c.BeginClose(Close{Code: StatusTryAgainLater, Reason: "too many replies are waiting"})
	}
}

// sendOwnFrames writes replies between the upstream's messages, and the filter's close frame between its frames.
// c.sendMu must be held. Errors are ignored, because the relay notices a broken connection when it reads.
func (c *Conn) sendOwnFrames() {
	if c.sentClose || c.midFrame {
		return
	}

	if c.delayedReplies != nil && !c.midMessage {
		_, _ = c.client.Write(c.delayedReplies)
		c.delayedReplies = nil
	}
	if content := c.closing.Load(); content != nil {
		_, _ = c.client.Write(encodeClose(Upstream, *content))
		c.sentClose = true
	}
}
