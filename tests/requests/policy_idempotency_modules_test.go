package requests

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Go's transport resends a POST with an Idempotency-Key if a reused connection is lost.
func TestIdempotencyFetchIsNotResent(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	p.Module("forward", `export const requestHandler = (ctx) => fetch("`+p.url+`", ctx.request());`)
	p.route("pay", "", `[{"idempotency": {}}, {"module": "forward"}]`)

	p.expect(payment("/pay", "opens a connection"), "201 new payment 1")
	p.Do(payment("/pay", "a", "X-Do", "crash"))
	p.expect(payment("/pay", "a"), "502 new is unknown")
	p.expectCount("a", 1)
}

func TestIdempotencyWorkerPassesThroughOnlyOnce(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	p.Module("failing", `export default { async fetch(request, env, ctx) {
		ctx.passThroughOnException();
		if (!request.headers.has("X-Early")) await fetch(request);
		throw new Error("failed");
	} };`)
	p.route("pay", "up", `[{"idempotency": {}}, {"module": "failing", "origin": true}]`)

	p.expect(payment("/pay", "early", "X-Early", "1"), "201 new payment 1")

	bodyless := payment("/pay", "late")
	bodyless.Body = nil
	p.expect(bodyless, "500 new")
	p.expectCount("late", 1)
}

func TestIdempotencyWaitsForLoginThatFinalModuleChooses(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	ada, bob := p.Consumer("ada"), p.Consumer("bob")
	p.Service("guarded", fields{"use": json.RawMessage(`[{"key-auth": {}}]`)}, p.url)
	p.Service("own", fields{"use": json.RawMessage(`[{"idempotency": {}}]`)}, p.url)
	p.Module("choose", `import { service } from "dgate";
		export const fetchUpstream = (ctx) => service(ctx.request().headers.get("X-To"));`)
	p.Route("pay", "up", "", fields{"use": json.RawMessage(`[{"idempotency": {}}]`), "modules": []string{"choose"}})
	p.Route("own", "own", "", fields{"modules": []string{"choose"}})

	asUser := func(key string) harness.Request { return payment("/pay", "a", "X-To", "guarded", "X-Api-Key", key) }
	p.expect(asUser(ada), "201 new payment 1")
	p.expect(asUser(bob), "201 new payment 2")
	p.expect(asUser(ada), "201 replayed payment 1")
	p.CLI("key", "delete", "ada")
	p.expect(asUser(ada), "401 new")

	// No login follows these choices.
	for _, c := range []struct{ route, service string }{{"/pay", "up"}, {"/own", "own"}, {"/own", "up"}} {
		key := c.route + " " + c.service
		p.expect(payment(c.route, key, "X-To", c.service), "201 new payment 1")
		p.expect(payment(c.route, key, "X-To", c.service), "201 replayed payment 1")
	}

	refusal := p.expect(payment("/pay?other", "/pay up", "X-To", "up"), "422 new")
	if refusal.Header.Get("X-Request-Id") == "" {
		t.Errorf("got %v, want X-Request-Id", refusal.Header)
	}
}

func TestIdempotencyAfterLLMBillsOnce(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"model": "m", "choices": [], "usage": {"prompt_tokens": 10, "completion_tokens": 5}}`)
	}))
	t.Cleanup(provider.Close)
	p.Service("provider", nil, provider.URL)
	p.route("chat", "provider", `[{"key-auth": {}},
		{"rate-limit": {"limit": 1000, "window": "month", "count": "tokens"}}, {"llm": {}}, {"idempotency": {}}]`)
	ada := p.Consumer("ada")

	var got *harness.Answer
	for _, want := range []string{"200 new", "200 replayed", "200 replayed", "200 replayed"} {
		req := payment("/chat/v1/chat/completions", "a", "X-Api-Key", ada, "Content-Type", "application/json")
		req.Body = strings.NewReader(`{"model": "m"}`)
		got = p.expect(req, want)
	}
	if left := got.Header.Get("RateLimit"); !strings.Contains(left, "r=985;") {
		t.Errorf("got RateLimit: %s, want 985 tokens left", left)
	}
}
