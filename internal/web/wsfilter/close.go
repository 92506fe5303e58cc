package wsfilter

import (
	"cmp"
	"time"

	"github.com/gobwas/ws"
)

// closeTimeout is how long the client has to answer a close frame, and then the upstream to take its own.
const closeTimeout = 2 * time.Second

// BeginClose stops all further messages, and sends the client a close frame. Only the first call has an effect.
//
// The connection stays open until the client answers. Closing it with unread data would reset it, and the client might
// never see the code.
func (c *Conn) BeginClose(content Close) {
	isFirst := c.markClosing(content)
	if !isFirst {
		return
	}

	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	c.sendOwnFrames()
}

// markClosing is [Conn.BeginClose] without sending the close frame. It reports whether it was the first call.
func (c *Conn) markClosing(content Close) bool {
	isFirst := c.closing.CompareAndSwap(nil, &content)
	if !isFirst {
		return false
	}
	c.noteCloseCode(content.Code)
	c.stopWaits()

	time.AfterFunc(closeTimeout, func() {
		time.AfterFunc(closeTimeout, c.handler.Abort)
		_ = c.Close() // usually it is closed already
	})
	return true
}

func (c *Conn) isClosing() bool { return c.closing.Load() != nil }

// closeUpstream makes a close frame the last data that Read returns, where the protocol allows one.
func (c *Conn) closeUpstream() {
	c.readEnded = true
	if !c.toUpstream.midFrame && c.toUpstream.closeCode.Empty() {
		c.toUpstream.data = encodeClose(Client, Close{Code: ws.StatusGoingAway})
	}
}

func (c *Conn) noteCloseCode(code ws.StatusCode) { c.closeCode.CompareAndSwap(0, uint32(code)) }

// Close closes the client's connection, without a close frame.
func (c *Conn) Close() error {
	c.stopWaits()
	return c.client.Close()
}

func (c *Conn) stopWaits() { c.stopOnce.Do(func() { close(c.stopped) }) }

// End closes the connection, waits for Read and Write, and frees unfinished messages. It returns the code of the first
// close frame, or 1006. The reason is set only if the filter has closed the connection.
func (c *Conn) End() Close {
	_ = c.Close() // usually the relay has closed it

	c.readMu.Lock()
	defer c.readMu.Unlock()
	c.readEnded = true

	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.writeEnded = true

	// BeginClose runs on other goroutines, and must not write once the request has ended.
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	c.sentClose = true

	for _, d := range []*decoder{&c.fromClient, &c.fromUpstream} {
		d.takeMessage()
		d.releaseBudget()
	}

	ending := Close{Code: cmp.Or(ws.StatusCode(c.closeCode.Load()), ws.StatusAbnormalClosure)}
	if own := c.closing.Load(); own != nil {
		ending.Reason = own.Reason
	}
	return ending
}
