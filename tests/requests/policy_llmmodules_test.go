package requests

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

// modelCallers is the start of a module. call sends a prompt to a model of a service.
const modelCallers = `import { service } from "dgate";
	const call = (name, body, path = "/v1/chat/completions") =>
		service(name).fetch(path, { method: "POST", body: JSON.stringify({ messages: [], ...body }) });
	const withModel = async (request, model) =>
		new Request(request, { body: JSON.stringify({ ...(await request.json()), model }) });
`

// startLLMWithWorker starts a gateway whose route has budgets, prices, and a Worker with the given body of its fetch.
// The model small costs 1, large 10, and the service spare's remote 5.
func startLLMWithWorker(t *testing.T) (_ *fixture.LLMGateway, setWorker func(body string)) {
	g := fixture.StartLLM(t)
	setWorker = func(body string) {
		g.Module("worker", modelCallers+`export default { async fetch(request, env, ctx) {`+body+`} };`)
	}
	setWorker(`return fetch(request);`)

	llm := fixture.With("llm", fields{"models": fields{
		"small":  []fields{{"price": fields{"input": 1, "output": 1, "tiers": fields{"priority": 2}}}},
		"large":  []fields{{"price": flatPrice(10)}},
		"remote": []fields{{"service": "spare", "price": flatPrice(5)}},
	}})
	worker := fields{"module": "worker", "origin": true}
	g.Put("route", "llm", fixture.LLMRoute(costBudget(50), fixture.Budget(1e9), llm, worker))
	return g, setWorker
}

// awaitProvidersBill waits until ada is charged exactly what the providers have reported, at the prices of
// startLLMWithWorker.
func awaitProvidersBill(g *fixture.LLMGateway) {
	g.T.Helper()
	used := map[string]llmtest.Tokens{}
	cost := 0
	for model, price := range map[string]int{"small": 1, "large": 10, "remote": 5} {
		provider := g.Main
		if model == "remote" {
			provider = g.Spare
		}
		if tokens := provider.Reported(model); tokens != (llmtest.Tokens{}) {
			used[model] = tokens
			cost += price * (tokens.Input + tokens.Output)
		}
	}

	awaitUsage(g.Gateway, "ada", used)
	awaitBill(g.Gateway, fmt.Sprintf(",cost,50.000000,0.%06d,", cost))
}

// Each call of a Worker is charged once, at the price of the model that it names.
func TestCallsOfWorkersAreCharged(t *testing.T) {
	t.Parallel()
	g, setWorker := startLLMWithWorker(t)
	audit := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
	t.Cleanup(audit.Close)
	g.Service("audit", nil, audit.URL)

	for _, tt := range []struct{ name, worker string }{
		{"forwarding", `return fetch(request);`},
		{"another model", `return fetch(await withModel(request, "large"));`},
		{"a second call", `await (await call("main", { model: "large" })).text(); return fetch(request);`},
		{"an unread response", `await call("main", { model: "large" }); return fetch(request);`},
		{
			"concurrent calls, and a response without usage",
			`const all = await Promise.all([call("main", { model: "large" }), call("spare", { model: "remote" })]);
			await Promise.all(all.map((response) => response.text()));
			return new Response("done");`,
		},
		{
			"a stream that does not ask for usage",
			`const text = await (await call("main", { model: "large", stream: true })).text();
			return new Response(text, { status: text.includes("prompt_tokens") ? 500 : 200 });`,
		},
		{
			"a URL",
			`return fetch("` + g.Spare.URL + `/v1/chat/completions", {
				method: "POST", headers: { "X-Api-Key": "spare-key" }, body: '{"model":"remote"}',
			});`,
		},
		{
			"requests that use no tokens",
			`await (await call("audit", { model: "small" })).text();
			await (await call("audit", { model: "its-own" })).text();
			const count = await call("main", { model: "unlisted" }, "/v1/messages/count_tokens");
			return count.ok ? fetch(request) : count;`,
		},
	} {
		t.Log(tt.name)
		setWorker(tt.worker)
		for _, stream := range []bool{false, true} {
			body := wantCallStatus(g, g.Call(fixture.ChatPath, "small", stream, ""), http.StatusOK)
			if tt.name == "forwarding" && strings.Contains(body, "prompt_tokens") == stream {
				t.Errorf("with stream %t, got %s; want usage only without a stream", stream, body)
			}
		}
		awaitProvidersBill(g)
	}

	setWorker(`return call("main", { model: "large" });`)
	read := g.Call("/v1/ask", "", false, "")
	read.Method, read.Body = http.MethodGet, nil
	wantCallStatus(g, read, http.StatusOK)
	awaitProvidersBill(g)
}

// Gemini's own API has the model in the path.
func TestGeminiCallsOfWorkersAreCharged(t *testing.T) {
	t.Parallel()
	g, setWorker := startLLMWithWorker(t)
	gemini := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"usageMetadata":{"promptTokenCount":30,"candidatesTokenCount":4,"totalTokenCount":34}}`)
	}))
	t.Cleanup(gemini.Close)
	g.Service("main", nil, gemini.URL)

	for _, tt := range []struct {
		worker string
		status int
	}{
		{`return call("main", {}, "/v1beta/models/large:generateContent");`, http.StatusOK},
		{`return call("main", {}, "/v1beta/models/huge:generateContent");`, http.StatusForbidden},
		{
			`return fetch("` + gemini.URL + `/v1/models/large:generateContent", { method: "POST", body: "{}" });`,
			http.StatusOK,
		},
	} {
		setWorker(tt.worker)
		wantCallStatus(g, g.Call(fixture.ChatPath, "small", false, ""), tt.status)
	}

	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"large": {Input: 60, Output: 8}})
	awaitBill(g.Gateway, ",cost,50.000000,0.000680,")
}

// A call that begins after the client's request has ended is charged to the same consumer.
func TestBackgroundCallsAreCharged(t *testing.T) {
	t.Parallel()
	g, setWorker := startLLMWithWorker(t)
	proceed := make(chan struct{})
	finished := make(chan struct{})
	gate := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/finished" {
			close(finished)
			return
		}
		select {
		case <-proceed:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(gate.Close)
	g.Service("gate", nil, gate.URL)

	setWorker(`ctx.waitUntil((async () => {
			await service("gate").fetch("/wait");
			await (await call("main", { model: "large" })).text();
			await service("gate").fetch("/finished");
		})());
		return fetch(request);`)
	wantCallStatus(g, g.Call(fixture.ChatPath, "small", false, ""), http.StatusOK)
	loggedCosts(g.Gateway, 1)

	close(proceed)
	<-finished
	awaitProvidersBill(g)
}

// Under a cost budget, what has no price does not reach the provider.
func TestUnpricedCallsOfWorkersAreRefused(t *testing.T) {
	t.Parallel()
	g, setWorker := startLLMWithWorker(t)

	setWorker(`return fetch(await withModel(request, "huge"));`)
	call := g.Call(fixture.ChatPath, "small", false, "")
	g.WantText("a model", g.Do(call).String(), " 403 ", "without a price", "huge")

	setWorker(`return fetch(await withModel(request, "large"));`)
	call.Body = strings.NewReader(`{"model":"small","service_tier":"priority"}`)
	g.WantText("the client's tier", g.Do(call).String(), " 403 ", "without a price")

	if got := g.Main.Requests(); len(got) != 0 {
		t.Errorf("the provider got %q, want no request", got)
	}
}

// A Worker's call is estimated if the client leaves or the provider is too slow, and free if the provider is down.
func TestUnfinishedCallsOfWorkers(t *testing.T) {
	t.Parallel()
	g, _ := startLLMWithWorker(t)

	res := g.Open(g.Call(fixture.ChatPath, "small", true, "hang"))
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "data:") {
			break
		}
	}
	_ = res.Body.Close()
	awaitMetric(g, `dgate_llm_estimates_total{model="small",namespace="default",route="llm"} 1`)

	g.Service("main", fields{"credential": fields{"secret": "main"}, "requestTimeout": "300ms"}, g.Main.URL)
	wantCallStatus(g, g.Call(fixture.ChatPath, "large", false, "hang"), http.StatusGatewayTimeout)
	const estimate = `dgate_llm_estimates_total{model="large",namespace="default",route="llm"} 1`
	awaitMetric(g, estimate)

	down := httptest.NewServer(http.NotFoundHandler())
	down.Close()
	g.Service("main", nil, down.URL)
	wantCallStatus(g, g.Call(fixture.ChatPath, "large", false, ""), http.StatusBadGateway)
	awaitMetric(g, estimate)
}
