package js

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// bufferBody starts a call that has buffered size bytes. The error is that of the call.
func bufferBody(t *testing.T, pool *Pool, route string, size int) (*VM, error) {
	t.Helper()
	vm, err := pool.GetFor(t.Context(), route)
	if err != nil {
		t.Fatalf("GetFor(%q) = %v, want a VM", route, err)
	}

	vm.Start(t.Context(), slices.Index(testHooks, "requestHandler"), nil)
	vm.Bodies().Reserve(size)
	return vm, context.Cause(vm.Context())
}

// wantTaskToGiveUpItsBody leaves hung tasks with bodies of the given sizes, and checks that only the last but one gives
// way to a request with such a body.
func wantTaskToGiveUpItsBody(t *testing.T, pool *Pool, sizes ...int) {
	t.Helper()
	var tasks []context.Context
	for i, size := range sizes {
		vm, err := bufferBody(t, pool, strconv.Itoa(i), size)
		if err != nil {
			t.Fatalf("task %d got %v, want memory for its body", i, err)
		}

		pool.MoveToBackground(canceledContext, vm)
		tasks = append(tasks, vm.Context())
		context.AfterFunc(vm.Context(), func() { pool.Put(vm) })
		time.Sleep(time.Millisecond)
	}

	victim := len(sizes) - 2
	began := time.Now()
	vm, err := bufferBody(t, pool, "bystander", sizes[victim])
	defer pool.Put(vm)
	if waited := time.Since(began); err != nil || waited > hungTaskAge {
		t.Errorf("the request got %v after %s, want memory within %s", err, waited, hungTaskAge)
	}

	synctest.Wait()
	for i, task := range tasks {
		if got, want := errors.Is(context.Cause(task), errTaskEvicted), i == victim; got != want {
			t.Errorf("task %d was evicted: %t, want %t", i, got, want)
		}
	}
}

func TestTaskGivesUpItsPartOfTheBudget(t *testing.T) {
	const size = 1 << 20
	poolInBubble(t, Limits{}, `export const requestHandler = () => 1`, func(t *testing.T, e *Engine, p *Program) {
		pool := e.NewPool(p, Limits{Heap: 2 * size, Body: size}, nil)
		t.Cleanup(pool.Close)
		wantTaskToGiveUpItsBody(t, pool, smallBody, size, size)
	})
}

func TestTaskGivesUpItsBodyDuringAShortage(t *testing.T) {
	const size = 1 << 20 // the allowance has room for one, and the second exceeds it
	withShortPool(t, func(t *testing.T, pool *Pool, _ *smallNode) {
		wantTaskToGiveUpItsBody(t, pool, smallBody, size, size)
	})
}
