package requests

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// awaitBill waits until the usage report as CSV has some parts.
func awaitBill(g *fixture.Gateway, parts ...string) {
	g.T.Helper()
	g.Eventually(func() error {
		out := g.CLI("usage", "-o", "csv")
		for _, part := range parts {
			if !strings.Contains(out, part) {
				return fmt.Errorf("want %q in\n%s", part, out)
			}
		}
		return nil
	})
}

// TestLLMTimeouts: an attempt that times out is charged its input, and one that finds no provider is not. The request
// is billed once.
func TestLLMTimeouts(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	t.Cleanup(silent.Close)
	g.Service("silent", fields{"requestTimeout": "1s"}, silent.URL)
	g.Spare.Close()

	slow := fields{"service": "silent", "model": "slow"}
	quota := fixture.With("rate-limit", fields{"name": "calls", "limit": 77, "window": "month"})
	for status, llm := range map[string]fields{
		" 504 ": fastModelStep(slow),
		" 200 ": fastModelStep(fields{"service": "spare", "model": "down"}, slow, fields{}),
	} {
		g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1e6), llm, quota))
		g.WantText("the response", g.Do(g.Call(fixture.ChatPath, "fast", false, "")).String(), status)
	}

	awaitBill(g.Gateway, ",requests,77,2,", ",tokens,,26,26,0,0,0,26,,\n")
	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"slow": {Input: 26}, "fast": g.Main.Reported("fast")})
}

// Only the path that the provider gets can name its stored data.
func TestLLMRoutePrefixIsNoStoredData(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("up", fields{}, harness.NewUpstream(t, "provider", harness.HTTP).URL+"/v1")
	g.On("/agents/*", fields{"stripPath": true, "use": []any{fixture.With("llm", fields{})}})
	g.Expect(`
		200 GET /agents/models/small
		403 GET /agents/files`)
}

// TestLLMOrdinaryCalls: calls without a model, and uploads, reach the provider unchanged and are charged.
func TestLLMOrdinaryCalls(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("X-Size", fmt.Sprint(len(body)))
		_, _ = io.WriteString(w, r.Header.Get("X-Reply"))
	}))
	t.Cleanup(provider.Close)
	g.Service("main", nil, provider.URL)

	send := func(path, body, reply string) string {
		r := g.Call("/v1/"+path, "", false, "")
		r.Body = strings.NewReader(body)
		if body[0] == '-' {
			r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		}
		r.Header.Set("X-Reply", reply)
		return g.Do(r).String()
	}

	const part, usage = "--b\r\nContent-Disposition: form-data; name=", `"usage":{"input_tokens":9,"output_tokens":1}}`
	model := func(name string) string { return part + "model\r\n\r\n" + name + "\r\n" }
	file := part + "file; filename=a\r\n\r\n" + strings.Repeat("\xff", 32000) + "\r\n--b--\r\n"
	calls := [][3]string{
		{"moderations", `{"input":"hello"}`, `{"results":[]}`},
		{"responses", `{"prompt":{"id":"p"}}`, `{"model":"chosen",` + usage},
		{"audio/transcriptions", model("ear") + file, "{" + usage},
		{"audio/translations", model("whisper") + file, "12 more byte"},
		{"images/edits", file, "{" + usage},
	}

	g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1e6), fixture.With("llm", fields{"stream_options": false})))
	for _, c := range calls {
		g.WantText(c[0], send(c[0], c[1], c[2]), " 200 ", fmt.Sprint("X-Size: ", len(c[1])))
	}
	for _, c := range [][3]string{
		{"jobs", `{"input_file_id":"f"}`, "need a route without llm"},
		{"responses", `{"model":7}`, "must be a string"},
		{"unknown", file, "JSON object"},
		{"images/edits", model("a") + model("b") + file, "model twice"},
		{"images/edits", file[:999], "not valid multipart"},
	} {
		g.WantText(c[0], send(c[0], c[1], ""), " 400 ", c[2])
	}

	g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1e6), fastModelStep(fields{})))
	for _, c := range calls {
		g.WantText("with models, "+c[0], send(c[0], c[1], c[2]), " 400 ")
	}
	reported := llmtest.Tokens{Input: 9, Output: 1}
	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{
		"chosen": reported, "ear": reported, "(default)": reported, "whisper": {Input: 10, Output: 3},
	})
}

// TestLLMOwnResponse: only its owner can read and delete a stored response, which is not charged again.
func TestLLMOwnResponse(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"usage":{"input_tokens":9}}`)
	}))
	t.Cleanup(provider.Close)
	for _, name := range []string{"ada", "bob"} {
		post(name, "/v1/responses", `"input":""`, `{"id":"of-`+name+`","object":"response","usage":{"input_tokens":9}}`)
	}

	g.Service("main", nil, provider.URL)
	route := fixture.LLMRoute()
	route["use"] = []fields{fixture.With("llm", fields{}), fixture.With("key-auth", fields{}), fixture.Budget(1e6)}
	g.Put("route", "llm", route)
	for request, status := range map[string]string{
		"GET /of-ada": " 200 ", "GET /of-ada/input_items": " 200 ", "DELETE /of-ada": " 200 ",
		"DELETE /of-bob": " 403 ", "GET /unknown": " 403 ", "GET ": " 403 ", "POST /of-ada/cancel": " 403 ",
		"GET /of-bob/responses/of-ada": " 403 ",
	} {
		method, path, _ := strings.Cut(request, " ")
		r := g.Call("/v1/responses"+path, "", false, "")
		r.Method, r.Body = method, nil
		g.WantText(request, g.Do(r).String(), status)
	}

	r := g.Call("/v1/responses/of-bob", "m", false, "")
	r.Method = http.MethodDelete
	g.WantText("with a body", g.Do(r).String(), " 403 ")
	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"m": {Input: 9}})
}

// TestBillingFindings: a calendar quota without a name gets a warning, and a conditional llm step does not.
func TestBillingFindings(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	const (
		limit = `{"rate-limit": {"limit": 9, "window": "day", "count": "tokens", "name": "b"}`
		some  = `, "when": "method('POST')"}`
	)

	for use, want := range map[string]string{
		limit + `}, {"llm": {}` + some:                   "",
		limit + `}, {"llm": {}` + some + `, {"llm": {}}`: "",
		limit + some + `, {"llm": {}` + some:             "",
		`{"rate-limit": {"limit": 9, "window": "day"}}`:  "unnamed-quota",
		`{"rate-limit": {"limit": 9, "window": "1d"}}`:   "",
	} {
		r := g.Call("", "", false, "")
		r.Method, r.URL = http.MethodPut, g.Admin+"/dgate/api/v1/route/default/r"
		r.Header = http.Header{"Content-Type": {"application/json"}}
		r.Body = strings.NewReader(`{"paths": ["/v1/messages"], "service": "main", "use": [` + use + `]}`)
		got := g.Do(r)
		for _, rule := range []string{"uncharged-budget", "unnamed-quota"} {
			if got.Status >= 300 || strings.Contains(got.Body, rule) != (rule == want) {
				t.Errorf("%s: want the finding %q, got %s", use, want, got)
			}
		}
	}
}

// A request that passes a budget is charged, even if it skips llm. One that skips the budget too is left alone.
func TestBudgetCountsRequestsThatSkipLLM(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	g.Module("handler", `import { service } from "dgate";
		export const requestHandler = (ctx) => service("main").fetch(ctx.request());`)
	forFreePlan := func(step fields) fields { return onlyWhen("{http.auth.user.plan} == 'free'", step) }
	budget, llm := fixture.Budget(1e6), forFreePlan(fastModelStep(fields{}))

	for _, route := range []fields{
		fixture.LLMRoute(budget, llm),
		fixture.LLMRoute(llm, budget),
		fixture.LLMRoute(budget, llm, fields{"module": "handler"}),
	} {
		g.Put("route", "llm", route)
		for _, stream := range []bool{false, true} {
			wantCallStatus(g, g.Call(fixture.ChatPath, "m", stream, ""), http.StatusOK)
		}
		awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"m": g.Main.Reported("m")})
	}

	g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1000), llm))
	g.Do(g.Call(fixture.ChatPath, "m", false, ""))
	g.Eventually(func() error {
		if got := g.Do(g.Call(fixture.ChatPath, "m", false, "")); got.Status != http.StatusTooManyRequests {
			return fmt.Errorf("after the budget is spent: got %s, want 429", got)
		}
		return nil
	})

	g.Put("route", "llm", fixture.LLMRoute(forFreePlan(fixture.Budget(1000)), llm))
	upload := g.Call("/v1/files", "", false, "")
	upload.Body = strings.NewReader("no call")
	g.WantText("an exempt request", g.Do(upload).String(), "main says")
}

// TestExitBillsOpenRequests: a stream that outlasts the grace period is billed, and its client sees that it broke off.
func TestExitBillsOpenRequests(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.StartLLM(t)
	endless := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, `data: {"choices":[{"delta":{"content":"word"}}]}`+"\n\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(endless.Close)
	g.Service("main", nil, endless.URL)

	quota := fixture.With("rate-limit", fields{"name": "calls", "limit": 77, "window": "month"})
	g.Put("route", "llm", fixture.LLMRoute(quota, fixture.With("llm", fields{})))
	res := g.Open(g.Call(fixture.ChatPath, "endless", true, ""))
	defer res.Body.Close()
	if err := g.Restart(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(res.Body); err == nil {
		t.Error("the stream looks complete")
	}

	awaitBill(g.Gateway, ",requests,77,1,", ",endless,")
}

// TestBackupWithoutUsage: a restore warns if the backup has something to bill, but no counts.
func TestBackupWithoutUsage(t *testing.T) {
	t.Parallel()
	g := fixture.StartLLM(t)
	check := func(want bool) error {
		base := g.Admin + "/dgate/cluster/"
		backup := g.Do(harness.Request{Method: http.MethodPost, URL: base + "backup"})
		got := g.Do(harness.Request{
			Method: http.MethodPost, URL: base + "restore", Body: strings.NewReader(backup.Body),
			Header: http.Header{"Content-Type": {"application/octet-stream"}},
		})
		if got.Status != http.StatusOK || strings.Contains(got.Body, "backup-without-usage") != want {
			return fmt.Errorf("want a warning: %t, got %s", want, got)
		}
		return nil
	}

	for _, c := range []struct {
		step fields
		want bool
	}{
		{fixture.With("rate-limit", fields{"limit": 9, "window": "1m"}), false},
		{fixture.With("rate-limit", fields{"limit": 9, "window": "month"}), true},
		{fixture.With("llm", fields{}), true},
	} {
		g.Put("route", "llm", fixture.LLMRoute(c.step))
		if err := check(c.want); err != nil {
			t.Fatal(err)
		}
	}

	g.Do(g.Call(fixture.ChatPath, "m", false, ""))
	g.Eventually(func() error { return check(false) })
}
