package http1

import (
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
