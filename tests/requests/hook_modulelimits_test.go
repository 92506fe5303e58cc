package requests

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestLimitsOfAModule(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	fixture.InBothForms(t, testLimitsOfAModule)
}

func testLimitsOfAModule(t *testing.T) {
	t.Parallel()
	config := func(limits string) string { return harness.Replace(fixture.CanarySite, "cpu 10s", limits) }
	g := fixture.Start(t, config("max_cpu 2s"))
	const code = `export async function requestHandler(ctx) {
		if (ctx.queryParam("wait")) await new Promise((done) => setTimeout(done, 1e6));
		for (;;);
	}
	export const errorHandler = (ctx, error) => new Response(error.message)`

	g.Route("own", "", code, nil)
	g.Route("other", "", code, nil)
	expect := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	expect(g.AsClient(0, "/own"), "CPU limit of 100ms")

	g.CLI("module", "set", "own", `limits:={"timeout": "1s"}`)
	expect(g.AsClient(0, "/own?wait=1"), "took longer than 1s")
	g.CLI("module", "set", "own", `limits:={"cpu": "200ms", "timeout": "2m"}`)
	expect(g.AsClient(0, "/own"), "CPU limit of 200ms")
	expect(g.AsClient(0, "/other"), "CPU limit of 100ms")

	for want, limits := range map[string]any{
		"at most 2s: lower it, or raise max_cpu":        fields{"cpu": "3s"},
		"at most 15m0s: lower it, or raise max_timeout": fields{"timeout": "1d"},
		"must be a duration of at least 1ms":            fields{"cpu": "-1s"},
		"must be a string":                              fields{"cpu": 5},
		"is not a field of limits":                      fields{"heap": "1GiB"},
		"must be an object":                             "1s",
	} {
		expect(fmt.Sprint(g.TryPut("module", "own", fields{"payload": []byte(code), "limits": limits})), want)
	}

	reload := func(limits, want string) {
		if err := g.LoadConfig(config(limits)); err != nil {
			t.Fatal(err)
		}
		g.Eventually(func() error { // the previous listener may still take the connection, and reset it
			answer, err := harness.Do(t.Context(), harness.Request{URL: g.Site + "/own"})
			if err == nil {
				expect(answer.Body, want)
			}
			return err
		})
	}

	reload("max_cpu 150ms", "CPU limit of 150ms")
	reload("cpu 120ms\ntimeout 1m", "CPU limit of 120ms")
	longer := fields{"payload": []byte(code), "limits": fields{"timeout": "3m"}}
	expect(fmt.Sprint(g.TryPut("module", "own", longer)), "at most 1m0s")
}
