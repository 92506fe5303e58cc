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

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestLLMFailoverNeedsNoRetryOn(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	g.Service("main", fields{"credential": fields{"secret": "main"}}, g.Main.URL)
	entries := fastModelStep(fields{"model": "big"}, fields{"service": "spare", "model": "small"})
	g.Put("route", "llm", fixture.LLMRoute(entries))

	for mock, want := range map[string]string{
		"status=400&only=main": "main says 400",
		"status=429&only=main": `"model":"small"`,
		"status=500&only=main": `"model":"small"`,
		"status=529&only=main": `"model":"small"`,
		"status=503":           "spare says 503",
	} {
		if got := g.Do(g.Call(fixture.ChatPath, "fast", true, mock)); !strings.Contains(got.Body, want) {
			t.Errorf("mock %q: want %s in the body, got %s", mock, want, got)
		}
	}
}

func TestLLMFailover(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if strings.HasPrefix(r.URL.Path, "/body") {
			w.WriteHeader(http.StatusTooManyRequests)
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(broken.Close)
	g.Service("dead", nil, "http://"+ports.Free(t))
	g.Service("silent", nil, broken.URL)
	g.Service("endless", fields{"retryOn": []int{429}}, broken.URL+"/body")
	g.Service("keyless", fields{"credential": fields{"secret": "missing"}}, g.Main.URL)
	g.Module("rescue", `export const errorHandler = () => new Response("sorry", { status: 503 });`)

	last := fields{"service": "spare", "model": "small"}
	for _, modules := range [][]string{nil, {"rescue"}} {
		route := fixture.LLMRoute(fixture.Budget(1e9), fastModelStep(
			fields{"service": "dead"}, fields{"service": "silent"}, fields{"service": "endless"},
			fields{"service": "keyless"}, fields{"model": "big"}, last,
		))

		route["modules"] = modules
		g.Put("route", "llm", route)
		for mock, want := range map[string]string{
			"":                     `"model":"big"`,
			"status=429&only=main": `"model":"small"`,
			"status=500&only=main": "main says 500",
			"status=429":           "spare says 429",
		} {
			got := g.Do(g.Call(fixture.ChatPath, "fast", true, mock))
			if !strings.Contains(got.Body, want) {
				t.Errorf("mock %q, modules %v: want %s in the body, got %s", mock, modules, want, got)
			}
			if most := strings.Count(want, "says"); len(got.Header["X-Failed"]) > most {
				t.Errorf("mock %q, modules %v: want at most %d X-Failed headers, got %s", mock, modules, most, got)
			}
			if len(got.Header["Ratelimit"]) != 1 {
				t.Errorf("mock %q, modules %v: want one RateLimit header, got %s", mock, modules, got)
			}
		}
	}

	if sent := g.Spare.Requests()[0]; sent != `{"model":"small","stream":true,"messages":[{"role":"user","content":"`+
		fixture.LLMPrompt+`"}],"stream_options":{"include_usage":true}}` {
		t.Errorf("the second provider got %s, want the client's request with the model small and include_usage", sent)
	}
	awaitUsage(
		g.Gateway,
		"ada",
		map[string]llmtest.Tokens{"big": g.Main.Reported("big"), "small": g.Spare.Reported("small")},
	)

	g.WantText("deleting a service", g.CLI("service", "delete", "spare"), "route", "llm")
	g.Service(
		"paid",
		fields{"use": []fields{fixture.With("key-auth", fields{}), fixture.Budget(9), fixture.With("llm", fields{})}},
		g.Main.URL,
	)

	g.Put("route", "paid", fields{"paths": []string{"/paid"}, "service": "paid"})
	g.WantText(
		"a public route",
		g.CLI(
			"route", "create", "open", "paths=/open", "service=dead",
			`use:=[{"llm": {"models": {"a": [{"service": "paid"}]}}}]`,
		),
		"reach service paid without its step key-auth",
	)

	g.WantText("the audit", g.CLI("audit", "-o", "json"), `"sharesServiceWith": "paid"`)
	g.WantText(
		"a missing service",
		fmt.Sprint(g.TryPut("route", "llm", fixture.LLMRoute(fastModelStep(fields{"service": "spar"})))),
		"use[1].llm.models.fast[0].service",
	)
}

// TestLLMRejections: every error of the route has the provider's format, also with errors: json.
func TestLLMRejections(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	g.Service("dead", nil, "http://"+ports.Free(t))
	g.Apply(
		`{"operations": [{"kind": "namespace", "put": {"name": "default", "errors": "json", "use": [{"cors": {"origins": "*"}}]}}]}`,
	)

	sliding := fixture.With("rate-limit", fields{"limit": 1000, "window": "1h", "count": "tokens"})
	g.Put(
		"route",
		"llm",
		fixture.LLMRoute(
			fixture.With("validate", fields{"headers": fields{"properties": fields{"x-bad": false}}}),
			sliding,
			fixture.With("llm", fields{"models": fields{"fast": []fields{{}}, "dead": []fields{{"service": "dead"}}}}),
		),
	)

	check := func(model string, edit func(*harness.Request), status int, openAI, anthropic string, more ...string) {
		t.Helper()
		for path, want := range map[string]string{
			fixture.ChatPath: `"param":null,"type":"` + openAI + `"}}`,
			"/v1/messages":   `"type":"` + anthropic + `"},"type":"error"}`,
		} {
			req := g.Call(path, model, false, "")
			req.Header.Set("Origin", "https://a.test")
			edit(&req)
			got := g.Do(req).String()

			g.WantText(
				path,
				got,
				slices.Concat(
					[]string{
						fmt.Sprint(" ", status, " "),
						want,
						"Content-Type: application/json",
						"Access-Control-Allow-Origin: *",
					},
					more,
				)...,
			)
			if strings.Contains(got, "X-Should-Retry") != (status == http.StatusTooManyRequests) {
				t.Errorf("POST %s: want X-Should-Retry with 429 and with no other status, got %s", path, got)
			}
			if strings.Contains(got, "127.0.0.1") {
				t.Errorf("POST %s: the error reveals an internal address: %s", path, got)
			}
		}
	}

	unchanged := func(*harness.Request) {}
	check(
		"fast", func(r *harness.Request) { r.Header.Del("X-Api-Key") }, 401, "invalid_request_error",
		"authentication_error", "no valid credentials",
	)

	check(
		"fast", func(r *harness.Request) { r.Body = strings.NewReader("{") }, 400, "invalid_request_error",
		"invalid_request_error", "must be a JSON object",
	)
	check(
		"fast", func(r *harness.Request) { r.Header.Set("X-Bad", "1") }, 400, "invalid_request_error",
		"invalid_request_error", "x-bad",
	)

	check("slow", unchanged, 404, "invalid_request_error", "not_found_error", "Use one of: dead, fast.")
	check("dead", unchanged, 502, "server_error", "api_error")
	g.WantText(
		"the request that exceeds the budget",
		g.Do(g.Call(fixture.ChatPath, "fast", true, "")).String(),
		" 200 ",
		";r=1000;",
	)

	check(
		"fast", unchanged, 429, "insufficient_quota", "rate_limit_error", "X-Should-Retry: false", "Retry-After: 3",
		"the budget of 1000 tokens",
	)
}

// TestLLMStepIsRequiredByTokenBudgets: no change leaves a route with a budget that nothing charges.
func TestLLMStepIsRequiredByTokenBudgets(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	llm := fixture.With("llm", fields{})
	service := func(steps ...fields) error {
		return g.TryPut("service", "main", fields{"urls": []string{g.Main.URL}, "use": steps})
	}

	namespace := func(steps ...fields) error {
		data, _ := json.Marshal(fields{"use": steps}) //nolint:errchkjson // it has only plain values
		return harness.Put(g.Admin+"/dgate/api/v1/namespace/default", string(data))
	}
	for i, tt := range []struct {
		err      error
		rejected bool
	}{
		{g.TryPut("route", "llm", fixture.LLMRoute(fixture.Budget(9))), true},
		{g.TryPut("route", "llm", fixture.LLMRoute()), false},
		{service(fixture.Budget(9)), true},
		{namespace(fixture.Budget(9)), true},
		{service(llm), false},
		{namespace(fixture.Budget(9)), false},
		{service(), true},
		{g.TryPut("route", "other", fields{"paths": []string{"/other"}, "service": "spare"}), true},
		{namespace(fixture.Budget(9), llm), false},
		{service(), false},
		{namespace(fixture.Budget(9)), true},
	} {
		if (tt.err != nil) != tt.rejected {
			t.Errorf("change %d = %v, want it rejected: %t", i, tt.err, tt.rejected)
			continue
		}
		if tt.rejected && !strings.Contains(tt.err.Error(), "no step that counts them: add llm") {
			t.Errorf("change %d = %v, want an error that says to add llm to count the tokens", i, tt.err)
		}
	}
}

// TestLLMCandidates: a rehearsal charges nothing and compares what the provider would get, and a canary has its own
// models.
func TestLLMCandidates(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.StartLLM(t)
	big, small := fields{"model": "big"}, fields{"service": "spare", "model": "small"}
	g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1e9), fastModelStep(small, big)))

	route := func(steps ...fields) fixture.Operation {
		return fixture.Operation{Kind: "route", Put: fixture.LLMRoute(steps...)}
	}
	tagged := route(fixture.Budget(1e9), fastModelStep(small, big))
	tagged.Put["tags"] = []string{"new"}

	for _, tt := range []struct {
		change     fixture.Operation
		mock, want string
	}{
		{tagged, "", candidate.Unchanged},
		{tagged, "status=429&only=spare", "failed over"},
		{route(fixture.Budget(1e9), fastModelStep(fields{"service": "spare", "model": "tiny"})), "", "request body"},
		{route(fixture.Budget(1e9), fastModelStep(fields{"model": "small"}, big)), "", "upstream"},
		{
			fixture.Operation{
				Kind: "service",
				Put: fields{
					"name":       "spare",
					"urls":       []string{g.Spare.URL},
					"credential": fields{"secret": "spare"},
					"retryOn":    []int{500},
				},
			},
			"status=500",
			"failed over",
		},
		{route(fixture.Budget(1e9), fixture.With("llm", fields{"models": fields{"slow": []fields{big}}})), "", "200 → 404"},
		{fixture.Operation{Kind: "service", Put: fields{"name": "spare", "urls": []string{g.Main.URL}}}, "", "upstream"},
	} {
		id := g.Try("rehearse=1h", tt.change).ID
		for i := range 20 {
			g.Do(g.Call(fixture.ChatPath, "fast", i%2 == 0, tt.mock))
		}
		report := g.AwaitReport(id, func(r *candidate.Report) bool {
			return r.Decided+fixture.Undecided(r) >= 20
		})
		if got := fixture.OutcomeOf(report); !strings.Contains(got, tt.want) {
			t.Errorf("%v: %s, want %s", tt.change.Put, got, tt.want)
		}
		g.CLI("candidate", "abort")
	}

	g.Try("canary=100", route(fixture.Budget(1e9), fastModelStep(fields{"service": "new", "model": "tiny"})),
		fixture.Operation{
			Kind: "service",
			Put:  fields{"name": "new", "urls": []string{g.Spare.URL}, "credential": fields{"secret": "spare"}},
		})

	g.WantText("the canary's response", g.Do(g.Call(fixture.ChatPath, "fast", false, "")).Body, `"model": "tiny"`)
	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{
		"big": g.Main.Reported("big"), "small": g.Spare.Reported("small"), "tiny": g.Spare.Reported("tiny"),
	})
}
