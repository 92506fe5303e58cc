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
	"go.uber.org/zap"

	counts "github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

const (
	totalsSubject = "totals"
	// gatherTimeout is how long another node may take to send its totals.
	gatherTimeout = 10 * time.Second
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

	n.importLegacyCounts()
	request := totalsRequest{Namespace: namespace, To: n.Store.ID(), Span: span}
	return n.missingAfter(func(id string) error { return n.Store.Ask(ctx, id, totalsSubject, request, nil) })
}

// MissingCounts returns the names of the nodes whose latest counts this node's counters may lack. Nodes send those
// by themselves, so it is enough that they can be reached.
func (n *Node) MissingCounts(ctx context.Context) []string {
	return n.missingAfter(func(id string) error { return n.Limiter.Ping(ctx, n.limitCluster(), id) })
}

// missingAfter contacts all other nodes at once, and returns the sorted names of those whose counts may be missing.
func (n *Node) missingAfter(contact func(id string) error) (missing []string) {
	peerIDs := n.Store.Others()
	errs := make([]error, len(peerIDs))
	var wg sync.WaitGroup
	for i, id := range peerIDs {
		wg.Go(func() { errs[i] = contact(id) })
	}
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
