//go:build cluster

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// load replaces the configuration of a node as `caddy reload` does.
func (n *node) load(text string) error {
	return n.ReloadWith(func() error { return n.postConfig(text) })
}

func (n *node) postConfig(text string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, n.Admin+"/load", strings.NewReader(text))
	if err != nil {
		return err
	}

	req.Header.Set("Content-Type", "text/caddyfile")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // only its status counts
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("load on %s: %s", n.name, resp.Status)
	}

	return nil
}

// refusedConfigs are changes of the Caddyfile that do not work.
var refusedConfigs = [][2]string{
	{"expect 3", "expect 2"},
	{"secret " + secret, "secret short"},
	{"tags", "colour"},
	{"http://:{$SITE_PORT} {", "http://:1 {\n\tbind 203.0.113.1"}, // cannot listen
}

// TestReloadsKeepLeaderAndWrites: all nodes reload every 200 ms, now and then a configuration that is refused,
// while clients write. Nobody elects, nothing is lost, nothing is left behind, and the port is never closed.
func TestReloadsKeepLeaderAndWrites(t *testing.T) {
	count := rounds(t, 6, 600)
	c := startCluster(t, 3)
	c.putCollection(collection)
	w := startWorkload(t, c.nodes, 6)
	w.awaitMoreWrites(20)
	for _, n := range c.nodes { // what a first reload allocates once
		n.Tags = "warm"
		c.must(n.load(n.caddyfileText()))
	}

	var before, after [3]int
	for i, n := range c.nodes {
		before[i] = n.footprint(t)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var dialled, refusals atomic.Int64
	dialler := make(chan struct{})
	go func() {
		defer close(dialler)
		for ctx.Err() == nil {
			for _, n := range c.nodes {
				conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.Raft)
				if err == nil {
					_ = conn.Close()
				} else if ctx.Err() == nil {
					refusals.Add(1)
				}
				dialled.Add(1)
			}
			<-time.After(50 * time.Millisecond)
		}
	}()

	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	reloads := 0
	reload := func() {
		n := c.nodes[reloads%len(c.nodes)]
		n.Tags = fmt.Sprint("round", reloads)
		text, bad := n.caddyfileText(), reloads%4 == 3
		if bad {
			change := refusedConfigs[reloads/4%len(refusedConfigs)]
			text = harness.Replace(text, change[0], change[1])
		}
		if err := retryDropped(func() error { return n.load(text) }); (err != nil) != bad {
			t.Errorf("round %d on %s, refused: %t, want %t: %v", reloads, n.name, err != nil, bad, err)
		}
		reloads++
	}

	// A busy machine causes elections too, so the short form may try again.
	c.must(await(timeLimit(0), func() error {
		term := c.nodes[0].term()
		for range count {
			<-tick.C
			w.hurry()
			reload()
		}

		w.awaitMoreWrites(20)
		if now := c.nodes[0].term(); now != term {
			return fmt.Errorf("the term was %d before the reloads, and is %d", term, now)
		}
		return nil
	}))

	cancel()
	<-dialler
	if refusals.Load() > 0 {
		t.Errorf("the port did not answer %d of %d times", refusals.Load(), dialled.Load())
	}

	c.stopAndCheck(w)
	for i, n := range c.nodes {
		if err := await(timeLimit(20*time.Second), func() error {
			after[i] = n.footprint(t)
			if after[i] > before[i]+40 {
				return fmt.Errorf(
					"%s has %d open files and goroutines after %d reloads, and had %d", n.name, after[i], reloads,
					before[i],
				)
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
	}

	t.Logf(
		"%d reloads: open files and goroutines %v before, %v after; the port answered %d times", reloads, before, after,
		dialled.Load(),
	)
}

// retryDropped tries again while connections end without an answer, as happens to those that wait in the
// queue of a socket that a reload replaces.
func retryDropped(f func() error) (err error) {
	for range 10 {
		var op *net.OpError
		if err = f(); err == nil || (!errors.As(err, &op) && !strings.Contains(err.Error(), "EOF")) {
			return err
		}
	}
	return err
}

// footprint is how many files and goroutines a node has.
func (n *node) footprint(t testing.TB) int {
	t.Helper()
	client.CloseIdleConnections()
	files, err := n.openFiles()
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), quick)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Admin+"/debug/pprof/goroutine?debug=1", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}

	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it has been read
	var goroutines int
	if _, err := fmt.Fscanf(resp.Body, "goroutine profile: total %d", &goroutines); err != nil {
		t.Fatal(err)
	}

	return files + goroutines
}
