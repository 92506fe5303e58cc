package memoize

import (
	"fmt"
	"testing"
)

func TestKeepsWhatIsInUse(t *testing.T) {
	for _, size := range []int{4, 64 << 10} {
		var table Table[int]
		get := func(key, value int) int {
			return table.Get(fmt.Appendf(nil, "%*d", size, key), func() int { return value })
		}

		for i := range 2 * maxEntries {
			if own, shared := get(i, i), get(0, -1); own != i || shared != 0 {
				t.Fatalf("size %d, key %d: got %d, and %d for the key in use", size, i, own, shared)
			}
		}

		if got, want := table.entries.Len(), min(maxEntries, maxKeyBytes/size); got != want {
			t.Errorf("size %d: %d entries, want %d", size, got, want)
		}
	}
}
