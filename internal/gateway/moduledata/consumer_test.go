package moduledata_test

import (
	"encoding/hex"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/gateway/moduledata"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

const text = "sixteen characters and more"

// consumerOf are a consumer and its key in a namespace.
func consumerOf(namespace, plan string) (*resource.Consumer, *resource.APIKey) {
	hash := resource.HashKey(text)
	return &resource.Consumer{Name: "ada", Namespace: namespace, Plan: plan},
		&resource.APIKey{Name: "k", Namespace: namespace, Consumer: "ada", Hash: hex.EncodeToString(hash[:])}
}

// TestConsumer: what is stored holds for the next request, and each namespace has its own keys.
func TestConsumer(t *testing.T) {
	store := changetest.New(t)
	w := &change.Writer{Trusted: true, Store: store}
	data := moduledata.New(alreadyOpen(w), nil)
	expect := func(namespace, want string) {
		t.Helper()
		for range 2 { // from the store, then from memory
			got, err := data.Consumer(t.Context(), namespace, text)
			switch {
			case err != nil && (err.Error() != want || resource.CodeOf(err) != resource.Unauthorized):
				t.Errorf("%s: error %v, want %s", namespace, err, want)
			case err == nil && got.Name+" "+got.Plan+" "+got.Key != want:
				t.Errorf("%s: %+v, want %s", namespace, got, want)
			}
		}
	}

	put := func(objs ...resource.Object) {
		t.Helper()
		for _, obj := range objs {
			if _, err := w.Put(t.Context(), obj, state.Condition{}); err != nil {
				t.Fatal(err)
			}
		}
	}

	expect("default", "the key is unknown in the namespace default")
	ada, key := consumerOf("default", "gold")
	put(ada, key)
	expect("default", "ada gold k")
	expect("other", "the key is unknown in the namespace other")
	other, otherKey := consumerOf("other", "free")
	put(&resource.Namespace{Name: "other"}, other, otherKey)
	expect("other", "ada free k")

	ada.Plan = "silver"
	put(ada)
	expect("default", "ada silver k")
	key.ExpiresAt = resource.Time{Time: time.Now().Add(-time.Second)}
	put(key)
	expect("default", "the key k has expired")

	key.ExpiresAt = resource.Time{Time: time.Now().Add(time.Hour)}
	put(key)
	expect("default", "ada silver k")
	if _, err := w.Delete(t.Context(), key.Key(), state.Condition{}); err != nil {
		t.Fatal(err)
	}

	expect("default", "the key is unknown in the namespace default")
	expect("other", "ada free k")
}

// Whatever others read at the same time, a key that was deleted is refused from then on.
func TestDeletedKeyIsRefusedAtOnce(t *testing.T) {
	store := changetest.New(t)
	w := &change.Writer{Trusted: true, Store: store}
	data := moduledata.New(alreadyOpen(w), nil)
	ada, key := consumerOf("default", "")
	if _, err := w.Put(t.Context(), ada, state.Condition{}); err != nil {
		t.Fatal(err)
	}

	done := make(chan struct{})
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					_, _ = data.Consumer(t.Context(), "default", text)
				}
			}
		})
	}

	for range 100 {
		if _, err := w.Put(t.Context(), key, state.Condition{}); err != nil {
			t.Fatal(err)
		}
		if _, err := data.Consumer(t.Context(), "default", text); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Delete(t.Context(), key.Key(), state.Condition{}); err != nil {
			t.Fatal(err)
		}
		if found, err := data.Consumer(t.Context(), "default", text); err == nil {
			t.Fatalf("a key that was deleted is that of %s", found.Name)
		}
	}

	close(done)
	readers.Wait()
}

// heapInUse is how many bytes are in use.
func heapInUse() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// BenchmarkConsumer finds the consumer of one key among many: one that is kept in memory, one that is read from
// the store, and one that there is not.
func BenchmarkConsumer(b *testing.B) {
	for _, count := range []int{1, 1_000_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			store := changetest.New(b)
			w := &change.Writer{Trusted: true, Store: store}
			ada, _ := consumerOf("default", "gold")
			if _, err := w.Put(b.Context(), ada, state.Condition{}); err != nil {
				b.Fatal(err)
			}

			keyText := func(i int) string { return fmt.Sprintf("a key with the number %d", i) }
			for i := 0; i < count; {
				var ops []state.Op
				for ; i < count && len(ops) < state.MaxOps; i++ {
					hash := resource.HashKey(keyText(i))
					op, err := state.Put(
						&resource.APIKey{
							Name:      fmt.Sprint("k", i),
							Namespace: "default",
							Consumer:  "ada",
							Hash:      hex.EncodeToString(hash[:]),
						},
						state.Condition{},
					)
					if err != nil {
						b.Fatal(err)
					}

					ops = append(ops, op)
				}

				if out, err := store.Propose(b.Context(), ops...); err != nil || out.Err != nil {
					b.Fatalf("storing the keys: error %v, outcome %v; want success", err, out.Err)
				}
			}

			data := moduledata.New(alreadyOpen(w), nil)
			find := func(b *testing.B, key func(i int) string, found bool) {
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					if _, err := data.Consumer(b.Context(), "default", key(i)); (err == nil) != found {
						b.Fatalf("consumer lookup %d: error %v, want found = %t", i, err, found)
					}
				}
			}

			one := keyText(0)
			b.Run("all", func(b *testing.B) {
				before := heapInUse()
				for b.Loop() {
					for i := range count {
						if _, err := data.Consumer(b.Context(), "default", keyText(i)); err != nil {
							b.Fatal(err)
						}
					}
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*count), "ns/key")
				b.ReportMetric(float64(heapInUse()-before)/(1<<20), "MiB-heap")
				b.ReportMetric(float64(store.DB().Size())/(1<<20), "MiB-disk")
			})

			b.Run("known", func(b *testing.B) { find(b, func(int) string { return one }, true) })
			b.Run("any", func(b *testing.B) { find(b, func(i int) string { return keyText(i * 7919 % count) }, true) })
			b.Run("unknown", func(b *testing.B) { find(b, func(int) string { return text }, false) })
		})
	}
}
