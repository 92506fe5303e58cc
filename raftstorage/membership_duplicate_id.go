package raftstorage

import (
	"context"
	"fmt"
)

// A running server keeps its ID. A second process, which was started from a copy of the server's data directory, is
// refused until it is restarted. If it kept asking, it would take the original's place during the original's next
// restart.

// duplicateIDReason says why the process that reported info must not use its server ID, or returns "". It looks for
// another process with that ID at the address in the server's member record. A Nonce identifies one process.
func (ms *membership) duplicateIDReason(ctx context.Context, info nodeInfo, record memberRecord) string {
	if record.Nonce == info.Nonce {
		return "" // the record is of this very process
	}

	ctx, cancel := context.WithTimeout(ctx, ms.timing.queryTimeout/2) // the process is waiting for a response
	defer cancel()
	other, err := ms.queryServer(ctx, record.Address)
	if err != nil || other.ID != info.ID || other.Nonce == info.Nonce {
		return "" // no other process responds under this ID
	}

	return fmt.Sprintf(
		"server %s is running at %s, and this data directory is a copy of its own: "+
			"delete the copy, or stop that process and restart this one", info.ID, record.Address,
	)
}

// confirmOwnServerID reports whether this process may use its server ID. In case the data directory is a copy, the
// first call looks for the original process at the address in this node's own member record. The leader's check is not
// enough, because copies of a quorum can elect a leader of their own.
func (ms *membership) confirmOwnServerID(ctx context.Context) bool {
	ms.copyCheck.Do(func() {
		if len(ms.servers()) < 2 {
			return // a copy of a sole member has no peers to disturb
		}

		me := ms.nodeInfo()
		records, _, _ := ms.readMemberRecords() // on error, the leader still checks
		if why := ms.duplicateIDReason(ctx, me, records[me.ID]); why != "" {
			ms.giveUpServerID(why)
		}
	})
	return !ms.gaveUpServerID()
}
