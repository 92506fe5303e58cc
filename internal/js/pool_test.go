package js

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPoolIsLIFO(t *testing.T) {
	e := newTestEngine()
	pool := e.NewPool(
		mustCompile(t, e, Limits{}, ts(`let n = 0; export const requestHandler = () => ++n`)),
		Limits{},
		nil,
	)
	if total, _ := pool.Stats(); total != 0 {
		t.Errorf("%d VMs before the first call", total)
	}

	a, _ := pool.Get(t.Context())
	b, _ := pool.Get(t.Context())
	pool.Put(a)
	pool.Put(b)
	if c, _ := pool.Get(t.Context()); c != b {
		t.Error("the VM used last was not lent out first")
	} else {
		pool.Put(c)
	}
	if total, idle := pool.Stats(); total != 2 || idle != 2 {
		t.Errorf("%d VMs, %d idle, want 2, 2", total, idle)
	}

	d, _ := pool.Get(t.Context())
	pool.Close()
	if e.VMs() != 1 || len(e.pools) != 0 {
		t.Errorf("%d VMs, %d pools after Close", e.VMs(), len(e.pools))
	}

	pool.Put(d)
	if e.VMs() != 0 || len(e.watchdog.slots) != 0 {
		t.Errorf("%d VMs, %d slots after the last came back", e.VMs(), len(e.watchdog.slots))
	}
	late, err := pool.Get(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	pool.Put(late)
	if e.VMs() != 0 {
		t.Error("a closed pool keeps VMs")
	}
}

// poolInBubble is inBubble for pools.
func poolInBubble(t *testing.T, lim Limits, code string, test func(t *testing.T, e *Engine, p *Program)) {
	t.Helper()
	p := mustCompile(t, newTestEngine(), lim, ts(code))
	synctest.Test(t, func(t *testing.T) { test(t, newTestEngine(), p) })
}

func TestPoolBusy(t *testing.T) {
	poolInBubble(t, Limits{}, `export const requestHandler = () => 1`, func(t *testing.T, e *Engine, p *Program) {
		pool := e.NewPool(p, Limits{VMs: 2}, nil)
		defer pool.Close()
		a, _ := pool.Get(t.Context())
		b, _ := pool.Get(t.Context())
		start := time.Now()
		if _, err := pool.Get(t.Context()); KindOf(err) != Busy || time.Since(start) != poolWait {
			t.Errorf("got %v after %v, want kind busy after %v", err, time.Since(start), poolWait)
		}

		ctx, cancel := context.WithTimeout(t.Context(), poolWait/2)
		if _, err := pool.Get(ctx); KindOf(err) != Timeout {
			t.Errorf("got %v, want kind timeout", err)
		}
		cancel()

		// One comes back, another is thrown away: both make room.
		time.AfterFunc(poolWait/4, func() { pool.Put(a) })
		c, err := pool.Get(t.Context())
		if err != nil || c != a {
			t.Errorf("got %p, %v, want the VM that came back", c, err)
		}

		time.AfterFunc(poolWait/4, func() { b.unusable = true; pool.Put(b) })
		d, err := pool.Get(t.Context())
		if err != nil || d == b {
			t.Errorf("got %p, %v, want a new VM", d, err)
		}

		pool.Put(c)
		pool.Put(d)
	})
}

// borrowAll borrows VMs for a route until it is denied.
func borrowAll(t *testing.T, pool *Pool, route string) (vms []*VM) {
	t.Helper()
	for {
		vm, err := pool.GetFor(t.Context(), route)
		if err != nil {
			if KindOf(err) != Busy {
				t.Fatalf("GetFor(%q) after %d VMs = %v, want a VM or Busy", route, len(vms), err)
			}
			return vms
		}
		vms = append(vms, vm)
	}
}

// However many routes hold all the VMs they can get, the next route gets some.
func TestRoutesShareVMs(t *testing.T) {
	poolInBubble(t, Limits{}, `export const requestHandler = () => 1`, func(t *testing.T, e *Engine, p *Program) {
		lim := Limits{VMs: 8} // 32 in all
		pool := e.NewPool(p, lim, nil)
		defer pool.Close()
		var got []int
		var held []*VM
		for route := range 8 {
			vms := borrowAll(t, pool, strconv.Itoa(route))
			got, held = append(got, len(vms)), append(held, vms...)
		}

		if want := []int{8, 8, 8, 4, 2, 1, 1, 1}; !slices.Equal(got, want) {
			t.Errorf("the routes got %v VMs, want %v", got, want)
		}
		for _, vm := range held {
			pool.Put(vm)
		}

		// Idle VMs make room for another pool.
		other := e.NewPool(p, lim, nil)
		defer other.Close()
		held = borrowAll(t, other, "0")
		if len(held) != 8 || e.VMs() != 32 {
			t.Errorf("another pool got %d VMs, and there are %d in all, want 8 and 32", len(held), e.VMs())
		}

		for _, vm := range held {
			other.Put(vm)
		}
		if n := e.lentVMs.Load(); n != 0 {
			t.Errorf("%d VMs still count as lent", n)
		}
	})
}

// A burst reuses returned VMs instead of creating one for each caller.
func TestPoolBoundsCreation(t *testing.T) {
	const callers = 200
	for name, tt := range map[string]struct {
		load, use     time.Duration
		maxVMs, maxOK int
		minOK         int
	}{
		"short calls": {
			load: 25 * time.Millisecond, use: 50 * time.Millisecond, maxVMs: 40, minOK: callers, maxOK: callers,
		},
		"long calls": {
			load: 25 * time.Millisecond, use: 2 * time.Second, maxVMs: 150, minOK: callers, maxOK: callers,
		},
		"a slow start": {load: time.Second, use: time.Minute, maxVMs: 11, minOK: 10, maxOK: 11},
	} {
		t.Run(name, func(t *testing.T) {
			poolInBubble(t, Limits{}, `const { STAGE } = process.env; export const requestHandler = () => STAGE`, func(
				t *testing.T, e *Engine, p *Program,
			) {
				e.env = func(context.Context) map[string]string { <-time.After(tt.load); return nil }
				pool := e.NewPool(p, Limits{CPU: time.Hour}, nil)
				defer pool.Close()
				pool.maxCreating = 1
				var ok atomic.Int32
				var wg sync.WaitGroup

				for range callers {
					wg.Go(func() {
						vm, err := pool.Get(t.Context())
						if err != nil {
							if KindOf(err) != Busy {
								t.Errorf("Get = %v, want a VM or Busy", err)
							}
							return
						}
						ok.Add(1)
						<-time.After(tt.use)
						pool.Put(vm)
					})
				}

				wg.Wait()

				if n := int(ok.Load()); n < tt.minOK || n > tt.maxOK {
					t.Errorf("%d callers got a VM, want %d to %d", n, tt.minOK, tt.maxOK)
				}
				if e.VMs() > tt.maxVMs {
					t.Errorf("the engine has %d VMs after the burst, want at most %d", e.VMs(), tt.maxVMs)
				}
				if pool.creating != 0 {
					t.Errorf("%d VMs are still being created after the burst, want none", pool.creating)
				}
			})
		})
	}
}

func TestPoolTrims(t *testing.T) {
	poolInBubble(t, Limits{}, `export const requestHandler = () => 1`, func(t *testing.T, e *Engine, p *Program) {
		pool := e.NewPool(p, Limits{}, nil)
		var vms []*VM
		for range 5 {
			vm, err := pool.Get(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			vms = append(vms, vm)
		}

		for _, vm := range vms {
			pool.Put(vm)
		}
		for range 10 { // one is used now and then
			time.Sleep(poolIdle / 4)
			vm, _ := pool.Get(t.Context())
			pool.Put(vm)
		}

		if total, _ := pool.Stats(); total != 1 {
			t.Errorf("%d VMs, want 1", total)
		}
		time.Sleep(3 * poolIdle)
		if total, _ := pool.Stats(); total != 0 || pool.trimmer != nil {
			t.Errorf("%d VMs, want none", total)
		}
	})
}

func TestPoolReplacesVMs(t *testing.T) {
	e := newTestEngine()
	pool := e.NewPool(mustCompile(t, e, Limits{}, ts(`export const requestHandler = () => 1`)), Limits{}, nil)
	defer pool.Close()
	vm, _ := pool.Get(t.Context())
	vm.endedCalls = poolUses
	pool.Put(vm)
	if next, _ := pool.Get(t.Context()); next == vm {
		t.Error("a VM past its uses was kept")
	}

	vm, _ = pool.Get(t.Context())
	vm.Start(t.Context(), 0, "scope") // not ended by its caller
	pool.Put(vm)
	if vm.inCall || vm.Scope() != nil {
		t.Error("the call was not ended")
	}
}

// TestPoolInParallel is for the race detector.
func TestPoolInParallel(t *testing.T) {
	e := newTestEngine()
	lim := Limits{VMs: 4}
	p := mustCompile(
		t, e, lim,
		ts(
			`import { later } from "dgate/test"; let n = 0; export const requestHandler = async () => { n++; await later("x"); await new Promise(r => setTimeout(r)); return n }`,
		),
	)

	pools := []*Pool{e.NewPool(p, lim, nil), e.NewPool(p, lim, nil)}
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for range 20 {
				pool := pools[i%2]
				vm, err := pool.Get(t.Context())
				if err != nil {
					t.Error(err)
					return
				}

				run := vm.Start(t.Context(), 0, nil)
				if i%3 > 0 { // some leave early
					if _, err := run.Wait(); err != nil {
						t.Error(err)
					}
				}

				run.End()
				pool.Put(vm)
			}
		})
	}

	wg.Wait()
	for _, pool := range pools {
		pool.Close()
	}
	if e.VMs() != 0 || len(e.watchdog.slots) != 0 {
		t.Errorf("%d VMs, %d slots are left", e.VMs(), len(e.watchdog.slots))
	}
}

func TestPoolReportsFailedLoad(t *testing.T) {
	e := newTestEngine()
	// It loads the first time only: at compilation.
	loads := 0
	e.env = func(context.Context) map[string]string {
		loads++
		return map[string]string{"N": string(rune('0' + loads))}
	}

	p := mustCompile(t, e, Limits{}, ts(`if (process.env.N !== "1") throw new Error("load " + process.env.N)`))
	pool := e.NewPool(p, Limits{}, nil)
	if _, err := pool.Get(t.Context()); KindOf(err) != Throw {
		t.Errorf("Get for a module that throws while loading = %v, want kind Throw", err)
	}

	if total, _ := pool.Stats(); total != 0 {
		t.Errorf("the pool counts %d VMs after the failed load, want none", total)
	}
	if e.VMs() != 0 {
		t.Errorf("the engine counts %d VMs after the failed load, want none", e.VMs())
	}
	if len(e.watchdog.slots) != 0 {
		t.Errorf("the watchdog has %d slots after the failed load, want none", len(e.watchdog.slots))
	}
}
