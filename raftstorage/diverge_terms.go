package raftstorage

// Two logs can conflict between the last applied entry and the last entry. Here a restored peer has applied entry 32,
// and has then seen three elections. This server was restored to entry 32, and has used term 4 a second time:
//
//	index        32  33  34  35  36  37  38
//	peer's term   2   3   3   4   4   5
//	our term      2   4   4   4   4   4   4
//
// Entry 32 is the same, and raft would overwrite entry 37. But it would find equal terms at 36, and take the logs to
// be equal up to there, so the peer would never get our entries 33 to 36. The peer therefore reports where each of its
// unapplied terms starts: at 33, 35 and 37. Its entry 35 shows the conflict.

// maxTermStarts bounds the size of a status report, and the reads for it. The limit is high because an idle cluster
// gains an unapplied term with every election, and a conflict in a term that is not reported can go unnoticed.
const maxTermStarts = 1024

// logView reads a log by term.
type logView struct {
	at   func(index uint64) entryID // see [raftNode.entryAt]
	last uint64
}

func (rn *raftNode) logView() logView { return logView{at: rn.entryAt, last: rn.raft.LastIndex()} }

// firstAfter returns the first entry after index whose term is at least term, or the zero value. A binary search finds
// it, because terms never decrease within a log.
func (l logView) firstAfter(index, term uint64) entryID {
	if index >= l.last || l.at(l.last).Term < term {
		return entryID{}
	}

	low := index + 1
	high := l.last
	for low < high {
		if middle := low + (high-low)/2; l.at(middle).Term < term {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return l.at(low)
}

// termStarts returns the first entry of each term that is later than that of applied: one for each election since
// the last write.
func (l logView) termStarts(applied entryID) (starts []entryID) {
	for e := applied; len(starts) < maxTermStarts; {
		e = l.firstAfter(e.Index, e.Term+1)
		if e.Index == 0 {
			break
		}
		starts = append(starts, e)
	}
	return starts
}

// hasTermFromOtherLeader reports whether this log has entries of e's term from another leader, at e's index or later.
// Such entries before that index are harmless if e starts its term: the logs then have that term at no common index. It
// reports false if this log has compacted e's index.
func (l logView) hasTermFromOtherLeader(e entryID) bool {
	ours := l.at(e.Index)
	if ours.Index == 0 || ours.Term >= e.Term {
		return ours.differsInSameTerm(e)
	}

	// A term starts at the same index in every log, unless it has had two leaders.
	return l.firstAfter(e.Index, e.Term).Term == e.Term
}
