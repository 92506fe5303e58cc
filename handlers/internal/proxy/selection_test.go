package proxy

import (
	"sync"
	"testing"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// Concurrent requests all find the only upstream that is left.
func TestConcurrentRoundRobin(t *testing.T) {
	service := new(upstream.Proxied)
	for i := range 32 {
		service.Targets = append(service.Targets, &upstream.Target{Index: i})
	}
	s := newSelector(selectionPolicy{Selector: new(reverseproxy.RoundRobinSelection)}, service)
	var clients sync.WaitGroup

	for range 4 {
		clients.Go(func() {
			for range 10_000 {
				if s.pick(service.Targets[:1], nil, nil) == nil {
					t.Error("no upstream was selected")
					return
				}
			}
		})
	}

	clients.Wait()
}
