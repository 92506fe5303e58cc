package requests

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// span is a span as the console exporter of OpenTelemetry writes it.
type span struct {
	Name        string
	SpanContext struct{ SpanID, TraceID string }
	Parent      struct{ SpanID string }
	Attributes  []map[string]any // each has one entry
	Status      struct{ Code, Description string }
}

// attribute returns the value of an attribute, or "".
func (s span) attribute(key string) string {
	for _, a := range s.Attributes {
		if value, ok := a[key]; ok {
			return fmt.Sprint(value)
		}
	}
	return ""
}

// describe returns the name, the attributes except for the port, and the status of a span.
func (s span) describe() string {
	line := s.Name
	for _, a := range s.Attributes {
		for key, value := range a {
			if key != "server.port" {
				line += fmt.Sprintf(" %s=%v", strings.TrimPrefix(key, "dgate."), value)
			}
		}
	}
	if s.Status.Code == "Error" {
		line += " failed" + s.Status.Description
	}
	return line
}

// loggedSpans returns the spans in a log by their IDs.
func loggedSpans(log string) map[string]span {
	byID := map[string]span{}
	for line := range strings.Lines(log) {
		var s span
		if err := json.Unmarshal([]byte(line), &s); err == nil && s.SpanContext.SpanID != "" {
			byID[s.SpanContext.SpanID] = s
		}
	}
	return byID
}

// describeTrace lists DGate's spans of one trace in alphabetical order, each after the name of its parent.
func describeTrace(spans map[string]span, traceID string) []string {
	var lines []string
	for _, s := range spans {
		if s.SpanContext.TraceID == traceID && strings.HasPrefix(s.Name, "dgate.") {
			lines = append(lines, spans[s.Parent.SpanID].Name+" > "+s.describe())
		}
	}
	slices.Sort(lines)
	return lines
}

// Every routed request has one span around its steps, hooks and attempts, and no span has a client's data.
func TestTracing(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testTracing)
}

// Caddy's own span has the query, in which a client may send its credentials.
func TestTraceHasNoCredentials(t *testing.T) {
	t.Parallel()
	const site = `	tracing
	dgate_jwt /directive {
		shared_secret 0123456789abcdef0123456789abcdef
		audience shop
		key_query ticket
	}
	dgate
}
`
	c := harness.New(t, harness.Replace(fixture.Caddyfile, "\tdgate\n}\n", site))
	c.Setenv("OTEL_TRACES_EXPORTER", "console")
	c.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	g := &fixture.Gateway{Caddy: c, T: t}
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Route("keyed", "up", "", fixture.Use(fixture.With("key-auth", fields{"key_query": "key"})))

	for _, path := range []string{"/keyed", "/unrouted", "/directive"} {
		g.Do(harness.Request{URL: path + "?key=planted&ticket=planted&signature=planted"})
		g.Eventually(func() error {
			for _, s := range loggedSpans(c.Log()) {
				if s.attribute("url.path") == path && s.attribute("url.query") == "REDACTED" {
					return nil
				}
			}
			return fmt.Errorf("got no span for %s with the query REDACTED", path)
		})
	}
	if spans := fmt.Sprint(loggedSpans(c.Log())); strings.Contains(spans, "planted") {
		t.Errorf("the spans are\n%s\nwant no credentials", spans)
	}
}

func testTracing(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	c := harness.New(t, harness.Replace(fixture.Caddyfile, "\tdgate\n}\n", "\ttracing\n\tdgate\n}\n"))
	c.Setenv("OTEL_TRACES_EXPORTER", "console")
	c.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	g := &fixture.Gateway{Caddy: c, T: t}
	g.Service("up", nil, up.URL)
	g.Service("down", fields{"retries": 0}, harness.NewUpstream(t, "down", harness.Dead).URL)
	g.Route("ok", "up", `export const requestModifier = (ctx) => {}, responseModifier = async (ctx) => {}`, nil)
	g.Route("down", "down", "", nil)
	g.Route("throws", "", `export const requestHandler = () => { throw new Error("planted") }`, nil)
	g.Route("responds", "", `export const requestHandler = () => new Response("planted")`, nil)
	g.Route("refused", "up", "", fixture.Use(fixture.With("key-auth", fields{})))
	g.Route("cached", "up", "", fixture.Use(fixture.With("cache", fields{})))
	g.Route("plain", "up", "", nil)
	g.Route("chooses", "up", `export const fetchUpstream = () => "`+up.URL+`"`, nil)
	g.Route("calls", "up", `import { service } from "dgate";
		export const requestModifier = async () => { await (await service("up").fetch("/")).text() }`, nil)
	g.Route("later", "", `import { service } from "dgate";
		export const requestHandler = (ctx) => {
			ctx.waitUntil(new Promise((resolve) => setTimeout(resolve, 20)).then(() => service("up").fetch("/")));
			return new Response("");
		}`, nil)
	g.Route("fetches", "", `export const requestHandler = async () => {
		console.log("fetching");
		return await fetch("`+up.URL+`");
	}`, nil)

	const (
		route     = "handler > dgate.route namespace=default route="
		hook      = "dgate.route > dgate.hook hook="
		attempt   = "dgate.route > dgate.upstream namespace=default service="
		call      = "dgate.hook > dgate.upstream namespace=default service="
		upWith    = "up server.address=127.0.0.1 http.response.status_code="
		cachedURL = "/cached?header=Cache-Control:max-age=3600"
	)
	module := func(name string) string { // a route does not name the modules among its steps
		if g.InModules() {
			return " module=" + name
		}
		return ""
	}

	tests := map[string][]string{
		"/ok/planted?planted=1": {
			route + "ok service=up" + module("ok"),
			hook + "requestModifier module=ok",
			attempt + upWith + "200",
			hook + "responseModifier module=ok",
		},
		"/down":             {route + "down service=down failed", attempt + "down server.address=127.0.0.1 failed"},
		"/plain?status=503": {route + "plain service=up failed", attempt + upWith + "503 failed"},
		"/plain?status=404": {route + "plain service=up", attempt + upWith + "404"},
		"/throws": {
			route + "throws" + module("throws") + " failed",
			hook + "requestHandler module=throws failed",
		},
		"/responds": {route + "responds" + module("responds"), hook + "requestHandler module=responds"},
		"/refused":  {route + "refused service=up"},
		cachedURL:   {route + "cached service=up"},
		"/chooses": {
			route + "chooses service=up" + module("chooses"),
			hook + "fetchUpstream module=chooses",
			attempt + "up http.response.status_code=200",
		},
		"/calls": {
			route + "calls service=up" + module("calls"),
			hook + "requestModifier module=calls",
			call + upWith + "200",
			attempt + upWith + "200",
		},
		"/fetches": {
			route + "fetches" + module("fetches"),
			hook + "requestHandler module=fetches",
			"dgate.hook > dgate.fetch http.response.status_code=200",
		},
		"/later": {route + "later" + module("later"), hook + "requestHandler module=later", call + upWith + "200"},
	}

	echo := g.Echo(harness.Request{URL: cachedURL}) // also fills the cache
	sent := 0
	for url, want := range tests {
		sent++
		traceID := fmt.Sprintf("%032x", sent)
		g.Do(harness.Request{URL: url, Header: http.Header{"Traceparent": {"00-" + traceID + "-00000000000000aa-01"}}})

		slices.Sort(want)
		g.Eventually(func() error {
			if diff := cmp.Diff(want, describeTrace(loggedSpans(c.Log()), traceID)); diff != "" {
				return fmt.Errorf("spans of %s (-want +got):\n%s", url, diff)
			}
			return nil
		})
	}

	// A span has no message, so the log of a failure must lead to it.
	const failedTrace = "ffffffffffffffffffffffffffffff01"
	g.Do(
		harness.Request{
			URL:    "/throws",
			Header: http.Header{"Traceparent": {"00-" + failedTrace + "-00000000000000aa-01"}},
		},
	)
	if err := g.AwaitLog(`a hook failed.*"traceID":"` + failedTrace + `".*planted`); err != nil {
		t.Error(err)
	}

	if err := g.AwaitLog(`"msg":"fetching".*"traceID":"0{30}[0-9a-f]{2}"`); err != nil {
		t.Error(err)
	}

	parentID := strings.Split(echo.Headers["Traceparent"], "-")[2]
	parent := loggedSpans(c.Log())[parentID]
	if got := "http://" + parent.attribute("server.address") + ":" + parent.attribute("server.port"); got != up.URL {
		t.Errorf(
			"the upstream's traceparent names the span %q for %s, want the attempt at %s",
			parent.Name,
			got,
			up.URL,
		)
	}
}
