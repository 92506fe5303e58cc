package handlers

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	limitpolicy "github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// TestRateLimitClients: requests count together by user, else by address, or by what the options say, and users
// have the limit of their plan.
func TestRateLimitClients(t *testing.T) {
	type attempt struct {
		ip, user, plan, tenant string
		status                 int
	}

	tests := map[string]struct {
		options  string
		requests []attempt
	}{
		"address": {
			"",
			[]attempt{{ip: "192.0.2.1", status: 200}, {ip: "192.0.2.1", status: 429}, {ip: "192.0.2.2", status: 200}},
		},
		"network": {
			"",
			[]attempt{
				{ip: "2001:db8::1", status: 200},
				{ip: "2001:db8::2", status: 429},
				{ip: "2001:db8:0:1::1", status: 200},
			},
		},
		"mapped": {
			"",
			[]attempt{
				{ip: "192.0.2.1", status: 200},
				{ip: "::ffff:192.0.2.1", status: 429},
				{ip: "::ffff:192.0.2.2", status: 200},
			},
		},
		"mapped placeholder": {
			"by {http.vars.client_ip}",
			[]attempt{{ip: "::ffff:192.0.2.1", status: 200}, {ip: "192.0.2.1", status: 429}},
		},
		"user": {"", []attempt{
			{ip: "192.0.2.1", user: "ada", status: 200},
			{ip: "192.0.2.2", user: "ada", status: 429},
			{ip: "192.0.2.1", status: 200},
			{ip: "192.0.2.1", user: "192.0.2.1", status: 200},
		}},
		"plan": {"plan gold 2", []attempt{
			{user: "ada", plan: "gold", status: 200},
			{user: "ada", plan: "gold", status: 200},
			{user: "ada", plan: "gold", status: 429},
			{user: "bob", plan: "silver", status: 200},
			{user: "bob", plan: "silver", status: 429},
		}},
		"unlimited plan": {"plan gold unlimited\nburst 1", []attempt{
			{user: "ada", plan: "gold", status: 200},
			{user: "ada", plan: "gold", status: 200},
			{user: "ada", plan: "silver", status: 429},
		}},
		"header": {"by {http.request.header.X-Tenant}", []attempt{
			{ip: "192.0.2.1", tenant: "a", status: 200},
			{ip: "192.0.2.2", tenant: "a", status: 429},
			{ip: "192.0.2.1", tenant: "b", status: 200},
			{ip: "192.0.2.1", status: 200},
			{ip: "192.0.2.1", status: 429},
			{ip: "192.0.2.2", status: 200},
		}},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			l := new(limitpolicy.RateLimit)
			// it has counts of its own
			text := fmt.Sprintf("dgate_rate_limit {\nlimit 1\nwindow 1h\nplan %s 1\n%s\n}", rand.Text(), tt.options)
			if err := l.UnmarshalCaddyfile(caddyfile.NewTestDispenser(text)); err != nil {
				t.Fatal(err)
			}
			if err := l.Provision(caddy.Context{}); err != nil {
				t.Fatal(err)
			}

			for i, r := range tt.requests {
				repl := caddy.NewReplacer()
				req := httptest.NewRequest(http.MethodGet, "/", nil)
				req.Header.Set("X-Tenant", r.tenant)
				req = caddyhttp.PrepareRequest(req, repl, nil, nil)
				caddyhttp.SetVar(req.Context(), caddyhttp.ClientIPVarKey, r.ip)
				if r.user != "" {
					repl.Set("http.auth.user.id", r.user)
					repl.Set("http.auth.user.plan", r.plan)
				}

				status := 200
				next := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return nil })
				if err := l.ServeHTTP(httptest.NewRecorder(), req, next); err != nil {
					status = request.StatusOf(err)
				}
				if status != r.status {
					t.Errorf("request %d, %+v: status %d", i, r, status)
				}
			}
		})
	}
}

// The option window keeps its JSON.
func TestRateLimitEncoding(t *testing.T) {
	for text, want := range map[string]string{
		"window 1 min":                      `{"window":60000000000}`,
		"window 1d\nname api":               `{"name":"api","window":86400000000000}`,
		"window week":                       `{"window":"week"}`,
		"window month\ntimezone Asia/Tokyo": `{"timezone":"Asia/Tokyo","window":"month"}`,
	} {
		l := new(limitpolicy.RateLimit)
		if err := l.UnmarshalCaddyfile(caddyfile.NewTestDispenser("dgate_rate_limit {\n" + text + "\n}")); err != nil {
			t.Fatal(err)
		}

		data, _ := json.Marshal(l)
		if string(data) != want {
			t.Errorf("%q encodes as %s, want %s", text, data, want)
		}

		decoded, _, err := limitpolicy.Spec().Decode(new(policy.Env), data)
		if err != nil {
			t.Errorf("%q: decoding %s: %v", text, data, err)
			continue
		}

		again, _ := json.Marshal(decoded)
		if string(again) != want {
			t.Errorf("%q encodes as %s after a round trip, want %s", text, again, want)
		}
	}

	for options, want := range map[string]string{
		`"window":"1d","timezone":"UTC"`: "rate-limit.timezone needs the window day, week or month",
		`"window":"day","burst":1`:       "rate-limit.burst needs a sliding window",
		`"window":"day","name":"a b"`:    "rate-limit.name must have at most 64",
		`"window":"year"`:                "the calendar periods are day, week and month",
		`"window":60`:                    `rate-limit.window needs a unit: write "60s"`,
		`"window":"day","timezon":"UTC"`: "rate-limit.timezon is an unknown option",
	} {
		err := testPolicies(t).Try("use", stepOf(`rate-limit {"limit":5,`+options+`}`))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", options, err, want)
		}
	}
}

// Counts that format 2 has made stay with their limits, also if those move before the client's next request.
func TestRateLimitFormerPositions(t *testing.T) {
	const (
		reads  = `{"rate-limit": {"limit": 3, "window": "1d"}, "when": "method('GET')"}`
		writes = `{"rate-limit": {"limit": 3, "window": "1d"}, "when": "method('POST')"}`
		pace   = `{"rate-limit": {"limit": 100, "window": "1s"}}`
	)

	store, p := changetest.New(t), testPolicies(t)
	p.Limiter = ratelimit.New()
	for _, position := range []string{"1", "2", "2"} {
		key := ratelimit.NewKey("route default/a rate-limit "+position, "24h0m0s ", "this user", "ada")
		p.Limiter.Take(key, ratelimit.NewRule(3, 0, 24*time.Hour))
	}

	limitpolicy.RecordPositions(p.Limiter, compileLimits(t, store, nil, []byte("["+reads+","+writes+"]"), nil).Table())
	moved := compileLimits(t, store, nil, []byte("["+pace+","+reads+","+writes+"]"), nil)
	for post, left := range map[bool]int{false: 2, true: 1} {
		for i := range left + 1 {
			wait := sendLimited(t, p, moved, modelRequest{route: "a", id: "1", post: post})
			if (wait == 0) != (i < left) {
				t.Errorf("POST %t: request %d waits %s, and %d were left", post, i, wait, left)
			}
		}
	}
}

func TestRateLimitCaddyfile(t *testing.T) {
	for text, want := range map[string]string{
		"limit 0":                  `limit must be a positive integer, not "0", at Testfile:2`,
		"plan gold":                "wrong argument count or unexpected line ending after 'gold', at Testfile:2",
		"plan gold 1\nplan gold 1": "duplicate limit for plan gold, at Testfile:3",
		"limit 10 per":             "wrong argument count or unexpected line ending after '10', at Testfile:2",
		"limits 10":                `unrecognized dgate_rate_limit option "limits"; there are burst, by, limit, name, plan, skip_gateway_errors, timezone, window, at Testfile:2`,
	} {
		tokens := caddyfile.NewTestDispenser("dgate_rate_limit {\n" + text + "\n}")
		err := new(limitpolicy.RateLimit).UnmarshalCaddyfile(tokens)
		if fmt.Sprint(err) != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
