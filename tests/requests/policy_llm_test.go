package requests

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
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

func fastModelStep(entries ...fields) fields {
	return fixture.With("llm", fields{"models": fields{"fast": entries}})
}

// usageRow is a row of a consumer's usage.
type usageRow struct {
	adminext.ModelUsage
	Count string
	Used  int
}

// awaitUsage waits until a consumer has used these tokens by model, and all are charged to the one budget.
func awaitUsage(g *fixture.Gateway, consumer string, want map[string]llmtest.Tokens) {
	g.T.Helper()
	g.Eventually(func() error {
		var rows []usageRow
		out := g.CLI("consumer", "usage", consumer, "-o", "json")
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

// TestLLMTokensReachBudgetAndReports: the provider's counts reach the budget, the log, the metrics and the usage, in
// any order of the steps, on all proxy paths, and beside other features.
func TestLLMTokensReachBudgetAndReports(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	llm := fixture.With("llm", fields{})
	g.Module("hooks", `export const requestModifier = async (ctx) => { await ctx.request().readJson(); };
		export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Seen", "1"); };`)
	g.Service(
		"balanced", fields{"credential": fields{"secret": "main"}, "proxy": fields{"flush_interval": -1}}, g.Main.URL,
	)

	for _, route := range []fields{
		fixture.LLMRoute(fixture.Budget(1e9), llm),
		fixture.LLMRoute(llm, fixture.Budget(1e9), fixture.Budget(1e9)),
		fixture.LLMRoute(fixture.With("caddy", "encode gzip"), fixture.Budget(1e9), llm, fields{"module": "hooks"}),
		fixture.LLMRoute(
			fields{"module": "hooks"},
			fixture.Budget(1e9),
			fixture.With("llm", fields{"models": fields{"m": []fields{{"service": "balanced"}, {}}}}),
		),
	} {
		g.Put("route", "llm", route)
		for _, path := range []string{
			fixture.ChatPath, "/v1/responses", "/v1/messages", "/v1/embeddings", "/v1/messages/count_tokens",
		} {
			for i, mock := range []string{"", "", "gzip", "gzip", "status=500"} {
				got := g.Do(g.Call(path, "m", i%2 == 1, mock))
				if got.Status != http.StatusOK && mock != "status=500" {
					t.Errorf("POST %s, mock %q, route %v: want 200, got %s", path, mock, route, got)
				}
				if strings.Contains(got.Body, `"choices":[]`) {
					t.Errorf("POST %s, mock %q, route %v: want no usage-only chunk, got %s", path, mock, route, got)
				}
			}
		}
	}

	g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1e9), llm))
	listing := g.Call("/v1/models", "", false, "")
	listing.Method, listing.Body = http.MethodGet, nil
	g.WantText("the list of models", g.Do(listing).String(), `"id": "main"`, `;qu="tokens";w=`)

	want := g.Main.Reported("m")
	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"m": want})
	g.Eventually(func() error { // the log is written after the metrics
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
	g.Shows(t, "/dgate/metrics", series("input", `model="m"`, want.Input), series("cached", `model="m"`, want.Cached),
		series("output", `model="m"`, want.Output), series("consumer", `consumer="ada"`, want.Input+want.Output))

	for _, secret := range []string{fixture.LLMPrompt, "main-key", "key-of-ada"} {
		if strings.Contains(g.Log()+g.Page(t, "/dgate/stats/failures"), secret) {
			t.Errorf("the log or the failed requests have %q", secret)
		}
	}

	if err := g.Restart(); err != nil {
		t.Fatal(err)
	}
	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"m": want})
	g.CLI("consumer", "usage", "ada", "--reset")
	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{})
}

// TestLLMAbortedResponsesAreEstimated: a response without usage is charged by estimate, and the route can change while
// a stream is open.
func TestLLMAbortedResponsesAreEstimated(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1e9), fixture.With("llm", fields{})))
	res := g.Open(g.Call(fixture.ChatPath, "a", true, "hang&words=50"))
	for lines, words := bufio.NewScanner(res.Body), 0; words < 50 && lines.Scan(); { // no event waits for the next
		words += strings.Count(lines.Text(), "word")
	}

	g.Put("route", "llm", fixture.LLMRoute(fixture.With("llm", fields{"max_body": "1MiB"}), fixture.Budget(2e9)))
	_ = res.Body.Close()
	const input = 13 // the messages have 52 bytes
	want := map[string]llmtest.Tokens{"a": {Input: input, Output: 67}}
	awaitUsage(g.Gateway, "ada", want)

	if _, err := harness.Do(t.Context(), g.Call(fixture.ChatPath, "b", true, "cut")); err == nil {
		t.Error("a stream that broke off ended normally")
	}
	want["b"] = llmtest.Tokens{Input: input, Output: 8}
	awaitUsage(g.Gateway, "ada", want)

	ctx, leave := context.WithCancel(t.Context())
	go func() { _, _ = harness.Do(ctx, g.Call(fixture.ChatPath, "c", false, "hang")) }()
	g.Eventually(func() error {
		if n := len(g.Main.Requests()); n < 3 {
			return fmt.Errorf("%d requests have arrived", n)
		}
		return nil
	})

	leave()
	want["(other)"] = llmtest.Tokens{Input: input}
	awaitUsage(g.Gateway, "ada", want)
}

// TestLLMUnreadResponses: the provider's counts are charged, whatever a hook or the client does with a complete
// response.
func TestLLMUnreadResponses(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	g.Module("filter", `const what = (ctx) => ctx.request().headers.get("X-Mock");
		export const requestModifier = (ctx) => { if (what(ctx) === "canned") return Response.json({}); };
		export const responseModifier = async (ctx) => {
			if (what(ctx) === "strip") ctx.upstream().writeJson({ id: (await ctx.upstream().readJson()).id });
			if (what(ctx) === "block") return new Response("no", { status: 403 });
			if (what(ctx) === "throw") throw new Error("no");
		};`)

	route := fixture.LLMRoute(fixture.Budget(1e9), fixture.With("llm", fields{}))
	route["modules"] = []string{"filter"}
	g.Put("route", "llm", route)
	for what, status := range map[string]int{"canned": 200, "strip": 200, "block": 403, "throw": 500} {
		if got := g.Do(g.Call(fixture.ChatPath, "m", false, what)); got.Status != status {
			t.Errorf("a call with the hook's action %q: want %d, got %s", what, status, got)
		}
	}

	res := g.Open(g.Call(fixture.ChatPath, "m", true, "late"))
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		if strings.Contains(lines.Text(), `"finish_reason":"stop"`) {
			break
		}
	}

	_ = res.Body.Close()
	g.Eventually(func() error {
		if n := strings.Count(g.Log(), `"input_tokens"`); n != 4 || g.Main.Reported("m").Input < 4000 {
			return fmt.Errorf(
				"%d requests were charged and the provider reported %d input tokens, want 4 and at least 4000",
				n,
				g.Main.Reported("m").Input,
			)
		}
		return nil
	})

	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"m": g.Main.Reported("m")})
}
