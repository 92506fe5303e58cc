package node

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// changeEvent is the Caddy event emitted for each applied resource change.
const changeEvent = "dgate.change_applied"

// emitChange emits changeEvent for each user-facing resource in change, and waits for the event handlers. Events
// identify the resource but omit its content, because handlers may pass event data to logs and external commands.
func (c *Config) emitChange(change state.Change, version uint64) {
	if !c.events.ShouldEmit(changeEvent) {
		return
	}
	for i, key := range change.Keys {
		if !state.IsInternalKind(key.Kind) {
			c.events.Emit(c.ctx, changeEvent, eventData(key, version, change.Deleted[i]))
		}
	}
}

func eventData(key resource.Key, version uint64, deleted bool) map[string]any {
	action := "put"
	if deleted {
		action = "delete"
	}
	return map[string]any{
		"kind": key.Kind, "namespace": key.Namespace, "name": key.Name,
		"action": action, "version": version,
	}
}

// emitChanges emits an event for each change on sub until the node is closed. Slow event handlers block only this
// goroutine. If it falls so far behind that sub drops changes, no events are emitted for the dropped changes.
func (n *Node) emitChanges(ctx context.Context, sub *state.Subscription) {
	defer close(n.emitChangesDone)
	for {
		changes, missed, err := sub.Next(ctx)
		if err != nil { // the node is closed
			return
		}

		if c := n.activeConfig(); missed && c != nil && c.events.ShouldEmit(changeEvent) {
			n.logger().Warn(
				"handlers of the event " + changeEvent +
					" missed changes: they could not keep up, or a backup was restored",
			)
		}
		for _, change := range changes {
			if c := n.activeConfig(); c != nil && ctx.Err() == nil {
				c.emitChange(change, n.Store.DB().VersionOfEntry(change.Index))
			}
		}
	}
}
