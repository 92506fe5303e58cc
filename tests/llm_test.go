package tests

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

const (
	chatPath  = "/v1/chat/completions"
	llmPrompt = "a confidential prompt"
)

// llmGateway has the services main and spare, and the consumer ada.
type llmGateway struct {
	*gateway
	main, spare *llmtest.Provider
}

func startLLM(t testing.TB) *llmGateway {
	t.Helper()
	g := &llmGateway{
		startGateway(t, strings.Replace(harness.DefaultCaddyfile, "\tdgate\n", "\tlog\n\tdgate\n", 1)),
		llmtest.New(t, "main"),
		llmtest.New(t, "spare"),
	}
	for name, p := range map[string]*llmtest.Provider{"main": g.main, "spare": g.spare} {
		g.put("secret", name, fields{"data": name + "-key"})
		g.service(name, fields{"credential": fields{"secret": name}, "retryOn": []int{429}}, p.URL)
	}
	g.put("consumer", "ada", fields{})
	g.put("key", "ada", fields{"consumer": "ada", "value": "key-of-ada-for-these-tests"})
	return g
}

func budget(limit int) fields {
	return with("rate-limit", fields{"name": "budget", "limit": limit, "window": "month", "count": "tokens"})
}

// llmRoute returns the route llm with key-auth and some steps.
func llmRoute(steps ...fields) fields {
	return fields{
		"name":    "llm",
		"paths":   []string{"/v1/*"},
		"service": "main",
		"use":     append([]fields{with("key-auth", fields{})}, steps...),
	}
}

func models(entries ...fields) fields { return with("llm", fields{"models": fields{"fast": entries}}) }

// call returns a request of ada. mock has the options of [llmtest.Header].
func (g *llmGateway) call(path, model string, stream bool, mock string) harness.Request {
	return harness.Request{
		Method: http.MethodPost, URL: g.Site + path,
		Header: http.Header{"X-Api-Key": {"key-of-ada-for-these-tests"}, llmtest.Header: {mock}},
		Body: strings.NewReader(fmt.Sprintf(
			`{"model":%q,"stream":%t,"messages":[{"role":"user","content":%q}]}`, model, stream, llmPrompt,
		)),
	}
}

// open sends a request that must succeed, and leaves the body of the response to the caller.
func (g *llmGateway) open(call harness.Request) *http.Response {
	g.t.Helper()
	req, err := http.NewRequestWithContext(g.t.Context(), call.Method, call.URL, call.Body)
	if err != nil {
		g.t.Fatal(err)
	}
	req.Header = call.Header
	res, err := harness.Client.Do(req)
	if err != nil || res.StatusCode != http.StatusOK {
		g.t.Fatal(res, err)
	}
	return res
}

// usageRow is a row of a consumer's usage.
type usageRow struct {
	adminext.ModelUsage
	Count string
	Used  int
}

// awaitUsage waits until a consumer has used these tokens by model, and all are charged to the one budget.
func (g *gateway) awaitUsage(consumer string, want map[string]llmtest.Tokens) {
	g.t.Helper()
	g.eventually(func() error {
		var rows []usageRow
		out := g.cli("consumer", "usage", consumer, "-o", "json")
		if err := json.Unmarshal([]byte(out), &rows); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		got, uncharged := map[string]llmtest.Tokens{}, 0
		for _, row := range rows {
			if row.Model != "" {
				got[row.Model] = llmtest.Tokens{Input: int(row.Input), Cached: int(row.Cached), Output: int(row.Output)}
				uncharged += row.Used
			} else if row.Count == "tokens" {
				uncharged -= row.Used
			}
		}
		if !reflect.DeepEqual(got, want) || uncharged != 0 {
			return fmt.Errorf("want %v in\n%s", want, out)
		}
		return nil
	})
}

// TestLLMCounts: the provider's counts reach the budget, the log, the metrics and the usage, in any order of the steps,
// on all proxy paths, and beside other features.
func TestLLMCounts(t *testing.T) {
	t.Parallel()
	g := startLLM(t)
	llm := with("llm", fields{})
	g.module("hooks", `export const requestModifier = async (ctx) => { await ctx.request().readJson(); };
		export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Seen", "1"); };`)
	g.service(
		"balanced", fields{"credential": fields{"secret": "main"}, "proxy": fields{"flush_interval": -1}}, g.main.URL,
	)
	for _, route := range []fields{
		llmRoute(budget(1e9), llm),
		llmRoute(llm, budget(1e9), budget(1e9)),
		llmRoute(with("caddy", "encode gzip"), budget(1e9), llm, fields{"module": "hooks"}),
		llmRoute(
			fields{"module": "hooks"},
			budget(1e9),
			with("llm", fields{"models": fields{"m": []fields{{"service": "balanced"}, {}}}}),
		),
	} {
		g.put("route", "llm", route)
		for _, path := range []string{
			chatPath, "/v1/responses", "/v1/messages", "/v1/embeddings", "/v1/messages/count_tokens",
		} {
			for i, mock := range []string{"", "", "gzip", "gzip", "status=500"} {
				got := g.do(g.call(path, "m", i%2 == 1, mock))
				if got.Status != http.StatusOK && mock != "status=500" || strings.Contains(got.Body, `"choices":[]`) {
					t.Errorf("%s %s with %v: %s", path, mock, route, got)
				}
			}
		}
	}
	g.put("route", "llm", llmRoute(budget(1e9), llm))
	listing := g.call("/v1/models", "", false, "")
	listing.Method, listing.Body = http.MethodGet, nil
	g.wantText("the list of models", g.do(listing).String(), `"id": "main"`, `;qu="tokens";w=`)

	want := g.main.Reported("m")
	g.awaitUsage("ada", map[string]llmtest.Tokens{"m": want})
	g.eventually(func() error { // the log is written after the metrics
		var logged llmtest.Tokens
		for line := range strings.Lines(g.Log()) {
			var entry struct {
				DGate struct {
					Input  int `json:"input_tokens"`
					Cached int `json:"cached_tokens"`
					Output int `json:"output_tokens"`
				}
			}
			_ = json.Unmarshal([]byte(line), &entry)
			logged = llmtest.Tokens{
				Input:  logged.Input + entry.DGate.Input,
				Cached: logged.Cached + entry.DGate.Cached,
				Output: logged.Output + entry.DGate.Output,
			}
		}
		if logged != want {
			return fmt.Errorf("the access log has %v, want %v", logged, want)
		}
		return nil
	})
	series := func(name, label string, n int) string {
		return fmt.Sprintf(`dgate_llm_%s_tokens_total{%s,namespace="default",route="llm"} %d`, name, label, n)
	}
	g.shows(t, "/dgate/metrics", series("input", `model="m"`, want.Input), series("cached", `model="m"`, want.Cached),
		series("output", `model="m"`, want.Output), series("consumer", `consumer="ada"`, want.Input+want.Output))
	for _, secret := range []string{llmPrompt, "main-key", "key-of-ada"} {
		if strings.Contains(g.Log()+g.page(t, "/dgate/stats/failures"), secret) {
			t.Errorf("the log or the failed requests have %q", secret)
		}
	}

	if err := g.Restart(); err != nil {
		t.Fatal(err)
	}
	g.awaitUsage("ada", map[string]llmtest.Tokens{"m": want})
	g.cli("consumer", "usage", "ada", "--reset")
	g.awaitUsage("ada", map[string]llmtest.Tokens{})
}

// TestLLMAborts: a response without usage is charged by estimate, and the route can change while a stream is open.
func TestLLMAborts(t *testing.T) {
	t.Parallel()
	g := startLLM(t)
	g.put("route", "llm", llmRoute(budget(1e9), with("llm", fields{})))
	res := g.open(g.call(chatPath, "a", true, "hang&words=50"))
	for lines, words := bufio.NewScanner(res.Body), 0; words < 50 && lines.Scan(); { // no event waits for the next
		words += strings.Count(lines.Text(), "word")
	}
	g.put("route", "llm", llmRoute(with("llm", fields{"max_body": "1MiB"}), budget(2e9)))
	_ = res.Body.Close()
	const input = 13 // the messages have 52 bytes
	want := map[string]llmtest.Tokens{"a": {Input: input, Output: 67}}
	g.awaitUsage("ada", want)

	if _, err := harness.Do(t.Context(), g.call(chatPath, "b", true, "cut")); err == nil {
		t.Error("a stream that broke off ended normally")
	}
	want["b"] = llmtest.Tokens{Input: input, Output: 8}
	g.awaitUsage("ada", want)

	ctx, leave := context.WithCancel(t.Context())
	go func() { _, _ = harness.Do(ctx, g.call(chatPath, "c", false, "hang")) }()
	g.eventually(func() error {
		if n := len(g.main.Requests()); n < 3 {
			return fmt.Errorf("%d requests have arrived", n)
		}
		return nil
	})
	leave()
	want["(other)"] = llmtest.Tokens{Input: input}
	g.awaitUsage("ada", want)
}

// TestLLMUnreadResponses: the provider's counts are charged, whatever a hook or the client does with a complete
// response.
func TestLLMUnreadResponses(t *testing.T) {
	t.Parallel()
	g := startLLM(t)
	g.module("filter", `const what = (ctx) => ctx.request().headers.get("X-Mock");
		export const requestModifier = (ctx) => { if (what(ctx) === "canned") return Response.json({}); };
		export const responseModifier = async (ctx) => {
			if (what(ctx) === "strip") ctx.upstream().writeJson({ id: (await ctx.upstream().readJson()).id });
			if (what(ctx) === "block") return new Response("no", { status: 403 });
			if (what(ctx) === "throw") throw new Error("no");
		};`)
	route := llmRoute(budget(1e9), with("llm", fields{}))
	route["modules"] = []string{"filter"}
	g.put("route", "llm", route)
	for what, status := range map[string]int{"canned": 200, "strip": 200, "block": 403, "throw": 500} {
		if got := g.do(g.call(chatPath, "m", false, what)); got.Status != status {
			t.Errorf("%s: %s", what, got)
		}
	}
	res := g.open(g.call(chatPath, "m", true, "late"))
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		if strings.Contains(lines.Text(), `"finish_reason":"stop"`) {
			break
		}
	}
	_ = res.Body.Close()
	g.eventually(func() error {
		if n := strings.Count(g.Log(), `"input_tokens"`); n != 4 || g.main.Reported("m").Input < 4000 {
			return fmt.Errorf("%d requests were charged", n)
		}
		return nil
	})
	g.awaitUsage("ada", map[string]llmtest.Tokens{"m": g.main.Reported("m")})
}
