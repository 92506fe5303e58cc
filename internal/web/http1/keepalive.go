package http1

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync"
	"time"
)

// announcedIdleLimit returns how long a connection may be idle after a response with "Keep-Alive: timeout=5", or 0 if
// the response does not say. It leaves a margin, because a request that crosses the upstream's close is lost.
func announcedIdleLimit(h http.Header) time.Duration {
	for _, line := range h["Keep-Alive"] {
		for param := range strings.SplitSeq(line, ",") {
			name, value, _ := strings.Cut(param, "=")
			if !strings.EqualFold(strings.TrimSpace(name), "timeout") {
				continue
			}
			if seconds, err := strconv.ParseUint(strings.Trim(value, ` "`), 10, 16); err == nil {
				timeout := time.Duration(seconds) * time.Second
				return max(timeout-time.Second, timeout/2, time.Nanosecond)
			}
		}
	}
	return 0
}

// leases applies announcedIdleLimit to the connections of net/http, which has only one limit for all. It tracks which
// request has used each connection last, because net/http can give a connection to the next request before the previous
// body is closed.
type leases struct {
	mu   sync.Mutex
	last map[net.Conn]*lease
}

// lease is the use of a connection by one request.
type lease struct {
	all   *leases
	conn  net.Conn    // nil until the request has one
	timer *time.Timer // closes the connection; nil until the response has ended

	wantsRecent bool // the request declines a connection that has been idle for more than trustedIdleTime
}

// newLease returns the lease for a request. A request with a body never declines a connection, because net/http may
// consume a part of the body before it notices that the connection is closed.
func (t *Transport) newLease(req *http.Request) *lease {
	return &lease{all: &t.leases, wantsRecent: req.URL != nil && !hasBody(req) && needsRecentConn(req)}
}

// beginOrDecline records that the request has got an HTTP/1 connection, perhaps its second. With l.wantsRecent, it
// declines a connection that has been idle for too long, unless the upstream has announced an idle limit. It declines
// by closing the connection: net/http then cannot write a byte, and so moves on to another, whatever the method is.
func (l *lease) beginOrDecline(info httptrace.GotConnInfo) (declined bool) {
	announced := l.takeOver(info.Conn)
	if announced || !l.wantsRecent || info.IdleTime <= trustedIdleTime {
		return false
	}

	nc := info.Conn
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn() // net/http would give up if it read the upstream's reply to a TLS close
	}
	nc.Close() //nolint:errcheck // it was idle
	return true
}

// takeOver makes l the last lease of a connection, and reports whether the previous response announced an idle limit.
func (l *lease) takeOver(nc net.Conn) (announced bool) {
	l.release()

	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	if previous := l.all.last[nc]; previous != nil && previous.timer != nil {
		previous.timer.Stop()
		announced = true
	}
	l.conn = nc
	l.all.last[nc] = l
	return announced
}

// release ends the lease, and reports whether no other request has taken the connection.
func (l *lease) release() bool {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	isLast := l.all.last[l.conn] == l
	if isLast {
		delete(l.all.last, l.conn)
	}
	return isLast
}

// closeWhenIdleAfter arranges for the connection to be closed once it has been idle for as long as the response allows.
// res may be nil.
func (l *lease) closeWhenIdleAfter(res *http.Response) {
	var limit time.Duration
	if res != nil && res.ProtoMajor == 1 && res.StatusCode != http.StatusSwitchingProtocols {
		limit = announcedIdleLimit(res.Header)
	}

	switch {
	case limit == 0:
		l.release()
	case res.Body == http.NoBody:
		l.expireIn(limit)
	default:
		res.Body = &leasedBody{ReadCloser: res.Body, lease: l, limit: limit}
	}
}

// expireIn closes the connection after limit, unless another request takes it first.
func (l *lease) expireIn(limit time.Duration) {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	if l.timer != nil || l.all.last[l.conn] != l {
		return
	}

	l.timer = time.AfterFunc(limit, func() {
		if l.release() {
			l.conn.Close() //nolint:errcheck // it is idle
		}
	})
}

// leasedBody starts the idle time of its connection when it ends.
type leasedBody struct {
	io.ReadCloser
	lease *lease
	limit time.Duration
}

// Read implements [io.Reader].
func (b *leasedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.lease.expireIn(b.limit)
	}
	return n, err
}

// Close implements [io.Closer].
func (b *leasedBody) Close() error {
	b.lease.expireIn(b.limit)
	return b.ReadCloser.Close()
}
