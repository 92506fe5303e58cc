package adminext

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

// The status lists at most maxStatusFailing failing tasks, and the last maxStatusEvents events. It waits only
// statusTimeout for other nodes, because the status is needed most when some of them hang.
const (
	maxStatusFailing = 20
	maxStatusEvents  = 5
	statusTimeout    = time.Second
)

func statsEvents(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	q.Limit = cmp.Or(q.Limit, defaultFailures)
	return r.Events(ctx, q), nil
}

func statsRuns(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	q.Limit = cmp.Or(q.Limit, event.MaxRuns)
	return r.Runs(ctx, q), nil
}

// eventSummaries describes the failing tasks and the last events of all nodes, for the status.
func (c *call) eventSummaries() (failing, recent []string) {
	ctx, cancel := context.WithTimeout(c.r.Context(), statusTimeout)
	defer cancel()
	found := c.app.Stats().Events(ctx, traffic.Query{NodeEvents: true, Limit: maxStatusEvents})

	failing = eventLines(found.Failing[:min(len(found.Failing), maxStatusFailing)])
	if more := len(found.Failing) - maxStatusFailing; more > 0 {
		failing = append(failing, fmt.Sprintf("%d more: see dgate-cli stats events", more))
	}
	return failing, eventLines(found.Events)
}

func eventLines(events []event.Event) (lines []string) {
	for _, e := range events {
		lines = append(lines, e.String())
	}
	return lines
}
