package raftstorage

import (
	"slices"
	"testing"
)

// The newest disk differs from the others only by elections, which add entries to the log but not to the state. The
// others then use one of those terms again, and it is not the last one.
func TestRestoredDiskWithUnappliedTerms(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	c := newThreeVoterCluster(t)
	second, third := c.diskSnapshot(1), c.diskSnapshot(2)
	for range 4 {
		c.moveLeader()
		c.awaitCaughtUp(0)
	}

	c.restoreDisks(c.diskSnapshot(0), second, third)
	c.open(1)
	c.open(2)
	var acknowledged []string
	for i := range 10 {
		name := numbered("new", i)
		write(t, c.nodes[1], service(name, "http://a"))
		acknowledged = append(acknowledged, name)
	}

	c.open(0)
	c.eventually("get the writes", func() bool {
		c.expectServices(0, acknowledged)
		return len(resourceNames(t, c.nodes[0], "service")) == len(acknowledged)
	})

	c.awaitSameState()
	// A mixed log yields the right state if the entries that it has missed happen to be raft's own,
	// so compare logs too.
	restored, other := c.nodes[0].store.raftNode.Load(), c.nodes[1].store.raftNode.Load()
	for index := uint64(1); index <= c.nodes[1].DB().AppliedIndex(); index++ {
		if restored.entryAt(index).differsInSameTerm(other.entryAt(index)) {
			t.Errorf("entry %d is from before the restore", index)
		}
	}
}

// allTerms returns the terms of every log that starts with prefix, and has at most 6 entries and 4 terms.
func allTerms(prefix ...uint64) [][]uint64 {
	all := [][]uint64{prefix}
	for term := prefix[len(prefix)-1]; term <= 4 && len(prefix) < 6; term++ {
		all = append(all, allTerms(append(slices.Clone(prefix), term)...)...)
	}
	return all
}

// logWithTerms returns a log with these terms. Logs of different histories share only the entries of term 1.
func logWithTerms(terms []uint64, history int64) logView {
	last := uint64(len(terms))
	return logView{last: last, at: func(index uint64) entryID {
		if index == 0 || index > last {
			return entryID{}
		}
		e := entryID{Index: index, Term: terms[index-1], Appended: -1}
		if e.Term > 1 {
			e.Appended = history
		}
		return e
	}}
}

// startAlike reports whether two logs are equal up to the start of each term that both have, as raft guarantees.
func startAlike(a, b []uint64) bool {
	for _, term := range a {
		i, j := slices.Index(a, term), slices.Index(b, term)
		if j >= 0 && !slices.Equal(a[:i], b[:j]) {
			return false
		}
	}
	return true
}

// For every pair of short logs, the starts of terms reveal each collision that a comparison of all entries finds. They
// reveal none between logs that raft can produce without a restore.
func TestTermStartsFindEveryCollision(t *testing.T) {
	t.Parallel()
	conflicts := func(ours, theirs logView) bool {
		return slices.ContainsFunc(theirs.termStarts(theirs.at(1)), ours.hasTermFromOtherLeader)
	}

	logs := allTerms(1)
	for _, a := range logs {
		for _, b := range logs {
			ours, theirs := logWithTerms(a, 1), logWithTerms(b, 2)
			for index := uint64(1); index <= ours.last; index++ {
				if ours.at(index).differsInSameTerm(theirs.at(index)) && !conflicts(ours, theirs) {
					t.Fatalf("terms %v and %v: missed the collision at index %d", a, b, index)
				}
			}
			if startAlike(a, b) && conflicts(ours, logWithTerms(b, 1)) {
				t.Fatalf("terms %v and %v: found a conflict within one history", a, b)
			}
		}
	}
}
