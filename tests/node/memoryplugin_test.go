package node

import (
	"fmt"
	"net/http"
	"runtime"
	"strconv"
	"sync"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// The test binary is also the Caddy that the tests start, so this plugin is in it.
func init() { caddy.RegisterModule(memoryHog{}) }

// memoryHog is a plugin that holds memory which DGate cannot free. POST /hold/PERCENT on the admin endpoint makes it
// hold so much that the process uses that share of its limit.
type memoryHog struct{}

var hoard struct {
	sync.Mutex
	chunks [][]byte
}

func (memoryHog) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "admin.api.memory_hog", New: func() caddy.Module { return memoryHog{} }}
}

func (memoryHog) Routes() []caddy.AdminRoute {
	return []caddy.AdminRoute{{Pattern: "/hold/{percent}", Handler: caddy.AdminHandlerFunc(hold)}}
}

func hold(_ http.ResponseWriter, r *http.Request) error {
	percent, err := strconv.ParseUint(r.PathValue("percent"), 10, 64)
	if err != nil {
		return err
	}

	hoard.Lock()
	defer hoard.Unlock()
	hoard.chunks = nil
	runtime.GC()
	runtime.GC() // a sync.Pool survives one collection

	const chunkSize = 256 << 10
	reading := memory.Process.Read()
	for used := reading.Used; used < reading.Limit/100*percent; used += chunkSize {
		chunk := make([]byte, chunkSize)
		for i := 0; i < chunkSize; i += 4096 {
			chunk[i] = 1 // the kernel counts only pages that were written
		}
		hoard.chunks = append(hoard.chunks, chunk)
	}

	runtime.GC()
	return nil
}

// holdMemory has the plugin fill the node up to a percentage of the signal's limit.
func holdMemory(g *fixture.Gateway, percent int) {
	g.T.Helper()
	got := g.Do(harness.Request{Method: http.MethodPost, URL: fmt.Sprint(g.Admin, "/hold/", percent)})
	if got.Status != http.StatusOK {
		g.T.Fatalf("the plugin responded with %v, want 200", got)
	}
}
