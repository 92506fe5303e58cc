package raftstorage

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// inFlightCommands generates command IDs and limits the number and size of commands in flight.
type inFlightCommands struct {
	mu           sync.Mutex
	lastSequence uint64
	count        int
	bytes        int
	drained      chan struct{} // closed when draining and nothing is in flight
}

// nextID returns a new command ID, which consists of session followed by a sequence number.
func (c *inFlightCommands) nextID(session [8]byte) (id [16]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastSequence++
	copy(id[:], session[:])
	binary.BigEndian.PutUint64(id[8:], c.lastSequence)
	return id
}

// reserve counts a command of size bytes as in flight, or rejects it if a limit is reached.
func (c *inFlightCommands) reserve(size int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.drained != nil:
		return closedError()
	case c.count >= maxInFlight, c.count > 0 && c.bytes+size > maxInFlightBytes:
		return resource.Errorf(resource.Overloaded, "too many changes at once; try again")
	}

	c.count++
	c.bytes += size
	return nil
}

// release ends a command that reserve has accepted.
func (c *inFlightCommands) release(size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count--
	c.bytes -= size
	if c.drained != nil && c.count == 0 {
		close(c.drained)
	}
}

// drain rejects new commands and waits for those in flight, at most for timeout.
func (c *inFlightCommands) drain(timeout time.Duration) {
	c.mu.Lock()
	c.drained = make(chan struct{})
	if c.count == 0 {
		close(c.drained)
	}
	drained := c.drained
	c.mu.Unlock()

	select {
	case <-drained:
	case <-time.After(timeout):
	}
}
