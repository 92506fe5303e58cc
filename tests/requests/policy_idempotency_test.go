package requests

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// payments is a gateway before an upstream that counts the requests of each idempotency key.
type payments struct {
	*fixture.Gateway
	url, otherURL string // two addresses of the upstream
	release       chan struct{}

	mu     sync.Mutex
	counts map[string]int
}

func startPayments(t *testing.T) *payments {
	caddyfile := harness.Replace(fixture.Caddyfile, "storage memory", "storage memory\ndirectives reverse_proxy")
	p := &payments{Gateway: fixture.Start(t, caddyfile), counts: map[string]int{}, release: make(chan struct{})}
	for _, url := range []*string{&p.url, &p.otherURL} {
		server := httptest.NewServer(p)
		t.Cleanup(func() {
			server.CloseClientConnections()
			server.Close()
		})
		*url = server.URL
	}
	p.Service("up", nil, p.url)
	return p
}

// ServeHTTP responds with the count, as the header X-Do asks.
func (p *payments) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	key := strings.Trim(r.Header.Get("Idempotency-Key"), `"`)
	p.mu.Lock()
	p.counts[key]++
	body := fmt.Sprint("payment ", p.counts[key])
	p.mu.Unlock()

	w.Header().Set("Location", "/payments/1")
	w.Header().Set("Set-Cookie", "session=secret")
	action := r.Header.Get("X-Do")
	switch action {
	case "hold":
		select {
		case <-p.release:
		case <-r.Context().Done():
		}
	case "crash":
		panic(http.ErrAbortHandler)
	case "break off":
		fmt.Fprint(w, body)
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	case "large":
		body = strings.Repeat("x", 256<<10+1)
	case "trailer":
		w.Header().Set("Trailer", "X-Sum")
		defer w.Header().Set("X-Sum", "7")
	case "compress":
		if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			w.Header().Set("Content-Encoding", "gzip")
			compressed := gzip.NewWriter(w)
			defer compressed.Close()
			fmt.Fprint(compressed, body)
			return
		}
	}

	action, asksToRetry := strings.CutSuffix(action, " later")
	if asksToRetry {
		w.Header().Set("Retry-After", "1")
	}
	status, _ := strconv.Atoi(action)
	w.WriteHeader(cmp.Or(status, http.StatusCreated))
	fmt.Fprint(w, body)
}

func (p *payments) count(key string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts[key]
}

func (p *payments) route(name, service, steps string) {
	p.T.Helper()
	p.Route(name, service, "", fields{"use": json.RawMessage(steps)})
}

// payment returns a POST. header has pairs of names and values.
func payment(url, key string, header ...string) harness.Request {
	req := harness.Request{Method: http.MethodPost, URL: url, Header: http.Header{}, Body: strings.NewReader("10 EUR")}
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	return req
}

// expect sends a request. want is a status, then "replayed" or "new", and then a part of the body.
func (p *payments) expect(req harness.Request, want string) *harness.Answer {
	p.T.Helper()
	got := p.Do(req)
	if err := checkPayment(got, want); err != nil {
		p.T.Errorf("%s %s with %v: %v", req.Method, req.URL, req.Header, err)
	}
	return got
}

func checkPayment(got *harness.Answer, want string) error {
	start := fmt.Sprint(got.Status, " new")
	if got.Header.Get("Idempotent-Replayed") == "true" {
		start = fmt.Sprint(got.Status, " replayed")
	}
	if part, ok := strings.CutPrefix(want, start); !ok || !strings.Contains(got.Body, strings.TrimSpace(part)) {
		return fmt.Errorf("got %s %.200q, want %s", start, got.Body, want)
	}
	return nil
}

func (p *payments) expectCount(key string, want int) {
	p.T.Helper()
	if got := p.count(key); got != want {
		p.T.Errorf("the upstream has got the key %s %d times, want %d", key, got, want)
	}
}

func TestIdempotencyRepeatsTheResponse(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	p.route("pay", "up", `[{"idempotency": {}}]`)
	p.route("strict", "up", `[{"idempotency": {"required": true}}]`)
	p.route("brief", "up", `[{"idempotency": {"ttl": "1s"}}]`)
	history := p.History(1)

	first := p.expect(payment("/pay", "a"), "201 new payment 1")
	again := p.expect(payment("/pay", `"a"`), "201 replayed payment 1")
	if first.Header["Set-Cookie"] == nil || again.Header["Set-Cookie"] != nil || again.Header["Location"] == nil {
		t.Errorf("got %v and then %v, want Location in both, and a cookie in the first", first.Header, again.Header)
	}

	otherBody, otherMethod := payment("/pay", "a"), payment("/pay", "a")
	otherBody.Body = strings.NewReader("11 EUR")
	otherMethod.Method = http.MethodPatch
	for _, req := range []harness.Request{
		otherBody, otherMethod, payment("/pay?b", "a"), payment("/pay/b", "a"),
		payment("/pay", "a", "Host", "other.test"),
	} {
		p.expect(req, "422 new another method")
	}
	for _, credential := range []string{"Authorization", "Cookie", "X-Api-Key"} {
		got := p.expect(payment("/pay", "a", credential, "b=c"), "422 new credentials differ")
		p.WantText("the refusal", got.Body, "may have been executed")
	}
	p.expectCount("a", 1)

	p.expect(payment("/pay", ""), "201 new payment 1")
	p.expect(payment("/pay", ""), "201 new payment 2")
	p.expect(payment("/strict", ""), "400 new needs the header")
	p.expect(harness.Request{URL: "/strict", Header: http.Header{"Idempotency-Key": {"a"}}}, "201 new payment 2")
	p.expect(payment("/pay", `"`+strings.Repeat("k", 255)+`"`), "201 new")
	p.expect(payment("/pay", strings.Repeat("k", 256)), "400 new 255 bytes")

	p.expect(payment("/pay", "empty", "X-Do", "204"), "204 new")
	p.expect(payment("/pay", "empty"), "204 replayed")

	if got := p.expect(payment("/pay", "large", "X-Do", "large"), "201 new x"); len(got.Body) != 256<<10+1 {
		t.Errorf("got %d bytes of a large response, want all", len(got.Body))
	}
	p.expect(payment("/pay", "large"), "201 replayed too large")

	p.expect(payment("/pay", "trailer", "X-Do", "trailer"), "201 new payment 1")
	if got := p.expect(payment("/pay", "trailer"), "201 replayed payment 1"); got.Trailer.Get("X-Sum") != "7" {
		t.Errorf("got the trailers %v, want X-Sum", got.Trailer)
	}

	p.expect(payment("/pay", "gzip", "X-Do", "compress", "Accept-Encoding", "gzip"), "201 new")
	p.expect(payment("/pay", "gzip", "Accept-Encoding", "identity"), "201 replayed payment 1")

	p.expect(upload("tea"), "201 new payment 1")
	p.expect(upload("tea"), "201 replayed payment 1")
	p.expect(upload("cake"), "422 new")

	p.expect(payment("/brief", "brief"), "201 new payment 1")
	p.Eventually(func() error { return checkPayment(p.Do(payment("/brief", "brief")), "201 new payment 2") })

	if got := p.History(1); got[0] != history[0] {
		t.Errorf("the history has grown from %v to %v", history, got)
	}
}

// upload returns a multipart request with a new boundary.
func upload(item string) harness.Request {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	_ = form.WriteField("item", item)
	_ = form.Close()

	req := payment("/pay", "upload", "Content-Type", form.FormDataContentType())
	req.Body = &body
	return req
}

func TestIdempotencyOutlastsTheClient(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	p.route("pay", "up", `[{"idempotency": {}}]`)

	ctx, leave := context.WithCancel(t.Context())
	go func() { _, _ = harness.Do(ctx, payment(p.Site+"/pay", "a", "X-Do", "hold")) }()
	p.Eventually(func() error {
		if p.count("a") == 0 {
			return io.ErrNoProgress
		}
		return nil
	})
	leave()

	if got := p.expect(payment("/pay", "a"), "409 new still running"); got.Header.Get("Retry-After") == "" {
		t.Errorf("got %v, want Retry-After", got.Header)
	}
	close(p.release)
	p.Eventually(func() error { return checkPayment(p.Do(payment("/pay", "a")), "201 replayed payment 1") })
}

func TestIdempotencyReleasesOnlyWhatWasNotExecuted(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	p.Service("down", nil, "http://127.0.0.1:1")
	p.Service("hasty", fields{"requestTimeout": "200ms"}, p.url)
	p.Service("two", fields{"retryOn": []int{500, 503}, "retries": 2}, p.url, p.otherURL)
	for _, service := range []string{"up", "down", "hasty", "two"} {
		p.route(service, service, `[{"idempotency": {}}]`)
	}

	const hiding = `export const responseModifier = (ctx) => new Response("hidden", { status: ctx.options.status });
		export const errorHandler = () => new Response("hidden");`
	p.Module("hiding", hiding)
	p.route("as200", "up", `[{"idempotency": {}}, {"module": "hiding", "options": {"status": 200}}]`)
	p.route("as503", "up", `[{"idempotency": {}}, {"module": "hiding", "options": {"status": 503}}]`)
	p.route("limited", "up", `[{"idempotency": {}},
		{"rate-limit": {"limit": 1, "window": "1h", "by": "{http.request.header.X-Do}"}}]`)
	p.route("caddy", "", `[{"idempotency": {}}, {"caddy": "reverse_proxy `+p.url+`"}]`)

	p.Module("calling", `export default { async fetch(request) {
		const res = await fetch(new Request(request));
		return new Response(await res.text(), { status: res.status === 201 ? 503 : res.status });
	} };`)
	p.route("worker", "up", `[{"idempotency": {}}, {"module": "calling", "origin": true}]`)
	p.route("worker-two", "two", `[{"idempotency": {}}, {"module": "calling", "origin": true}]`)
	p.Module("by-name", `import { service } from "dgate";
		export const requestHandler = (ctx) => service(ctx.options.service).fetch(ctx.request());`)
	p.route("name", "", `[{"idempotency": {}}, {"module": "by-name", "options": {"service": "up"}}]`)
	p.route("name-two", "", `[{"idempotency": {}}, {"module": "by-name", "options": {"service": "two"}}]`)
	p.Module("local", `let count = 0;
		export const requestHandler = (ctx) =>
			new Response("local " + ++count, { status: Number(ctx.request().headers.get("X-Do") || 200) });`)
	p.route("local", "", `[{"idempotency": {}}, {"module": "local"}]`)

	p.expect(payment("/limited", "", "X-Do", "201"), "201 new")
	for _, c := range []struct{ route, action, first, second string }{
		{"up", "429", "429 new", "201 new payment 2"},
		{"up", "401", "401 new", "201 new payment 2"},
		{"up", "307", "307 new", "201 new payment 2"},
		{"up", "308", "308 new", "201 new payment 2"},
		{"up", "503 later", "503 new", "201 new payment 2"},
		{"up", "503", "503 new", "503 replayed payment 1"},
		{"up", "500 later", "500 new", "500 replayed payment 1"},
		{"up", "302", "302 new", "302 replayed payment 1"},
		{"up", "303", "303 new", "303 replayed payment 1"},
		{"up", "403", "403 new", "403 replayed payment 1"},
		{"up", "408", "408 new", "408 replayed payment 1"},
		{"up", "425", "425 new", "425 replayed payment 1"},
		{"up", "500", "500 new", "500 replayed payment 1"},
		{"up", "400", "400 new", "400 replayed payment 1"},
		{"up", "crash", "502 new", "502 new is unknown"},
		{"hasty", "hold", "504 new", "502 new is unknown"},
		{"two", "500", "500 new payment 1", "500 replayed payment 1"},
		{"two", "503", "503 new payment 2", "201 new payment 3"},
		{"as200", "429", "200 new hidden", "200 new hidden"},
		{"as200", "crash", "200 new hidden", "502 new is unknown"},
		{"as503", "201", "503 new hidden", "503 replayed hidden"},
		{"limited", "201", "429 new", "201 new payment 1"},
		{"caddy", "500", "500 new", "500 replayed payment 1"},
		{"worker", "201", "503 new payment 1", "503 replayed payment 1"},
		{"worker", "429", "429 new payment 1", "503 new payment 2"},
		{"worker", "307", "307 new payment 1", "503 new payment 2"},
		{"worker", "503", "503 new payment 1", "503 replayed payment 1"},
		{"worker-two", "503", "503 new", "503 new"},
		{"name", "503", "503 new payment 1", "503 replayed payment 1"},
		{"name", "503 later", "503 new payment 1", "201 new payment 2"},
		{"name-two", "503", "503 new payment 2", "201 new payment 3"},
		{"local", "201", "201 new local", "201 replayed local"},
		{"local", "308", "308 new local", "200 new local"},
		{"local", "400", "400 new local", "200 new local"},
	} {
		key := c.route + " " + c.action
		p.expect(payment("/"+c.route, key, "X-Do", c.action), c.first)
		p.expect(payment("/"+c.route, key), c.second)
	}

	p.expect(payment("/down", "moved"), "502 new")
	p.expect(payment("/up", "moved"), "201 new payment 1")

	if got, err := harness.Do(t.Context(), payment(p.Site+"/up", "broken", "X-Do", "break off")); err == nil {
		t.Errorf("got %v, want a response that breaks off", got)
	}
	p.expect(payment("/up", "broken"), "502 new is unknown")
	p.expectCount("broken", 1)
}

func TestIdempotencyKeysBelongToUsers(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	ada, bob := p.Consumer("ada"), p.Consumer("bob")

	// The policy is listed before the guards, which include one of the service.
	p.SetNamespace(`"use": [{"idempotency": {}}]`)
	p.Service("guarded", fields{
		"use": json.RawMessage(`[{"key-auth": {}},
		{"rate-limit": {"limit": 3, "window": "month"}},
		{"ip": {"deny": "127.0.0.1"}, "when": "header({'X-Deny': '1'})"}]`),
	}, p.url)
	p.route("pay", "guarded", `[]`)

	p.expect(payment("/pay", "a", "X-Api-Key", ada), "201 new payment 1")
	p.expect(payment("/pay", "a", "X-Api-Key", bob), "201 new payment 2")
	p.expect(payment("/pay", "a"), "401 new")
	p.expect(payment("/pay", "a", "X-Api-Key", ada, "X-Deny", "1"), "403 new")

	// The quota would end these if it counted them.
	for range 4 {
		p.expect(payment("/pay", "a", "X-Api-Key", bob, "Cookie", "any=1"), "201 replayed payment 2")
	}
	p.expect(payment("/pay", "b", "X-Api-Key", bob), "201 new payment 1")

	p.CLI("route", "delete", "pay")
	p.Route("renamed", "guarded", "", fields{"paths": []string{"/pay"}})
	p.expect(payment("/pay", "a", "X-Api-Key", ada), "201 replayed payment 1")

	// This guard names no user, and removes the credential.
	p.Module("guard", `export const requestModifier = (ctx) => {
		if (ctx.request().headers.has("X-Deny")) return new Response("", { status: 403 });
		ctx.request().headers.delete("Authorization");
	};`)
	p.route("own", "up", `[{"module": "guard", "guard": true}]`)
	p.expect(payment("/own", "c", "Authorization", "Bearer ada"), "201 new payment 1")
	p.expect(payment("/own", "c", "Authorization", "Bearer ada"), "201 replayed payment 1")
	p.expect(payment("/own", "c", "Authorization", "Bearer bob"), "422 new")
	p.expect(payment("/own", "c", "Authorization", "Bearer ada", "X-Deny", "1"), "403 new")
}

func TestIdempotencyInCandidates(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	p.route("pay", "up", `[{"idempotency": {}}]`)
	p.expect(payment("/pay", "live"), "201 new payment 1")

	p.Try("canary=100", fixture.Operation{Kind: "route", Put: fields{
		"name": "pay", "paths": []string{"/pay"}, "methods": []string{"*"}, "service": "up",
		"use": json.RawMessage(`[{"headers": {"response_set": {"X-Canary": "1"}}}, {"idempotency": {"ttl": "1h"}}]`),
	}})
	if got := p.expect(payment("/pay", "live"), "201 replayed payment 1"); got.Header.Get("X-Canary") == "" {
		t.Errorf("got %v, want the canary's header", got.Header)
	}
}

// A fallback is another attempt, so it may follow only a refusal.
func TestIdempotencyBeforeLLM(t *testing.T) {
	t.Parallel()
	p := startPayments(t)
	p.Service("other", nil, p.otherURL)
	p.route("chat", "up", `[{"idempotency": {}},
		{"llm": {"models": {"m": [{"service": "up"}, {"service": "other"}]}}}]`)

	for action, attempts := range map[string]int{"500": 1, "crash": 1, "503": 1, "503 later": 2, "429": 2} {
		req := payment("/chat/v1/chat/completions", action, "X-Do", action, "Content-Type", "application/json")
		req.Body = strings.NewReader(`{"model": "m"}`)
		p.Do(req)
		p.expectCount(action, attempts)
	}
}
