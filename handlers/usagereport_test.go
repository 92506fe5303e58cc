package handlers

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	limits "github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A consumer has moved from gold to free, and the limit "raised" from 50 to 70. That does not rewrite last month.
func TestReportKeepsTermsOfPreviousPeriod(t *testing.T) {
	t.Cleanup(clock.Reset)
	table := compileLimits(t, changetest.New(t),
		[]byte(`[{"key-auth": {}}, {"rate-limit": {"name": "raised", "window": "month", "limit": 70}},
			{"rate-limit": {"name": "unused", "window": "month", "limit": 9}}]`),
		[]byte(`[{"rate-limit": {"name": "shared", "window": "month", "limit": 5, "plans": {"gold": 20}}}]`),
		[]byte(`[{"rate-limit": {"name": "shared", "window": "month", "limit": 5, "plans": {"gold": 500}}}]`),
	).Table()

	limiter, ada := ratelimit.New(), ratelimit.Account{Consumer: "ada"}
	for _, month := range []time.Month{time.March, time.April} {
		clock.Set(time.Date(2030, month, 15, 0, 0, 0, 0, time.UTC))
		limiter.AddTotal(ratelimit.ModelEntry("default", ada, "gold", "m"), ratelimit.Amounts{Input: 1})
		for quota, limit := range map[string]int{"raised": 50, "shared": 20} {
			limiter.AddTotal(ratelimit.Entry{
				Namespace: "default",
				Account:   ada,
				Plan:      "gold",
				Limit:     limit,
				Calendar:  ratelimit.Months(),
				Quota:     quota,
				Window:    "month",
				Count:     "requests",
			}, ratelimit.Amounts{Used: 1})
		}
	}

	for _, tt := range []struct {
		previous bool
		moved    time.Month
		want     []string
	}{
		{true, time.April, []string{"raised,gold,50", "shared,gold,20", "unused,,0", ",gold,0"}},
		{true, time.March, []string{"raised,gold,50", "shared,gold,20", "unused,free,9", ",gold,0"}},
		{false, time.April, []string{"raised,free,70", "shared,free,5", "unused,free,9", ",free,0"}},
	} {
		consumer := &resource.Consumer{Name: "ada", Plan: "free"}
		consumer.UpdatedAt = time.Date(2030, tt.moved, 15, 1, 0, 0, 0, time.UTC)
		of := limits.Report(limiter, table, "default", ratelimit.Span{Previous: tt.previous}).RowsOfConsumer
		got := make([]string, 0, len(tt.want))
		for _, row := range of(consumer) {
			got = append(got, fmt.Sprintf("%s,%s,%d", row.Quota, row.Plan, row.Limit))
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("previous=%t, moved in %s (-want +got):\n%s", tt.previous, tt.moved, diff)
		}
	}
}
