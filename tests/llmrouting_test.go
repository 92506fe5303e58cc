package tests

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

func TestLLMFailover(t *testing.T) {
	t.Parallel()
	g := startLLM(t)
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, _ = io.Copy(io.Discard, r.Body); strings.HasPrefix(r.URL.Path, "/body") {
			w.WriteHeader(http.StatusTooManyRequests)
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(broken.Close)
	g.service("dead", nil, "http://"+ports.Free(t))
	g.service("silent", nil, broken.URL)
	g.service("endless", fields{"retryOn": []int{429}}, broken.URL+"/body")
	g.service("keyless", fields{"credential": fields{"secret": "missing"}}, g.main.URL)
	g.module("rescue", `export const errorHandler = () => new Response("sorry", { status: 503 });`)
	last := fields{"service": "spare", "model": "small"}
	for _, modules := range [][]string{nil, {"rescue"}} {
		route := llmRoute(budget(1e9), models(
			fields{"service": "dead"}, fields{"service": "silent"}, fields{"service": "endless"},
			fields{"service": "keyless"}, fields{"model": "big"}, last,
		))
		route["modules"] = modules
		g.put("route", "llm", route)
		for mock, want := range map[string]string{
			"":                     `"model":"big"`,
			"status=429&only=main": `"model":"small"`,
			"status=500&only=main": "main says 500",
			"status=429":           "spare says 429",
		} {
			got := g.do(g.call(chatPath, "fast", true, mock))
			if !strings.Contains(got.Body, want) || len(got.Header["X-Failed"]) > strings.Count(want, "says") ||
				len(got.Header["Ratelimit"]) != 1 {
				t.Errorf("%q with the modules %v: want %s in\n%s", mock, modules, want, got)
			}
		}
	}
	if sent := g.spare.Requests()[0]; sent != `{"model":"small","stream":true,"messages":[{"role":"user","content":"`+
		llmPrompt+`"}],"stream_options":{"include_usage":true}}` {
		t.Errorf("the second provider got %s", sent)
	}
	g.awaitUsage("ada", map[string]llmtest.Tokens{"big": g.main.Reported("big"), "small": g.spare.Reported("small")})
	g.wantText("deleting a service", g.cli("service", "delete", "spare"), "route", "llm")
	g.service("paid", fields{"use": []fields{with("key-auth", fields{}), budget(9), with("llm", fields{})}}, g.main.URL)
	g.put("route", "paid", fields{"paths": []string{"/paid"}, "service": "paid"})
	g.wantText(
		"a public route",
		g.cli(
			"route", "create", "open", "paths=/open", "service=dead",
			`use:=[{"llm": {"models": {"a": [{"service": "paid"}]}}}]`,
		),
		"reach service paid without its step key-auth",
	)
	g.wantText("the audit", g.cli("audit", "-o", "json"), `"sharesServiceWith": "paid"`)
	g.wantText(
		"a missing service",
		fmt.Sprint(g.tryPut("route", "llm", llmRoute(models(fields{"service": "spar"})))),
		"use[1].llm.models.fast[0].service",
	)
}

// TestLLMRejections: every error of the route has the provider's format, also with errors: json.
func TestLLMRejections(t *testing.T) {
	t.Parallel()
	g := startLLM(t)
	g.service("dead", nil, "http://"+ports.Free(t))
	g.apply(
		`{"operations": [{"kind": "namespace", "put": {"name": "default", "errors": "json", "use": [{"cors": {"origins": "*"}}]}}]}`,
	)
	sliding := with("rate-limit", fields{"limit": 1000, "window": "1h", "count": "tokens"})
	g.put(
		"route",
		"llm",
		llmRoute(
			with("validate", fields{"headers": fields{"properties": fields{"x-bad": false}}}),
			sliding,
			with("llm", fields{"models": fields{"fast": []fields{{}}, "dead": []fields{{"service": "dead"}}}}),
		),
	)
	check := func(model string, edit func(*harness.Request), status int, openAI, anthropic string, more ...string) {
		t.Helper()
		for path, want := range map[string]string{
			chatPath:       `"param":null,"type":"` + openAI + `"}}`,
			"/v1/messages": `"type":"` + anthropic + `"},"type":"error"}`,
		} {
			req := g.call(path, model, false, "")
			req.Header.Set("Origin", "https://a.test")
			edit(&req)
			got := g.do(req).String()
			g.wantText(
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
			if strings.Contains(got, "X-Should-Retry") != (status == http.StatusTooManyRequests) ||
				strings.Contains(got, "127.0.0.1") {
				t.Errorf("%s: %s", path, got)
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
	g.wantText(
		"the request that exceeds the budget", g.do(g.call(chatPath, "fast", true, "")).String(), " 200 ", ";r=1000;",
	)
	check(
		"fast", unchanged, 429, "insufficient_quota", "rate_limit_error", "X-Should-Retry: false", "Retry-After: 3",
		"the budget of 1000 tokens",
	)
}

// TestLLMNeedsUsage: no change leaves a route with a budget that nothing charges.
func TestLLMNeedsUsage(t *testing.T) {
	t.Parallel()
	g := startLLM(t)
	llm := with("llm", fields{})
	service := func(steps ...fields) error {
		return g.tryPut("service", "main", fields{"urls": []string{g.main.URL}, "use": steps})
	}
	namespace := func(steps ...fields) error {
		data, _ := json.Marshal(fields{"use": steps}) //nolint:errchkjson // it has only plain values
		return harness.Put(g.Admin+"/dgate/api/v1/namespace/default", string(data))
	}
	for i, tt := range []struct {
		err      error
		rejected bool
	}{
		{g.tryPut("route", "llm", llmRoute(budget(9))), true},
		{g.tryPut("route", "llm", llmRoute()), false},
		{service(budget(9)), true},
		{namespace(budget(9)), true},
		{service(llm), false},
		{namespace(budget(9)), false},
		{service(), true},
		{g.tryPut("route", "other", fields{"paths": []string{"/other"}, "service": "spare"}), true},
		{namespace(budget(9), llm), false},
		{service(), false},
		{namespace(budget(9)), true},
	} {
		if (tt.err != nil) != tt.rejected ||
			tt.rejected && !strings.Contains(tt.err.Error(), "no step that counts them: add llm") {
			t.Errorf("change %d: %v", i, tt.err)
		}
	}
}

// TestLLMCandidates: a rehearsal charges nothing and compares what the provider would get, and a canary has its own
// models.
func TestLLMCandidates(t *testing.T) {
	t.Parallel()
	g := startLLM(t)
	big, small := fields{"model": "big"}, fields{"service": "spare", "model": "small"}
	g.put("route", "llm", llmRoute(budget(1e9), models(small, big)))
	route := func(steps ...fields) operation { return operation{Kind: "route", Put: llmRoute(steps...)} }
	tagged := route(budget(1e9), models(small, big))
	tagged.Put["tags"] = []string{"new"}
	for _, tt := range []struct {
		change     operation
		mock, want string
	}{
		{tagged, "", candidate.Unchanged},
		{tagged, "status=429&only=spare", "failed over"},
		{route(budget(1e9), models(fields{"service": "spare", "model": "tiny"})), "", "request body"},
		{route(budget(1e9), models(fields{"model": "small"}, big)), "", "upstream"},
		{
			operation{
				Kind: "service",
				Put: fields{
					"name":       "spare",
					"urls":       []string{g.spare.URL},
					"credential": fields{"secret": "spare"},
					"retryOn":    []int{500},
				},
			},
			"status=500",
			"failed over",
		},
		{route(budget(1e9), with("llm", fields{"models": fields{"slow": []fields{big}}})), "", "200 → 404"},
		{operation{Kind: "service", Put: fields{"name": "spare", "urls": []string{g.main.URL}}}, "", "upstream"},
	} {
		id := g.try("rehearse=1h", tt.change).ID
		for i := range 20 {
			g.do(g.call(chatPath, "fast", i%2 == 0, tt.mock))
		}
		report := g.awaitReport(id, func(r *candidate.Report) bool {
			return r.Decided+undecided(r) >= 20
		})
		if got := outcomeOf(report); !strings.Contains(got, tt.want) {
			t.Errorf("%v: %s, want %s", tt.change.Put, got, tt.want)
		}
		g.cli("candidate", "abort")
	}
	g.try("canary=100", route(budget(1e9), models(fields{"service": "new", "model": "tiny"})),
		operation{
			Kind: "service",
			Put:  fields{"name": "new", "urls": []string{g.spare.URL}, "credential": fields{"secret": "spare"}},
		})
	g.wantText("the canary's response", g.do(g.call(chatPath, "fast", false, "")).Body, `"model": "tiny"`)
	g.awaitUsage("ada", map[string]llmtest.Tokens{
		"big": g.main.Reported("big"), "small": g.spare.Reported("small"), "tiny": g.spare.Reported("tiny"),
	})
}
