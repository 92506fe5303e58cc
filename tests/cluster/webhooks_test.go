//go:build cluster

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// All nodes are killed during a delivery. Every accepted event still arrives, although another receiver hangs.
func TestWebhooksExampleLosesNothingInACrash(t *testing.T) {
	rounds(t, 1, 1)
	const events = 12

	var isReady atomic.Bool
	var delivered sync.Map // by body
	attempted := make(chan struct{}, 1)
	receivers := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a partial body matches no event
		if r.URL.Path == "/ada" && isReady.Load() {
			delivered.Store(string(body), true)
			return
		}

		select {
		case attempted <- struct{}{}:
		default:
		}
		<-r.Context().Done()
	}))
	t.Cleanup(receivers.Close)

	c := startCluster(t, 3)
	putWebhooksExample(c, receivers.URL, "ada", "bob")
	for i := range events {
		for _, receiver := range []string{"bob", "ada"} {
			got, err := harness.Do(t.Context(), harness.Request{
				Method: http.MethodPost,
				URL:    c.nodes[i%3].Site + "/events/" + receiver,
				Body:   strings.NewReader(strconv.Itoa(i)),
			})
			c.must(err)
			if got.Status != http.StatusAccepted {
				t.Fatalf("event %d for %s: got %s, want 202", i, receiver, got)
			}
		}
	}

	select {
	case <-attempted:
	case <-time.After(harness.Patience):
		t.Fatal("got no attempt to deliver an event")
	}
	c.must(each(c.nodes, (*node).kill))
	isReady.Store(true)

	// The third node stays down, and may hold the job's lock.
	c.must(each(c.nodes[:2], (*node).start))
	c.must(await(harness.Patience+time.Minute, func() error {
		for i := range events {
			if _, ok := delivered.Load(strconv.Itoa(i)); !ok {
				return fmt.Errorf("event %d has not arrived", i)
			}
		}
		return nil
	}))
}

// putWebhooksExample stores the example without its guard. Each receiver has its name as a path below url.
func putWebhooksExample(c *cluster, url string, receivers ...string) {
	source, err := os.ReadFile("../../examples/webhooks/webhooks.ts")
	c.must(err)

	c.putCollection("outbox")
	c.putCollection("receivers")
	for _, name := range receivers {
		c.put("secret/default/webhook-"+name, map[string]any{"data": "whsec_bWFkZS11cC1zZWNyZXQtb2YtYWRhLTAx"})
		c.put("document/default/receivers/"+name, map[string]any{"url": url + "/" + name})
	}

	c.put("module/default/webhooks", map[string]any{
		"payload": source, "moduleType": "typescript", "edition": 2027, "schedule": "@every 5s",
	})
	c.put("route/default/events", map[string]any{
		"paths": []string{"/events/{receiver}"}, "use": []map[string]any{{"module": "webhooks"}},
	})
}
