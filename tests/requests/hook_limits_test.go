package requests

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// limited is a Caddy whose modules may use little.
const limited = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	grace_period 5s
	dgate {
		storage memory
		limits {
			cpu 100ms
			timeout 3s
			heap 16MiB
			vms 2
			body 1KiB
		}
	}
}

http://:{$SITE_PORT} {
	dgate
}
`

// Every limit has a kind of its own. The client gets a status, the log the place in the script, and
// the metrics a count; the next request is answered, and so are those of other routes meanwhile.
// It runs alone, because its limits on time are low.
func TestLimits(t *testing.T) {
	mark.Racing(t)
	mark.Long(t)
	c := harness.New(t, limited)
	c.Setenv("GOGC", "100") // what a script may add to the heap begins where the next collection does
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	g := &fixture.Gateway{Caddy: c, T: t}
	tests := map[string]struct { // by kind
		code string // of a requestHandler, from the second line of its module
		want int
		at   string // in the module, where that is known
		log  string // empty where it is the client's fault
	}{
		"throw":   {`null.x`, 500, `\.ts:2:\d+`, "TypeError"},
		"reject":  {`return Promise.reject(new Error("no"))`, 500, `\.ts:2:\d+`, "Error: no"},
		"cpu":     {`for (;;);`, 500, `\.ts:2:\d+`, "exceeded the CPU limit of 100ms"},
		"timeout": {`return new Promise((r) => setTimeout(r, 60000))`, 500, "", "took longer than 3s"},
		"heap": {
			`return (async () => { for (const a = []; ; ) { a.push("x".repeat(1 << 20)); await new Promise((r) => setTimeout(r, 1)) } })()`,
			500,
			`(\.ts:2:\d+)?`,
			"exceeded the heap limit of 16 MiB",
		},
		"stack":         {`const f = () => f() + 1; f()`, 500, `\.ts:2:\d+`, "exceeded the call stack limit of 1000"},
		"never_settles": {`return new Promise(() => {})`, 500, "", "can never settle"},
		"body":          {`return ctx.request().readBody()`, 413, "", ""},
		"refused":       {`return fetch("` + g.Admin + `/config/")`, 500, `\.ts:2:\d+`, "administrative address"},
	}

	for kind, tt := range tests {
		g.Route(
			strings.ReplaceAll(kind, "_", "-"),
			"",
			`export const requestHandler = (ctx) => { if (ctx.request().query.get("ok")) return ctx.response().send("ok")
			`+tt.code+` }`,
			nil,
		)
	}

	g.Route("other", "", `export const requestHandler = (ctx) => ctx.response().send("other")`, nil)
	quiet := keepRequesting(g, "/other")
	exceed := func(kind string) {
		tt := tests[kind]
		t.Run(kind, func(t *testing.T) {
			url := "/" + strings.ReplaceAll(kind, "_", "-")
			answer := g.Do(harness.Request{Method: http.MethodPost, URL: url, Body: harness.Zeros(2000)})
			if answer.Status != tt.want {
				t.Errorf("got %s, want %d", answer, tt.want)
			}
			if tt.log != "" {
				err := g.AwaitLog(`"msg":"` + url[1:] + tt.at + `: requestHandler: .*` + regexp.QuoteMeta(tt.log))
				if err != nil {
					t.Error(err)
				}
			}

			checkFailureCount(g, t, "requestHandler", kind, 1)
			if answer := g.Do(harness.Request{URL: url + "?ok=1"}); answer.Status != 200 || answer.Body != "ok" {
				t.Errorf("the next request: %s", answer)
			}
		})
	}

	for kind := range tests {
		if kind != "heap" { // it follows below, because on a busy machine it takes longer than the timeout
			exceed(kind)
		}
	}

	quiet()

	t.Run("busy", func(t *testing.T) {
		g.Route("busy", "", `export const requestHandler = (ctx) => new Promise((r) => setTimeout(r, 2000))`, nil)
		var all sync.WaitGroup
		statuses := make(chan int, 4)
		for range cap(statuses) {
			all.Go(func() {
				answer, err := harness.Get(g.Site + "/busy")
				if err != nil {
					t.Error(err)
					return
				}
				statuses <- answer.Status
				if answer.Status == 503 && answer.Header.Get("Retry-After") == "" {
					t.Error("503 without Retry-After")
				}
			})
		}

		all.Wait()
		close(statuses)
		got := map[int]int{}
		for status := range statuses {
			got[status]++
		}
		if got[204] != 2 || got[503] != 2 {
			t.Errorf("got %v, want two answers and two refusals", got)
		}

		checkFailureCount(g, t, "", "busy", 2)
	})

	t.Run("uploads", func(t *testing.T) {
		for kind, code := range map[string]string{
			"syntax":       `export const = 1`,
			"import":       `import "no-such-module"`,
			"too_large":    strings.Repeat("[", 100000),
			"not_function": `export const requestHandler = 1`,
		} {
			if err := g.TryPut("module", "refused", fields{"payload": []byte(code)}); err == nil {
				t.Errorf("%s: stored", kind)
			}
			checkFailureCount(g, t, "", kind, 1)
		}
	})

	t.Run("reload", func(t *testing.T) {
		if err := g.Write(harness.Replace(limited, "3s", "10m")); err != nil {
			t.Fatal(err)
		}
		if err := g.Reload(); err != nil {
			t.Fatal(err)
		}

		checkFailureCount(g, t, "requestHandler", "cpu", 1)
		g.Do(harness.Request{URL: "/other"}) // new limits replace all VMs
		if metrics := g.Page(t, "/metrics"); !regexp.MustCompile(`(?m)^dgate_script_vms [1-8]$`).MatchString(metrics) ||
			!strings.Contains(metrics, "dgate_script_vms_idle ") {
			t.Errorf("no gauges of VMs, or more VMs than there may be:\n%s", metrics)
		}
	})

	exceed("heap")
}

// keepRequesting asks for a path again and again until the function that it returns is called.
func keepRequesting(g *fixture.Gateway, path string) (end func()) {
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-done:
				return
			default:
			}
			if answer, err := harness.Get(g.Site + path); err != nil || answer.Status != 200 {
				g.T.Errorf("%s meanwhile: %v, %v", path, answer, err)
			}
		}
	}()

	return func() { close(done); <-ended }
}

// checkFailureCount checks how many failures of a kind there have been.
func checkFailureCount(g *fixture.Gateway, t *testing.T, hook, kind string, want int) {
	t.Helper()
	g.Shows(t, "/metrics", fmt.Sprintf("dgate_script_failures_total{hook=%q,kind=%q} %d", hook, kind, want))
}
