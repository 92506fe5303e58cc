package hook_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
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
		"sleeping": {
			`[1].forEach(async () => { await dgate.asyncSleep(300); await fetch(url) })`, js.Unfinished,
		},
		"rejected": {`[1].forEach(async () => { throw new Error("lost") })`, js.Reject},
		"a timer throws": {
			`setTimeout(() => { throw new Error("lost") }); await dgate.asyncSleep(0.001)`, js.Throw,
		},
		"a race with a timer": {`await Promise.race([fetch(url), dgate.asyncSleep(300)])`, 0},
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
			finish, err := hook.RunScheduled(t.Context(), vm, newScopeInfo(), "@hourly", time.Time{})
			if finish != nil {
				err = errors.Join(err, finish())
			}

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
