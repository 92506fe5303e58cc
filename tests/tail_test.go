package tests

import (
	"bufio"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Whoever watches sees requests with what they went through, and what modules write.
func TestTail(t *testing.T) {
	t.Parallel()
	inBothForms(t, testTail)
}

func testTail(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := startGateway(t, caddyfile)
	g.service("shop", nil, up.URL)
	g.route(
		"shop",
		"shop",
		`export const requestModifier = (ctx) => { console.log("hello", ctx.request().path); ctx.request().path = "/elsewhere"; }`,
		fields{"paths": []string{"/shop/{item}"}},
	)
	g.route(
		"broken", "", `export const requestHandler = () => { throw new Error("no") }`,
		fields{"paths": []string{"/broken"}},
	)

	all, errors := watch(t, g, ""), watch(t, g, "?errors=true")
	for _, path := range []string{"/shop/7?key=secret", "/nowhere", "/broken"} {
		g.do(harness.Request{URL: g.Site + path})
	}
	all("info  hello /shop/7")
	all("GET /shop/7 200 → shop · shop requestModifier, service shop")
	all("GET /nowhere 404 →")
	for _, next := range []func(string){all, errors} {
		next("error broken a hook failed: broken.ts:1")
		next("GET /broken 500 → broken · broken requestHandler")
	}
}

// watch begins to watch, and gives what compares the next event.
func watch(t *testing.T, g *gateway, query string) (next func(want string)) {
	t.Helper()
	return watchAt(t, g.Admin+"/dgate/tail"+query, "")
}

// watchAt is watch for an address, with a token. An empty text stands for the end.
func watchAt(t *testing.T, url, token string) (next func(want string)) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	lines, events := bufio.NewScanner(resp.Body), []tail.Event(nil)
	return func(want string) {
		t.Helper()
		for len(events) == 0 {
			var batch tail.Batch
			if !lines.Scan() || json.Unmarshal(lines.Bytes(), &batch) != nil {
				if want != "" {
					t.Fatalf("no more events: %v", lines.Err())
				}
				return
			}
			events = batch.Events
		}
		if got := summary(events[0]); want == "" || !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		events = events[1:]
	}
}

// summary is an event without its times.
func summary(e tail.Event) string {
	if e.Method == "" {
		return strings.Join([]string{e.Level, e.Route, e.Message}, " ")
	}
	var steps []string
	for _, step := range e.Steps {
		steps = append(steps, step.Name)
	}
	status, _ := json.Marshal(e.Status)
	return strings.Join([]string{e.Method, e.Path, string(status), "→", e.Route, "·", strings.Join(steps, ", ")}, " ")
}
