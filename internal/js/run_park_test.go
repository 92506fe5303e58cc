package js

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dop251/goja"
)

// parkedTestCall is a call that another goroutine has parked.
type parkedTestCall struct {
	end       func() // ends the call
	isEvicted bool
}

// parkCall calls requestHandler for a route, and parks that call until it is evicted or ended.
func parkCall(t *testing.T, pool *Pool, route string) *parkedTestCall {
	t.Helper()
	vm, err := pool.GetFor(t.Context(), route)
	if err != nil {
		t.Fatalf("GetFor(%q) = %v, want a VM", route, err)
	}
	run := vm.Start(t.Context(), slices.Index(testHooks, "requestHandler"), nil)
	pool.MoveToBackground(t.Context(), vm)

	isOver := false
	runOnEventLoop := Subscribe(vm)
	call := &parkedTestCall{end: func() { runOnEventLoop(func() { isOver = true }) }}
	go func() {
		defer pool.Put(vm)
		unpark := Park(vm, func() { call.isEvicted = true })
		defer unpark()

		if err := run.WaitWithoutTimers(func() bool { return isOver || call.isEvicted }); err != nil {
			t.Errorf("WaitWithoutTimers = %v, want no error", err)
		}
	}()

	synctest.Wait()
	return call
}

// evictedOf returns the indexes of the calls that were evicted.
func evictedOf(calls []*parkedTestCall) (indexes []int) {
	synctest.Wait()
	for i, call := range calls {
		if call.isEvicted {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// endCalls ends the calls, and checks that the engine then counts nothing as lent or parked.
func endCalls(t *testing.T, e *Engine, calls []*parkedTestCall) {
	t.Helper()
	for _, call := range calls {
		call.end()
	}

	synctest.Wait()
	if lent, parked := e.lentVMs.Load(), e.parked.count.Load(); lent != 0 || parked != 0 {
		t.Errorf("got %d lent and %d parked VMs at the end, want none", lent, parked)
	}
}

func TestParkedCallsGiveWayToTheirRoute(t *testing.T) {
	poolInBubble(t, Limits{}, `export const requestHandler = () => 1`, func(t *testing.T, e *Engine, p *Program) {
		pool := e.NewPool(p, Limits{VMs: 3}, nil)
		defer pool.Close()

		calls := []*parkedTestCall{parkCall(t, pool, "bystander")}
		for range 3 {
			calls = append(calls, parkCall(t, pool, "streams"))
		}
		if got := evictedOf(calls); got != nil {
			t.Errorf("at the limit, the calls %v were evicted, want none", got)
		}

		calls = append(calls, parkCall(t, pool, "streams"), parkCall(t, pool, "streams"))
		if got, want := evictedOf(calls), []int{1, 2}; !slices.Equal(got, want) {
			t.Errorf("the calls %v were evicted, want the route's oldest: %v", got, want)
		}
		endCalls(t, e, calls)
	})
}

func TestParkedCallsGiveWayToOtherRoutes(t *testing.T) {
	poolInBubble(t, Limits{}, `export const requestHandler = () => 1`, func(t *testing.T, e *Engine, p *Program) {
		limits := Limits{VMs: 2} // 8 in all
		streams := e.NewPool(p, limits, nil)
		defer streams.Close()
		pages := e.NewPool(p, limits, nil)
		defer pages.Close()

		var calls []*parkedTestCall
		for route := range 8 {
			calls = append(calls, parkCall(t, streams, strconv.Itoa(route)))
		}

		vms := borrowAll(t, pages, "page")
		if len(vms) != limits.VMs {
			t.Errorf("another route got %d VMs, want %d", len(vms), limits.VMs)
		}
		if got, want := evictedOf(calls), []int{0, 1}; !slices.Equal(got, want) {
			t.Errorf("the calls %v were evicted, want the oldest: %v", got, want)
		}

		for _, vm := range vms {
			pages.Put(vm)
		}
		endCalls(t, e, calls)
	})
}

func TestParkingServesAWaitingBorrower(t *testing.T) {
	poolInBubble(t, Limits{}, `export const requestHandler = () => 1`, func(t *testing.T, e *Engine, p *Program) {
		pool := e.NewPool(p, Limits{VMs: 1}, nil)
		defer pool.Close()

		first, _ := pool.Get(t.Context())
		run := first.Start(t.Context(), slices.Index(testHooks, "requestHandler"), nil)
		time.AfterFunc(poolWait/2, func() {
			defer pool.Put(first)
			isEvicted := false
			unpark := Park(first, func() { isEvicted = true })
			defer unpark()

			if err := run.WaitWithoutTimers(func() bool { return isEvicted }); err != nil {
				t.Errorf("WaitWithoutTimers = %v, want an eviction", err)
			}
		})

		second, err := pool.Get(t.Context())
		if err != nil {
			t.Fatalf("Get = %v, want a VM", err)
		}
		pool.Put(second)
		endCalls(t, e, nil)
	})
}

func TestWaitWithoutTimers(t *testing.T) {
	const code = `export const requestHandler = () => ({ timer: new Promise((done) => setTimeout(done, 1000)) })`
	poolInBubble(t, Limits{}, code, func(t *testing.T, e *Engine, p *Program) {
		pool := e.NewPool(p, Limits{}, nil)
		defer pool.Close()
		vm, _ := pool.Get(t.Context())
		defer pool.Put(vm)

		run := vm.Start(t.Context(), slices.Index(testHooks, "requestHandler"), nil)
		result, _ := run.Wait()
		timer := result.(*goja.Object).Get("timer")

		isOver := false
		runOnEventLoop := Subscribe(vm)
		time.AfterFunc(5*time.Second, func() { runOnEventLoop(func() { isOver = true }) })
		if err := run.WaitWithoutTimers(func() bool { return isOver }); err != nil {
			t.Fatalf("WaitWithoutTimers = %v, want no error", err)
		}
		if state := timer.Export().(*goja.Promise).State(); state != goja.PromiseStatePending {
			t.Errorf("got the state %v, want a promise whose timer has not run", state)
		}

		if _, err := run.Await(timer); err != nil {
			t.Errorf("Await = %v, want the timer to run afterwards", err)
		}
	})
}
