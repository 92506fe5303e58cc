package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// loadLimits loads the saved rate limit counters and usage totals. It returns the function that keeps saving them.
//
// If a file cannot be read, a single node must not start: every quota would start from zero, and too little usage would
// be billed. A member of a cluster gets the counts from the others.
func (n *Node) loadLimits() (keepSaving func(context.Context), _ error) {
	if n.dataLocation.Memory {
		return func(context.Context) {}, nil
	}

	// Keep loads the files now. FileError reports whether that has failed.
	keepSaving = n.Limiter.Keep(filepath.Join(n.dataLocation.Dir, "rate-limits"), n.logger)
	err := n.Limiter.FileError()
	if err == nil {
		return keepSaving, nil
	}
	if len(n.Store.Others()) == 0 {
		return nil, fmt.Errorf(
			"read the counts of quotas and usage: %w; give the file to the user that runs Caddy",
			err,
		)
	}

	n.logger().Error(
		"failed to read the counts of quotas and usage; using those of the other nodes, and saving none",
		zap.Error(err), event.TaskStateField("rate limit file"),
	)
	return keepSaving, nil
}

// startLimits starts the goroutines that save the counters (keepSaving) and exchange them with other nodes.
func (n *Node) startLimits(ctx context.Context, keepSaving func(context.Context)) {
	n.adoptOldCounts()

	// Usage totals are saved and shared for longer than ctx lasts, until they are final.
	billingCtx := n.contextUntilTotalsFinal(ctx)

	n.background.Go(func() { keepSaving(billingCtx) })
	n.background.Go(func() {
		peers := limitPeers{limitCluster: n.limitCluster(), node: n, failingNodeNames: new(sync.Map)}
		n.Limiter.Share(billingCtx, peers) // sends this node's counts to the other nodes until billingCtx is done
		n.handOverTotals()
	})
}

// limitCluster connects the limiter to those of the other nodes.
type limitCluster struct{ messenger }

func (n *Node) limitCluster() limitCluster { return limitCluster{messenger{n.Store, limitsSubject}} }

// limitPeers is a limitCluster that reports the nodes that do not receive this node's counts, and that therefore admit
// too many requests.
type limitPeers struct {
	limitCluster
	node             *Node
	failingNodeNames *sync.Map // names by node ID; a recovery is recorded under the same name as the failure
}

// Tell sends counts to another node. It records an event when sending to that node starts or stops failing.
func (p limitPeers) Tell(ctx context.Context, to string, message []byte) error {
	err := p.messenger.Tell(ctx, to, message)
	peerHasLeft := err != nil && !slices.Contains(p.Others(), to)
	// It is no failure if the peer has left the cluster, or if this node is stopping.
	if !peerHasLeft && !errors.Is(ctx.Err(), context.Canceled) {
		p.recordResult(to, err)
	}
	return err
}

// recordResult records the result of sending counts to a node, and logs when sending starts or stops failing.
func (p limitPeers) recordResult(to string, err error) {
	name, wasFailing := p.failingNodeNames.Load(to)
	if err == nil && !wasFailing {
		return
	}
	if err == nil {
		p.failingNodeNames.Delete(to)
	} else if !wasFailing {
		name, _ = p.failingNodeNames.LoadOrStore(to, p.NameOf(to))
	}

	subject := event.Subject{Task: "rate limit sharing", Name: "with " + name.(string)}
	peerIsMember := func() bool { return slices.Contains(p.Others(), to) } // a failure ends when the peer leaves
	if stateChanged := p.node.Events().RecordResult(subject, err, peerIsMember); !stateChanged {
		return
	}

	message := "another node receives rate limit counts again"
	if err != nil {
		message = "another node does not receive rate limit counts"
	}
	p.node.logger().Info(message, zap.String("node", p.NameOf(to)), zap.Error(err))
}

// Usage lists the quotas of a consumer. If reset is true, it first clears their counters.
func (n *Node) Usage(consumer *resource.Consumer, reset bool) ([]adminext.Quota, error) {
	if reset {
		n.importLegacyCounts()
	}
	return ratelimit.Usage(n.Limiter, n.Gateway.Table(), consumer, reset), nil
}
