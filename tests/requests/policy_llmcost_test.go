package requests

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

func costBudget(limit any) fields {
	return fixture.With("rate-limit", fields{"name": "spend", "limit": limit, "window": "month", "count": "cost"})
}

func flatPrice(n any) fields { return fields{"input": n, "output": n} }

func onlyWhen(condition string, step fields) fields {
	step["when"] = condition
	return step
}

// TestCostOfResponses: each kind of token has its price, rounding does not add up, and all reports agree.
func TestCostOfResponses(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	route := func(price fields) {
		budget := costBudget(50)
		budget["rate-limit"].(fields)["plans"] = fields{"gold": 2000}
		g.Put("route", "llm", fixture.LLMRoute(budget, fixture.Budget(1e9), budget, fixture.With("llm", fields{
			"models": fields{"m": []fields{{"price": price}}, "wise": []fields{{"model": "w", "price": flatPrice(7)}}},
		})))
	}

	left := 50_000_000
	charges := func(path, reply string, want int) {
		t.Helper()
		g.WantText(reply, post("ada", "/v1/"+path, `"tools":[{"model":"wise"}]`, reply), " 200 ")
		left -= want
		g.WantText(reply, post("ada", "/v1/messages/count_tokens", `"a":1`, "{}"),
			fmt.Sprintf(`"50/month";r=%d;`, left), `"50/month";q=50000000;qu="cost-millionths";w=`)
	}

	// Each digit of a cost is the count of one kind.
	route(fields{"input": 1, "cached": "10", "cache_write": 100, "cache_write_1h": 1000, "output": 10000})
	const anthropic = `"input_tokens":1,"cache_read_input_tokens":2,"cache_creation_input_tokens":7,"output_tokens":5`
	const whole = `{"usage":{` + anthropic + `,"cache_creation":{"ephemeral_1h_input_tokens":4}}}`
	charges("messages", whole, 54321)
	charges("messages", `data: {"message":`+whole+"}\n\n"+`data: {"usage":{`+anthropic+"}}\n\n", 54321)
	charges("messages", `{"usage":{"input_tokens":1,"iterations":[{"model":"w","output_tokens":3}]}}`, 1+3*7)
	charges("chat/completions",
		`{"usage":{"prompt_tokens":3,"prompt_tokens_details":{"cached_tokens":2},"completion_tokens":5}}`, 50021)
	charges("responses",
		`{"usage":{"input_tokens":6,"input_tokens_details":{"cached_tokens":2,"cache_write_tokens":3}}}`, 321)

	const longWrite = `{"usage":{"input_tokens":6,"input_tokens_details":{"cache_write_tokens":5,` +
		`"cache_write_tokens_details":{"ttl_30m_tokens":2,"ttl_12h_tokens":3}}}}`
	route(fields{"input": 1, "cache_write": 10, "cache_write_12h": 100, "output": 0})
	charges("responses", longWrite, 321)
	charges("responses", `data: {"response":`+longWrite+"}\n\n", 321)
	route(fields{"input": 1, "cache_write": 10, "output": 0})
	charges("responses", longWrite, 51)

	route(fields{"input": 2, "output": 0})
	charges("messages", whole, 20)
	route(flatPrice(0))
	charges("messages", whole, 0)
	route(flatPrice(0.02))
	for _, want := range []int{1, 0, 1, 0, 0, 1} { // 0.4 each
		charges("embeddings", `{"usage":{"prompt_tokens":20}}`, want)
	}

	awaitBill(g.Gateway, ",cost,50.000000,0.159722,", ",tokens,1000000000,216,")
	g.WantText("the table", g.CLI("usage", "--by-plan", "-o", "table"), " 50.000000 ", " 0.159722 ")
	g.WantText("JSON", g.CLI("usage", "-o", "json"), `"count":"cost","limit":50000000,"used":159722`)
	g.WantText("ada", g.CLI("consumer", "usage", "ada", "-o", "table"), " 50.000000 ", " 0.159722 ", " 49.840278 ")

	route(flatPrice(1000))
	for _, want := range []string{" 200 ", "the cost budget of 2000 in this month is used up"} {
		g.WantText("bob", post("bob", "/v1/embeddings", `"a":1`, `{"usage":{"prompt_tokens":5000001}}`), want)
	}

	awaitBill(g.Gateway, ",cost,2000.000000,5000.001000,")
	g.WantText("near quotas", g.CLI("stats", "quotas", "-o", "table"), " 5000.001000 ")
}

// TestCostAtRunTime: the model that responds sets the price, and one without a price never reaches a provider.
func TestCostAtRunTime(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	llm := fixture.With("llm", fields{"models": fields{
		"fast":  []fields{{"price": flatPrice(1)}, {"service": "spare", "price": flatPrice(3)}},
		"large": []fields{{"price": flatPrice(7)}}, "free": []fields{{}},
	}})

	budget := onlyWhen("path('/v1/*')", costBudget(50))
	call := func(model, mock string, want ...string) {
		t.Helper()
		g.WantText(model+" "+mock, g.Do(g.Call(fixture.ChatPath, model, false, mock)).String(), want...)
	}

	g.Put("route", "llm", fixture.LLMRoute(budget, llm))
	call("fast", "status=429&only=main", " 200 ")
	call("free", "", " 403 ", "has no price", "invalid_request_error")
	tool := g.Call(fixture.ChatPath, "", false, "")
	tool.Body = strings.NewReader(`{"model":"fast","tools":[{"model":"free"}]}`)
	g.WantText("a tool", g.Do(tool).String(), " 403 ", "has no price")

	g.Module("hook", `export const requestModifier = (ctx) => {
		const model = ctx.request().headers.get("X-Mock");
		if (model) ctx.request().writeJson({ model });
	};`)

	g.Module("worker", `export default { fetch: (request) => fetch(request) };`)
	hook, worker := fields{"module": "hook"}, fields{"module": "worker", "origin": true}
	last := fixture.LLMRoute(budget, llm)
	last["modules"] = []string{"hook"}
	for _, route := range []fields{
		last, fixture.LLMRoute(llm, hook, budget), fixture.LLMRoute(budget, llm, hook, worker),
	} {
		g.Put("route", "llm", route)
		call("fast", "", " 200 ")
		call("fast", "large", " 200 ")
		call("fast", "free", " 403 ", "has no price")
	}

	g.Put("route", "llm", fixture.LLMRoute(budget, onlyWhen("path('/v1/messages')", llm), worker))
	call("free", "", " 403 ")
	list := g.Call("/v1/models", "", false, "")
	list.Method, list.Body = "GET", nil
	g.WantText("the list of models", g.Do(list).String(), " 200 ")

	if got := fmt.Sprint(g.Main.Requests()); strings.Contains(got, "free") {
		t.Errorf("the provider got %s", got)
	}
	fast, spare, large := g.Main.Reported("fast"), g.Spare.Reported("fast"), g.Main.Reported("large")
	want := fast.Input + fast.Output + 3*(spare.Input+spare.Output) + 7*(large.Input+large.Output)
	awaitBill(g.Gateway, fmt.Sprintf(",cost,50.000000,0.%06d,", want))
}

// TestCostReservations: an open stream reserves the cost of its maximum output, and not the number of its tokens.
func TestCostReservations(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	g.Put(
		"route",
		"llm",
		fixture.LLMRoute(costBudget(1), fastModelStep(fields{"price": fields{"input": 0, "output": 200}})),
	)
	for range 2 { // 0.82 each
		res := g.Open(g.Call(fixture.ChatPath, "fast", true, "hang"))
		t.Cleanup(func() { _ = res.Body.Close() })
	}
	g.WantText("the third", g.Do(g.Call(fixture.ChatPath, "fast", false, "")).String(), " 429 ", "is reserved")
}

// TestCostChecks: invalid prices and budgets are rejected, but not a model that no cost budget covers.
func TestCostChecks(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	route := func(steps ...fields) error { return g.TryPut("route", "llm", fixture.LLMRoute(steps...)) }
	price := func(text string) error { return route(fastModelStep(fields{"price": json.RawMessage(text)})) }

	service := func(name string, steps ...fields) error {
		return g.TryPut("service", name, fields{
			"urls": []string{g.Main.URL}, "credential": fields{"secret": "main"}, "retryOn": []int{429}, "use": steps,
		})
	}

	paid, anyModel := fields{"price": flatPrice(1)}, fixture.With("llm", fields{})
	mixed := fastModelStep(paid, fields{"service": "spare"})
	const accepted = "<nil>"
	for i, tt := range []struct {
		err  error
		want string
	}{
		{price(`2`), "fast[0].price must have input and output"},
		{price(`{"input":1}`), "fast[0].price must have input and output"},
		{price(`{"input":1,"output":-1}`), "price.output must be a number from 0"},
		{price(`{"input":"NaN","output":1}`), "price.input must be a number from 0"},
		{price(`{"input":1,"output":1,"cached":"$2"}`), "price.cached must be a number from 0"},
		{price(`{"input":1,"output":1,"cache":1}`), "price has the unknown member"},
		{price(`{"input":1,"output":1,"tiers":["flex"]}`), "price.tiers must have a factor for each tier"},
		{price(`{"input":1,"output":1,"tiers":{"flex":-1}}`), "price.tiers.flex must be a number from 0"},
		{price(`{"input":1,"output":1,"tiers":{"default":2}}`), "which is the default tier"},
		{route(costBudget(50001), fastModelStep(paid)), "must be from 1 to 50000"},
		{route(costBudget(0.5), fastModelStep(paid)), "must be an integer"},
		{route(costBudget(1)), "add llm"},
		{route(costBudget(1), anyModel), "list the models in llm.models"},
		{route(costBudget(1), mixed), "give llm.models.fast[1] one"},
		{g.TryPut("route", "split", fields{
			"paths": []string{"/split"}, "use": []fields{anyModel}, "split": []fields{
				{"service": "main", "weight": 1}, {"service": "spare", "weight": 1, "use": []fields{costBudget(1)}},
			},
		}), "without a price"},
		{route(mixed), accepted},
		{service("spare", costBudget(1)), "give llm.models.fast[1] one"},
		{service("main", costBudget(1), anyModel), accepted}, // the route's llm replaces the service's
	} {
		g.WantText(fmt.Sprint("change ", i), fmt.Sprint(tt.err), tt.want)
	}

	g.WantText("a failover", g.Do(g.Call(fixture.ChatPath, "fast", false, "status=429&only=main")).String(), " 200 ")
}
