package memoize

import (
	"strconv"
	"testing"
)

func TestCollisions(t *testing.T) {
	var table Table[int]
	for i := range 4 * slots {
		key := []byte(strconv.Itoa(i))
		if first, second := table.Get(key, func() int { return i }), table.Get(key, func() int {
			return -1
		}); first != i || second != i {
			t.Fatalf("key %d: got %d, then %d", i, first, second)
		}
	}
}
