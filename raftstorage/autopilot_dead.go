package raftstorage

import (
	"context"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// removeDead removes at most one non-voter that has been unresponsive for days. It never removes a voter, but a voter
// becomes a non-voter as soon as a spare replaces it; see [vacancy].
func (a *autopilot) removeDead(ctx context.Context) error {
	a.changing.Lock()
	defer a.changing.Unlock()
	for _, server := range a.servers() {
		id := string(server.ID)
		if server.Suffrage != raft.Voter && a.contacts.of(id).downtime() > a.timing.dead {
			a.log().Warn("removing a dead server from the cluster", zap.String("server", id))
			return a.expel(ctx, id)
		}
	}
	return nil
}
