package hook_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

func TestScheduledUnfinished(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/never" {
			<-r.Context().Done()
		}
		w.Write([]byte("body"))
	}))
	t.Cleanup(server.Close)

	for name, tt := range map[string]struct {
		code string
		want js.Kind
	}{
		"not awaited":      {`fetch(url)`, js.Unfinished},
		"forEach":          {`[1, 2].forEach(async () => { await fetch(url) })`, js.Unfinished},
		"beside waitUntil": {`ctx.waitUntil(fetch(url)); fetch(url + "/never")`, js.Unfinished},
		"in waitUntil":     {`ctx.waitUntil(fetch(url).then(() => { fetch(url) }))`, js.Unfinished},
		"an exception":     {`fetch(url); throw new Error("first")`, js.Reject},
		"a race":           {`await Promise.any([fetch(url), fetch(url + "/never")])`, js.Unfinished},
		"rejected":         {`[1].forEach(async () => { throw new Error("lost") })`, js.Reject},
		"a timer throws": {
			`setTimeout(() => { throw new Error("lost") }); await dgate.asyncSleep(0.001)`, js.Throw,
		},
		"a later timer throws":  {`setTimeout(() => { throw new Error("lost") }, 5)`, js.Throw},
		"a later timer rejects": {`setTimeout(async () => { await fetch(url); throw new Error("lost") }, 5)`, js.Reject},
		"a race with a timer":   {`await Promise.race([fetch(url), dgate.asyncSleep(300)])`, 0},
		"an idle queue with a heartbeat": {
			`setInterval(() => {}, 3e5); new Promise(() => {}).then(() => {}); await fetch(url)`, 0,
		},
		"a time limit": {
			`const c = new AbortController(); setTimeout(() => c.abort(), 3e5);
			await (await fetch(url, { signal: c.signal })).text()`, 0,
		},
		"a time limit on a stream": {
			`setTimeout(() => {}, 3e5);
			for await (const _ of (await fetch(url)).body.pipeThrough(new TextDecoderStream()));`, 0,
		},
		"handled":   {`Promise.reject(1).catch(() => {}); await Promise.allSettled([Promise.reject(2)])`, 0},
		"noRetry":   {`_.noRetry()`, 0},
		"awaited":   {`await fetch(url)`, 0},
		"waitUntil": {`ctx.waitUntil(fetch(url))`, 0},
		"a timeout": {`await fetch(url, { signal: AbortSignal.timeout(3e5) }); setTimeout(() => {}, 3e5)`, 0},
		"aborted": {
			`const c = new AbortController(); fetch(url, { signal: c.signal }).catch(() => {}); c.abort()`, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			code := `const url = "` + server.URL + `"; export async function scheduled(_, env, ctx) {` + tt.code + `}`
			vm := borrow(t, newPool(t, prelude+code, js.Limits{}))
			_, err := hook.RunScheduled(t.Context(), vm, newScopeInfo(), "@hourly", time.Time{})
			if js.KindOf(err) != tt.want {
				t.Fatalf("the scheduled run ended with %v, want kind %v", err, tt.want)
			}
			if tt.want == 0 && err != nil {
				t.Fatalf("the scheduled run ended with %v, want no error", err)
			}
			if tt.want == js.Unfinished && !strings.Contains(err.Error(), "await it") {
				t.Errorf("%v does not name the fix", err)
			}
		})
	}
}

func TestScheduledWaitsForTimers(t *testing.T) {
	for name, tt := range map[string]struct {
		code    string
		writes  int32
		dropped string
	}{
		"timers":          {code: `[5, 10].forEach((delay) => setTimeout(write, delay))`, writes: 2},
		"a chain":         {code: `setTimeout(() => write().then(() => setTimeout(write, 5)), 5)`, writes: 2},
		"a sleep":         {code: `[1].forEach(async () => { await dgate.asyncSleep(0.005); await write() })`, writes: 1},
		"beside a race":   {code: `await Promise.race([1]); dgate.asyncSleep(0.005).then(write)`, writes: 1},
		"after waitUntil": {code: `ctx.waitUntil(write().then(() => { setTimeout(write, 5) }))`, writes: 2},
		"a cleared timer": {code: `clearTimeout(setTimeout(write, 5))`},
		"an interval":     {code: `setInterval(() => {}, 1); setInterval(write, 6e4); setTimeout(write, 5)`, writes: 1},
		"a signal":        {code: `AbortSignal.timeout(3e6); AbortSignal.timeout(6e6)`},
		"after the timeout": {
			code:   `setTimeout(write, 72e5); setTimeout(write, 5); setTimeout(write, 36e5)`,
			writes: 1, dropped: "timers due after the timeout of 1h0m0s: 1h0m0s, 2h0m0s",
		},
		"many": {
			code:    `for (let i = 0; i < 7; i++) dgate.asyncSleep(7200).then(write)`,
			dropped: "timers due after the timeout of 1h0m0s: " + strings.Repeat("2h0m0s, ", 5) + "and 2 more",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var writes atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { writes.Add(1) }))
			t.Cleanup(server.Close)

			code := `const write = () => fetch("` + server.URL + `");
				export async function scheduled(_, env, ctx) {` + tt.code + `}`
			vm := borrow(t, newPool(t, prelude+code, js.Limits{Timeout: time.Hour}))
			dropped, err := hook.RunScheduled(t.Context(), vm, newScopeInfo(), "@hourly", time.Time{})
			if err != nil || writes.Load() != tt.writes || dropped != tt.dropped {
				t.Errorf("got %d writes, dropped %q and the error %v; want %d writes and dropped %q",
					writes.Load(), dropped, err, tt.writes, tt.dropped)
			}
		})
	}
}
