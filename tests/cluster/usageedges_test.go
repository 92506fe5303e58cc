//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// startEdges returns edges that serve the latest routes.
func (b *billing) startEdges(count int, leave bool) (edges []*node) {
	for range count {
		edges = append(edges, b.joinTo(b.nodes[:3], func(n *node) {
			n.Role, n.Leaves, n.AccessLog = "edge", leave, true
		}))
	}
	for _, n := range edges {
		b.awaitJoined(n, b.nodes[0])
	}
	b.addRoute()
	return edges
}

// stopUnderLoad stops a node while it serves short requests, and a stream whose provider waits for release.
func (n *node) stopUnderLoad(t *testing.T, release func()) (answered int, err error) {
	call := func(path string) (*http.Response, error) {
		body := strings.NewReader(`{"model": "m", "stream": true}`)
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, n.Site+path+"?account=ada", body)
		r.Header, r.Close = credentialOf("ada"), true
		return http.DefaultClient.Do(r)
	}

	stream, err := call("/held/v1/chat/completions")
	if err != nil {
		return 0, err
	}
	defer stream.Body.Close()
	const warmUp = 5

	stopped := make(chan error, 1)
	for {
		got, err := call("/v1/chat/completions")
		if err != nil && answered < warmUp {
			return 0, err
		} else if err != nil { // the node has begun to drain
			release()
			return answered + 1, <-stopped
		}

		_, _ = io.Copy(io.Discard, got.Body)
		got.Body.Close()
		if got.StatusCode != http.StatusOK {
			return 0, errors.New(got.Status)
		}

		answered++
		if answered == warmUp {
			go func() { stopped <- n.Stop() }()
		}
	}
}

// TestUsageOfPassingEdges: through any number of edges that start and stop under load, usage equals the access logs
// and the list of members stays bounded.
func TestUsageOfPassingEdges(t *testing.T) {
	count := rounds(t, 2, 20)
	b := startBilling(t, "", seedtest.Rand(6, 9))
	const together = 2
	release := make(chan struct{}, count*together)

	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, `data: {"choices":[{"delta":{"content":"word"}}]}`+"\n\n")
		w.(http.Flusher).Flush()
		select {
		case <-release:
		case <-r.Context().Done():
		}
		fmt.Fprint(w, `data: {"choices":[],"usage":{"prompt_tokens":1000,"completion_tokens":7}}`+"\n\n")
	}))
	t.Cleanup(provider.Close)
	b.change(http.MethodPut, "service/default/held", fmt.Sprintf(`{"urls": [%q]}`, provider.URL))
	b.change(http.MethodPut, "route/default/held", `{"paths": ["/held/*"], "service": "held", "use": [
		{"key-auth": {}}, {"rate-limit": {"limit": 1000000, "window": "month"}},
		{"rate-limit": {"limit": 1000000000, "window": "month", "count": "tokens"}}, {"llm": {}}]}`)

	complete := func() error { return b.nodes[0].cli("usage") }
	for round := range count {
		answered := make(chan int, together)
		b.must(each(b.startEdges(together, true), func(n *node) error {
			requests, err := n.stopUnderLoad(t, func() {
				if round%2 == 0 { // otherwise, the grace period cuts the stream off
					release <- struct{}{}
				}
			})
			answered <- requests
			return err
		}))

		for range together {
			b.answered += <-answered
		}
		b.check("edges have left")
		b.must(await(harness.Patience, func() error { return b.checkVoters(3) })) // fails for any stopped member
		b.must(await(harness.Patience, complete))
	}

	// An edge that stays a member makes the report incomplete only if it has not handed over.
	edges := b.startEdges(2, false)
	b.must(await(harness.Patience, func() error {
		b.must(edges[0].Stop())
		err := complete()
		if err != nil { // a node ignores the farewell of a member that it has yet to notice, so try again
			b.must(edges[0].Start())
		}
		return err
	}))

	b.must(edges[1].kill())
	if err := complete(); err == nil || !strings.Contains(err.Error(), "the report is incomplete") {
		t.Errorf("usage after a crash: %v", err)
	}
}
