package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const (
	// loadTime is longer than a request waits for memory, so that refused clients come back.
	loadTime = 15 * time.Second
	// recoveryTime is how soon after a load everything must work again.
	recoveryTime = 10 * time.Second
)

// tlsSite is for clients of HTTP/2.
const tlsSite = `
https://127.0.0.1:{$HTTPS_PORT} {
	tls internal
	dgate
}
`

// TestMemoryLoads runs a node with default settings in a cgroup, where the kernel kills it if it takes too much.
func TestMemoryLoads(t *testing.T) {
	parent := os.Getenv("DGATE_CGROUP")
	if parent == "" {
		t.Skip("DGATE_CGROUP is not set: run bash .ci/run memory")
	}

	// The loads run one at a time, because each needs all processors.
	for _, load := range slices.Concat(memoryLoads(), crowdLoads(), stallLoads()) {
		for _, mib := range load.sizes() {
			t.Run(fmt.Sprintf("%s/%dMiB", load.name, mib), func(t *testing.T) {
				g := startInCgroup(t, parent, mib)
				load.run(g)
			})
		}
	}
}

// startInCgroup starts a node without any limits of its own, in a new cgroup.
func startInCgroup(t *testing.T, parent string, mib int) *fixture.Gateway {
	t.Helper()
	cgroup, err := os.MkdirTemp(parent, "node") //nolint:usetesting // the directory is a cgroup
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		logPeak(t, cgroup)
		if err := harness.Await(func() error { return os.Remove(cgroup) }); err != nil {
			t.Error(err)
		}
	})
	limitCgroup(t, cgroup, mib)
	watchSockets(t, cgroup, mib)

	caddy, err := exec.LookPath("caddy")
	if err != nil {
		t.Fatal(err)
	}
	c := harness.New(t, harness.Replace(harness.DefaultCaddyfile, "cpu 1s", "")+tlsSite)
	c.Setenv("GOGC", "100")
	c.Program = filepath.Join(c.Dir, "enter")
	script := fmt.Sprintf("#!/bin/sh\necho $$ >'%s/cgroup.procs' && exec '%s' \"$@\"\n", cgroup, caddy)
	if err := os.WriteFile(c.Program, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}

	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return &fixture.Gateway{Caddy: c, T: t}
}

// limitCgroup sets the memory of a cgroup of version 1 or 2, and forbids swap where the kernel accounts for it.
func limitCgroup(t *testing.T, cgroup string, mib int) {
	t.Helper()
	size := strconv.Itoa(mib << 20)
	set := func(file, value string) bool {
		path := filepath.Join(cgroup, file)
		if _, err := os.Stat(path); err != nil {
			return false
		}
		if err := os.WriteFile(path, []byte(value), 0); err != nil {
			t.Fatal(err)
		}
		return true
	}

	if !set("memory.limit_in_bytes", size) && !set("memory.max", size) {
		t.Fatalf("%s has no memory controller", cgroup)
	}
	set("memory.swappiness", "0")
	set("memory.swap.max", "0")
}

// watchSockets fails the test if a cgroup of version 1 would have been killed in version 2, which charges sockets too.
func watchSockets(t *testing.T, cgroup string, mib int) {
	t.Helper()
	// Any limit turns the accounting on. Version 2 has no such file.
	if os.WriteFile(filepath.Join(cgroup, "memory.kmem.tcp.limit_in_bytes"), []byte("100G"), 0) != nil {
		return
	}

	peak := 0
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for t.Context().Err() == nil {
			heap := readNumber(cgroup, "memory.stat", "rss ")
			kernel := readNumber(cgroup, "memory.kmem.usage_in_bytes", "")
			sockets := readNumber(cgroup, "memory.kmem.tcp.usage_in_bytes", "")
			peak = max(peak, (heap+kernel+sockets)>>20)
			sleep(t.Context(), 10*time.Millisecond)
		}
	})

	t.Cleanup(func() {
		sampling.Wait()
		t.Logf("peak %d MiB with sockets, and without files", peak)
		if peak > mib {
			t.Errorf("the node and its sockets took %d MiB, want at most %d", peak, mib)
		}
	})
}

// readNumber returns the number on the first line of a cgroup's file that has a prefix, or 0.
func readNumber(cgroup, file, prefix string) int {
	text, _ := os.ReadFile(filepath.Join(cgroup, file))
	for line := range strings.Lines(string(text)) {
		if number, found := strings.CutPrefix(line, prefix); found {
			n, _ := strconv.Atoi(strings.TrimSpace(number))
			return n
		}
	}
	return 0
}

// logPeak logs the most memory that a cgroup has had.
func logPeak(t *testing.T, cgroup string) {
	t.Helper()
	for _, file := range []string{"memory.max_usage_in_bytes", "memory.peak"} {
		if peak := readNumber(cgroup, file, ""); peak > 0 {
			t.Logf("peak %d MiB", peak>>20)
		}
	}
}

// statusCounts counts the results of requests. 0 stands for an error without a response.
type statusCounts struct {
	mu       sync.Mutex
	byStatus map[int]int
}

func (c *statusCounts) add(status int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byStatus == nil {
		c.byStatus = map[int]int{}
	}
	c.byStatus[status]++
}

// except returns the counts of all other statuses.
func (c *statusCounts) except(statuses ...int) map[int]int {
	others := maps.Clone(c.byStatus)
	for _, status := range statuses {
		delete(others, status)
	}
	return others
}

// run checks that a node survives the load, serves other routes meanwhile, and recovers.
func (l memoryLoad) run(g *fixture.Gateway) {
	t := g.T
	g.Service("app", nil, startBulkUpstream(t))
	g.Route("plain", "app", "", nil)
	g.Route("small", "app", fixture.HeaderModule("", `up.headers.set("X-Small", "yes")`), nil)
	g.Route("edit", "app", editResponse, nil)
	l.setUp(g)

	// The probes connect before the load, or they could wait behind all of its connections in the listener's backlog.
	client := newSlowableClient(t)
	plainProbe, smallProbe := newProbe(g, "/plain/text/10"), newProbe(g, "/small/text/10")
	ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(l.duration, loadTime))
	defer cancel()

	var clients sync.WaitGroup
	repeat := func(counts *statusCounts, pause time.Duration, send func(n int) int) {
		clients.Go(func() {
			for n := 0; ctx.Err() == nil && g.Running(); n++ {
				status := send(n)
				if wasCanceled := status == 0 && ctx.Err() != nil; !wasCanceled {
					counts.add(status)
				}
				sleep(ctx, pause)
			}
		})
	}

	var load, plain, small statusCounts
	site, loadClients := l.connect(g, client)
	for i, loadClient := range loadClients {
		repeat(&load, l.pause, func(n int) int {
			return l.request(n*l.clients+i).send(ctx, loadClient, site)
		})
	}
	const probePause = 100 * time.Millisecond
	repeat(&plain, probePause, func(int) int { return plainProbe(ctx) })
	repeat(&small, probePause, func(int) int { return smallProbe(ctx) })
	clients.Wait()

	if !g.Running() {
		t.Fatalf("the node was killed; the load had got %v", load.byStatus)
	}
	t.Logf("load %v, plain route %v, small hook %v", load.byStatus, plain.byStatus, small.byStatus)

	unexpected := load.except(append(l.failures, http.StatusOK)...)
	if len(unexpected) > 0 || len(load.byStatus) == 0 {
		t.Errorf("the load got %v, want only 200 and %v", load.byStatus, l.failures)
	}
	if load.byStatus[http.StatusOK] < l.served {
		t.Errorf("the load got %v, want 200 at least %d times", load.byStatus, l.served)
	}
	if len(plain.except(http.StatusOK)) > 0 || plain.byStatus[http.StatusOK] == 0 {
		t.Errorf("the plain route got %v, want only 200", plain.byStatus)
	}
	if small.byStatus[http.StatusOK] == 0 {
		t.Errorf("the small hook got %v, want 200", small.byStatus)
	}
	if l.logs != "" && !strings.Contains(g.Log(), l.logs) {
		t.Errorf("the log does not have %q", l.logs)
	}
	awaitRecovery(g, client)
}

// newProbe opens a connection, and returns a function that requests a path on it.
func newProbe(g *fixture.Gateway, path string) func(context.Context) int {
	client := newSlowableClient(g.T)
	probe := func(ctx context.Context) int { return bulkRequest{path: path}.send(ctx, client, g.Site) }
	probe(g.T.Context())
	return probe
}

// connect returns the site of the load, and the HTTP client for each of its clients.
func (l memoryLoad) connect(g *fixture.Gateway, ordinary *http.Client) (site string, clients []*http.Client) {
	if l.streams == 0 {
		if l.hasSmallBuffers {
			ordinary = newCrowdClient(g.T, false)
		}
		return g.Site, slices.Repeat([]*http.Client{ordinary}, l.clients)
	}

	for len(clients) < l.clients {
		clients = append(clients, slices.Repeat([]*http.Client{newCrowdClient(g.T, true)}, l.streams)...)
	}
	return "https://127.0.0.1:" + g.Env()["HTTPS_PORT"], clients
}

// awaitRecovery checks that several large bodies can be edited at once again.
func awaitRecovery(g *fixture.Gateway, client *http.Client) {
	ctx, cancel := context.WithTimeout(g.T.Context(), recoveryTime)
	defer cancel()

	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			status := 0
			for status != http.StatusOK && ctx.Err() == nil {
				status = bulkRequest{path: "/edit/records/2000000"}.send(ctx, client, g.Site)
			}
			if status != http.StatusOK {
				g.T.Errorf("%v after the load, an edit of 2 MB got the status %d, want 200", recoveryTime, status)
			}
		})
	}
	clients.Wait()
}
