package requests

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

// TestLLMIsolation: clients see nothing that the provider has stored, and the provider none of their credentials.
func TestLLMIsolation(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	echo := httptest.NewServer(
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "echo ", r.URL, r.Header) }),
	)
	t.Cleanup(echo.Close)
	g.Service("main", fields{"credential": fields{"secret": "main", "header": "Api-Key"}}, echo.URL)

	send := func(line string, header ...string) string {
		method, path, _ := strings.Cut(line, " ")
		r := g.Call(path, "fast", false, "")
		r.Method = method
		if method != http.MethodPost {
			r.Body = nil
		}
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		return g.Do(r).String()
	}

	route := fixture.LLMRoute()
	route["use"] = []fields{
		fastModelStep(
			fields{},
		),
		fixture.With("key-auth", fields{"forward": true}),
		fixture.With("caddy", "request_header +Cookie own=1"),
	}

	g.Put("route", "llm", route)
	g.Put("route", "short", fields{
		"paths": []string{"/ask"}, "rewrite": fixture.ChatPath, "service": "main", "use": route["use"],
	})
	g.Put("route", "stored", fields{
		"paths": []string{"/stored"}, "rewrite": "/v1/files", "service": "main", "use": route["use"],
	})
	for _, line := range []string{
		"GET " + fixture.ChatPath,
		"GET /ask",
		"GET /v1/chat/Completion%73;a/",
		"GET " + fixture.ChatPath + "/1/messages",
		"DELETE /v1/responses/1",
		"DELETE /v1/models/ft",
		"GET /v1/files",
		"DELETE /v1/files/f",
		"GET /v1/messages/batches",
		"POST /v1/batches",
		"GET /stored",
	} {
		g.WantText(line, send(line), " 403 ", "allow_stored")
	}

	for _, line := range []string{"POST /ask", "GET /v1/version"} {
		got := send(line, "Cookie", "session=key-of-a-page", "Authorization", "Basic key-of-a-site")
		g.WantText(line, got, "main-key", "own=1")
		if strings.Contains(got, "key-of-") {
			t.Errorf("%s: a credential of the client (key-of-) reached the provider: %s", line, got)
		}
	}

	g.WantText(
		"the models", send("GET /v1/models"), `"data":[{"created":0,"id":"fast","object":"model","owned_by":"system"}]`,
	)
	withBody := g.Call("/v1/models", "fast", false, "")
	withBody.Method = http.MethodGet
	g.WantText("the models, with a body", g.Do(withBody).String(), " 400 ")
	g.WantText("one model", send("GET /v1/models/fast", "Anthropic-Version", "1"), `"display_name":"fast"`)
	g.WantText("another model", send("GET /v1/models/slow"), " 404 ")
	g.WantText("the models without a key", send("GET /v1/models", "X-Api-Key", ""), " 401 ")
	g.Put("route", "llm", fixture.LLMRoute(fixture.With("llm", fields{"allow_stored": true})))
	g.WantText("with allow_stored", send("DELETE /v1/responses/1"), "echo ")
	g.WantText("files with allow_stored", send("GET /v1/files"), "echo ")

	g.Service("main", nil, echo.URL)
	g.WantText("the client's own key", send("POST "+fixture.ChatPath, "Api-Key", "own-key"), "own-key")
	if got := send("POST "+fixture.ChatPath, "Authorization", "Basic YWRhOng="); !strings.Contains(got, "echo ") ||
		strings.Contains(got, "Basic") {
		t.Errorf("POST with ada's password: want it to reach the provider without Basic credentials, got %s", got)
	}
}

// TestLLMCredentials: no provider gets a credential of the client, whether it is an entry of models or a mirror.
func TestLLMCredentials(t *testing.T) {
	t.Parallel()
	g, seen := fixture.StartLLM(t), make(chan string, 8)
	provider := httptest.NewServer(
		http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { seen <- fmt.Sprint(r.URL, r.Header) }),
	)
	t.Cleanup(provider.Close)
	g.Service("main", fields{"credential": fields{"secret": "main"}}, provider.URL)
	g.Service("spare", nil, provider.URL)

	g.Put(
		"route",
		"llm",
		fixture.LLMRoute(
			fixture.With("mirror", fields{"service": "spare"}),
			fixture.With("caddy", "uri query +api_key own"),
			fixture.With(
				"llm",
				fields{"models": fields{"paid": []fields{{}}, "free": []fields{{"service": "spare"}}}},
			),
		),
	)

	check := func(model, query string, header ...string) {
		t.Helper()
		r := g.Call(fixture.ChatPath+query, model, false, "")
		for _, name := range header {
			r.Header.Set(name, "a=key-of-a-site")
		}

		r.Header.Set("Referer", "https://example.com/?k="+r.Header.Get("X-Api-Key"))
		r.Header.Set("Idempotency-Key", "once")
		if got := g.Do(r); got.Status != http.StatusOK {
			t.Fatalf("calling the model %s: want 200, got %s", model, got)
		}

		for range 2 {
			got := <-seen
			g.WantText(model, got, "api_key=own", "api-version=1", "once")
			if strings.Contains(got, "key-of-") {
				t.Errorf("model %s: a credential of the client (key-of-) reached a provider: %s", model, got)
			}
		}
	}

	for _, model := range []string{"paid", "free"} {
		check(
			model, "?key=key-of-a-page&api-version=1", "Cookie", "Api-Key", "Cf-Access-Jwt-Assertion",
			"X-Forwarded-Access-Token", "OpenAI-Organization", "OpenAI-Project",
			"Anthropic-Workspace-Id", "Anthropic-User-Profile-Id",
		)
	}

	g.Service("main", nil, provider.URL)
	check("paid", "?api-version=1", "Cookie")
}

// TestLLMAccountOfStep: the provider gets the account that a step chooses, and never one that only the client chooses.
func TestLLMAccountOfStep(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["Openai-Project"], r.Header["Anthropic-Workspace-Id"])
	}))
	t.Cleanup(provider.Close)
	g.Service("main", fields{"credential": fields{"secret": "main"}}, provider.URL)

	hook := func(method string) string {
		return `export const requestModifier = (ctx) => {
			for (const name of ["openai-project", "anthropic-workspace-id"]) ctx.request().headers.` + method + `(name, "team");
		};`
	}

	g.Module("sets", hook("set"))
	g.Module("appends", hook("append"))
	g.Module("writes-back", `export const requestModifier = (ctx) => {
		const { headers } = ctx.request();
		for (const [name, value] of [...headers.entries()]) headers.set(name, value.trim());
	};`)

	g.Module("assigns", `export const requestModifier = (ctx) => {
		const { headers } = ctx.request();
		Object.assign(headers, { ...headers.clone(), "X-A": "1" });
	};`)
	g.Put("module", "standard", fields{"payload": []byte(hook("set")), "edition": 2027})

	accounts := fields{"OpenAI-Project": "team", "anthropic-workspace-id": "team"}
	directives := func(matcher string) fields {
		return fixture.With("caddy", fmt.Sprintf(
			"request_header %[1]s OpenAI-Project team\nrequest_header %[1]s anthropic-workspace-id team", matcher,
		))
	}

	const chosen, none = "[team] [team]", "[] []"
	for name, tt := range map[string]struct {
		step fields
		want string
	}{
		"headers":                    {fixture.With("headers", fields{"request_set": accounts}), chosen},
		"directive":                  {directives(""), chosen},
		"hook":                       {fields{"module": "sets"}, chosen},
		"hook with standard Headers": {fields{"module": "standard"}, chosen},
		"skipped step":               {fields{"headers": fields{"request_set": accounts}, "when": "method('PUT')"}, none},
		"directive for other paths":  {directives("/other"), none},
		"headers that adds":          {fixture.With("headers", fields{"request_add": accounts}), none},
		"hook that writes all back":  {fields{"module": "writes-back"}, none},
		"hook that assigns a copy":   {fields{"module": "assigns"}, none},
		"hook that appends":          {fields{"module": "appends"}, none},
	} {
		llm := fixture.With("llm", fields{})
		for _, steps := range [][]fields{{llm, tt.step}, {tt.step, llm}} {
			g.Put("route", "llm", fixture.LLMRoute(steps...))
			for _, sent := range []string{"team", "other"} {
				r := g.Call(fixture.ChatPath, "fast", false, "")
				r.Header.Set("OpenAI-Project", sent)
				r.Header.Set("Anthropic-Workspace-Id", sent)

				if got := g.Do(r); got.Body != tt.want {
					t.Errorf("%s, %v, the client sends %s: got %s, want %s", name, steps, sent, got, tt.want)
				}
			}
		}
	}
}

// TestLLMServiceBudgets: the budget of a service limits and counts what that service serves, wherever llm is listed.
func TestLLMServiceBudgets(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	llm := fixture.With("llm", fields{"models": fields{"paid": []fields{{}}, "free": []fields{{"service": "spare"}}}})
	expect := func(model string, statuses ...int) {
		t.Helper()
		for _, status := range statuses {
			if got := g.Do(g.Call(fixture.ChatPath, model, false, "")); got.Status != status {
				t.Fatalf("%s: want %d in %s", model, status, got)
			}
		}
	}

	limit := func(window string) fields {
		return fixture.With("rate-limit", fields{"limit": 500, "window": window, "count": "tokens"})
	}
	g.Put("route", "llm", fixture.LLMRoute(llm))
	g.Service("main", fields{"credential": fields{"secret": "main"}, "use": []fields{limit("1h"), llm}}, g.Main.URL)
	expect("free", 200, 200)
	expect("paid", 200, 429)

	list := g.Call("/v1/models", "", false, "")
	list.Method, list.Body = http.MethodGet, nil
	g.WantText("the models", g.Do(list).String(), `"id":"free"`)
	expect("free", 200)
	g.Put("route", "llm", fixture.LLMRoute())
	expect("paid", 429)
	expect("free", 200)
	g.Service("spare", fields{"credential": fields{"secret": "spare"}, "use": []fields{limit("2h")}}, g.Spare.URL)
	expect("free", 200, 429)
}

// TestUsageReport: the report has every consumer, and the models that the provider was asked for.
func TestUsageReport(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(
			w,
			`{"usage":{"input_tokens":1,"output_tokens":2,"iterations":[{"type":"advisor_message","model":"wise","input_tokens":10,"output_tokens":20}]}}`,
		)
	}))
	t.Cleanup(provider.Close)
	g.Service("main", nil, provider.URL)
	g.Module(
		"swap",
		`export const requestModifier = (ctx) => ctx.request().writeJson({ ...ctx.request().readJson(), model: "=1,2" });`,
	)

	g.Put(
		"route",
		"llm",
		fixture.LLMRoute(
			fixture.Budget(1000),
			fixture.Budget(2000),
			fixture.With("llm", fields{}),
			fields{"module": "swap"},
		),
	)

	call := g.Call("/v1/messages", "", false, "")
	call.Body = strings.NewReader(`{"model":"m","tools":[{"model":"wise"}]}`)
	g.Do(call)
	var puts []string
	for i := range 1000 { // with ada, more than a page
		puts = append(puts, fmt.Sprintf(`{"kind": "consumer", "put": {"name": "c%d"}}`, i))
	}

	g.Apply(`{"operations": [` + strings.Join(puts, ",") + `]}`)
	g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1000), fixture.With("llm", fields{})))
	awaitUsage(
		g.Gateway,
		"ada",
		map[string]llmtest.Tokens{"=1,2": {Input: 1, Output: 2}, "wise": {Input: 10, Output: 20}},
	)

	g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1000), fixture.Budget(2000), fixture.With("llm", fields{})))

	g.WantText(
		"CSV", g.CLI("usage", "-o", "csv"), "consumer,plan,quota,model,", "\nada,,budget,,month,",
		",tokens,2000,33,,,,,,,\n", `ada,,,"'=1,2",month,`, ",30,10,0,20,0,0,,\n",
	)

	g.WantText("the table", g.CLI("usage", "-o", "table"), "CONSUMER", " =1,2 ", "\nc999 ")
	for period, want := range map[string]int{"current": 1003, "previous": 0} {
		var rows []usageRow
		out := g.CLI("usage", "--period", period)
		if json.Unmarshal([]byte(out), &rows) != nil || len(rows) != want {
			t.Errorf("%s: %d rows: %.500s", period, len(rows), out)
		} else if want > 0 && rows[0].Used != 33 {
			t.Errorf("%s: the first row is %+v", period, rows[0])
		}
	}

	g.WantText("another period", g.CLI("usage", "--period", "may"), "period must be current or previous")
	g.WantText("another namespace", g.CLI("usage", "-n", "nowhere"), "not found")
}
