package moduledata

import (
	"strconv"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

func TestConsumerCacheFollowsTheNodesMemory(t *testing.T) {
	defer memory.Process.SetLimit(0)

	for limit, wantMiB := range map[uint64]int{0: 64, 512 << 20: 16, 8 << 30: 64} {
		memory.Process.SetLimit(limit)
		cache := consumerCache{byKey: map[keyID]*keyOwner{}}
		owner := &keyOwner{JSON: make([]byte, 1<<20-new(keyOwner).size())} // 1 MiB with its overhead
		for i := range 100 {
			cache.add(keyID{namespace: strconv.Itoa(i)}, owner, cache.generation)
		}

		if got := len(cache.byKey); got != wantMiB {
			t.Errorf("with a limit of %d MiB, the cache holds %d MiB, want %d", limit>>20, got, wantMiB)
		}
	}
}
