package raftstorage

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
)

// A node's state must be a prefix of its leader's log. Raft ensures that only if no disk forgets. When disks are
// restored from snapshots of different ages, the older ones can elect a leader, and write other entries at indexes that
// the newest has applied. Raft would merge the two histories, or let the abandoned one win the next election. So a
// server compares logs with a peer before it asks for the peer's vote or replicates to it.

// entryID identifies a log entry. Index and term are not enough, because restored servers use terms a second time.
type entryID struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Appended is when the leader created the entry, in Unix nanoseconds, or 0 if unknown. Raft replicates this time
	// with the entry. It is only compared for equality, so it does not matter whether the clock was right.
	Appended int64 `json:"appended,omitempty"`
}

// differsInSameTerm reports whether two entries at the same index differ, although raft would treat them as equal
// because their terms match.
func (e entryID) differsInSameTerm(other entryID) bool {
	known := e.Appended != 0 && other.Appended != 0
	return known && e.Term == other.Term && e.Appended != other.Appended
}

// entryAt identifies an entry of the log. It returns the zero value if the entry cannot be read, usually because a
// snapshot has replaced it. It does not wait for a failing disk.
func (rn *raftNode) entryAt(index uint64) entryID {
	var entry raft.Log
	if !rn.logs.GetCached(index, &entry) && !rn.readEntryOnce(index, &entry) {
		return entryID{}
	}

	id := entryID{Index: index, Term: entry.Term}
	if !entry.AppendedAt.IsZero() {
		id.Appended = entry.AppendedAt.UnixNano()
	}
	return id
}

// readEntryOnce reads an entry from the file, and reports whether it could. It does not try while an append hangs,
// because that can block all reads of the file.
func (rn *raftNode) readEntryOnce(index uint64, entry *raft.Log) bool {
	if errors.Is(rn.retryingLog.CurrentFailures(), disk.ErrHung) {
		return false
	}
	return disk.CatchPanic(func() error { return rn.retryingLog.Logs.GetLog(index, entry) }) == nil
}

// appliedEntry identifies the last entry that the state contains.
func (rn *raftNode) appliedEntry() entryID {
	index, term := rn.store.db.AppliedEntry()
	if logged := rn.entryAt(index); logged.Term == term {
		return logged
	}
	return entryID{Index: index, Term: term}
}

// lacksEntry reports whether an entry is known not to be part of this server's log.
func (rn *raftNode) lacksEntry(e entryID) bool {
	ours := rn.entryAt(e.Index)
	if ours.Index == 0 {
		return e.Index > rn.raft.LastIndex() // not readable: either beyond the end, or replaced by a snapshot
	}
	return ours.Term != e.Term || ours.differsInSameTerm(e)
}

// findConflict compares this server's log with what member has reported of its own. It says why this server cannot lead
// member in term, or returns "". Unless a disk has lost data, a server that has a conflict could not win or keep that
// term anyway.
func (rn *raftNode) findConflict(member nodeInfo, term uint64) string {
	if applied := member.AppliedEntry; rn.lacksEntry(applied) {
		return fmt.Sprintf(
			"it has applied entry %d of term %d, which server %s lacks", applied.Index, applied.Term, rn.store.id(),
		)
	}

	// Raft overwrites unapplied entries by itself, but only if their terms differ from the leader's.
	last := member.LastEntry
	if rn.entryAt(last.Index).differsInSameTerm(last) || (last.Term == term && rn.lacksEntry(last)) {
		return fmt.Sprintf("its entry %d is from another leader of term %d", last.Index, last.Term)
	}

	// A conflict can also lie between the member's applied entry and its last one. TermStarts has the first entry of
	// each term in that range.
	for _, start := range member.TermStarts {
		if rn.logView().hasTermFromOtherLeader(start) {
			return fmt.Sprintf("its entry %d is from another leader of term %d", start.Index, start.Term)
		}
	}
	return ""
}

// mayLead implements [wire.Options.MayLead]. It returns an error if this node must not ask the server at address for
// its vote, or replicate to it. That server is then left without a leader, and so fails its health probes.
func (rn *raftNode) mayLead(address raft.ServerAddress, term uint64) error {
	if rn.store.raftNode.Load() != rn { // rn.raft may not be set yet
		return errors.New("raft is still starting")
	}
	if !rn.store.membership.confirmOwnServerID(rn.ctx) { // false if it runs on a copy of another process's data
		return errors.New("this process has given up its server ID")
	}
	if why := rn.store.divergenceReason(); why != "" {
		return fmt.Errorf("this node has diverged: %s", why)
	}

	member, err := rn.store.membership.queryServer(rn.ctx, string(address))
	if err != nil {
		return err
	}
	if why := rn.findConflict(member, term); why != "" {
		return fmt.Errorf("cannot lead server %s: %s", member.ID, why)
	}
	return nil
}

// confirmConflict returns the reason why a member's log conflicts with this leader's, or "". It reports a conflict only
// after a quorum has confirmed the leadership, because a leader that has been deposed without knowing it also lacks
// entries. It confirms by committing an entry, since raft's VerifyLeader also counts non-voters.
func (rn *raftNode) confirmConflict(ctx context.Context, member nodeInfo) string {
	term := rn.raft.CurrentTerm()
	why := rn.findConflict(member, term)
	if why == "" || rn.barrier(ctx) != nil || rn.raft.CurrentTerm() != term {
		return ""
	}
	return why
}

// compareStates compares hash with db's hash at index. compared is false if db has no hash for that index. diverged
// describes a mismatch, or is "".
func compareStates(db *state.DB, index uint64, hash string) (compared bool, diverged string) {
	ours, ok := db.HashAt(index)
	if !ok || ours == hash {
		return ok, ""
	}
	return true, fmt.Sprintf(
		"at index %d the hash of the state is %s instead of %s", index, shortHash(hash), shortHash(ours),
	)
}

func shortHash(hash string) string { return hash[:min(len(hash), 12)] }
