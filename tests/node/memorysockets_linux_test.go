package node

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"testing"

	"github.com/prometheus/procfs"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// cgroup v2 charges the buffers of sockets to the node.
func TestPausedDownloadsFillNoSocketBuffers(t *testing.T) {
	t.Parallel()
	const (
		clients   = 40
		unlimited = 16
		// This is four times the limit for either direction, and a fraction of what Linux allows by default.
		mostQueued = 1 << 20
	)
	upstream := httptest.NewServer(http.HandlerFunc(serveEndlessly))
	t.Cleanup(upstream.Close)
	t.Cleanup(upstream.CloseClientConnections)

	g := fixture.Start(t, fixture.WithLimits("memory 512MiB"))
	g.Service("files", nil, upstream.URL)
	g.Route("files", "files", "", nil)

	// A fast beginning makes the kernel enlarge the buffers.
	client := newSlowableClient(t)
	for range clients {
		res, err := client.Get(g.Site + "/files")
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if _, err := io.CopyN(io.Discard, res.Body, 8<<20); err != nil {
			t.Fatal(err)
		}
	}

	site, err := url.Parse(g.Site)
	if err != nil {
		t.Fatal(err)
	}
	sitePort, _ := strconv.Atoi(site.Port())
	upstreamPort := upstream.Listener.Addr().(*net.TCPAddr).Port

	// The last download may still be filling its buffers, but the others have had the time.
	var toClients, fromUpstream []uint64
	g.Eventually(func() error {
		toClients, fromUpstream = queuedBytes(t, sitePort, upstreamPort)
		if len(toClients) < clients || len(fromUpstream) < clients {
			return fmt.Errorf("%d and %d sockets have data, want %d each", len(toClients), len(fromUpstream), clients)
		}
		return nil
	})

	if got := countAbove(toClients, mostQueued); got > 0 {
		t.Errorf("the clients' sockets hold %v bytes, want at most %d each", toClients, mostQueued)
	}
	if got := countAbove(fromUpstream, mostQueued); got > unlimited {
		t.Errorf("the upstream's sockets hold %v bytes, want only %d above %d", fromUpstream, unlimited, mostQueued)
	}
}

// queuedBytes returns the sizes of the node's queues that are not empty: those to clients, and those from the upstream.
//
//nolint:staticcheck // netlink is faster, but /proc is fast enough for a test
func queuedBytes(t *testing.T, sitePort, upstreamPort int) (toClients, fromUpstream []uint64) {
	t.Helper()
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		t.Fatal(err)
	}
	sockets, err := proc.NetTCP()
	if err != nil {
		t.Fatal(err)
	}
	ipv6Sockets, _ := proc.NetTCP6() // the machine may have no IPv6

	for _, socket := range append(sockets, ipv6Sockets...) {
		switch {
		case int(socket.LocalPort) == sitePort && socket.TxQueue > 0:
			toClients = append(toClients, socket.TxQueue)
		case int(socket.RemPort) == upstreamPort && socket.RxQueue > 0:
			fromUpstream = append(fromUpstream, socket.RxQueue)
		}
	}
	return toClients, fromUpstream
}

func countAbove(sizes []uint64, limit uint64) (count int) {
	for _, size := range sizes {
		if size > limit {
			count++
		}
	}
	return count
}
