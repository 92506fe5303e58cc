package node

import (
	"context"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// This file adopts the counts of format 2, which identifies a rate limit by its position in a list of steps, and those
// of formats 3 and 4, which have no totals for billing.

// adoptOldCounts makes the counts that an old release has saved count today. It runs at the start, before any limit can
// be moved or renamed.
func (n *Node) adoptOldCounts() {
	if n.Limiter.LoadedLegacy() {
		ratelimit.RecordPositions(n.Limiter, n.Gateway.Table())
	}
	n.importLegacyCounts()
}

// importLegacyCounts copies the counts of formats 3 and 4 to the totals, if new ones have arrived.
func (n *Node) importLegacyCounts() {
	n.Limiter.CarryIfDue(func() {
		db := n.Store.DB()
		if db == nil { // the node is closing
			return
		}

		table := n.Gateway.Table()
		plans := map[resource.Key]string{}
		if err := db.View(func(r *state.Reader) error { return readPlans(r, table, plans) }); err != nil {
			n.logger().Error("failed to carry over the usage that an older release has counted", zap.Error(err))
		}
		ratelimit.CarryOver(n.Limiter, table, plans)
	})
}

// readPlans adds to plans the plan of each consumer that exists, or whose deletion is in the history. A consumer is a
// client with API keys, and its plan is the label that selects its limits.
func readPlans(r *state.Reader, table *gateway.Table, plans map[resource.Key]string) error {
	for namespace := range table.Namespaces {
		const anyPrefix, fromStart = "", ""
		for record, err := range r.ListAfter(context.Background(), "consumer", namespace, anyPrefix, fromStart) {
			if err != nil {
				return err
			}
			plans[record.Key] = gjson.GetBytes(record.Data, "plan").Str
		}
	}
	return readDeletedPlans(r, plans)
}

// readDeletedPlans adds to plans the consumers that it lacks and whose deletion is in the history. The history is read
// newest first, so each gets the plan that it had last.
func readDeletedPlans(r *state.Reader, plans map[resource.Key]string) error {
	for tx, err := range r.History(0) {
		if err != nil {
			return err
		}
		for _, change := range tx.Changes {
			_, isKnown := plans[change.Key]
			isDeletedConsumer := change.Key.Kind == "consumer" && !change.After.Exists()
			if isKnown || !isDeletedConsumer {
				continue
			}

			record, _, err := r.Content(change.Key, change.Before)
			if err != nil {
				return err
			}
			plans[change.Key] = gjson.GetBytes(record.Data, "plan").Str
		}
	}
	return nil
}
