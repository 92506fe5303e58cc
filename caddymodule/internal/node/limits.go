package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// levelUserKeys is the feature level from which all nodes identify a user by the same key in rate limits and in the llm
// policy. A cluster's feature level is the newest set of formats that all of its nodes support.
const levelUserKeys = 16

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

// startLimits starts the goroutines that save the counters (keepSaving) and exchange them with other nodes. It also
// keeps the limiter compatible with older releases for as long as the cluster has any.
func (n *Node) startLimits(ctx context.Context, keepSaving func(context.Context)) {
	// Owner records say which IDs belong to a user. Nodes below state.LevelDeny would evict counters to store them, so
	// none are made until all nodes are upgraded.
	n.Limiter.SkipOwnersWhile(n.isBelowLevel(ctx, state.LevelDeny))

	// Usage totals are saved and shared for longer than ctx lasts, until they are final.
	billingCtx := n.contextUntilTotalsFinal(ctx)

	// Nodes below levelUserKeys count users under other names, which all nodes must use until then.
	n.Limiter.UseFormerNamesWhile(n.isBelowLevel(billingCtx, levelUserKeys))
	n.supportLegacyLimits(ctx)

	n.background.Go(func() { keepSaving(billingCtx) })
	n.background.Go(func() {
		peers := limitPeers{limitCluster: n.limitCluster(), node: n, failingNodeNames: new(sync.Map)}
		n.Limiter.Share(billingCtx, peers) // sends this node's counts to the other nodes until billingCtx is done
		n.handOverTotals()
	})
}

// isBelowLevel returns a function that reports whether the cluster's feature level is below level. It reports false
// once ctx is done.
func (n *Node) isBelowLevel(ctx context.Context, level int) func() bool {
	return func() bool { return ctx.Err() == nil && n.Store.DB().EnabledFeatureLevel() < level }
}

// supportLegacyLimits makes the limiter work with members and files of releases before [state.LevelQuotas], and
// imports legacy counts. Its goroutines stop when ctx is done, at the latest.
func (n *Node) supportLegacyLimits(ctx context.Context) {
	hasLegacyMembers := n.hasLegacyMembers()
	n.Limiter.SetMixed(hasLegacyMembers) // if so, messages and the file use the older format
	// Older releases, and the files that they have saved, identify a rate limit by its position in a list of steps.
	if hasLegacyMembers || n.Limiter.LoadedLegacy() {
		ratelimit.RecordPositions(n.Limiter, n.Gateway.Table())
	}
	if hasLegacyMembers {
		n.background.Go(func() { n.followUpgrade(ctx) })
	}

	n.importLegacyCounts()
	n.background.Go(func() { n.followLegacyCounts(ctx) })
}

// limitCluster connects the limiter to those of the other nodes.
type limitCluster struct{ messenger }

func (n *Node) limitCluster() limitCluster { return limitCluster{messenger{n.Store, limitsSubject}} }

// Level returns the feature level that all nodes support.
func (c limitCluster) Level() int {
	if db := c.store.DB(); db != nil {
		return db.EnabledFeatureLevel()
	}
	return 1 // the lowest level
}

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

// hasLegacyMembers reports whether the cluster may have members whose release predates [state.LevelQuotas]. Those
// members identify a rate limit by its position in a resource's list of policy steps.
func (n *Node) hasLegacyMembers() bool { return n.Store.DB().EnabledFeatureLevel() < state.LevelQuotas }

// followUpgrade runs until all members are upgraded. Whenever the routing table changes, it records the position of
// each rate limit in its list of steps, because older releases identify rate limits by position.
func (n *Node) followUpgrade(ctx context.Context) {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()

	var recordedIndex uint64
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}

		table := n.Gateway.Table()
		if !n.hasLegacyMembers() {
			n.Limiter.SetMixed(false) // the cluster no longer mixes releases
			return
		}
		if table.Index != recordedIndex {
			recordedIndex = table.Index
			ratelimit.RecordPositions(n.Limiter, table)
		}
	}
}

// Usage lists the quotas of a consumer. If reset is true, it first clears their counters.
func (n *Node) Usage(consumer *resource.Consumer, reset bool) ([]adminext.Quota, error) {
	if reset && n.hasLegacyMembers() {
		return nil, resource.Errorf(
			resource.Conflict, "resetting usage needs feature level %d: upgrade all nodes first", state.LevelQuotas,
		)
	}

	if reset {
		n.importLegacyCounts()
	}
	return ratelimit.Usage(n.Limiter, n.Gateway.Table(), consumer, reset), nil
}
