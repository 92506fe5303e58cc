package tests

import (
	"testing"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

// TestUsageOfMonth: the report of a month has the amounts of each plan, and does not depend on today's consumers.
func TestUsageOfMonth(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	post("ada", chatPath, `"messages":[]`, `{"usage":{"prompt_tokens":1}}`)
	post("bob", chatPath, `"messages":[]`, `{"usage":{"prompt_tokens":50}}`)
	g.put("consumer", "bob", fields{"plan": "free"})
	post("bob", chatPath, `"messages":[]`, `{"usage":{"prompt_tokens":7}}`)
	g.awaitUsage("ada", map[string]llmtest.Tokens{"m": {Input: 1}})
	g.awaitUsage("bob", map[string]llmtest.Tokens{"m": {Input: 57}})
	current := g.cli("usage", "--strict")
	g.wantText("JSON", current, `"plans":[{"plan":"free","used":7,"input":7},{"plan":"gold","used":50,"input":50}]`)

	month := gjson.Get(current, "0.start").Time().Format("2006-01")
	export := func() string { return g.cli("usage", "--period", month, "--by-plan", "--strict", "-o", "csv") }
	want := export()
	g.wantText("CSV", want, "\nbob,free,,m,", ",7,7,", "\nbob,gold,,m,", ",50,50,", "still open", "is incomplete")
	g.put("consumer", "bob", fields{"plan": "silver"})
	g.put("consumer", "newcomer", fields{})
	g.cli("key", "delete", "ada")
	g.cli("consumer", "delete", "ada")
	g.wantText("the consumer", g.cli("consumer", "get", "ada"), "not found")
	if got := export(); got != want {
		t.Errorf("the report is\n%s\nwant\n%s", got, want)
	}
	for period, want := range map[string]string{"2001-01": "no longer kept", "2999-01": "not begun", "": "must be"} {
		g.wantText("the period "+period, g.cli("usage", "--period", period), want)
	}
}
