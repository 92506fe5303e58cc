package js

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

func TestCallsAreStoppedForTheNode(t *testing.T) {
	const (
		buffers = `for (let i = 0; i < 12; i++) all.push(new Uint8Array(1 << 20));`
		strings = `for (let i = 0; i < 12; i++) all.push("x".repeat(1 << 20));`
		joins   = `for (let i = 0; i < 12; i++) all.push([long, i].join());`
		concat  = `all.push(long + long);`
		objects = `for (;;) all.push({});`
		small   = `all.push("x".repeat(1000));`
	)
	tests := map[string]struct {
		code        string
		usedMiB     uint64
		isAlone     bool
		wantStopped bool
	}{
		"buffers while short":             {code: buffers, usedMiB: 88},
		"buffers while critical":          {code: buffers, usedMiB: 93, wantStopped: true},
		"strings while critical":          {code: strings, usedMiB: 93, wantStopped: true},
		"joins while critical":            {code: joins, usedMiB: 93, wantStopped: true},
		"objects while critical":          {code: objects, usedMiB: 93, wantStopped: true},
		"concatenation while critical":    {code: concat, usedMiB: 93},
		"concatenation while exhausted":   {code: concat, usedMiB: 110, wantStopped: true},
		"small values while exhausted":    {code: small, usedMiB: 110},
		"alone while critical":            {code: buffers + strings + concat, usedMiB: 93, isAlone: true},
		"alone while exhausted":           {code: buffers, usedMiB: 110, isAlone: true, wantStopped: true},
		"alone and small while exhausted": {code: concat, usedMiB: 110, isAlone: true},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			node := newSmallNode(t, test.usedMiB)
			node.BeginRequest()
			if !test.isAlone {
				node.BeginRequest()
			}

			// The top level is large too, and must load at any level.
			e := NewEngine(Options{Hooks: testHooks, Memory: node.Signal})
			code := `const long = "x".repeat(1 << 20), table = new Uint8Array(16 << 20);
				export const requestHandler = () => { const all = [long, table]; ` + test.code + ` }`
			pool := e.NewPool(mustCompile(t, e, unhurried, ts(code)), unhurried, nil)
			defer pool.Close()
			vm, err := pool.Get(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer pool.Put(vm)

			_, err = vm.Start(t.Context(), slices.Index(testHooks, "requestHandler"), nil).Wait()
			isStopped := KindOf(err) == Busy && errors.Is(err, memory.ErrShort)
			if isStopped != test.wantStopped || (err != nil && !isStopped) {
				t.Errorf("got the error %v, want stopped for the node's memory: %t", err, test.wantStopped)
			}
		})
	}
}

// Scripts whose large output is refused can make the next at once, faster than the collector frees it.
func TestLargeOutputWaitsOnlyForACollectorThatIsBehind(t *testing.T) {
	const size = 5 << 20
	claim := func(vm *VM) error {
		ClaimOutput(vm, size)
		return nil
	}
	stringify := func(length int) func(*VM) error {
		return func(vm *VM) error {
			_, err := vm.Stringify(vm.rt.ToValue(strings.Repeat("x", length)))
			return err
		}
	}

	// With 4 MiB of garbage, the process is above its limit.
	tests := map[string]struct {
		makeOutput  func(*VM) error
		garbageMiB  uint64
		wantErr     error
		wantLeftMiB uint64
	}{
		"refusal within the limit":    {makeOutput: claim, garbageMiB: 2, wantErr: memory.ErrShort, wantLeftMiB: 2},
		"refusal above the limit":     {makeOutput: claim, garbageMiB: 4, wantErr: memory.ErrShort, wantLeftMiB: 0},
		"large JSON within the limit": {makeOutput: stringify(size), garbageMiB: 2, wantLeftMiB: 2},
		"large JSON above the limit":  {makeOutput: stringify(size), garbageMiB: 4, wantLeftMiB: 0},
		"small JSON above the limit":  {makeOutput: stringify(1000), garbageMiB: 4, wantLeftMiB: 4},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			withShortPool(t, func(t *testing.T, pool *Pool, node *smallNode) {
				slowClient := memory.Claim{Signal: node.Signal, Lifetime: t.Context()}
				if err := slowClient.Grow(t.Context(), size, 0); err != nil {
					t.Fatal(err)
				}

				// After a collection, the signal starts no other by itself until the clock has advanced.
				node.usedMiB.Store(97)
				time.Sleep(time.Second)
				synctest.Wait()
				node.Collect()
				node.garbageMiB.Store(test.garbageMiB)

				vm, err := pool.Get(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				defer pool.Put(vm)

				run := vm.Start(t.Context(), slices.Index(testHooks, "requestHandler"), nil)
				if err := run.Do(func() error { return test.makeOutput(vm) }); !errors.Is(err, test.wantErr) {
					t.Errorf("got the error %v, want %v", err, test.wantErr)
				}
				if left := node.garbageMiB.Load(); left != test.wantLeftMiB {
					t.Errorf("got %d MiB of garbage, want %d", left, test.wantLeftMiB)
				}
			})
		})
	}
}
