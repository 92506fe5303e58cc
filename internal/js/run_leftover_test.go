package js

import (
	"testing"
	"time"
)

type sharingScope struct{}

func (s sharingScope) Shared() any { return s }

// This test needs real time, in which the watchdog runs.
func TestCallSurvivesRunawayTimer(t *testing.T) {
	const hoard = `for (const all = []; ; ) all.push(new ArrayBuffer(1 << 16), Array(500).fill(0));`
	small := Limits{CPU: time.Hour, Heap: 16 << 20}
	for name, tt := range map[string]struct {
		timer, hook string
		want        Kind
		limits      Limits
	}{
		"loop":         {timer: `for (;;);`},
		"continuation": {timer: `await 0; for (const _ of [1]) for (;;);`},
		"built-in":     {timer: `new Array(2 ** 32 - 1).indexOf(1)`},
		"the hook too": {timer: `for (;;);`, hook: `for (;;);`, want: CPU},
		"heap":         {timer: hoard, limits: small},
	} {
		t.Run(name, func(t *testing.T) {
			e, lim := newTestEngine(), tt.limits
			lim.Timeout = time.Hour
			pool := e.NewPool(mustCompile(t, e, lim, ts(`let calls = 0; export async function requestHandler() {
				if (++calls === 1) return setInterval(async () => { if (calls > 1) { `+tt.timer+` } }, 1);
				for (const ms of [2, 2]) await new Promise((done) => setTimeout(done, ms));
				`+tt.hook+` }`)), lim, nil)
			defer pool.Close()

			for i, want := range []Kind{0, tt.want} {
				vm, err := pool.Get(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if _, err := vm.Start(t.Context(), 0, sharingScope{}).Wait(); KindOf(err) != want {
					t.Errorf("call %d: got %v, want %v", i, err, want)
				}
				pool.Put(vm)
			}

			if total, _ := pool.Stats(); total != 0 {
				t.Error("the VM was kept")
			}
		})
	}
}
