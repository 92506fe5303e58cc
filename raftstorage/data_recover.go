package raftstorage

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
)

// appendRecovery makes this server the only member of a new cluster. Raft must be stopped. It first saves the new
// cluster ID, which shuts out the members of the old cluster, and then appends the new raft configuration. If it is
// interrupted between these steps, the next start discards the ID; see [data.cancelInterruptedRecovery].
func (d *data) appendRecovery(clusterID, address string) error {
	err := d.clusterPledge.Change(func(promises *form.Promises) error {
		*promises = form.Promises{Number: promises.Number, Recovering: clusterID}
		return nil
	})
	if err != nil {
		return err
	}

	return d.appendSoleVoterConfig(address)
}

// cancelInterruptedRecovery cancels a [Node.Recover] that was interrupted after it saved the new cluster ID, but before
// it appended the one-server raft configuration. This server then stays in its old cluster. servers is the latest raft
// configuration in the log.
func (d *data) cancelInterruptedRecovery(servers []raft.Server) {
	id := d.clusterPledge.Promises().Recovering
	pending := id != "" && d.db.ClusterID() != id
	if !pending {
		return
	}
	if alreadyAlone := len(servers) == 1 && servers[0].ID == d.id(); alreadyAlone {
		return
	}

	d.log().Warn(
		"a recovery was interrupted before it began; this server is still a member of its cluster",
		zap.String("cluster", d.db.ClusterID()),
	)
	if err := d.clusterPledge.ForgetRecovery(); err != nil {
		d.log().Error("failed to delete the recovery marker; it will be found again at the next start", zap.Error(err))
	}
}

// appendSoleVoterConfig appends to the raft log, in a new term, a configuration with only this server. An empty address
// means a standalone node. Raft must be stopped.
func (d *data) appendSoleVoterConfig(address string) error {
	lastIndex, lastTerm, err := d.highestIndexAndTerm()
	if err != nil {
		return err
	}
	term := lastTerm + 1

	alone := raft.Configuration{
		Servers: []raft.Server{{Suffrage: raft.Voter, ID: d.id(), Address: raft.ServerAddress(address)}},
	}
	if address == "" {
		alone.Servers[0].Address = standaloneAddress
	}

	if err := d.retryingLog.SetUint64(currentTermKey, term); err != nil {
		return fmt.Errorf("write log: %w", err)
	}
	entry := &raft.Log{
		Index:      lastIndex + 1,
		Term:       term,
		Type:       raft.LogConfiguration,
		Data:       raft.EncodeConfiguration(alone),
		AppendedAt: time.Now(),
	}
	if err := d.retryingLog.StoreLog(entry); err != nil {
		return fmt.Errorf("write log: %w", err)
	}
	return nil
}

// highestIndexAndTerm returns the highest index in the log and the newest snapshot, and the highest term that this
// server has seen.
func (d *data) highestIndexAndTerm() (index, term uint64, err error) {
	index, err = d.retryingLog.LastIndex()
	if err != nil {
		return 0, 0, fmt.Errorf("read log: %w", err)
	}
	if index > 0 {
		var lastEntry raft.Log
		if err := d.retryingLog.GetLog(index, &lastEntry); err != nil {
			return 0, 0, fmt.Errorf("read log: %w", err)
		}
		term = lastEntry.Term
	}

	snaps, err := d.snaps.List()
	if err != nil {
		return 0, 0, fmt.Errorf("list snapshots: %w", err)
	}
	if len(snaps) > 0 { // they are listed newest first
		index = max(index, snaps[0].Index)
		term = max(term, snaps[0].Term)
	}

	storedTerm, err := d.retryingLog.GetUint64(currentTermKey)
	if err != nil && !disk.IsNilOrNotFound(err) {
		return 0, 0, fmt.Errorf("read log: %w", err)
	}
	return index, max(term, storedTerm), nil
}
