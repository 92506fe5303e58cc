package requests

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// loggedCosts waits until the access log has n costs, and returns them.
func loggedCosts(g *fixture.Gateway, n int) (costs []float64) {
	g.T.Helper()
	g.Eventually(func() error {
		costs = nil
		for line := range strings.Lines(g.Log()) {
			if cost := gjson.Get(line, "dgate.cost"); cost.Exists() {
				costs = append(costs, cost.Num)
			}
		}
		if len(costs) != n {
			return fmt.Errorf("the log has the costs %v, want %d", costs, n)
		}
		return nil
	})

	return costs
}

// Each request's cost is logged, by its tier and with its pictures, and the costs add up to the report.
func TestCostOfTiersAndPictures(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	tiers := fields{"priority": 2, "fast": "6", "flex": 0.5}
	g.Put("route", "llm", fixture.LLMRoute(costBudget(50), fixture.Budget(1e9), fixture.With("llm", fields{
		"models": fields{
			"m": []fields{
				{"price": fields{"input": 0.1, "output": 1, "tiers": tiers}},
				{"service": "spare", "price": flatPrice(1)}, // a fallback, which must not serve the other tiers
			},
			"painter": []fields{{"model": "p", "price": fields{"input": 10, "output": 100}}},
			"dearest": []fields{{"price": flatPrice(1000)}, {"service": "spare", "price": flatPrice(9000)}},
		},
	})))

	const (
		usage    = `"usage":{"input_tokens":3,"input_tokens_details":{},"output_tokens":10}` // costs 10.3
		pictures = `"tool_usage":{"image_gen":{"input_tokens":1,"output_tokens":2}},` + usage
		nothing  = `"a":1`
	)

	event := func(response string) string { return `data: {"response":{` + response + "}}\n\n" }
	tests := []struct {
		name, members, reply string
		want                 float64
	}{
		{"no tier", nothing, `{` + usage + `}`, 10.3},
		{"priority", `"service_tier":"priority"`, `{"service_tier":"priority",` + usage + `}`, 20.6},
		{"a lower tier is served", `"service_tier":"priority"`, `{"service_tier":"default",` + usage + `}`, 10.3},
		{"the project's tier", `"service_tier":"auto"`, `{"service_tier":"priority",` + usage + `}`, 20.6},
		{"the response names none", `"service_tier":"priority"`, `{` + usage + `}`, 20.6},
		{"a discount", `"service_tier":"flex"`, `{"service_tier":"flex",` + usage + `}`, 5.15},
		{"an unconfirmed discount", `"service_tier":"flex"`, `{` + usage + `}`, 10.3},
		{
			"a stream", nothing,
			event(`"service_tier":"auto"`) + event(`"service_tier":"priority",`+usage), 20.6,
		},
		{
			"fast mode", `"speed":"fast","service_tier":"standard_only"`,
			`data: {"message":{"usage":{"input_tokens":3,"service_tier":"standard","speed":"fast"}}}` + "\n\n" +
				`data: {"usage":{"output_tokens":10}}` + "\n\n",
			61.8,
		},
		{"the speed of speech", `"speed":1.5`, `{` + usage + `}`, 10.3},
		{"a picture", `"tools":[{"type":"image_generation","model":"painter"}]`, `{` + pictures + `}`, 220.3},
		{"a streamed picture", `"tools":[{"type":"image_generation","model":"painter"}]`, event(pictures), 220.3},
		{"a picture without a model", `"tools":[{"type":"image_generation"}]`, `{` + pictures + `}`, 3010.3},
		{
			"another tool's model", `"tools":[{"type":"image_generation"},{"model":"painter"}]`,
			`{` + pictures + `}`, 3010.3,
		},
	}

	sum := 0.0
	for i, tt := range tests {
		g.WantText(tt.name, post("ada", "/v1/responses", tt.members, tt.reply), " 200 ")
		if got := loggedCosts(g.Gateway, i+1)[i]; got != tt.want {
			t.Errorf("%s: the log has the cost %v, want %v", tt.name, got, tt.want)
		}
		sum += tt.want
	}

	// Pictures add to the cost only.
	cost := fmt.Sprintf(",cost,50.000000,0.%06d,", int(math.Ceil(sum)))
	awaitBill(g.Gateway, cost, fmt.Sprintf(",tokens,1000000000,%d,", 13*len(tests)))

	for members, want := range map[string]string{
		`"service_tier":"scale"`:                          `The tier \"scale\" is not available`,
		`"speed":"ultrafast"`:                             `The tier \"ultrafast\" is not available`,
		`"service_tier":"default","service_tier":"scale"`: "has service_tier twice",
	} {
		g.WantText(members, post("ada", "/v1/responses", members, "{}"), " 400 ", want)
	}
}

// A client that leaves with its picture never gets the last event, which alone has the tool's tokens.
func TestCostOfPictureInUnfinishedStream(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	g.Put("route", "llm", fixture.LLMRoute(costBudget(50), fixture.With("llm", fields{
		"models": fields{
			"m":       []fields{{"price": flatPrice(0)}},
			"painter": []fields{{"price": fields{"input": 10, "output": 30}}},
		},
	})))

	const (
		tools   = `"tools":[{"type":"image_generation","model":"painter"}]`
		picture = `data: {"type":"response.output_item.added","item":{"type":"image_generation_call"}}` + "\n\n"
	)

	g.WantText("the stream", post("ada", "/v1/responses", tools, picture+picture), " 200 ")

	if got, want := loggedCosts(g.Gateway, 1)[0], 2*6000*30.0; got != want {
		t.Errorf("the log has the cost %v, want %v", got, want)
	}
}

// Gemini has its own names for the tier, in requests and in responses.
func TestCostOfGeminiTiers(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	price := fields{"input": 1, "output": 1, "tiers": fields{"priority": 3, "flex": 0.5}}
	g.Put("route", "llm", fixture.LLMRoute(costBudget(50), fixture.With("llm", fields{
		"models": fields{"m": []fields{{"price": price}}},
	})))

	const nothing = `"a":1`
	reply := func(member string) string { return `{"usageMetadata":{"promptTokenCount":10,` + member + `}}` }
	for i, tt := range []struct {
		members, reply string
		want           float64
	}{
		{`"serviceTier":"priority"`, reply(nothing), 30},
		{`"serviceTier":"priority","service_tier":"priority"`, reply(`"serviceTier":"unspecified"`), 30},
		{`"serviceTier":"priority"`, reply(`"serviceTier":"standard"`), 10},
		{`"serviceTier":"unspecified"`, reply(nothing), 10},
		{`"serviceTier":"flex"`, "data: " + reply(`"serviceTier":"flex"`) + "\n\n", 5},
		{nothing, reply(`"trafficType":"ON_DEMAND_PRIORITY"`), 30},
		{nothing, `data: {"interaction":{"service_tier":"priority","usage":{"total_input_tokens":10}}}` + "\n\n", 30},
	} {
		g.WantText(tt.members, post("ada", "/v1/interactions", tt.members, tt.reply), " 200 ")
		if got := loggedCosts(g.Gateway, i+1)[i]; got != tt.want {
			t.Errorf("%s with the response %s: the log has the cost %v, want %v", tt.members, tt.reply, got, tt.want)
		}
	}
}

// A price without tiers allows only those that cost no more than the default.
func TestPriceWithoutTiersRefusesDearerOnes(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	route := func(entry fields) {
		g.Put("route", "llm", fixture.LLMRoute(fixture.With("llm", fields{"models": fields{"m": []fields{entry}}})))
	}

	route(fields{"price": flatPrice(1)})
	for members, want := range map[string]string{
		`"service_tier":"priority"`:                      `The tier \"priority\" is not available`,
		`"serviceTier":"priority"`:                       `The tier \"priority\" is not available`,
		`"speed":"fast"`:                                 `The tier \"fast\" is not available`,
		`"serviceTier":3`:                                `The tier \"3\" is not available`,
		`"servicetier":"priority"`:                       "must be written as serviceTier",
		`"service_tier":"auto","serviceTier":"priority"`: "name different tiers",
		`"service_tier":"flex"`:                          " 200 ",
		`"service_tier":"auto"`:                          " 200 ",
		`"service_tier":null,"speed":1.5`:                " 200 ",
	} {
		g.WantText(members, post("ada", "/v1/responses", members, "{}"), want)
	}

	route(fields{})
	g.WantText("without a price", post("ada", "/v1/responses", `"service_tier":"priority"`, "{}"), " 200 ")
}
