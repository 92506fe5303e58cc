//go:build cluster

package cluster

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"
)

// BenchmarkWrites measures writes of 200-byte documents through the admin API.
func BenchmarkWrites(b *testing.B) {
	for _, target := range []struct {
		name     string
		size     int
		follower bool
	}{{"single", 1, false}, {"leader", 3, false}, {"follower", 3, true}} {
		b.Run(target.name, func(b *testing.B) {
			c := newCluster(b, target.size)
			if target.size == 1 {
				c.nodes[0].Secret = ""
			}

			c.start()
			c.putCollection(collection)
			n := c.awaitLeader()
			if target.follower {
				n = c.followers(n)[0]
			}

			for _, callers := range []int{1, 16, 128} {
				b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) { n.benchmarkWrites(b, callers) })
			}
		})
	}
}

// benchmarkWrites divides b.N writes among concurrent callers.
func (n *node) benchmarkWrites(b *testing.B, callers int) {
	var wg sync.WaitGroup
	latency := make(spans, b.N)
	padding := filler(181, 1) // follows a timestamp of 19 digits, which makes every write a change
	for caller := range callers {
		wg.Go(func() {
			for i := caller; i < len(latency); i += callers {
				began := time.Now()
				path := documentPath(fmt.Sprintf("f-%d-%d", caller, i/callers%1000))
				if _, err := n.askOK(http.MethodPut, path, quote(fmt.Sprint(began.UnixNano(), padding))); err != nil {
					b.Error(err)
					return
				}
				latency[i] = time.Since(began)
			}
		})
	}

	wg.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
	latency.report(b)
}

// BenchmarkVisibility measures the time from the response to a write until the other followers have the
// document. They are polled every millisecond.
func BenchmarkVisibility(b *testing.B) {
	c := startCluster(b, 3)
	c.putCollection(collection)
	var times spans
	leader := c.awaitLeader()

	for i := 0; b.Loop(); i++ {
		writer := c.nodes[i%len(c.nodes)]
		id := fmt.Sprint("visible-", i)
		_, err := writer.askOK(http.MethodPut, documentPath(id), `"x"`)
		c.must(err)
		answered := time.Now()
		var mu sync.Mutex

		c.must(each(c.others(writer), func(n *node) error {
			ctx, cancel := context.WithTimeout(context.Background(), quick)
			defer cancel()
			for {
				a, err := n.ask(ctx, http.MethodGet, documentPath(id), "")
				if err != nil {
					return err
				}
				if a.status == http.StatusOK {
					break
				}
				<-time.After(time.Millisecond)
			}
			if n != leader { // it has it first
				mu.Lock()
				defer mu.Unlock()
				times = append(times, time.Since(answered))
			}

			return nil
		}))
	}

	times.report(b)
}

// report adds the median and the 99th percentile to a benchmark's result.
func (s spans) report(b *testing.B) {
	b.ReportMetric(s.percentile(50).Seconds()*1000, "p50-ms")
	b.ReportMetric(s.percentile(99).Seconds()*1000, "p99-ms")
}

// TestRecovery prints how long a node with 100 MB takes from exec to its first answer: after a graceful
// stop, after kill -9, and when its state has to be made from a snapshot and the log.
func TestRecovery(t *testing.T) {
	onlyLong(t)
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.Secret = ""
	c.must(n.start())
	c.putCollection("big")
	for i := range 100 {
		c.put(fmt.Sprintf("document/default/big/%d", i), filler(1000_000, int64(i)))
	}

	for _, how := range []struct {
		name string
		end  func() error
	}{
		{"a graceful stop", func() error { return n.Stop() }},
		{"kill -9", n.kill},
		{"the loss of state.db", func() error { return n.loseState() }},
	} {
		c.must(how.end())
		began := time.Now()
		c.must(n.start())
		c.must(await(time.Minute, n.ready))
		t.Logf("100 MB, ready again after %s: %v", how.name, time.Since(began).Round(time.Millisecond))
		for i := range 100 {
			if err := n.hasFiller(i); err != nil {
				t.Error(err)
			}
		}
	}
}
