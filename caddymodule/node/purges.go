package node

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// purgesKey returns the key of the store record through which cache purges are replicated. The record lists the
// latest purges in order, and each running node watches it. Purges from before a node started do not matter, because
// its cache starts empty. A node that has missed more purges than the record holds clears all cached responses.
func purgesKey() resource.Key { return resource.Key{Kind: state.Setting, Name: "purges"} }

// maxPurges is how many purges the record holds.
const maxPurges = 64

type purge struct {
	ID   string `json:"id"`
	By   string `json:"by"` // the originating process, which has already applied the purge
	What []byte `json:"what"`
}

// Purge broadcasts a cache purge to the other nodes. what describes the responses to purge, and is passed unchanged
// to [Settings.Purge] on each of them. Purge returns once the purge is committed.
func (n *Node) Purge(ctx context.Context, what []byte) error {
	if n.settings.Load().Cluster == nil {
		return nil // a standalone node has no peers
	}

	for {
		recent, version, err := n.loadPurges()
		if err != nil {
			return err
		}
		recent = append(recent, purge{ID: rand.Text(), By: n.processID, What: what})
		// Keep only the newest maxPurges.
		data, err := json.Marshal(recent[max(0, len(recent)-maxPurges):])
		if err != nil {
			return err
		}

		// Write only if the record has not changed since it was read.
		op := state.Op{Key: purgesKey(), Data: data, If: state.IfVersion(version)}
		if _, err = n.measuredStore().Propose(ctx, op); resource.CodeOf(err) != resource.PreconditionFailed {
			return err
		}
		if err := n.Store.Barrier(ctx); err != nil { // another purge won the race; catch up and retry
			return err
		}
	}
}

// loadPurges returns the latest purges and the version of their record, which is 0 if the record does not exist.
func (n *Node) loadPurges() (recent []purge, version uint64, err error) {
	rec, found, err := n.Store.DB().Get(purgesKey())
	if found {
		err = json.Unmarshal(rec.Data, &recent)
	}
	return recent, rec.Version, err
}

// watchPurges returns a function that applies other nodes' cache purges until its context ends. Purges stored before
// watchPurges was called are skipped, because this node is just starting and has cached nothing.
func (n *Node) watchPurges() (follow func(context.Context), err error) {
	db := n.Store.DB()
	subscription := db.Subscribe(db.AppliedIndex())
	recent, _, err := n.loadPurges()
	lastHandledID := ""
	if len(recent) > 0 {
		lastHandledID = recent[len(recent)-1].ID
	}

	return func(ctx context.Context) {
		for {
			changes, missed, err := subscription.Next(ctx)
			if err != nil {
				return
			}
			touchesPurges := func(c state.Change) bool { return slices.Contains(c.Keys, purgesKey()) }
			if !missed && !slices.ContainsFunc(changes, touchesPurges) {
				continue
			}

			recent, _, err := n.loadPurges()
			if err != nil {
				n.logger().Error(
					"failed to read the store; cache purges from other nodes are no longer applied", zap.Error(err),
					event.TaskStateField("cache purges"), // marks this task as failing in the node's events
				)
				return
			}
			lastHandledID = n.applyPurgesSince(recent, lastHandledID)
		}
	}, err
}

// applyPurgesSince applies the cache purges that this node has not seen, and returns the ID of the newest purge. recent
// is the stored list of recent purges, and handledID is the ID that was handled most recently. If unseen purges may
// have been dropped from the list, it clears the whole cache instead.
func (n *Node) applyPurgesSince(recent []purge, handledID string) string {
	if len(recent) == 0 {
		return handledID
	}

	applyPurge := n.settings.Load().Purge
	// firstUnseen is 0 if handledID is not in the list: either its purge has been dropped from the list, or no purge
	// has been handled yet. In the second case, purges can have been dropped only if the list is full.
	firstUnseen := slices.IndexFunc(recent, func(p purge) bool { return p.ID == handledID }) + 1
	mayHaveMissedSome := firstUnseen == 0 && (handledID != "" || len(recent) == maxPurges)
	if mayHaveMissedSome {
		applyPurge(nil) // nil clears the whole cache
	} else {
		for _, p := range recent[firstUnseen:] {
			if p.By != n.processID {
				applyPurge(p.What)
			}
		}
	}
	return recent[len(recent)-1].ID
}
