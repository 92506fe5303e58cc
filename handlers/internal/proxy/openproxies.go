package proxy

import (
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// openProxies tracks the reverse proxies with requests in flight, across configurations: a WebSocket stays on the
// proxy that accepted it.
type openProxies struct {
	mu  sync.Mutex
	all map[*reverseproxy.Handler]*openProxy
}

type openProxy struct {
	requests int
	closing  sync.Mutex // held while the proxy closes its connections, which can block
}

//nolint:gochecknoglobals // a configuration ends before its WebSockets
var allProxies = openProxies{all: map[*reverseproxy.Handler]*openProxy{}}

// serve tracks h while it serves a request.
func (o *openProxies) serve(h *reverseproxy.Handler, w http.ResponseWriter, r *http.Request) error {
	o.addRequests(h, 1)
	defer o.addRequests(h, -1)
	return h.ServeHTTP(w, r, nil)
}

// addRequests changes the number of requests of h by n. A proxy is tracked only while it has requests.
func (o *openProxies) addRequests(h *reverseproxy.Handler, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()

	p := o.all[h]
	if p == nil {
		p = new(openProxy)
		o.all[h] = p
	}

	p.requests += n
	if p.requests == 0 {
		delete(o.all, h)
	}
}

// cleanup closes a reverse proxy that gets no more requests.
func (o *openProxies) cleanup(h *reverseproxy.Handler) {
	o.mu.Lock()
	p := o.all[h]
	o.mu.Unlock()

	if p != nil {
		if !p.closing.TryLock() { // shutdown is closing it, and may be blocked by a peer that does not read
			return
		}
		defer p.closing.Unlock()
	}
	_ = h.Cleanup() // it fails only for peers that have disconnected
}

// closeTimeout bounds closing all connections, so that a peer that does not read cannot delay the shutdown.
const closeTimeout = time.Second

// shutdown closes all upgraded connections when the process exits. Both ends of a WebSocket get a close frame.
func (o *openProxies) shutdown() {
	o.mu.Lock()
	all := maps.Clone(o.all)
	o.mu.Unlock()

	var wg sync.WaitGroup
	for h, p := range all {
		wg.Go(func() {
			p.closing.Lock()
			defer p.closing.Unlock()
			h.StreamCloseDelay = 0
			_ = h.Cleanup()
		})
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		wg.Wait()
	}()
	select {
	case <-done:
	case <-time.After(closeTimeout):
	}
}
