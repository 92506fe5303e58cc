//go:build cluster

package cluster

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

var edgeCount = flag.Int("edges", 200, "how many edges TestClusterDoesNotAge starts and stops; at least 12")

// aging is a cluster of three voters, in which edges come and go.
type aging struct {
	*cluster
	sent int // requests to /limited
}

const agingQuota = 1_000_000_000

func startAging(t *testing.T) *aging {
	t.Helper()
	c := startCluster(t, 3)
	c.put("service/default/up", map[string]any{"urls": []string{harness.NewUpstream(t, "up", harness.HTTP).URL}})
	for _, name := range []string{"limited", "load"} {
		c.put("route/default/"+name, map[string]any{
			"paths": []string{"/" + name}, "service": "up",
			"use": []any{map[string]any{"rate-limit": map[string]any{"limit": agingQuota, "window": "month"}}},
		})
	}
	return &aging{cluster: c}
}

// startLoad sends requests to some nodes until stop is called. They fail while a node stops.
func (a *aging) startLoad(nodes []*node) (stop func()) {
	ctx, cancel := context.WithCancel(a.t.Context())
	var clients sync.WaitGroup
	for _, n := range nodes {
		clients.Go(func() {
			for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
				_, _ = harness.Do(ctx, harness.Request{URL: n.Site + "/load"})
			}
		})
	}

	return func() {
		cancel()
		clients.Wait()
	}
}

// awaitCounted waits until a node has counted all requests to /limited.
func (a *aging) awaitCounted(n *node) {
	a.must(await(harness.Patience, func() error {
		left, _ := n.requestLimited(a.t)
		a.sent++
		if left != agingQuota-a.sent {
			return fmt.Errorf("%s knows %d of %d requests", n.name, agingQuota-left, a.sent)
		}
		return nil
	}))
}

// passEdge starts an edge and stops it under load. It returns how long a voter took to learn a count of the edge.
func (a *aging) passEdge() time.Duration {
	edge := a.joinTo(a.nodes, func(n *node) { n.Role, n.Leaves = "edge", true })
	a.awaitJoined(edge, a.nodes[0])
	a.awaitSameState()
	defer a.startLoad(a.nodes)()
	a.awaitCounted(edge)
	began := time.Now()
	a.awaitCounted(a.nodes[0])
	delay := time.Since(began)
	a.must(edge.Stop())
	a.remove(edge)
	return delay
}

// footprint returns the open files and the live heap of all voters together, so that it does not matter which leads.
func (a *aging) footprint() (files, heap int) {
	client.CloseIdleConnections()
	for _, n := range a.nodes {
		open, err := n.openFiles()
		a.must(err)
		var live int
		for range 2 { // a sync.Pool survives one collection
			got, err := harness.Do(a.t.Context(), harness.Request{URL: n.Admin + "/debug/pprof/heap?gc=1&debug=1"})
			a.must(err)
			_, rest, _ := strings.Cut(got.Body, "# HeapAlloc = ")
			_, err = fmt.Sscan(rest, &live)
			a.must(err)
		}
		files, heap = files+open, heap+live
	}

	return files, heap
}

// checkStatistics checks that the voters report the requests of all edges.
func (a *aging) checkStatistics() {
	a.must(await(harness.Patience, func() error {
		got, err := a.nodes[1].askOK(http.MethodGet, "/stats?namespace=default&route=limited&since=23h", "")
		if err != nil {
			return err
		}
		if n := gjson.GetBytes(got.body, "data.total.requests").Int(); n != int64(a.sent) {
			return fmt.Errorf("the statistics have %d of %d requests", n, a.sent)
		}
		return nil
	}))
}

func TestStatisticsOutliveEdges(t *testing.T) {
	count := rounds(t, 1, 3)
	a := startAging(t)
	for range count {
		a.passEdge()
	}
	a.checkStatistics()
}

// TestClusterDoesNotAge: descriptors, heap and the delay of sharing stay level while edges come and go under load.
func TestClusterDoesNotAge(t *testing.T) {
	onlyLong(t)
	const (
		sample    = 3 // edges
		spareHeap = 2 << 20
		// Each edge adds log entries, counts and statistics, which have bounds of their own.
		heapPerEdge = 30 << 10
	)

	a := startAging(t)
	spareFiles := 6 + *edgeCount/10 // pooled connections vary, while a leak costs at least one for each edge
	medianDelay := func(edges int) time.Duration {
		delays := make([]time.Duration, edges)
		for i := range delays {
			delays[i] = a.passEdge()
		}
		slices.Sort(delays)
		return delays[edges/2]
	}

	first := medianDelay(sample)
	files, heap := a.footprint()
	t.Logf("after %d edges: %d descriptors, %d KiB of heap, shared after %s", sample, files, heap>>10, first)
	medianDelay(*edgeCount - 2*sample)
	last := medianDelay(sample)
	if last > max(time.Second, 2*first) {
		t.Errorf("the delay of sharing has grown from %s to %s", first, last)
	}

	a.must(await(harness.Patience, func() error {
		filesNow, heapNow := a.footprint()
		figures := fmt.Sprintf("after %d edges: %d descriptors, %d KiB of heap", *edgeCount, filesNow, heapNow>>10)
		if filesNow > files+spareFiles || heapNow > heap+spareHeap+*edgeCount*heapPerEdge {
			return fmt.Errorf("the voters have grown: %s", figures)
		}
		t.Logf("%s, shared after %s", figures, last)
		return nil
	}))

	a.checkStatistics()
}
