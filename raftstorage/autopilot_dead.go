package raftstorage

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// removeDead removes at most one non-voter that has been unresponsive for days, or for minutes if it is ephemeral. It
// never removes a voter, but a voter becomes a non-voter as soon as a spare node replaces it; see [findVacancy].
func (a *autopilot) removeDead(ctx context.Context) error {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()

	records, _, err := a.readMemberRecords()
	if err != nil {
		return err
	}

	for _, server := range a.servers() {
		id := string(server.ID)
		contact := a.contacts.get(id)
		// An ephemeral edge (a node that serves requests, but does not vote) counts as gone only if its status reports
		// have stopped too. One that is still running would assume that an operator had removed it, and would not
		// rejoin.
		vanished := records[id].Ephemeral &&
			min(contact.downtime(), time.Since(contact.lastStatusReportAt)) > a.timing.removeEphemeralAfter
		if server.Suffrage != raft.Voter && (vanished || contact.downtime() > a.timing.removeAfter) {
			a.log().Warn("removing a dead server from the cluster", zap.String("server", id))
			return a.removeServer(ctx, id)
		}
	}
	return nil
}
