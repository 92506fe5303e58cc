package requests

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// awaitFailing waits until exactly the given tasks are failing.
func awaitFailing(g *fixture.LLMGateway, want ...string) {
	g.T.Helper()
	g.Eventually(func() error {
		var got []string
		for _, e := range fixture.QueryStats[traffic.Events](g.Gateway, "/events").Failing {
			got = append(got, e.Summary())
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("failing tasks: got %q, want %q", got, want)
		}
		return nil
	})
}

// wantCallStatus sends a call, checks its status, and returns its body.
func wantCallStatus(g *fixture.LLMGateway, call harness.Request, want int) string {
	g.T.Helper()
	got := g.Do(call)
	if got.Status != want {
		g.T.Fatalf("POST %s: got %s, want %d", call.URL, got, want)
	}
	return got.Body
}

// awaitEntryCount waits until a counter of an entry is n. A call may be counted after the client has its response.
func awaitEntryCount(g *fixture.LLMGateway, counter, entry string, n int) {
	g.T.Helper()
	awaitMetric(g, fmt.Sprintf(`dgate_llm_%s_total{entry=%q,namespace="default",route="llm"} %d`, counter, entry, n))
}

// awaitMetric waits until the metrics have a line.
func awaitMetric(g *fixture.LLMGateway, want string) {
	g.T.Helper()
	g.Eventually(func() error {
		got := g.Do(harness.Request{URL: g.Admin + "/dgate/metrics"}).Body
		if !strings.Contains(got, want+"\n") {
			return fmt.Errorf("want %s in\n%s", want, fixture.OwnMetrics(got))
		}
		return nil
	})
}

// A provider's 429 is reported although no other entry follows, and only a successful call to the model ends that.
func TestLLMThrottledProviderIsReported(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	const cause = " failing: the provider responded with 429"

	for _, tt := range []struct {
		step  fields
		entry string
	}{
		{fastModelStep(fields{"model": "m"}), "m of main"},
		{fixture.With("llm", fields{}), "service main"},
	} {
		g.Put("route", "llm", fixture.LLMRoute(tt.step))
		wantCallStatus(g, g.Call(fixture.ChatPath, "fast", false, "status=400"), http.StatusBadRequest)
		awaitFailing(g)

		for range 5 {
			wantCallStatus(g, g.Call(fixture.ChatPath, "fast", false, "status=429"), http.StatusTooManyRequests)
		}
		awaitEntryCount(g, "throttled", tt.entry, 5)
		wantCallStatus(g, g.Call("/v1/messages/count_tokens", "fast", false, ""), http.StatusOK)
		awaitFailing(g, "llm "+tt.entry+cause)
		g.WantText("status", g.CLI("status"), tt.entry)

		wantCallStatus(g, g.Call(fixture.ChatPath, "fast", true, ""), http.StatusOK)
		awaitFailing(g)
		awaitEntryCount(g, "successes", tt.entry, 1)
	}

	g.Put("route", "llm", fixture.LLMRoute(fastModelStep(fields{}, fields{"service": "spare"})))
	for range 5 {
		wantCallStatus(g, g.Call(fixture.ChatPath, "fast", false, "status=429"), http.StatusTooManyRequests)
	}
	awaitFailing(g, "llm fast of main"+cause, "llm fast of spare"+cause)
}

// A provider without credit may respond with 402, which is then handled like 429.
func TestLLMProviderWithoutCreditIsNoticed(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	g.Service("main", fields{"credential": fields{"secret": "main"}}, g.Main.URL) // without retryOn
	g.Module("worker", `export default { fetch: (request) => fetch(request) };`)
	const cause = " of main failing: the provider responded with 402"

	for model, steps := range map[string][]fields{"plain": nil, "worker": {{"module": "worker", "origin": true}}} {
		g.Put("route", "llm", fixture.LLMRoute(append([]fields{fastModelStep(fields{"model": model})}, steps...)...))
		for range 5 {
			wantCallStatus(g, g.Call(fixture.ChatPath, "fast", false, "status=402"), http.StatusPaymentRequired)
		}
		awaitEntryCount(g, "throttled", model+" of main", 5)
	}
	awaitFailing(g, "llm plain"+cause, "llm worker"+cause)

	g.Put("route", "llm", fixture.LLMRoute(fastModelStep(fields{}, fields{"service": "spare"})))
	wantCallStatus(g, g.Call(fixture.ChatPath, "fast", false, "status=402&only=main"), http.StatusOK)
}

// A response with 200 and only an error is a failure of the upstream, or of the client if its request is invalid.
func TestLLMStreamWithOnlyAnErrorIsNoSuccess(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	g.Module("worker", `export default { fetch: (request) => fetch(request) };`)
	llm := fixture.With("llm", fields{})

	var want []string
	for _, route := range []fields{
		fixture.LLMRoute(llm), fixture.LLMRoute(llm, fields{"module": "worker", "origin": true}),
	} {
		g.Put("route", "llm", route)
		for _, tt := range []struct{ data, outcome string }{
			{`{"type":"error","error":{"type":"overloaded_error"}}`, "upstream"},
			{`{"response":{"error":{"code":"insufficient_quota"}}}`, "upstream"},
			{`{"error":{"code":"too_long","type":"invalid_request_error"}}`, "client"},
			{`{"delta":{"text":"Hi"}}`, ""}, // a success
		} {
			g.WantText(tt.data, post("ada", "/v1/messages", `"stream":true`, "data: "+tt.data+"\n\n"), " 200 ")
			want = append(want, tt.outcome)
			g.Eventually(func() error {
				var got []string
				for line := range strings.Lines(g.Log()) {
					if gjson.Get(line, "dgate.route").Str == "llm" {
						got = append(got, gjson.Get(line, "dgate.outcome").Str)
					}
				}
				if !slices.Equal(got, want) {
					return fmt.Errorf("the log has the outcomes %q, want %q", got, want)
				}
				return nil
			})
		}
	}
	awaitMetric(g, `dgate_requests_total{code="502",namespace="default",route="llm"} 4`)
}

func TestLLMBusyProviderIsNotReported(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	g.Put("route", "llm", fixture.LLMRoute(fixture.With("llm", fields{})))

	for round := 1; round <= 6; round++ {
		wantCallStatus(g, g.Call(fixture.ChatPath, "m", false, ""), http.StatusOK)
		awaitEntryCount(g, "successes", "service main", round)
		wantCallStatus(g, g.Call(fixture.ChatPath, "m", false, "status=429"), http.StatusTooManyRequests)
		awaitEntryCount(g, "throttled", "service main", round)
	}

	if got := fixture.QueryStats[traffic.Events](g.Gateway, "/events").Failing; len(got) != 0 {
		t.Errorf("failing tasks: got %+v, want none", got)
	}
}

// A stream with only an error is counted and reported. The client gets it unchanged, and no other entry is tried.
func TestLLMStreamWithOnlyAnErrorIsReported(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	const cause = "the provider responded with 200, but sent only "
	streams := []struct{ model, data, message string }{
		{"anthropic", `{"type":"error","error":{"type":"overloaded_error"}}`, "the error overloaded_error"},
		{"gemini", `{"error":{"code":503,"status":"UNAVAILABLE"}}`, "the error UNAVAILABLE"},
		{"openai", `{"response":{"error":{"code":"insufficient_quota"}}}`, "the error insufficient_quota"},
		{"quoting", `{"error":{"code":"` + fixture.LLMPrompt + `"}}`, "an error"},
		{"with-text", `{"delta":{"text":"Hi"}}` + "\n\ndata: " + `{"error":{"code":"late"}}`, ""},
		{"with-parts", `{"candidates":[{"text":"Hi"}]}` + "\n\ndata: " + `{"error":{"code":"late"}}`, ""},
	}

	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		body, _ := io.ReadAll(r.Body)
		for _, s := range streams {
			if strings.Contains(string(body), `"`+s.model+`"`) {
				fmt.Fprintf(w, "data: %s\n\n", s.data)
			}
		}
	}))
	t.Cleanup(provider.Close)
	g.Service("main", fields{"retryOn": []int{429}}, provider.URL)

	var failing []string
	for _, s := range streams {
		g.Put("route", "llm", fixture.LLMRoute(fastModelStep(fields{"model": s.model}, fields{"service": "spare"})))
		g.WantText("the stream", wantCallStatus(g, g.Call("/v1/messages", "fast", true, ""), http.StatusOK), s.data)

		entry := s.model + " of main"
		counter := "successes"
		if s.message != "" {
			counter = "stream_errors"
			failing = append(failing, "llm "+entry+" failing: "+cause+s.message)
		}
		awaitEntryCount(g, counter, entry, 1)
		awaitFailing(g, failing...)
	}

	if got := g.Spare.Requests(); len(got) != 0 {
		t.Errorf("the second entry got %q, want no request", got)
	}
}

func sharedBudget(limit int, window string) fields {
	return fixture.With("rate-limit", fields{
		"name": "company", "limit": limit, "window": window, "count": "tokens", "by": "all",
	})
}

// A spent budget is reported only if all clients share it.
func TestLLMSpentSharedBudgetIsReported(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	llm := fixture.With("llm", fields{})
	spend := func(budget fields) {
		t.Helper()
		g.Put("route", "llm", fixture.LLMRoute(budget, llm))
		g.Eventually(func() error {
			if got := g.Do(g.Call(fixture.ChatPath, "m", false, "")); got.Status != http.StatusTooManyRequests {
				return fmt.Errorf("got %s, want 429", got)
			}
			return nil
		})
	}

	spend(fixture.Budget(10))
	spend(sharedBudget(10, "30m"))
	awaitFailing(g)

	spend(sharedBudget(10, "month"))
	const cause = "the shared budget of 10 tokens in this month is used up"
	awaitFailing(g, "budget company (tokens per month) failing: "+cause)
	g.WantText("status", g.CLI("status"), "company (tokens per month)")
	g.Shows(t, "/dgate/metrics", `dgate_shared_budget_spent{budget="company (tokens per month)",namespace="default"} 1`)

	g.Put("route", "llm", fixture.LLMRoute(sharedBudget(1e6, "month"), llm))
	wantCallStatus(g, g.Call(fixture.ChatPath, "m", false, ""), http.StatusOK)
	awaitFailing(g)
	if metrics := g.Page(t, "/dgate/metrics"); strings.Contains(metrics, "dgate_shared_budget_spent{") {
		t.Error("got the metric dgate_shared_budget_spent after the limit was raised, want none")
	}
}

// Only usage --shared lists shared budgets, once for all routes that have them.
func TestUsageOfSharedBudgets(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	route := fixture.LLMRoute(
		fixture.Budget(1e6), sharedBudget(2e6, "month"), sharedBudget(3e6, "24h"), fixture.With("llm", fields{}),
	)
	g.Put("route", "llm", route)
	g.Put("route", "other", fields{"paths": []string{"/v2/messages"}, "service": "main", "use": route["use"]})
	wantCallStatus(g, g.Call(fixture.ChatPath, "m", false, ""), http.StatusOK)
	reported := g.Main.Reported("m")
	used := reported.Input + reported.Output

	type row struct {
		Consumer, Quota, Window string
		Limit, Used             int
	}
	for flags, want := range map[string][]row{
		"":                           {{"ada", "budget", "month", 1e6, used}, {"ada", "", "month", 0, used}},
		"--shared":                   {{"", "company", "1d", 3e6, used}, {"", "company", "month", 2e6, used}},
		"--shared --period previous": {{"", "company", "month", 2e6, 0}},
	} {
		g.Eventually(func() error {
			var got []row
			out := g.CLI(strings.Fields("usage -o json " + flags)...)
			if err := json.Unmarshal([]byte(out), &got); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				return fmt.Errorf("usage %s (-want +got):\n%s", flags, diff)
			}
			return nil
		})
	}

	g.WantText("by plan", g.CLI("usage", "--shared", "--by-plan"), "one count for all plans")
}
