package ratelimit

import (
	"context"
	"net/http"
	"sync"
	"time"
)

// unbilled counts the requests in progress that add to the totals when they end.
type unbilled struct {
	mu       sync.Mutex
	byServer map[*http.Server]int // nil stands for other servers, such as those of HTTP/3
}

func (u *unbilled) add(server *http.Server, n int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byServer == nil {
		u.byServer = map[*http.Server]int{}
	}
	u.byServer[server] += n
	if u.byServer[server] == 0 {
		delete(u.byServer, server)
	}
}

func (u *unbilled) hasRequests() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.byServer) > 0
}

// ExpectBill makes [Limiter.Settle] wait for a request, until the function billed is called.
func (l *Limiter) ExpectBill(r *http.Request) (billed func()) {
	server, _ := r.Context().Value(http.ServerContextKey).(*http.Server)
	l.unbilled.add(server, 1)
	return func() { l.unbilled.add(server, -1) }
}

// Settle ends the requests that are not billed yet, and waits for them until ctx is done. It is for a process that is
// about to exit. It closes their servers, because a request that is only canceled might look complete to its client.
func (l *Limiter) Settle(ctx context.Context) {
	l.unbilled.mu.Lock()
	for server := range l.unbilled.byServer {
		if server != nil {
			go func() { _ = server.Close() }() // closing a TLS connection can block
		}
	}
	l.unbilled.mu.Unlock()

	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for l.unbilled.hasRequests() {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}
