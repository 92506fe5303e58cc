package raftstorage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// upsertMember updates a server's member record and address from its status report. It runs only on the leader. If the
// sender must stop using its server ID, for example because its data directory is a stale copy, stopReason says why.
func (a *autopilot) upsertMember(ctx context.Context, info nodeInfo) (stopReason string, err error) {
	records, _, err := a.readMemberRecords()
	if err != nil {
		return "", err
	}

	// Fast path. The nonce is random per process, so the same nonce means that the server has not restarted.
	if record, known := records[info.ID]; known && record.Nonce == info.Nonce {
		a.contacts.recordPulse(info)
		server, _ := findServer(a.servers(), info.ID)
		if sameRecord(record, recordOf(info, record)) && string(server.Address) == info.Address {
			return "", nil // nothing to update, so do not wait for a.changeMu
		}
	}

	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	if err := context.Cause(ctx); err != nil {
		// The request ended while we waited for the lock, possibly because the sender restarted. Saving info now could
		// overwrite the record of the sender's new process.
		return "", err
	}

	records, versions, err := a.readMemberRecords()
	if err != nil {
		return "", err
	}

	record, known := records[info.ID]
	if reason := a.staleProcessReason(info, record, known); reason != "" {
		return reason, nil
	}

	a.contacts.recordPulse(info)
	updated := recordOf(info, record)
	moveErr := a.moveServer(info.ID, info.Address) // the record is saved below even if the move fails
	if known && sameRecord(record, updated) {
		return "", moveErr
	}

	saveErr := a.saveRecord(ctx, info.ID, updated, state.IfVersion(versions[info.ID]))
	if saveErr == nil && updated.Level != record.Level {
		wake(a.wake) // the feature level (log format version) may be able to rise now
	}
	return "", errors.Join(moveErr, saveErr)
}

// staleProcessReason says why the process that reported info must stop using its server ID, or returns "". known says
// whether that ID has a member record, which is then record.
func (a *autopilot) staleProcessReason(info nodeInfo, record memberRecord, known bool) string {
	if slices.Contains(record.Before, info.Nonce) { // a later process has replaced it
		return copiedDirMessage(info.ID)
	}

	// The log of a new process must have all entries that earlier processes with this ID had applied.
	confirmedIndex := a.contacts.get(info.ID).applied.highestOfOtherProcesses(info.Nonce)
	if known && record.Nonce != info.Nonce && info.Last < confirmedIndex {
		return fmt.Sprintf(
			"the data directory is older than what server %s has confirmed (its log ends at %d, and %d was applied): "+
				"delete it, so that this node joins as a new server", info.ID, info.Last, confirmedIndex,
		)
	}
	return ""
}

// recordOf builds a server's member record from its status report and its previous record. If the server has
// restarted, the nonce that identified its previous process is appended to the Before list.
func recordOf(info nodeInfo, previous memberRecord) memberRecord {
	next := memberRecord{
		Name:    info.Name,
		Address: info.Address,
		Role:    Voter,
		Version: info.Version,
		Level:   info.Level,
		Nonce:   info.Nonce,
		Before:  previous.Before,
	}

	if info.Edge {
		next.Role = Edge
		next.Ephemeral = info.Ephemeral
	}

	if previous.Nonce != info.Nonce && previous.Nonce != "" {
		next.Before = append(slices.Clone(previous.Before), previous.Nonce)
		next.Before = next.Before[max(0, len(next.Before)-maxNonces):]
	}
	return next
}

// copiedDirMessage returns the error message for a process whose server ID was taken over. That happens when a second
// process starts on a copy of the data directory.
func copiedDirMessage(id string) string {
	return "another process with a copy of this data directory is server " + id +
		" now: delete the data directory of this one"
}

func sameRecord(a, b memberRecord) bool {
	return a.Name == b.Name && a.Address == b.Address && a.Role == b.Role && a.Version == b.Version &&
		a.Level == b.Level && a.Nonce == b.Nonce && a.Ephemeral == b.Ephemeral
}

// saveRecord commits the member record of server id, if cond holds.
func (a *autopilot) saveRecord(ctx context.Context, id string, r memberRecord, cond state.Condition) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, a.timing.configChangeTimeout)
	defer cancel()
	_, err = a.propose(ctx, state.Command{Ops: []state.Op{{Key: memberKey(id), Data: data, If: cond}}})
	return err
}

// moveServer updates a server's address in the raft configuration. The configuration must never list an address twice,
// but servers can swap addresses. So if another member is still listed at the address, that member is moved too, to the
// address that it last reported. The caller holds a.changeMu.
func (a *autopilot) moveServer(id, address string) error {
	servers := a.servers()
	server, ok := findServer(servers, id)
	if !ok || string(server.Address) == address || address == "" {
		return nil
	}

	i := slices.IndexFunc(servers, func(other raft.Server) bool { return string(other.Address) == address })
	if i < 0 {
		return a.writeAddress(server, address) // no other member is listed at the address
	}

	other := servers[i]
	otherAddress := a.lastKnownAddress(other)
	if other.ID == a.id() {
		otherAddress = a.advertisedAddress()
	}
	if otherAddress == address || otherAddress == "" {
		return resource.Errorf(
			resource.Conflict, "server %s advertises the address %s of server %s", id, address, other.ID,
		)
	}

	// Free the address by parking the other member at a placeholder, and then move both.
	if err := a.writeAddress(other, string(other.ID)+placeholderSuffix); err != nil {
		return err
	}
	if err := a.writeAddress(server, address); err != nil {
		return err
	}
	return a.moveServer(string(other.ID), otherAddress) // the recursion ends at a server whose address is up to date
}

// placeholderSuffix is appended to a server ID to form a unique address, which moveServer uses temporarily while
// servers swap addresses. That address is never dialed, because the transport prefers a server's last reported address.
const placeholderSuffix = ".invalid:1"

// writeAddress changes the address of a server in the configuration.
func (a *autopilot) writeAddress(server raft.Server, address string) error {
	rn := a.currentRaftNode()
	if rn == nil {
		return errors.New("this node is being restarted")
	}

	// Adding a server that is already a member only updates its address.
	const anyPreviousIndex = 0 // the change applies to whichever configuration is current
	timeout := a.timing.configChangeTimeout
	var future raft.Future
	if server.Suffrage == raft.Voter {
		future = rn.raft.AddVoter(server.ID, raft.ServerAddress(address), anyPreviousIndex, timeout)
	} else {
		future = rn.raft.AddNonvoter(server.ID, raft.ServerAddress(address), anyPreviousIndex, timeout)
	}
	if err := rn.awaitFuture(future); err != nil {
		return fmt.Errorf("new address of server %s: %w", server.ID, err)
	}

	a.log().Info("a server has a new address", zap.String("server", string(server.ID)), zap.String("address", address))
	return nil
}
