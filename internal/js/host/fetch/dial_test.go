package fetch

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// The client exists before the node knows its size, which can also change later.
func TestWindowFollowsTheNodesMemory(t *testing.T) {
	client := New(Options{})
	defer memory.Process.SetLimit(0)

	for sizeMiB, wantKiB := range map[uint64]int{512: 256, 2048: 1024} {
		memory.Process.SetLimit(sizeMiB << 20 / 10 * 9)

		gotKiB := client.currentRules().transport.general.HTTP2.MaxReceiveBufferPerStream >> 10
		if gotKiB != wantKiB {
			t.Errorf("a node of %d MiB has a window of %d KiB, want %d", sizeMiB, gotKiB, wantKiB)
		}
	}
}
