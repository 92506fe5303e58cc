package js

import (
	"context"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dop251/goja"
	"golang.org/x/sync/semaphore"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// slowBody is a body that arrives in pieces of 32 KiB, one each millisecond.
type slowBody struct{ left int }

func (b *slowBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	<-time.After(time.Millisecond)
	n := min(len(p), b.left, 32<<10)
	b.left -= n
	return n, nil
}

// bodyEngine is an engine whose scripts can buffer a body of n bytes with `await read(n)` or readSync(n), and a
// client's with `await upload(n)`. They call fn with compute().
func bodyEngine(fn func(*VM)) *Engine {
	global := func(name string, call func(vm *VM, n int) goja.Value) Global {
		return Global{name, func(vm *VM) goja.Value {
			return vm.NewFunction(name, 1, func(c goja.FunctionCall) goja.Value {
				return call(vm, int(c.Argument(0).ToInteger()))
			})
		}}
	}

	return NewEngine(Options{Hooks: testHooks, Globals: []Global{
		global("read", func(vm *VM, n int) goja.Value {
			r := vm.BodiesFor(-1).Reader(&slowBody{n})
			return Async(vm, func(context.Context) (int64, error) { return io.Copy(io.Discard, r) },
				func(vm *VM, n int64) goja.Value { return vm.Runtime().ToValue(n) })
		}),
		global("readSync", func(vm *VM, n int) goja.Value {
			r := vm.BodiesFor(int64(n)).Reader(&slowBody{n})
			var err error
			vm.RunBlocking(func() { _, err = io.Copy(io.Discard, r) })
			vm.Must(err)
			return goja.Undefined()
		}),
		global("upload", func(vm *VM, n int) goja.Value {
			r := vm.BodiesFor(int64(n)).UploadReader(&slowUpload{slowBody{n}, vm.clock}, int64(n))
			return Async(vm, func(context.Context) (int64, error) { return io.Copy(io.Discard, r) },
				func(vm *VM, n int64) goja.Value { return vm.Runtime().ToValue(n) })
		}),
		global("compute", func(vm *VM, _ int) goja.Value { fn(vm); return goja.Undefined() }),
	}})
}

// withBodies runs test in a bubble. Its function calls a requestHandler with some numbers.
func withBodies(
	t *testing.T,
	lim Limits,
	code string,
	compute func(*VM),
	test func(t *testing.T, e *Engine, call func(...int) error),
) {
	t.Helper()
	lim.CPU = time.Hour
	p := mustCompile(t, bodyEngine(compute), lim, ts(code))
	synctest.Test(t, func(t *testing.T) {
		e := bodyEngine(compute)
		pool := e.NewPool(p, lim, nil)
		defer pool.Close()
		test(t, e, func(numbers ...int) error {
			vm, err := pool.Get(t.Context())
			if err != nil {
				return err
			}
			defer pool.Put(vm)
			var args []goja.Value
			for _, n := range numbers {
				args = append(args, vm.Runtime().ToValue(n))
			}
			_, err = vm.Start(t.Context(), 0, nil, args...).Wait()
			return err
		})

		if b := e.budgetFor(lim.withDefaults()); b.partial.Load() != 0 || !b.bytes.TryAcquire(b.capacity) {
			t.Error("a part of the budget is still reserved")
		}
	})
}

// Calls that read several bodies each, far more than fit, all finish. They hold no more than the budget, and process
// no more bodies at once than there are turns.
func TestBudgetBoundsBodies(t *testing.T) {
	lim := Limits{Heap: 64 << 20, Body: 16 << 20}
	var mu sync.Mutex
	held, most := map[*Bodies]int64{}, int64(0)
	var computing, mostComputing atomic.Int32

	compute := func(vm *VM) {
		n := computing.Add(1)
		defer computing.Add(-1)
		mu.Lock()
		mostComputing.Store(max(mostComputing.Load(), n))
		held[vm.bodies] = vm.bodies.size.Load()
		var sum int64

		for b, size := range held {
			if b.ctx.Err() == nil {
				sum += size
			}
		}

		most = max(most, sum)
		mu.Unlock()
		<-time.After(5 * time.Millisecond)
	}

	const code = `export async function requestHandler(a, b, c, wait) {
		readSync(a); compute()
		await Promise.all([read(b), read(c)]); compute()
		await new Promise((done) => setTimeout(done, wait))
	}`

	withBodies(t, lim, code, compute, func(t *testing.T, e *Engine, call func(...int) error) {
		e.bodyPermits = semaphore.NewWeighted(2)
		random := seedtest.Rand(1, 2)
		size := func() int { return 2*smallBody + random.IntN(2<<20) }
		var wg sync.WaitGroup

		for range 60 {
			args := []int{size(), size(), size(), random.IntN(200)}
			wg.Go(func() {
				if err := call(args...); err != nil {
					t.Error(err)
				}
			})
		}

		wg.Wait()
	})

	if most > int64(lim.Heap) || most < int64(lim.Heap)/4 {
		t.Errorf("calls held %d bytes of bodies at the peak, want %d to %d", most, lim.Heap/4, lim.Heap)
	}
	if mostComputing.Load() > 2 {
		t.Errorf("%d calls computed at once, want at most 2", mostComputing.Load())
	}
}

// A call that waits too long for the budget is busy, even if the script catches errors. Small bodies do not wait.
func TestBudgetTimesOut(t *testing.T) {
	const code = `export async function requestHandler(size, wait, sync) {
		try { sync ? readSync(size) : await read(size) } catch { return }
		await new Promise((done) => setTimeout(done, wait))
	}`

	const body = 32 << 20
	withBodies(t, Limits{Heap: 2 * body, Body: body}, code, nil, func(
		t *testing.T, _ *Engine, call func(...int) error,
	) {
		var wg sync.WaitGroup
		expect := func(want Kind, args ...int) {
			wg.Go(func() {
				if err := call(args...); KindOf(err) != want {
					t.Errorf("%v: got %v, want kind %v", args, err, want)
				}
			})
		}

		expect(0, body, 20000, 0)
		<-time.After(5 * time.Second)
		expect(0, body, 20000, 1)
		<-time.After(5 * time.Second)
		expect(Busy, mib, 0, 0)
		expect(Busy, mib, 0, 1)
		expect(0, smallBody, 0, 0)
		<-time.After(maxQueueWait)
		expect(0, mib, 0, 0) // waits until the first call ends
		wg.Wait()
	})
}

// The limits of a call grow with the bodies that it has read, up to the body limit, and only for that call.
func TestAllowanceForBodies(t *testing.T) {
	var cpu time.Duration
	var heap uint64
	compute := func(vm *VM) { cpu, heap = vm.watchdogSlot.cpuLimit(), vm.watchdogSlot.heapLimit() }
	const code = `export async function requestHandler(size, times) { while (times--) await read(size); compute() }`

	withBodies(t, Limits{}, code, compute, func(t *testing.T, _ *Engine, call func(...int) error) {
		for _, tt := range []struct{ size, times, cpu, want int }{
			{3 * mib, 1, 192, 3}, {smallBody, 1, 4, 0}, {smallBody + 1, 1, 4, 1}, {4 * mib, 5, 640, 10}, {0, 0, 0, 0},
		} {
			err := call(tt.size, tt.times)
			if err != nil {
				t.Errorf("reading %d bytes %d times: %v", tt.size, tt.times, err)
				continue
			}

			if want := time.Duration(1+tt.cpu) * time.Hour; cpu != want {
				t.Errorf("CPU limit after reading %d bytes %d times = %s, want %s", tt.size, tt.times, cpu, want)
			}
			if want := DefaultHeap + uint64(tt.want)*heapPerByte*mib; heap != want {
				t.Errorf("heap limit after reading %d bytes %d times = %d, want %d", tt.size, tt.times, heap, want)
			}
		}
	})
}

// A runaway script is still stopped after it has read a large body.
func TestAllowanceIsFinite(t *testing.T) {
	res := call(
		t, bodyEngine(nil), Limits{CPU: 50 * time.Millisecond},
		ts(`export function requestHandler() { readSync(100000); for (;;); }`),
	)
	if res.err == nil || !strings.Contains(res.err.Message, "CPU limit of 50ms, raised to 350ms") {
		t.Errorf("got %v", res.err)
	}
}

// The chunks of streams raise the CPU limit up to a bound, and only until it restarts.
func TestAllowanceForStreams(t *testing.T) {
	var got [3]time.Duration
	compute := func(vm *VM) {
		for i, chunks := range []int{300, 1_000_000} {
			for range chunks {
				CountTransformedChunk(vm)
			}
			got[i] = vm.watchdogSlot.cpuLimit() / time.Hour
		}
		ResetCPUTimeForChunk(vm, 32<<10)
		got[2] = vm.watchdogSlot.cpuLimit() / time.Hour
	}

	withBodies(t, Limits{}, `export function requestHandler() { compute() }`, compute, func(
		t *testing.T, _ *Engine, call func(...int) error,
	) {
		if err := call(); err != nil || got != [...]time.Duration{4, 31, 6} {
			t.Errorf("multiples of the limit: %d, error %v", got, err)
		}
	})
}

func TestAllowanceNeedsSpareMemory(t *testing.T) {
	s := watchSlot{watchdog: new(watchdog), baseHeapLimit: DefaultHeap}
	s.raiseLimitsForBody(2 * mib)
	for used, want := range map[uint64]uint64{999: 256 + 2*384, 1000: 256 + 2*64} {
		heap := heapReader{objects: used * mib, softLimit: 2000 * mib}
		s.watchdog.hasSpareHeap.Store(heap.hasSpare())
		if s.heapLimit() != want*mib {
			t.Errorf("with a heap of %d MiB: a limit of %d MiB, want %d", used, s.heapLimit()>>20, want)
		}
	}
}

// A JSON body can have an element for every two bytes.
func TestAllowanceForElements(t *testing.T) {
	const code = `export async function requestHandler(size, length) { await read(size); [].some.call({ length, 0: 1 }, Boolean) }`
	withBodies(t, Limits{}, code, nil, func(t *testing.T, _ *Engine, call func(...int) error) {
		if err := call(10*mib, 5*mib); err != nil {
			t.Error(err)
		}
		if call(10*mib, 5*mib+1) == nil || call(0, 5*mib) == nil {
			t.Error("more elements were allowed than the body can have")
		}
	})
}
