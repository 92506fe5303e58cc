package hook_test

import (
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

func TestRunScheduled(t *testing.T) {
	const code = `
		import { fail } from "dgate";
		let done = 0;
		export default {
			scheduled(event, env, ctx) {
				ctx.waitUntil(Promise.resolve().then(() => done++));
				if (done !== event.scheduledTime / 1000 || event.cron !== "@hourly" || env.GREETING !== "hello") fail(JSON.stringify({ done, event, env }));
			},
		};`

	vm := borrow(t, newPool(t, code, js.Limits{}))
	for i := range 2 {
		if _, err := hook.RunScheduled(t.Context(), vm, hook.Info{}, "@hourly", time.Unix(int64(i), 0)); err != nil {
			t.Fatalf("run %d: %v", i, err)
		}
	}
}

// Modules were written before there was the hook.
func TestScheduledIsSomethingElse(t *testing.T) {
	for _, code := range []string{
		`const scheduled = new Set(["a"]); export const requestHandler = (ctx) => ctx.response().send(String(scheduled.size))`,
		`export const scheduled = ["a"]; export const requestHandler = (ctx) => ctx.response().send(String(scheduled.length))`,
	} {
		if w, err := serve(t, newPool(t, code, js.Limits{}), get()); err != nil || w.Body.String() != "1" {
			t.Errorf("serving %s = %q, %v, want the body 1", code, w.Body, err)
		}
	}
}
