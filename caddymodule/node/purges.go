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

// Purge broadcasts a purge to the other nodes. It returns once the purge is committed.
func (n *Node) Purge(ctx context.Context, what []byte) error {
	if n.settings.Load().Cluster == nil {
		return nil // a standalone node has no peers
	}
	for {
		last, version, err := n.purges()
		if err != nil {
			return err
		}
		last = append(last, purge{rand.Text(), n.process, what})
		data, err := json.Marshal(last[max(0, len(last)-maxPurges):])
		if err != nil {
			return err
		}
		op := state.Op{Key: purgesKey(), Data: data, If: state.IfVersion(version)}
		if _, err = n.measured().Propose(ctx, op); resource.CodeOf(err) != resource.PreconditionFailed {
			return err
		}
		if err := n.Store.Barrier(ctx); err != nil { // another purge won the race; catch up and retry
			return err
		}
	}
}

// purges returns the latest purges and the version of their record, which is 0 if the record does not exist.
func (n *Node) purges() (last []purge, version uint64, err error) {
	rec, found, err := n.Store.DB().Get(purgesKey())
	if found {
		err = json.Unmarshal(rec.Data, &last)
	}
	return last, rec.Version, err
}

// watchPurges returns a function that applies other nodes' cache purges until its context ends. Purges stored before
// watchPurges was called are skipped, because this node is just starting and has cached nothing.
func (n *Node) watchPurges() (follow func(context.Context), err error) {
	db := n.Store.DB()
	changes := db.Subscribe(db.Applied())
	last, _, err := n.purges()
	done := ""
	if len(last) > 0 {
		done = last[len(last)-1].ID
	}
	return func(ctx context.Context) {
		for {
			list, all, err := changes.Next(ctx)
			if err != nil {
				return
			}
			if !all &&
				!slices.ContainsFunc(list, func(c state.Change) bool { return slices.Contains(c.Keys, purgesKey()) }) {
				continue
			}
			last, _, err := n.purges()
			if err != nil {
				n.logger().Error(
					"failed to read the store; cache purges from other nodes are no longer applied", zap.Error(err),
					event.StateOf("cache purges"),
				)
				return
			}
			done = n.purgeSince(last, done)
		}
	}, err
}

// purgeSince applies the cache purges that this node has not seen, and returns the ID of the newest purge. last is
// the stored list of recent purges, and done is the ID that was handled most recently. If unseen purges may have
// been dropped from the list, it clears the whole cache instead.
func (n *Node) purgeSince(last []purge, done string) string {
	if len(last) == 0 {
		return done
	}
	do := n.settings.Load().Purge
	begin := slices.IndexFunc(last, func(p purge) bool { return p.ID == done }) + 1
	if begin == 0 && (done != "" || len(last) == maxPurges) {
		do(nil)
	} else {
		for _, p := range last[begin:] {
			if p.By != n.process {
				do(p.What)
			}
		}
	}
	return last[len(last)-1].ID
}
