package requests

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// withUnlimitedGold returns a step with the limit 1 for all plans but gold.
func withUnlimitedGold(options fields) fields {
	options["limit"] = 1
	options["plans"] = fields{"gold": "unlimited"}
	return fixture.With("rate-limit", options)
}

// TestUnlimitedPlan: an unlimited plan is never rejected, and is counted and billed.
func TestUnlimitedPlan(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.DefaultCaddyfile)
	g.On("/api", fixture.Use(
		fixture.With("key-auth", fields{}),
		withUnlimitedGold(fields{"name": "api", "window": "month"}),
		withUnlimitedGold(fields{"name": "pace", "window": "1h", "burst": 1}),
		withUnlimitedGold(fields{"name": "pace", "window": "1h", "burst": 1}),
	))
	g.Expect("200 GET /api key\n429 GET /api key")

	g.Put("consumer", "ada", fields{"plan": "gold"})
	for range 3 {
		got := g.Send("GET /api key")
		if got.Status != http.StatusOK || got.Header["Ratelimit"] != nil || got.Header["Ratelimit-Policy"] != nil {
			t.Errorf("got %s with %v, want 200 without RateLimit headers", got, got.Header)
		}
	}

	g.Eventually(func() error { // a request is billed after its response
		const want = `"unlimited":true,"used":4,"plans":[{"plan":"free","limit":1,"used":1},` +
			`{"plan":"gold","unlimited":true,"used":3}]`
		if got := g.CLI("usage", "-o", "json"); !strings.Contains(got, want) {
			return fmt.Errorf("the report is %s, want %s", got, want)
		}
		return nil
	})
	g.WantText("CSV", g.CLI("usage", "--by-plan", "-o", "csv"), ",requests,1,1,", ",requests,unlimited,3,")

	table := strings.Join(strings.Fields(g.CLI("consumer", "usage", "ada", "-o", "table")), " ")
	g.WantText("the consumer's usage", table, "WINDOW LIMIT USED RESET", "month unlimited 4", "1h unlimited 4")

	// The counts remain when the plan changes.
	g.Put("consumer", "ada", fields{"plan": "free"})
	g.Expect("429 GET /api key")

	for _, limit := range []any{"infinite", 0, -1} {
		step := fixture.With("rate-limit", fields{"limit": 1, "window": "1m", "plans": fields{"gold": limit}})
		want := "plans.gold must be from 1"
		if limit == "infinite" {
			want = "plans.gold must be an integer or unlimited"
		}
		err := g.TryPut("route", "bad", fields{"paths": []string{"/bad"}, "service": "up", "use": []fields{step}})
		g.WantText("the error", fmt.Sprint(err), want)
	}
}

// TestUnlimitedBudget: budgets of tokens and of cost admit an unlimited plan, and bill it.
func TestUnlimitedBudget(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	g.Put("consumer", "ada", fields{"plan": "gold"})
	unitPerToken := fields{"input": 1e6, "output": 1e6}
	g.Put("route", "llm", fixture.LLMRoute(
		withUnlimitedGold(fields{"name": "tokens", "window": "month", "count": "tokens"}),
		withUnlimitedGold(fields{"name": "cost", "window": "month", "count": "cost"}),
		fixture.With("llm", fields{"models": fields{"m": []fields{{"price": unitPerToken}}}}),
	))

	for range 3 {
		if got := g.Do(g.Call(fixture.ChatPath, "m", false, "")); got.Status != http.StatusOK {
			t.Fatalf("got %s, want 200", got)
		}
	}

	reported := g.Main.Reported("m")
	used := reported.Input + reported.Output
	g.Eventually(func() error {
		got := g.CLI("usage", "-o", "csv")
		for _, format := range []string{",tokens,unlimited,%d,", ",cost,unlimited,%d.000000,"} {
			want := fmt.Sprintf(format, used)
			if !strings.Contains(got, want) {
				return fmt.Errorf("the report is %s, want %s", got, want)
			}
		}
		return nil
	})
}
