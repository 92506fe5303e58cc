package http1

import (
	"errors"
	"net"
	"testing"
	"time"
)

// An upstream may be about to close a connection that was idle for too long.
func TestOldConnectionsAreNotTaken(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // the test ends

	i := &idlePool{maxPerHost: 1, timeout: time.Hour, conns: map[string][]*conn{}}
	for age, taken := range map[time.Duration]bool{0: true, 2 * time.Hour: false} {
		nc, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		c := newConn(nil, "host", nc)
		i.put(c)
		c.idleSince = c.idleSince.Add(-age)
		if got := i.take("host"); (got == c) != taken {
			t.Errorf("idle for %v: taken %t", age, !taken)
		}
		c.close()
	}

	i.close()
}

func TestFullPoolClosesTheLongestIdle(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // the test ends

	pool := &idlePool{maxPerHost: 2, maxTotal: 2, conns: map[string][]*conn{}}
	defer pool.close()
	put := func(host string, idleFor time.Duration) *conn {
		nc, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		c := newConn(nil, host, nc)
		pool.put(c)
		c.idleSince = c.idleSince.Add(-idleFor)
		return c
	}

	// Connections that have left the pool do not count.
	put("swept", 0).close()
	pool.sweep()
	put("taken", 0)
	pool.take("taken").close()

	put("old", time.Minute)
	oldest := put("oldest", time.Hour)
	put("new", 0)

	if err := oldest.netConn.Close(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("closing the longest idle connection: got the error %v, want %v", err, net.ErrClosed)
	}
	for host, want := range map[string]int{"oldest": 0, "old": 1, "new": 1} {
		if got := len(pool.conns[host]); got != want {
			t.Errorf("the host %q has %d idle connections, want %d", host, got, want)
		}
	}
}
