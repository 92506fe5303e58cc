package requests

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

// startScriptedLLM returns a function that posts some members for ada or bob. The provider responds with reply, or else
// with the request body.
func startScriptedLLM(t *testing.T) (_ *fixture.LLMGateway, post func(consumer, path, members, reply string) string) {
	g := fixture.StartLLM(t)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if reply := gjson.GetBytes(body, "reply").Str; reply != "" {
			body = []byte(reply)
		}
		w.Header().Set("Content-Type", "application/json")
		if body[0] != '{' {
			w.Header().Set("Content-Type", "text/event-stream")
		}
		w.(http.Flusher).Flush() // without a length, the response ends only after the gateway has charged it
		_, _ = w.Write(body)
	}))
	t.Cleanup(provider.Close)
	g.Service("main", fields{"credential": fields{"secret": "main"}}, provider.URL)
	g.Put("consumer", "bob", fields{"plan": "gold"})
	g.Put("key", "bob", fields{"consumer": "bob", "value": "key-of-bob-for-these-tests"})
	g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1e6), fixture.With("llm", fields{})))

	return g, func(consumer, path, members, reply string) string {
		r := g.Call(path, "", false, "")
		r.Header.Set("X-Api-Key", "key-of-"+consumer+"-for-these-tests")
		r.Body = strings.NewReader(fmt.Sprintf(`{"model":"m",%s,"reply":%q}`, members, reply))
		return g.Do(r).String()
	}
}

// TestLLMStoredIDsBelongToTheirConsumer: only the consumer that got an ID can refer to it.
func TestLLMStoredIDsBelongToTheirConsumer(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	const path = "/v1/responses"
	route := fixture.LLMRoute()
	route["use"] = []fields{fixture.With("llm", fields{}), fixture.With("key-auth", fields{})}
	g.Put("route", "llm", route)
	var items strings.Builder
	for i := range 1100 {
		fmt.Fprintf(&items, `{"id":"%020d"},`, i)
	}

	for i, c := range []struct{ reply, reference string }{
		{`{"id":"ID","object":"response"}`, `"previous_response_id":"ID"`},
		{
			`data: {"response":{"id":"ID","object":"response"}}`,
			`"previous_response_id":null,"previous_response_id":"ID"`,
		},
		{`data: {"interaction":{"id":"ID","object":"interaction"}}`, `"previous_interaction_id":"ID"`},
		{`{"object":"response","conversation":{"id":"ID"}}`, `"conversation":{"id":"ID"}`},
		{
			`{"output":[{"id":"ID","text":"` + strings.Repeat("long ", 20000) + `"}]}`,
			`"input":[{"type":"item_reference","id":"ID"}]`,
		},
		{`data: {"item":{"container_id":"ID"}}`, `"tools":[{"environment":{"container_id":"ID"}}]`},
		{`{"output":[{"result":"` + strings.Repeat("A", 1e5) + `"},{"id":"ID"}]}`, `"input":[{"id":"ID"}]`},
		{`{"id":"ID","object":"response.compaction"}`, `"previous_response_id":"ID"`},
		{`{"id":"ID","object":"response","output":[` + items.String() + `{}]}`, `"previous_response_id":"ID"`},
		{
			`{"object":"response","store":false,"output":[{"environment":{"container_id":"ID"}}]}`,
			`"tools":[{"container":"ID"}]`,
		},
		{`{"container":{"id":"ID"}}`, `"container":"ID"`},
		{`data: {"delta":{"container":{"id":"ID"}},"usage":{"output_tokens":1}}`, `"container":{"id":"ID"}`},
	} {
		fill := strings.NewReplacer("ID", fmt.Sprint("a-long-unique-id", i)).Replace
		reference := fill(c.reference)
		g.WantText("without an owner, "+reference, post("ada", path, reference, "{}"), " 200 ")
		post("bob", path, `"input":"hello"`, fill(c.reply))
		g.WantText("ada, "+reference, post("ada", path, reference, "{}"), " 403 ", "another client")
		g.WantText("bob, "+reference, post("bob", path, reference, "{}"), " 200 ")
		g.WantText("bob, in the path", post("bob", fill("/v1/conversations/ID/items"), `"items":[]`, "{}"), " 200 ")
		r := g.Call(fill("/v1/conversations/ID/items"), "m", false, "")
		g.WantText("ada, in the path of a POST", g.Do(r).String(), " 403 ", "another client")
		r.Method, r.Body = http.MethodGet, nil
		g.WantText("ada, in the path of a GET", g.Do(r).String(), " 403 ", "another client")
	}

	for id, reply := range map[string]string{
		"msg_4":              `{"object":"response","output":[{"id":"ID"}]}`,
		"not-stored-in-json": `{"object":"response","output":[{"id":"ID"}],"store":false}`,
		"not-stored-in-stream": `data: {"response":{"object":"response","store":false}}` + "\n\n" +
			`data: {"item":{"id":"ID"}}`,
	} {
		post("bob", path, `"input":"hello"`, strings.ReplaceAll(reply, "ID", id))
		g.WantText(id, post("ada", path, `"input":[{"id":"`+id+`","content":"hello"}]`, "{}"), " 200 ")
	}

	g.Put("route", "llm", fixture.LLMRoute(fixture.With("llm", fields{"allow_stored": true})))
	g.WantText("with allow_stored", post("ada", path, `"previous_response_id":"a-long-unique-id0"`, "{}"), " 200 ")
}

// TestLLMOwnersAcrossRoutes: an owner is a consumer, or the subject of an issuer, whichever step has authenticated it.
func TestLLMOwnersAcrossRoutes(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	secret := strings.Repeat("s", 32)
	g.Put("secret", "jwt", fields{"data": secret})
	jwt := func(issuer string) fields {
		return fixture.With("jwt", fields{"secret": "jwt", "issuer": issuer, "audience": "llm"})
	}

	for name, guard := range map[string]fields{
		"one": jwt("one"), "two": jwt("two"), "any": fixture.With("auth", fields{"any": []fields{jwt("one"), jwt("two")}}),
		"lone": fixture.With("jwt", fields{"secret": "jwt", "audience": "llm"}),
		"all": fixture.With("auth", fields{
			"any": []fields{fixture.With("key-auth", fields{}), fixture.With("jwt", fields{"secret": "jwt", "audience": "llm"})},
		}),
	} {
		g.Put("route", name, fields{
			"paths":   []string{"/" + name + "/responses"},
			"service": "main",
			"use":     []fields{guard, fixture.With("llm", fields{})},
		})
	}

	send := func(route, issuer, members string) string {
		r := g.Call("/"+route+"/responses", "", false, "")
		encode := base64.RawURLEncoding.EncodeToString
		token := encode([]byte(`{"alg":"HS256"}`)) + "." +
			encode(fmt.Appendf(nil, `{"iss":%q,"sub":"bob","aud":"llm","exp":9999999999}`, issuer))
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte(token))
		r.Header.Set("Authorization", "Bearer "+token+"."+encode(mac.Sum(nil)))
		r.Body = strings.NewReader(`{"model":"m",` + members + `}`)
		return g.Do(r).String()
	}

	const reference = `"previous_response_id":"first"`
	send("one", "one", `"object":"response","id":"first"`)
	send("all", "one", `"object":"response","id":"second"`)
	for issuer, want := range map[string]string{"one": " 200 ", "two": " 403 "} {
		g.WantText("jwt of "+issuer, send(issuer, issuer, reference), want)
		g.WantText("auth of "+issuer, send("any", issuer, reference), want)
		g.WantText("a method without issuer, "+issuer, send("all", issuer, `"previous_response_id":"second"`), want)
	}

	g.WantText("that method outside auth", send("lone", "one", `"previous_response_id":"second"`), " 200 ")
	g.WantText("an issuer that nothing has checked", send("lone", "one", reference), " 403 ")
	g.WantText("the consumer of that name", post("bob", "/v1/responses", reference, "{}"), " 403 ")
}

// TestLLMEndpoints: free endpoints cost only what they report, audio and images are not estimated as text,
// and the provider's path decides about stream_options.
func TestLLMEndpoints(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	for _, path := range []string{"/v1/moderations", "/v1/api/show", "/v1/detokenize"} {
		g.WantText(path, post("ada", path, `"input":"hello"`, ""), " 200 ")
	}

	post("ada", "/v1/moderations", `"input":"hello"`, `{"usage":{"prompt_tokens":7}}`)
	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"m": {Input: 7}})
	post("ada", "/v1/rerank", `"query":"hello"`, `{"meta":{"tokens":{"input_tokens":100}}}`)
	for _, path := range []string{"/v1/audio/speech", "/v1/images/generations"} {
		post("ada", path, `"n":1`, `{}`) // an input of one token
	}

	awaitUsage(g.Gateway, "ada", map[string]llmtest.Tokens{"m": {Input: 109}})

	g.Put("route", "short", fields{
		"paths": []string{
			"/v2/chat",
		},
		"rewrite": fixture.ChatPath,
		"service": "main",
		"use":     []fields{fixture.With("llm", fields{})},
	})

	for path, want := range map[string]bool{"/v1/v2/chat": false, "/v2/chat": true} {
		if got := post("ada", path, `"stream":true,"messages":[]`, ""); strings.Contains(got, "include_usage") != want {
			t.Errorf("a stream from %s: want include_usage sent to the provider: %t, got %s", path, want, got)
		}
	}

	for path, input := range map[string]string{"/v1/messages": "messages", "/v1/completions": "prompt"} {
		g.Put("route", "short", fields{
			"paths": []string{
				"/ask",
			},
			"rewrite": path,
			"service": "main",
			"use":     []fields{fixture.With("llm", fields{})},
		})

		got := post("ada", "/ask", `"stream":true,"`+input+`":[]`, "")
		if strings.Contains(got, "include_usage") != (input == "prompt") {
			t.Errorf("a stream rewritten to %s: want include_usage sent: %t, got %s", path, input == "prompt", got)
		}
	}

	r := g.Call("/v1/api/delete", "m", false, "")
	r.Method = http.MethodDelete
	g.WantText("deleting a model of Ollama", g.Do(r).String(), " 403 ", "allow_stored")
}

// TestUsageOfSharedQuota: the report has the highest limit of each consumer's plan.
func TestUsageOfSharedQuota(t *testing.T) {
	t.Parallel()
	g, _ := startScriptedLLM(t)
	for name, limits := range map[string][2]int{"a": {5, 500}, "b": {10, 20}} {
		quota := fixture.With("rate-limit", fields{
			"name": "shared", "window": "month", "limit": limits[0], "plans": fields{"gold": limits[1]},
		})
		g.Put("route", name, fields{
			"paths": []string{
				"/" + name,
			},
			"service": "main",
			"use":     []fields{fixture.With("key-auth", fields{}), quota},
		})
	}

	g.WantText("the report", g.CLI("usage", "-o", "csv"), ",requests,10,", ",requests,500,")
}

// TestUsageOfDeletedConsumer: the report has a consumer's usage exactly once, however often it is deleted and restored.
func TestUsageOfDeletedConsumer(t *testing.T) {
	t.Parallel()
	g, post := startScriptedLLM(t)
	post("bob", fixture.ChatPath, `"messages":[]`, `{"usage":{"prompt_tokens":7}}`)
	awaitUsage(g.Gateway, "bob", map[string]llmtest.Tokens{"m": {Input: 7}})
	want := g.CLI("usage", "-o", "csv")
	g.CLI("key", "delete", "bob")
	g.Put("consumer", "idle", fields{})
	g.CLI("consumer", "delete", "idle")

	for step := range 3 {
		if step == 1 {
			g.Put("consumer", "bob", fields{"plan": "gold"})
		} else {
			g.CLI("consumer", "delete", "bob")
			g.WantText("the consumer", g.CLI("consumer", "get", "bob"), "not found")
		}
		if got := g.CLI("usage", "-o", "csv"); got != want {
			t.Errorf("step %d: the report is\n%s\nwant\n%s", step, got, want)
		}
	}
}
