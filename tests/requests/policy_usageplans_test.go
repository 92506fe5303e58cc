package requests

import (
	"testing"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

// TestUsageOfMonth: the report of a month has the amounts of each plan, and does not depend on today's consumers.
func TestUsageOfMonth(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	post("ada", fixture.ChatPath, `"messages":[]`, `{"usage":{"prompt_tokens":1}}`)
	post("bob", fixture.ChatPath, `"messages":[]`, `{"usage":{"prompt_tokens":50}}`)
	g.Put("consumer", "bob", fields{"plan": "free"})
	post("bob", fixture.ChatPath, `"messages":[]`, `{"usage":{"prompt_tokens":7}}`)
	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"m": {Input: 1}})
	awaitUsage(g.Gateway, "bob", map[string]llmtest.Tokens{"m": {Input: 57}})

	current := g.CLI("usage", "--strict")
	g.WantText("JSON", current, `"plans":[{"plan":"free","used":7,"input":7},{"plan":"gold","used":50,"input":50}]`)

	month := gjson.Get(current, "0.start").Time().Format("2006-01")
	export := func() string { return g.CLI("usage", "--period", month, "--by-plan", "--strict", "-o", "csv") }
	want := export()
	g.WantText("CSV", want, "\nbob,free,,m,", ",7,7,", "\nbob,gold,,m,", ",50,50,", "still open", "is incomplete")
	g.Put("consumer", "bob", fields{"plan": "silver"})
	g.Put("consumer", "newcomer", fields{})
	g.CLI("key", "delete", "ada")
	g.CLI("consumer", "delete", "ada")
	g.WantText("the consumer", g.CLI("consumer", "get", "ada"), "not found")
	if got := export(); got != want {
		t.Errorf("the report is\n%s\nwant\n%s", got, want)
	}

	for period, want := range map[string]string{"2001-01": "no longer kept", "2999-01": "not begun", "": "must be"} {
		g.WantText("the period "+period, g.CLI("usage", "--period", period), want)
	}
}
