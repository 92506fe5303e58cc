package disk

import (
	"errors"
	"runtime"
	"testing"
	"weak"

	"github.com/hashicorp/raft"
)

func TestLogCache(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	store := raft.NewInmemStore()
	cache := NewLogCache(store)
	for i := uint64(1); i <= 2*cachedEntries; i++ {
		data := []byte("small")
		if i%10 == 0 {
			data = make([]byte, maxCachedSize+1)
		}
		must(cache.StoreLog(&raft.Log{Index: i, Data: data}))
	}

	for i := uint64(1); i <= 2*cachedEntries; i++ {
		var got raft.Log
		if err := cache.GetLog(i, &got); err != nil || got.Index != i {
			t.Fatalf("entry %d: %v %v", i, got.Index, err)
		}
	}
	if cache.ring[(2*cachedEntries-4)%cachedEntries] != nil {
		t.Error("a large entry is kept")
	}

	must(cache.DeleteRange(2*cachedEntries-10, 2*cachedEntries))
	if err := cache.GetLog(2*cachedEntries, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("deleted: %v", err)
	}
}

// Raft passes pointers into its futures, which also hold the results of the entries.
func TestLogCacheDoesNotKeepFutures(t *testing.T) {
	t.Parallel()
	cache := NewLogCache(discardingStore{})
	future := &struct {
		entry  raft.Log
		result *[1 << 20]byte
	}{raft.Log{Index: 1}, new([1 << 20]byte)}
	result := weak.Make(future.result)

	if err := cache.StoreLog(&future.entry); err != nil {
		t.Fatal(err)
	}
	runtime.GC()

	if result.Value() != nil {
		t.Error("the result of a cached entry is still in memory, want it collected")
	}
	if err := cache.GetLog(1, new(raft.Log)); err != nil {
		t.Errorf("GetLog of the cached entry: %v", err)
	}
}

// discardingStore keeps no entry in memory, like the store on disk.
type discardingStore struct{ raft.LogStore }

func (discardingStore) StoreLogs([]*raft.Log) error { return nil }
