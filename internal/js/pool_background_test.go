package js

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// startTask moves a call to the background, where it hangs until it is canceled. It returns the call's context.
func startTask(request context.Context, t *testing.T, pool *Pool) context.Context {
	t.Helper()
	vm, err := pool.Get(t.Context())
	if err != nil {
		t.Fatalf("Get() = %v, want a VM", err)
	}

	vm.Start(t.Context(), slices.Index(testHooks, "requestHandler"), nil)
	pool.MoveToBackground(request, vm)
	call := vm.Context()
	context.AfterFunc(call, func() { pool.Put(vm) })
	return call
}

func TestTaskOfRunningResponseGivesWay(t *testing.T) {
	const code = `export const requestHandler = () => 1`
	for name, test := range map[string]struct{ patience, wantWait time.Duration }{
		"to a request at once":       {0, 0},
		"to a message after a while": {time.Minute, time.Minute / 2},
	} {
		t.Run(name, func(t *testing.T) {
			poolInBubble(t, Limits{}, code, func(t *testing.T, e *Engine, p *Program) {
				pool := e.NewPool(p, Limits{VMs: 1, Timeout: time.Hour}, nil)
				t.Cleanup(pool.Close)
				startTask(t.Context(), t, pool)
				time.Sleep(hungTaskAge)

				began := time.Now()
				vm, err := pool.GetWithin(t.Context(), "", test.patience)
				if waited := time.Since(began); err != nil || waited != test.wantWait {
					t.Fatalf("GetWithin() = %v after %s, want a VM after %s", err, waited, test.wantWait)
				}
				pool.Put(vm)
			})
		})
	}
}

func TestBackgroundTasksGiveWayToRequests(t *testing.T) {
	const code = `export const requestHandler = () => 1`
	for name, test := range map[string]struct{ age, wantWait time.Duration }{
		"hung tasks at once":        {hungTaskAge, 0},
		"young tasks after a while": {0, evictionInterval},
	} {
		t.Run(name, func(t *testing.T) {
			poolInBubble(t, Limits{}, code, func(t *testing.T, e *Engine, p *Program) {
				pool := e.NewPool(p, Limits{VMs: 3}, nil)
				t.Cleanup(pool.Close)

				responding, ended := t.Context(), canceledContext
				tasks := []context.Context{
					startTask(responding, t, pool), startTask(ended, t, pool), startTask(ended, t, pool),
				}
				time.Sleep(test.age)

				began := time.Now()
				vm, err := pool.Get(t.Context())
				if waited := time.Since(began); err != nil || waited != test.wantWait {
					t.Fatalf("Get() = %v after %s, want a VM after %s", err, waited, test.wantWait)
				}
				pool.Put(vm)

				time.Sleep(poolWait)
				synctest.Wait()
				for i, task := range tasks {
					if got, want := errors.Is(context.Cause(task), errTaskEvicted), i == 1; got != want {
						t.Errorf("task %d was evicted: %t, want %t", i, got, want)
					}
				}
			})
		})
	}
}
