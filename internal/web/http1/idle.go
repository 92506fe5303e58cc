package http1

import (
	"sync"
	"time"
)

// idle are the connections that no request uses.
type idle struct {
	most  int           // for each host
	limit time.Duration // how long they are kept, or 0

	mu     sync.Mutex
	conns  map[string][]*conn // by host, the longest idle first
	timer  *time.Timer        // runs sweep as long as there are any
	due    time.Time          // of timer
	closed bool
}

// rounds is how often connections are looked at that nobody uses: upstreams may have closed them.
const rounds = 2 * time.Second

// minPause keeps connections that expire one after another from causing a sweep each.
const minPause = 250 * time.Millisecond

// take gives the connection to a host that was used last, or nil. Those that the upstream has closed, or says
// something on without being asked, are closed.
func (i *idle) take(host string) *conn {
	for {
		i.mu.Lock()
		conns := i.conns[host]
		if len(conns) == 0 {
			i.mu.Unlock()
			return nil
		}
		c := conns[len(conns)-1]
		conns[len(conns)-1] = nil
		i.conns[host] = conns[:len(conns)-1]
		i.mu.Unlock()
		if !i.over(c, time.Now()) && c.watch.quiet() {
			return c
		}
		c.close()
	}
}

// over tells whether a connection was idle for too long: its upstream may be about to close it.
func (i *idle) over(c *conn, now time.Time) bool {
	exceeds := func(limit time.Duration) bool { return limit > 0 && now.Sub(c.since) >= limit }
	return exceeds(i.limit) || exceeds(c.limit)
}

// put keeps a connection, unless there are enough.
func (i *idle) put(c *conn) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.closed || len(i.conns[c.host]) >= i.most {
		c.close()
		return
	}
	c.since = time.Now()
	i.conns[c.host] = append(i.conns[c.host], c)
	i.schedule(c, c.since)
}

// schedule has sweep run in time for an idle connection. The caller holds mu.
func (i *idle) schedule(c *conn, now time.Time) {
	pause := i.pause()
	if c.limit > 0 {
		pause = min(pause, max(c.limit-now.Sub(c.since), minPause))
	}
	switch due := now.Add(pause); {
	case i.timer == nil:
		i.due, i.timer = due, time.AfterFunc(pause, i.sweep)
	case due.Before(i.due) && i.timer.Stop():
		i.due = due
		i.timer.Reset(pause)
	}
}

func (i *idle) pause() time.Duration {
	if i.limit > 0 {
		return min(i.limit, rounds)
	}
	return rounds
}

// sweep closes the connections that were idle for too long, or that their upstreams have closed.
func (i *idle) sweep() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.timer = nil
	now := time.Now()
	for host, conns := range i.conns {
		kept := conns[:0]
		for _, c := range conns {
			if i.over(c, now) || !c.watch.quiet() {
				c.close()
			} else {
				kept = append(kept, c)
				i.schedule(c, now)
			}
		}
		clear(conns[len(kept):])
		i.conns[host] = kept
		if len(kept) == 0 {
			delete(i.conns, host)
		}
	}
}

// close closes all, and those that come later.
func (i *idle) close() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.closed = true
	if i.timer != nil {
		i.timer.Stop()
	}
	for _, conns := range i.conns {
		for _, c := range conns {
			c.close()
		}
	}
	clear(i.conns)
}
