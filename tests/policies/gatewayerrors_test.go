package policies

import (
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestQuotaSkipsGatewayErrors(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Service("dead", nil, harness.NewUpstream(t, "dead", harness.Dead).URL)
	g.Service("slow", fields{"requestTimeout": "10ms", "retries": 0}, harness.NewUpstream(t, "slow", harness.HTTP).URL)

	quota := func(name string, limit int, skips bool) fields {
		return fields{"use": []fields{
			fixture.With("key-auth", fields{}),
			fixture.With("rate-limit", fields{
				"name": name, "limit": limit, "window": "month", "skip_gateway_errors": skips,
			}),
		}}
	}

	g.Route("up", "up", "", quota("fair", 3, true))
	g.Route("dead", "dead", "", quota("fair", 3, true))
	g.Route("slow", "slow", "", quota("fair", 3, true))
	g.Route("sorry", "dead",
		`export const errorHandler = () => new Response("sorry", { status: 503 })`, quota("fair", 3, true))
	g.Route("standby", "dead", `export const errorHandler = () => new Response("ok")`, quota("fair", 3, true))
	g.Route("plain", "dead", "", quota("plain", 1, false))

	// Only the upstream's own 503, the made-up success and the real one count.
	g.Expect(`
		502 GET /dead key
		504 GET /slow?delay=1m key
		503 GET /sorry key
		502 GET /dead key
		503 GET /up?status=503 key
		200 GET /standby key
		200 GET /up key
		429 GET /up key
		502 GET /plain key
		429 GET /plain key`)

	awaitBill(g, ",requests,3,3", ",requests,1,1")

	for _, options := range []fields{
		{"limit": 1, "window": "1h", "skip_gateway_errors": true},
		{"limit": 1, "window": "day", "count": "tokens", "skip_gateway_errors": true},
	} {
		err := g.TryPut(
			"route",
			"r",
			fields{"paths": []string{"/"}, "use": []fields{fixture.With("rate-limit", options)}},
		)
		g.WantText("the error", fmt.Sprint(err), "skip_gateway_errors is only for a quota of requests")
	}
}
