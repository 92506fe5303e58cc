package requests

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// A header that a module has set stays out of the entries about failed and aborted requests. The client's own stay in.
func TestModuleHeadersAreRedacted(t *testing.T) {
	t.Parallel()
	const (
		failed, aborted = "a request failed", "aborting with incomplete response"

		setsHeaders = `export const requestModifier = (ctx) => {
			ctx.request().headers.set("X-Shop-Token", "hush-1");
			ctx.request().headers.append("X-Other-Token", "hush-2");
		}`
		calls = `import { service } from "dgate";
		export const requestHandler = async () => {
			const init = { method: "POST", headers: { "X-Shop-Token": "hush-1" } };
			await (await service("fast").fetch("/?abort", init)).text().catch(() => {});
			return new Response();
		}`
	)

	tests := map[string]struct {
		service, code, entry string
		ownRequest           bool // the module makes the request that is logged
	}{
		"down":     {service: "down", code: setsHeaders, entry: failed},
		"fast":     {service: "fast", code: setsHeaders, entry: aborted},
		"flushing": {service: "flushing", code: setsHeaders, entry: aborted},
		"call":     {code: calls, entry: aborted, ownRequest: true},
	}

	for _, logCredentials := range []bool{false, true} {
		for name, tt := range tests {
			t.Run(fmt.Sprint(name, ", log_credentials ", logCredentials), func(t *testing.T) {
				t.Parallel()
				g := startLogging(t, logCredentials)
				g.Route("r", tt.service, tt.code, nil)

				header := http.Header{"X-Client": {"visible"}, "X-Shop-Token": {"of-the-client"}}
				_, _ = harness.Do(
					t.Context(),
					harness.Request{URL: g.Site + "/r?abort", Header: header},
				) // some are aborted

				entry := awaitEntry(g, tt.entry)
				if shown := strings.Contains(entry, "hush"); shown != logCredentials {
					t.Errorf("the module's value is shown: %t: %s", shown, entry)
				}
				if !tt.ownRequest {
					g.WantText("the entry", entry, `"X-Client":["visible"]`)
				}
				if tt.entry == failed {
					g.WantText("the access log", awaitEntry(g, "handled request"), `"X-Shop-Token":["of-the-client"]`)
				}
			})
		}
	}
}

func startLogging(t *testing.T, logCredentials bool) *fixture.Gateway {
	text := harness.Replace(fixture.Caddyfile, "\tdgate\n", "\tlog\n\tdgate\n")
	if logCredentials {
		text = harness.Replace(text, "grace_period", "servers {\nlog_credentials\n}\ngrace_period")
	}

	g := fixture.Start(t, text)

	up := harness.NewUpstream(t, "up", harness.HTTP).URL
	g.SetNamespace(`"errors":"json"`)
	g.Service("down", fields{"retries": 0}, harness.NewUpstream(t, "down", harness.Dead).URL)
	g.Service("fast", nil, up)
	g.Service("flushing", fields{"proxy": fields{"flush_interval": -1}}, up)
	return g
}

// awaitEntry returns the first line of the log that has a message.
func awaitEntry(g *fixture.Gateway, message string) (entry string) {
	g.T.Helper()
	g.Eventually(func() error {
		for line := range strings.Lines(g.Log()) {
			if strings.Contains(line, `"msg":"`+message+`"`) {
				entry = line
				return nil
			}
		}
		return fmt.Errorf("the log has no entry %q", message)
	})
	return entry
}

func TestWritingToFrozenArrayHasMessage(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("two", nil, harness.NewUpstream(t, "a", harness.HTTP).URL, harness.NewUpstream(t, "b", harness.HTTP).URL)

	for name, tt := range map[string]struct{ code, want string }{
		"reverse": {`ctx.service().targets().reverse()`, "TypeError: Cannot assign to an element of a frozen array"},
		"sort":    {`Object.freeze([2, 1]).sort()`, "TypeError: Cannot assign to an element of a frozen array"},
		"own":     {`{ throw new TypeError() }`, `TypeError"`},
	} {
		g.Route(name, "two", "export const fetchUpstream = (ctx) => "+tt.code, nil)
		g.Expect("500 GET /" + name)
		if err := g.AwaitLog(name + `\.ts:\d+:\d+: fetchUpstream: ` + tt.want); err != nil {
			t.Error(err)
		}
	}
}
