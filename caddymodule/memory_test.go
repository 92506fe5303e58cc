package caddymodule

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// The console tries modules on an offline gateway, in the process of the real one.
func TestOfflineGatewayKeepsTheMemoryLimit(t *testing.T) {
	const want = 1 << 40
	before := memory.Process.Limit()
	memory.Process.SetLimit(want)
	t.Cleanup(func() { memory.Process.SetLimit(before) })

	g, err := offline.New(t.Context(), offline.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}

	if got := memory.Process.Limit(); got != want {
		t.Errorf("the limit after an offline gateway = %d, want %d", got, uint64(want))
	}
}
