package host_test

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/limit"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

func TestLimitModule(t *testing.T) {
	limiter := ratelimit.New()
	host := func(namespace string) hosttest.Host {
		return hosttest.Host{
			Modules:   []js.Module{limit.Module(limiter)},
			Prelude:   `import { take } from "dgate/limit";`,
			Namespace: namespace,
		}
	}

	const window = `TypeError: take: the window must be "day", "week", "month", or from 1 second to 31 days: a number of seconds, or a string such as "1m"`
	host("a").Run(t, map[string]hosttest.Case{
		"until refused": {
			Code: `return [take("a", 2, "30d", 1), take("a", 2, 30 * 86400)].map((r) => [r.allowed, r.remaining, r.retryAfter > 86400])`,
			Want: `[[true,0,true],[true,0,true]]`,
		},
		"refused": {
			Code: `take("b", 1, 1000); const r = take("b", 1, 1000); return [r.allowed, r.remaining, r.retryAfter > 900]`,
			Want: `[false,0,true]`,
		},
		"some are left": {Code: `return take("c", 5, "1m")`, Want: `{"allowed":true,"remaining":4,"retryAfter":0}`},
		"cost": {
			Code: `return [7, 4, 0, 3, 0].map((cost) => take("e", 10, "1h", { cost })).map((r) => [r.allowed, r.remaining, r.retryAfter > 3000])`,
			Want: `[[true,3,false],[false,3,true],[true,3,false],[true,0,true],[false,0,true]]`,
		},
		"cost above the limit": {
			Code: `const r = take("f", 10, "1h", { cost: 11 }); return [r.allowed, r.remaining, r.retryAfter === Infinity]`,
			Want: `[false,10,true]`,
		},
		"cost above the burst": {
			Code: `return take("g", 10, "1h", { cost: 3, burst: 2 }).retryAfter === Infinity`, Want: `true`,
		},
		"calendar": {
			Code: `const r = take("h", 5, "day", { cost: 5, timezone: "Asia/Tokyo" }); return [r.allowed, r.retryAfter <= 86400, take("h", 5, "1d").remaining]`,
			Want: `[true,true,4]`,
		},
		"negative cost": {
			Code: `take("d", 5, 1, { cost: -1 })`,
			Err:  `TypeError: take: the cost must be an integer from 0 to 1000000000`,
		},
		"unknown option": {
			Code: `take("d", 5, 1, { costs: 2 })`,
			Err:  `TypeError: take: unknown option "costs"; there are burst, cost and timezone`,
		},
		"unknown zone": {
			Code: `take("d", 5, "day", { timezone: "Local" })`,
			Err:  `TypeError: take: the timezone must be an IANA time zone such as Europe/Berlin, not "Local"`,
		},
		"sliding zone": {
			Code: `take("d", 5, "1d", { timezone: "UTC" })`,
			Err:  `TypeError: take: a timezone needs the window "day", "week" or "month"`,
		},
		"calendar burst": {
			Code: `take("d", 5, "day", 2)`, Err: `TypeError: take: a burst needs a sliding window, such as "1m"`,
		},
		"no key": {
			Code: `take("", 1, 1)`, Err: `TypeError: take: expected a key, a non-empty string, got string`,
		},
		"limit": {
			Code: `take("d", 1.5, 1)`, Err: `TypeError: take: the limit must be an integer from 1 to 1000000000`,
		},
		"burst": {
			Code: `take("d", 5, 1, 6)`, Err: `TypeError: take: the burst must be an integer from 1 to 5`,
		},
		"no window":    {Code: `take("d", 5)`, Err: window},
		"short window": {Code: `take("d", 5, "100ms")`, Err: window},
		"long window":  {Code: `take("d", 5, Infinity)`, Err: window},
		"many days":    {Code: `take("d", 5, "1000d")`, Err: window},
	})

	host("b").Run(t, map[string]hosttest.Case{
		"another namespace": {Code: `return take("b", 1, 1000).allowed`, Want: `true`},
	})
}
