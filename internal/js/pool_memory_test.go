package js

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// smallNode is a signal whose reading tests set. Its limit is 100 MiB.
type smallNode struct {
	*memory.Signal
	usedMiB    atomic.Uint64
	garbageMiB atomic.Uint64 // a collection frees it
}

func newSmallNode(t *testing.T, usedMiB uint64) *smallNode {
	n := &smallNode{}
	n.usedMiB.Store(usedMiB)
	measure := func() memory.Heap {
		used := n.usedMiB.Load() << 20
		all := used + n.garbageMiB.Load()<<20
		return memory.Heap{Used: used, WithGarbage: all, Occupied: all}
	}

	n.Signal = memory.NewSignal(measure, func() { n.garbageMiB.Store(0) })
	n.SetLimit(100 << 20)
	t.Cleanup(func() { n.SetLimit(0) })
	return n
}

// withShortPool runs a test on a fake clock, with a pool whose VMs count as 1 MiB each, on a node that has been at 87%
// for some time.
func withShortPool(t *testing.T, test func(*testing.T, *Pool, *smallNode)) {
	t.Helper()
	const code = `const table = new Uint8Array(2 << 20); export const requestHandler = () => table.length`
	program := mustCompile(t, NewEngine(Options{Hooks: testHooks}), unhurried, ts(code))

	synctest.Test(t, func(t *testing.T) {
		node := newSmallNode(t, 87)
		time.Sleep(time.Second)

		pool := NewEngine(Options{Hooks: testHooks, Memory: node.Signal}).NewPool(program, unhurried, nil)
		pool.vmSize = 1 << 20
		defer pool.Close()
		test(t, pool, node)
	})
}

func TestCallWaitsForALaggingCollector(t *testing.T) {
	withShortPool(t, func(t *testing.T, pool *Pool, node *smallNode) {
		borrow := func() {
			vm, err := pool.Get(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			pool.Put(vm)
		}
		borrow() // creating a VM may cause a collection too

		node.garbageMiB.Store(15)
		pool.engine.watchdog.isCollectorBehind.Store(true)
		borrow()
		if garbage := node.garbageMiB.Load(); garbage != 0 {
			t.Errorf("the call began with %d MiB of garbage above the limit, want a collection first", garbage)
		}
	})
}

func TestPoolStopsGrowingDuringAShortage(t *testing.T) {
	withShortPool(t, func(t *testing.T, pool *Pool, node *smallNode) {
		vms := borrowAll(t, pool, "busy")
		if len(vms) != 5 {
			t.Errorf("the route got %d VMs, want the 5 that fit into the allowance", len(vms))
		}
		if _, err := pool.GetFor(t.Context(), "busy"); KindOf(err) != Busy || !errors.Is(err, memory.ErrShort) {
			t.Errorf("got %v, want kind busy because of memory", err)
		}

		others := borrowAll(t, pool, "other")
		if len(others) != guaranteedVMs {
			t.Errorf("another route got %d VMs, want %d", len(others), guaranteedVMs)
		}

		time.AfterFunc(time.Second, func() { pool.Put(vms[0]) })
		if vm, err := pool.GetFor(t.Context(), "busy"); vm != vms[0] {
			t.Errorf("got %p and %v, want the returned VM", vm, err)
		}

		time.AfterFunc(time.Second, func() { node.usedMiB.Store(50) })
		last, err := pool.GetFor(t.Context(), "busy")
		if err != nil {
			t.Fatalf("got %v, want a new VM once memory is enough", err)
		}

		for _, vm := range slices.Concat(vms, others, []*VM{last}) {
			pool.Put(vm)
		}
	})
}

func TestPoolPausesAfterAStoppedCall(t *testing.T) {
	withShortPool(t, func(t *testing.T, pool *Pool, node *smallNode) {
		node.usedMiB.Store(10)
		stopped, _ := pool.Get(t.Context())
		stopped.unusable = true
		stopped.watchdogSlot.isForNode = true
		stopped.watchdogSlot.allocated = largeGrowth
		pool.Put(stopped)

		// A call that exceeds its own limit renews the pause.
		time.Sleep(growthPause / 2)
		runaway, _ := pool.Get(t.Context())
		runaway.unusable = true
		runaway.watchdogSlot.interruptKind = CPU
		pool.Put(runaway)

		began := time.Now()
		for i, want := range []time.Duration{0, 0, growthPause} {
			vm, err := pool.Get(t.Context())
			if err != nil || time.Since(began) != want {
				t.Fatalf("VM %d: got %v after %v, want a VM after %v", i, err, time.Since(began), want)
			}
			defer pool.Put(vm)
		}
	})
}

func TestParkedCallsGiveWayDuringAShortage(t *testing.T) {
	withShortPool(t, func(t *testing.T, pool *Pool, _ *smallNode) {
		var calls []*parkedTestCall
		for range 5 {
			calls = append(calls, parkCall(t, pool, "streams"))
		}

		vms := borrowAll(t, pool, "streams")
		if want := 5 + guaranteedVMs; len(vms) != want {
			t.Errorf("the route got %d VMs, want %d, which includes those of the parked calls", len(vms), want)
		}

		for _, vm := range vms {
			pool.Put(vm)
		}
		endCalls(t, pool.engine, calls)
	})
}

func TestWorseShortageReplacesAllVMs(t *testing.T) {
	withShortPool(t, func(t *testing.T, pool *Pool, node *smallNode) {
		calls := []*parkedTestCall{parkCall(t, pool, "streams")}
		idle, _ := pool.Get(t.Context())
		busy, _ := pool.Get(t.Context())
		pool.Put(idle)

		node.usedMiB.Store(95)
		time.Sleep(time.Second)
		if total, _ := pool.Stats(); total != 1 || evictedOf(calls) == nil {
			t.Errorf("got %d VMs and the evictions %v, want only the busy VM left", total, evictedOf(calls))
		}

		pool.Put(busy)
		if total, _ := pool.Stats(); total != 0 {
			t.Errorf("got %d VMs, want the busy one discarded on its return", total)
		}
	})
}

// startOverdueCall starts a call that waits for its own service until it is canceled. It returns the call's context.
func startOverdueCall(t *testing.T, pool *Pool) context.Context {
	t.Helper()
	vm, err := pool.Get(t.Context())
	if err != nil {
		t.Fatalf("Get() = %v, want a VM", err)
	}

	vm.Start(t.Context(), slices.Index(testHooks, "requestHandler"), nil)
	WaitsOf(vm).Begin(&Wait{IsOwn: true})
	call := vm.Context()
	time.Sleep(vm.limits.Timeout)
	synctest.Wait()

	context.AfterFunc(call, func() { pool.Put(vm) })
	return call
}

func TestHungCallsGiveWayDuringAShortage(t *testing.T) {
	for name, tt := range map[string]struct {
		otherVMSize uint64 // of the module that needs a VM, or 0 if it is the one that hangs
		wantEvicted []int
	}{
		"same module":   {wantEvicted: []int{3, 4, 0}},
		"larger module": {otherVMSize: 2 << 20, wantEvicted: []int{3, 4, 0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			withShortPool(t, func(t *testing.T, pool *Pool, _ *smallNode) {
				calls := []context.Context{
					startOverdueCall(t, pool), startOverdueCall(t, pool), startOverdueCall(t, pool),
					startTask(canceledContext, t, pool), startTask(canceledContext, t, pool),
				}
				time.Sleep(hungTaskAge)

				needy := pool
				borrowed := 3
				if tt.otherVMSize > 0 {
					needy = pool.engine.NewPool(pool.prog, unhurried, nil)
					needy.vmSize = tt.otherVMSize
					t.Cleanup(needy.Close)
					borrowed = 5 // three fit into its allowance
				}

				began := time.Now()
				for i := range borrowed {
					vm, err := needy.Get(t.Context())
					if err != nil {
						t.Fatalf("Get() number %d = %v, want a VM", i, err)
					}
					defer needy.Put(vm)
					synctest.Wait()
				}
				if waited := time.Since(began); waited > poolWait {
					t.Errorf("the requests have waited for %s, want at most %s", waited, poolWait)
				}

				for i, call := range calls {
					if got, want := call.Err() != nil, slices.Contains(tt.wantEvicted, i); got != want {
						t.Errorf("call %d has given way: %t, want %t", i, got, want)
					}
				}
				if total, idle := pool.Stats(); idle > 0 || total > len(calls) {
					t.Errorf("got %d VMs, %d of them idle, want those that gave way discarded", total, idle)
				}
			})
		})
	}
}

func TestReplacingAVMWaitsForTheCollector(t *testing.T) {
	withShortPool(t, func(t *testing.T, pool *Pool, node *smallNode) {
		for range 5 {
			startTask(canceledContext, t, pool)
		}
		time.Sleep(hungTaskAge)
		node.Collect() // the signal will not collect again by itself so soon
		node.garbageMiB.Store(15)

		vm, err := pool.Get(t.Context())
		if err != nil {
			t.Fatalf("Get() = %v, want a VM", err)
		}
		defer pool.Put(vm)

		if got := node.garbageMiB.Load(); got != 0 {
			t.Errorf("the VM was created beside %d MiB of garbage above the limit, want none", got)
		}
	})
}
