package node

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/tidwall/gjson"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	counts "github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

const (
	totalsSubject = "totals"
	// gatherTimeout is how long another node may take to send its totals.
	gatherTimeout = 10 * time.Second
	// legacyImportInterval is how often the counts of nodes of an older release are copied to the totals.
	legacyImportInterval = 5 * time.Second
	// settleTimeout is how long an exit waits for requests to be billed. llm may wait 2 seconds for a provider's
	// counts.
	settleTimeout = 3 * time.Second
	// handOverTimeout is how long an exit waits for the other nodes to take the last totals.
	handOverTimeout = 3 * time.Second
)

// totalsRequest asks a node to send the usage totals of a namespace to the node To.
type totalsRequest struct {
	Namespace, To string
	Span          counts.Span
}

// GatherTotals brings this node's usage totals of a namespace up to date, by asking each other node to send what it has
// counted. It returns the names of the nodes that have not sent theirs. If span names an earlier month, it also
// gathers the totals of that month.
func (n *Node) GatherTotals(ctx context.Context, namespace string, span counts.Span) (missing []string) {
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()

	peerIDs := n.Store.Others()
	request := totalsRequest{Namespace: namespace, To: n.Store.ID(), Span: span}
	errs := make([]error, len(peerIDs))
	var wg sync.WaitGroup
	for i, id := range peerIDs {
		wg.Go(func() { errs[i] = n.Store.Ask(ctx, id, totalsSubject, request, nil) })
	}
	n.importLegacyCounts() // runs while the other nodes respond
	wg.Wait()

	for i, id := range peerIDs {
		// Only a refused connection shows that a node has stopped. A silent one may be running behind a partition. A
		// stopped node is not missing if it has sent its final totals.
		stoppedAfterHandOver := errors.Is(errs[i], syscall.ECONNREFUSED) && n.Limiter.HasHandedOver(id)
		if errs[i] != nil && !stoppedAfterHandOver {
			missing = append(missing, n.Store.NameOf(id))
		}
	}
	slices.Sort(missing)
	return missing
}

// serveTotals responds to a [totalsRequest]. The totals are sent in separate messages, because they may not fit in the
// response.
func (n *Node) serveTotals(ctx context.Context, message []byte) (any, error) {
	var req totalsRequest
	if err := json.Unmarshal(message, &req); err != nil {
		return nil, err
	}
	if !n.Open() {
		return nil, errors.New("the node has not loaded its totals yet")
	}
	return nil, n.Limiter.SendTotals(ctx, n.limitCluster(), req.To, req.Namespace, req.Span)
}

// handOverTotals sends the final totals to the other nodes, which accept them even if this node has left the cluster.
func (n *Node) handOverTotals() {
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	if err := n.Limiter.HandOver(ctx, n.limitCluster()); err != nil {
		n.logger().Warn(
			"no other node has taken the last usage totals; reports may lack them until this node starts with its data",
			zap.Error(err),
		)
	}
}

// contextUntilTotalsFinal returns a context that ends after ctx, once the totals are final. Caddy leaves requests
// running when its grace period ends, and they would not be billed if the process exited before they ended.
func (n *Node) contextUntilTotalsFinal(ctx context.Context) context.Context {
	settledCtx, markSettled := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		defer markSettled()
		if caddy.Exiting() {
			waitCtx, cancel := context.WithTimeout(settledCtx, settleTimeout)
			defer cancel()
			n.Limiter.Settle(waitCtx) // ends the open requests, and waits for them to be billed
		}
	})
	return settledCtx
}

// followLegacyCounts runs importLegacyCounts periodically until ctx is done, so that few counts are lost if a limit is
// renamed during an upgrade.
func (n *Node) followLegacyCounts(ctx context.Context) {
	for {
		select {
		case <-time.After(legacyImportInterval):
			n.importLegacyCounts()
		case <-ctx.Done():
			return
		}
	}
}

// importLegacyCounts copies the counts of releases up to 0.4.0 to the totals, if new ones have arrived.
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
