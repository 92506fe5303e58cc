package js

import "testing"

// A script that doubles a string leaves hundreds of megabytes behind when it is interrupted, however
// fast that happens. They must be gone when the next one starts: it would be allowed that much more.
func TestGarbageOfInterruptedScripts(t *testing.T) {
	takesLong(t)
	e := newTestEngine()
	pool := e.NewPool(
		mustCompile(t, e, Limits{}, ts(`export function requestHandler() { let a = "x"; for (;;) a += a }`)),
		Limits{},
		nil,
	)
	defer pool.Close()

	for range 5 {
		vm, err := pool.Get(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		run := vm.Start(t.Context(), 0, nil)
		if _, err := run.Wait(); KindOf(err) != CPU && KindOf(err) != Heap {
			t.Errorf("got %v", err)
		}
		run.End()
		pool.Put(vm)
		var heap heapReader
		heap.read()
		if heap.objects > DefaultHeap {
			t.Errorf("the heap has %d MiB", heap.objects>>20)
		}
	}
}
