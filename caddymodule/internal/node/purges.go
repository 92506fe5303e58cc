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
		if len(recent) > maxPurges {
			recent = recent[len(recent)-maxPurges:]
		}
		data, err := json.Marshal(recent)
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
	if err != nil {
		return nil, err
	}

	handledID := ""
	if len(recent) > 0 {
		handledID = recent[len(recent)-1].ID
	}
	return func(ctx context.Context) { n.followPurges(ctx, subscription, handledID) }, nil
}

// followPurges applies the purges that other nodes store after the one with handledID. It returns when ctx or the
// subscription ends, or if the store cannot be read.
func (n *Node) followPurges(ctx context.Context, subscription *state.Subscription, handledID string) {
	touchesPurges := func(c state.Change) bool { return slices.Contains(c.Keys, purgesKey()) }
	for {
		changes, missed, err := subscription.Next(ctx)
		if err != nil {
			return
		}
		if !missed && !slices.ContainsFunc(changes, touchesPurges) {
			continue
		}

		recent, _, err := n.loadPurges()
		if err != nil {
			n.logger().Error("failed to read the store; cache purges from other nodes are no longer applied",
				zap.Error(err),
				event.TaskStateField("cache purges"), // marks this task as failing in the node's events
			)
			return
		}
		handledID = n.applyPurgesSince(recent, handledID)
	}
}

// applyPurgesSince applies the cache purges that this node has not seen, and returns the ID of the newest purge. recent
// is the stored list of recent purges, and handledID is the ID that was handled most recently. If unseen purges may
// have been dropped from the list, it clears the whole cache instead.
func (n *Node) applyPurgesSince(recent []purge, handledID string) string {
	if len(recent) == 0 {
		return handledID
	}

	applyPurge := n.settings.Load().Purge
	newestID := recent[len(recent)-1].ID

	unseen, complete := purgesAfter(recent, handledID)
	if !complete {
		applyPurge(nil) // nil clears the whole cache
		return newestID
	}
	for _, p := range unseen {
		if p.By != n.processID {
			applyPurge(p.What)
		}
	}
	return newestID
}

// purgesAfter returns the purges in recent that follow the one with the given ID, which is empty if none has been
// handled yet. complete is false if others may have been dropped from the list.
func purgesAfter(recent []purge, id string) (unseen []purge, complete bool) {
	if i := slices.IndexFunc(recent, func(p purge) bool { return p.ID == id }); i >= 0 {
		return recent[i+1:], true
	}
	isFull := len(recent) == maxPurges
	return recent, id == "" && !isFull
}
