//go:build apps

package apps

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var sdks = []string{"stripe", "openai", "anthropic"}

// sdkCall is a POST to /v1/<resource> that each SDK makes.
type sdkCall struct {
	Resource string `json:"resource"`
	Key      string `json:"key"`
	Amount   int    `json:"amount"`

	// The call must resolve to a result with this ID, or else throw an error whose message has this text.
	wantID, wantError string
}

// callWithSDKs makes the calls in order, and checks their outcomes.
func callWithSDKs(t *testing.T, g *fixture.Gateway, calls ...sdkCall) {
	t.Helper()
	list, err := json.Marshal(calls)
	must(t, err)

	client := fixture.Counterpart(t, "payments/client.js", g.Site, string(list))
	client.Stderr = t.Output()
	report, err := client.Output()
	must(t, err)

	var outcomes map[string][]string
	must(t, json.Unmarshal(report, &outcomes))
	for _, sdk := range sdks {
		for i, call := range calls {
			got := outcomes[sdk][i]
			message, threw := strings.CutPrefix(got, "threw ")
			if call.wantID != "" && got != call.wantID {
				t.Errorf("%s, call %d: got %q, want %q", sdk, i, got, call.wantID)
			}
			if call.wantID == "" && (!threw || !strings.Contains(message, call.wantError)) {
				t.Errorf("%s, call %d: got %q, want an error with %q", sdk, i, got, call.wantError)
			}
		}
	}
}

// startBeforePayments returns a gateway whose route /v1/charges leads to the payment API, and the API's URL.
func startBeforePayments(t *testing.T, framework string) (g *fixture.Gateway, api string) {
	t.Helper()
	api = "http://" + fixture.StartCounterpart(t, "payments/server.js", framework)
	g = fixture.Start(t, fixture.Caddyfile)
	g.SetNamespace(`"errors": "json"`)
	g.Service("api", nil, api)
	routeResource(g, "charges", "api", fixture.With("idempotency", fixture.Fields{"required": true}))
	return g, api
}

func routeResource(g *fixture.Gateway, resource, service string, steps ...any) {
	g.T.Helper()
	g.Put("route", resource, fixture.Fields{"paths": []string{"/v1/" + resource}, "service": service, "use": steps})
}

// Each framework responds to a slow payment with its timeout, although the card has been charged.
func TestSDKsPayOnceDespiteTimeoutOfApplication(t *testing.T) {
	mark.Counterpart(t)
	t.Parallel()

	for _, framework := range []string{"express", "fastify", "nest"} {
		t.Run(framework, func(t *testing.T) {
			t.Parallel()
			g, api := startBeforePayments(t, framework)

			callWithSDKs(t, g,
				sdkCall{Resource: "charges", Key: "quick", wantID: "paid"},
				sdkCall{Resource: "charges", Key: "quick", wantID: "paid"},
				sdkCall{Resource: "charges", Key: "busy", wantID: "paid"},
				sdkCall{Resource: "charges", Key: "slow"},
				sdkCall{Resource: "charges", Key: "slow"},
			)

			want := map[string]int{}
			for _, sdk := range sdks {
				for _, key := range []string{"quick", "busy", "slow"} {
					want[key+" "+sdk] = 1
				}
			}
			var got map[string]int
			must(t, json.Unmarshal([]byte(g.Do(harness.Request{URL: api + "/count"}).Body), &got))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("charges by key (-want +got):\n%s", diff)
			}
		})
	}
}

func TestSDKsThrowErrorsOfGateway(t *testing.T) {
	mark.Counterpart(t)
	t.Parallel()

	g, _ := startBeforePayments(t, "express")
	g.Service("down", nil, harness.NewUpstream(t, "down", harness.Dead).URL)
	routeResource(g, "refunds", "down")
	routeResource(g, "customers", "api", fixture.With("key-auth", fixture.Fields{}))
	routeResource(g, "payouts", "api", fixture.With("validate", json.RawMessage(
		`{"query": {"type": "object", "required": ["account"]}}`,
	)))

	callWithSDKs(t, g,
		sdkCall{Resource: "charges", Key: "a", Amount: 1, wantID: "paid"},
		sdkCall{Resource: "charges", Key: "a", Amount: 2, wantError: "may have been executed"},
		sdkCall{Resource: "customers", Key: "b", wantError: "The request has no valid credentials."},
		sdkCall{Resource: "refunds", Key: "c", wantError: "The upstream is unreachable"},
		sdkCall{Resource: "payouts", Key: "d", wantError: "query.account is required"},
		sdkCall{Resource: "topups", Key: "e", wantError: "No route matches the request."},
	)
}
