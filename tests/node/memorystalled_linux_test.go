package node

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// startCrowdedNode starts a node of 256 MiB, most of which a plugin holds. The route load has the given upstream.
func startCrowdedNode(t *testing.T, upstream string) *fixture.Gateway {
	t.Helper()
	g := fixture.Start(t, fixture.WithH2C(fixture.WithLimits("memory 256MiB")))
	g.Service("app", nil, startBulkUpstream(t))
	g.Route("plain", "app", "", nil)
	g.Service("files", nil, upstream)
	g.Route("load", "files", "", nil)
	holdMemory(g, 50)
	return g
}

func TestCrowdBeforeHungUpstreamIsRefused(t *testing.T) {
	t.Parallel()
	g := startCrowdedNode(t, startHTTP2Upstream(t, after(time.Hour, nil)))
	holdMemory(g, 75)

	const requests = 1000
	statuses := make(chan int, requests)
	client := newCrowdClient(t, false)
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	for range requests {
		clients.Go(func() { statuses <- bulkRequest{path: "/load/file"}.send(t.Context(), client, g.Site) })
	}

	g.Eventually(func() error {
		if len(statuses) == 0 {
			return errors.New("all requests wait for the upstream, want some refused")
		}
		return nil
	})
	if got := <-statuses; got != http.StatusServiceUnavailable {
		t.Errorf("the first response has the status %d, want 503", got)
	}
	wantStatus(g, bulkRequest{path: "/plain/text/2000000"}, http.StatusOK)
	if err := g.AwaitLog("short of memory.*requests in progress"); err != nil {
		t.Error(err)
	}
}

// A cache takes a failed write for a client that has left, and returns normally.
func TestResponseWithoutRoomIsNotCutSilently(t *testing.T) {
	t.Parallel()
	const requests, size = 300, 1 << 20

	var arrived atomic.Int64
	release := make(chan struct{})
	g := startCrowdedNode(t, startHTTP1Upstream(t, func(w http.ResponseWriter, r *http.Request) {
		arrived.Add(1)
		select {
		case <-release:
			w.Header().Set("Cache-Control", "max-age=60")
			w.Write(make([]byte, size))
		case <-r.Context().Done():
		}
	}))
	g.Route("load", "files", "", fixture.Use(fixture.With("cache", fixture.Fields{})))
	holdMemory(g, 65)

	var broken atomic.Int64
	var clients, begun sync.WaitGroup
	begun.Add(requests)
	client := newCrowdClient(t, false)
	for i := range requests {
		clients.Go(func() {
			res, err := client.Get(fmt.Sprint(g.Site, "/load/", i))
			begun.Done()
			if err != nil {
				broken.Add(1)
				return
			}
			defer res.Body.Close()
			if res.StatusCode != http.StatusOK {
				arrived.Add(1) // it has been refused
				return
			}

			begun.Wait() // so that all transfers are open together
			got, err := io.Copy(io.Discard, res.Body)
			if err != nil {
				broken.Add(1)
			} else if got != size {
				t.Errorf("a response ended normally after %d bytes, want %d or an error", got, size)
			}
		})
	}

	g.Eventually(func() error {
		if got := arrived.Load(); got < requests {
			return fmt.Errorf("%d requests have arrived, want %d", got, requests)
		}
		return nil
	})
	close(release)
	clients.Wait()
	if broken.Load() == 0 {
		t.Error("no response was broken off, want some")
	}
}

func TestStalledTransfersAreEnded(t *testing.T) {
	t.Parallel()
	download := bulkRequest{path: "/load/file", stalls: true}
	tests := map[string]struct {
		upstream string
		client   *http.Client
		request  bulkRequest
	}{
		"download": {startHTTP1Upstream(t, serveEndlessly), newCrowdClient(t, false), download},
		"stream":   {startHTTP2Upstream(t, serveEndlessly), fixture.NewStallingClient(t), download},
		"WebSocket": {
			startHTTP1Upstream(t, serveFeed), newCrowdClient(t, false),
			bulkRequest{path: "/load/feed", header: webSocketHandshake(), stalls: true},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			g := startCrowdedNode(t, test.upstream)

			var bodies []io.Closer
			g.Eventually(func() error {
				for range 20 {
					body := openTransfer(g, test.client, test.request)
					if body == nil {
						break
					}
					bodies = append(bodies, body)
				}
				return findEndedTransfer(g)
			})

			wantStatus(g, bulkRequest{path: "/plain/text/2000000"}, http.StatusOK)
			for _, body := range bodies {
				body.Close()
			}
		})
	}
}

// openTransfer returns the unread body of a response, or nil if the node has refused the request.
func openTransfer(g *fixture.Gateway, client *http.Client, request bulkRequest) io.Closer {
	req, err := http.NewRequestWithContext(g.T.Context(), http.MethodGet, g.Site+request.path, http.NoBody)
	if err != nil {
		g.T.Fatal(err)
	}
	maps.Copy(req.Header, request.header)

	res, err := client.Do(req)
	if err != nil {
		return nil
	}
	if res.StatusCode == http.StatusServiceUnavailable {
		res.Body.Close()
		return nil
	}
	return res.Body
}

// findEndedTransfer returns nil if the statistics have a transfer that the node has ended after a stall.
func findEndedTransfer(g *fixture.Gateway) error {
	for _, failure := range fixture.QueryStats[traffic.Failures](g, "/failures?route=load").Events {
		got := fmt.Sprint(failure.Status, " ", failure.Outcome, ": ", failure.Reason)
		if got == "503 gateway: the node is short of memory, and has ended this request or its connection" {
			return nil
		}
	}
	return errors.New("no stalled transfer was ended, want one as a failure of the gateway")
}
