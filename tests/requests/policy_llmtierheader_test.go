package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

func TestHeaderChoosesOnlyDeclaredTiers(t *testing.T) {
	t.Parallel()
	for _, header := range []string{
		"X-Ms-Service-Tier", "X-Vertex-Ai-Llm-Shared-Request-Type", "X-Amzn-Bedrock-Service-Tier",
	} {
		t.Run(header, func(t *testing.T) { testTierHeader(t, header) })
	}
}

func testTierHeader(t *testing.T, header string) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Received-Tier"] = r.Header[header]
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"usage":{"input_tokens":10,"input_tokens_details":{}}}`)
	}))
	t.Cleanup(provider.Close)

	g := fixture.StartLLM(t)
	g.Service("main", fields{"credential": fields{"secret": "main"}}, provider.URL)
	g.Module("tier", `export const requestModifier = (ctx) => {
		const { headers } = ctx.request();
		if (headers.get("upgrade-me") === "true") headers.set("`+header+`", "priority");
	}`)
	g.Put("route", "llm", fixture.LLMRoute(costBudget(50), fields{"module": "tier"}, fixture.With("llm", fields{
		"models": fields{
			"bare": []fields{{"price": flatPrice(1)}},
			"none": []fields{{"price": fields{"input": 1, "output": 1, "tiers": fields{}}}},
			"sold": []fields{{"price": fields{"input": 1, "output": 1, "tiers": fields{"priority": 2}}}},
		},
	})))

	priority := []string{"priority"}
	for i, tt := range []struct {
		model      string
		stepSets   bool
		sent, want []string
		cost       float64
	}{
		{model: "none", sent: priority, cost: 10},
		{model: "none", sent: []string{"auto"}, cost: 10},
		{model: "none", sent: []string{"default", "priority"}, want: []string{"default"}, cost: 10},
		{model: "none", stepSets: true, want: priority, cost: 10},
		{model: "none", stepSets: true, sent: priority, want: priority, cost: 10},
		{model: "sold", sent: priority, want: priority, cost: 20},
		{model: "bare", sent: priority, cost: 10},
		{model: "bare", sent: []string{"flex"}, want: []string{"flex"}, cost: 10},
	} {
		call := g.Call("/v1/responses", tt.model, false, "")
		call.Header[header] = tt.sent
		call.Header.Set("Upgrade-Me", fmt.Sprint(tt.stepSets))

		if got := g.Do(call).Header["Received-Tier"]; !slices.Equal(got, tt.want) {
			t.Errorf("%+v: the provider got the tiers %q, want %q", tt, got, tt.want)
		}
		if got := loggedCosts(g.Gateway, i+1)[i]; got != tt.cost {
			t.Errorf("%+v: the log has the cost %v, want %v", tt, got, tt.cost)
		}
	}
}
