package bench

import (
	"io"
	"net"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// An upgraded connection that says nothing takes less than two thirds of the memory that Caddy's reverse_proxy needs.
// With the race detector, stacks are larger.
func TestTunnelMemory(t *testing.T) {
	var kept sync.Map // a connection that nobody has is closed
	up := httptest.NewServer(fixture.Hijacked(func(conn net.Conn) {
		kept.Store(conn, true)
		_, _ = io.WriteString(conn, fixture.Switching)
	}))
	t.Cleanup(up.Close)

	address := serveBenchmarks(
		t, benchmarkResources, strings.TrimPrefix(up.URL, "http://"),
	).Listeners()[0].Addr().String()
	open := func(path string, n int) {
		for range n {
			conn, _, err := fixture.UpgradeTo(address, path)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
		}
	}

	used := func() float64 {
		var m runtime.MemStats
		for range 3 { // what pools keep is free after two
			runtime.GC()
		}
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc + m.StackInuse)
	}

	kib := map[string]float64{}
	for _, path := range []string{"/none", "/proxy"} {
		const n = 200
		open(path, 50)
		before := used()
		open(path, n)
		kib[path] = (used() - before) / n / 1024 // some of it for the client and the upstream
	}

	t.Logf("KiB of heap and stacks for each connection: %.0f, with reverse_proxy %.0f", kib["/none"], kib["/proxy"])
	if kib["/none"] > kib["/proxy"]*2/3 {
		t.Error("that is too much")
	}
}
