package node

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// edit is a change of the route r or of its service up. before and after are fields in YAML's flow style.
type edit struct {
	kind, before, after string
	// "METHOD /path", then "|Name: value" for headers and "||" before a body; default: GET /r/1?q=1
	request string
	want    string // the result, or its beginning
}

// editor rehearses edits. It replaces $NAME in them with vars.
type editor struct {
	*fixture.Gateway
	vars   []string
	denies bool // denyByDefault
}

func startEditor(t *testing.T) *editor {
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case r.Header.Get("If-Match") == `"old"`:
			w.WriteHeader(http.StatusPreconditionFailed)
		case r.URL.Path == "/moved", r.URL.Path == "/guarded":
			http.Redirect(w, r, "http://a.test/guarded/1", http.StatusFound)
		case r.URL.Path == "/r/large":
			fmt.Fprint(w, strings.Repeat("a", 300<<10))
		case r.URL.Path == "/r/events":
			w.Header().Set("Content-Type", "text/event-stream")
			w.(http.Flusher).Flush()
			fallthrough

		default:
			fmt.Fprint(w, "data: a\n\n")
		}
	}))
	t.Cleanup(up.Close)

	e := &editor{
		fixture.Start(t, fixture.WithLimits("cpu 10s")),
		[]string{
			"$UP", up.URL, "$PORT", up.URL[strings.LastIndexByte(up.URL, ':')+1:], "$ADDR", up.Listener.Addr().String(),
		},
		false,
	}

	e.Service("twin", nil, up.URL)
	for name, code := range map[string]string{
		"logs":    `console.log("done")`,
		"marks":   `ctx.upstream().headers.set("X-Mark", "1")`,
		"reads":   `await ctx.upstream().readBody()`,
		"toggles": `ctx.upstream().headers.set("X-Turn", String(n++ % 2))`,
	} {
		e.Module(name, "let n = 0; export const responseModifier = async (ctx) => { "+code+" }")
	}

	return e
}

// resources returns the service and the route, one of them with more fields.
func (e *editor) resources(kind, text string) (all []fixture.Operation) {
	for _, base := range [][2]string{
		{"namespace", fmt.Sprint("name: default, denyByDefault: ", e.denies)},
		{"service", "name: up, urls: ['$UP']"},
		{"route", "name: r, paths: ['/r/{id}', '/r/*'], service: up"},
	} {
		f := fields{}
		for _, text := range []string{base[1], map[string]string{kind: text}[base[0]]} {
			if err := yaml.Unmarshal([]byte("{"+strings.NewReplacer(e.vars...).Replace(text)+"}"), &f); err != nil {
				e.T.Fatal(text, err)
			}
		}
		all = append(all, fixture.Operation{Kind: base[0], Put: f})
	}

	return all
}

func (e *editor) apply(all []fixture.Operation) {
	data, _ := json.Marshal(fields{"operations": all})
	if got := e.Do(harness.Request{
		Method: http.MethodPost, URL: e.Admin + "/dgate/api/v1/apply", Body: strings.NewReader(string(data)),
	}); got.Status != http.StatusOK {
		e.T.Fatalf("apply of %d operations = %s, want 200", len(all), got)
	}
}

func (e *editor) send(request string) *harness.Answer {
	head, body, _ := strings.Cut(strings.NewReplacer(e.vars...).Replace(request), "||")
	lines := strings.Split(head, "|")
	req := harness.Request{Header: http.Header{}, Body: strings.NewReader(body)}
	req.Method, req.URL, _ = strings.Cut(cmp.Or(lines[0], "GET /r/1?q=1"), " ")
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ": ")
		req.Header.Add(name, value)
	}
	if req.Header["Transfer-Encoding"] != nil {
		req.Body = io.MultiReader(req.Body) // which hides the length
	}

	return e.Do(req)
}

// rehearse checks the result for a request that is also sent once before the rehearsal. If nobody should see the edit,
// it is then applied, and the client judges.
func (e *editor) rehearse(t *testing.T, change edit) {
	e = &editor{&fixture.Gateway{Caddy: e.Caddy, T: t}, e.vars, e.denies}
	e.apply(e.resources(change.kind, change.before))
	e.send(change.request)
	id := e.Try("rehearse=1h", e.resources(change.kind, change.after)...).ID
	defer e.Do(harness.Request{Method: http.MethodDelete, URL: e.Admin + "/dgate/candidate"})

	before := e.send(change.request)
	r := e.AwaitReport(id, func(r *candidate.Report) bool { return r.Decided+fixture.Undecided(r) == 1 })
	got := cmp.Or(r.Impact, fixture.SeenByNobody)
	if fixture.Undecided(r)+r.Unverified > 0 {
		got = fixture.NotDecided
	}

	got += ": " + fixture.OutcomeOf(r)
	if !strings.HasPrefix(got, change.want) {
		t.Errorf("with the live status %d:\n got %s\nwant %s", before.Status, got, change.want)
	}
	if change.want == fixture.SeenByNobody {
		e.apply(e.resources(change.kind, change.after))
		after := e.send(change.request)
		if after.Status != before.Status {
			t.Errorf("response after a change that nobody should see = %s, want status %d", after, before.Status)
		}
		// A problem response has the request's ID.
		afterID, beforeID := after.Header.Get("X-Request-Id"), before.Header.Get("X-Request-Id")
		if strings.Replace(after.Body, afterID, beforeID, 1) != before.Body {
			t.Errorf("body after a change that nobody should see = %q, want still %q", after.Body, before.Body)
		}
		if len(after.Header) != len(before.Header) {
			t.Errorf("headers after the change = %v, want as many as before: %v", after.Header, before.Header)
		}
	}
}

// A rehearsal tells harmless changes from those that only upstreams see, and both from those that clients see.
func TestRehearsalImpact(t *testing.T) {
	t.Parallel()
	const (
		browser = `|Accept-Encoding: gzip, br|If-None-Match: "a"|Origin: https://a.test`
		split   = "service: '', split: [{service: up, weight: 1}, {service: twin, weight: 1}]"
		limited = "use: [rate-limit: {limit: 1, window: 1h}]"
		differs = ": route r, differs in "
	)

	cors := func(origins string) string {
		return "errors: json, use: [key-auth: {}, cors: {origins: [" + origins + "]}]"
	}
	e := startEditor(t)
	for name, change := range map[string]edit{
		"a tag on a split":         {"route", split, split + ", tags: [a]", "", fixture.SeenByNobody},
		"a tag at the limit":       {"route", limited, limited + ", tags: [a]", "", fixture.SeenByNobody},
		"a variable":               {"route", "modules: [toggles]", "modules: [toggles], tags: [a]", "", fixture.SeenByNobody},
		"one more path":            {"route", "", "paths: ['/r/*', /s]", "", fixture.SeenByNobody},
		"a first response hook":    {"route", "", "modules: [logs]", browser, fixture.SeenByNobody},
		"a hook that reads a body": {"route", "", "modules: [reads]", browser, fixture.SeenByNobody},
		"that hook, for HEAD":      {"route", "", "modules: [reads]", "HEAD /r/1", fixture.NotDecided},
		"a step on a stream":       {"route", "", "use: [module: logs]", "GET /r/events", fixture.SeenByNobody},
		"the order of URLs": {
			"service", "urls: ['$UP/a', '$UP/b']", "urls: ['$UP/b', '$UP/a']", "", fixture.SeenByNobody,
		},
		"the spelling of a URL": {"service", "", "urls: ['ws://$ADDR/']", "", fixture.SeenByNobody},
		"the spelling of h2c":   {"service", "http2Only: true", "urls: ['h2c://$ADDR']", "", fixture.SeenByNobody},
		"an origin, with a 401": {
			"namespace", cors("'https://a.test'"), cors("'https://a.test', 'https://b.test'"), browser, fixture.SeenByNobody,
		},
		"an origin, with a 404": {
			"namespace",
			cors("'https://a.test'"),
			cors("'https://a.test', 'https://b.test'"),
			"GET /no" + browser,
			fixture.SeenByNobody,
		},

		"h2c": {
			"service", "", "urls: ['h2c://$ADDR']", "", fixture.SeenUpstream + differs + "connection setting HTTP2",
		},
		"Accept-Encoding": {
			"route",
			"",
			"use: [caddy: request_header Accept-Encoding gzip]",
			browser,
			fixture.SeenUpstream + differs + "request header Accept-Encoding",
		},
		"If-Match": {
			"route",
			"",
			"modules: [reads], use: [caddy: request_header -If-Match]",
			`PUT /r/1|If-Match: "a"`,
			fixture.SeenUpstream + differs + "request header If-Match",
		},
		"the order of a failover": {
			"service",
			"urls: ['$UP/a', '$UP/b'], proxy: {load_balancing: {selection_policy: {policy: first}}}",
			"urls: ['$UP/b', '$UP/a'], proxy: {load_balancing: {selection_policy: {policy: first}}}",
			"",
			fixture.SeenUpstream,
		},
		"a buffered upload": {
			"route",
			"",
			"use: [validate: {body: {}}]",
			"POST /r/1|Transfer-Encoding: chunked|Content-Type: application/json||{}",
			fixture.SeenUpstream + differs + "request buffering",
		},

		"a buffered stream": {
			"route",
			"modules: [logs]",
			"modules: [reads]",
			"GET /r/events",
			fixture.SeenByClient + differs + "response buffering",
		},
		"both kinds of change": {
			"route",
			"",
			"stripPath: true, modules: [marks]",
			"",
			fixture.SeenByClient + differs + "response header X-Mark, request path",
		},
		"a header and an upstream": {"service", "", "urls: ['https://$ADDR'], use: [module: marks]", "", fixture.SeenByClient},
		"a header of the proxy": {
			"service", "", "proxy: {headers: {response: {delete: [Date]}}}", "", fixture.SeenByClient,
		},
		"Retry-After": {
			"route",
			"",
			"use: [caddy: header Retry-After 5]",
			"",
			fixture.SeenByClient + differs + "response header Retry-After",
		},
		"read_timeout": {
			"service", "", "proxy: {transport: {protocol: http, read_timeout: 1us}}", "", fixture.SeenByClient,
		},
		"a limit on headers": {
			"service", "", "proxy: {transport: {protocol: http, max_response_header_size: 10}}", "", fixture.SeenByClient,
		},
		"an active health check": {
			"service", "", "proxy: {health_checks: {active: {uri: /typo}}}", "", fixture.SeenByClient,
		},
		"sticky sessions": {
			"service", "", "proxy: {load_balancing: {selection_policy: {policy: cookie}}}", "", fixture.SeenByClient,
		},
		"too short a timeout": {"service", "", "requestTimeout: 1us", "", fixture.SeenByClient + ": 200 → 504"},
		"a lost origin, with a 404": {
			"namespace", cors("'https://a.test'"), cors("'https://b.test'"), "GET /no" + browser, fixture.SeenByClient,
		},

		"a failed If-Match": {
			"route", "", "use: [caddy: request_header -If-Match]", `PUT /r/1|If-Match: "old"`, fixture.NotDecided,
		},
		"a step on a large body": {"route", "", "use: [module: reads]", "GET /r/large", fixture.NotDecided},
	} {
		t.Run(name, func(t *testing.T) { e.rehearse(t, change) })
	}
}
