package node

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// candidateSubject labels the messages in which nodes exchange their request counts for a candidate (a rehearsal or
// canary).
const candidateSubject = "candidate"

// countsInterval is the interval at which a node sends its request counts for a rehearsal or canary to the other nodes.
const countsInterval = time.Second

// nodeCounts is the message in which a node sends its request counts for one candidate.
type nodeCounts struct {
	Candidate string           `json:"candidate"` // the candidate's ID
	Final     bool             `json:"final"`     // the counts will not change
	Counts    candidate.Counts `json:"counts"`

	receivedAt time.Time
}

// peerCounts holds the latest request counts that each other node has sent for each rehearsal or canary.
type peerCounts struct {
	mu   sync.Mutex
	last map[countsKey]nodeCounts
}

type countsKey struct{ node, candidate string }

// receive records the counts sent by another node.
func (p *peerCounts) receive(from string, message []byte) error {
	c := nodeCounts{receivedAt: time.Now()}
	if err := json.Unmarshal(message, &c); err != nil {
		return err
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil {
		p.last = map[countsKey]nodeCounts{}
	}
	p.last[countsKey{from, c.Candidate}] = c
	return nil
}

// prune drops the counts of candidates that are not in the routing table. It keeps recently received counts, because
// their candidate may not have reached this node yet.
func (p *peerCounts) prune(table *gateway.Table) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.last, func(key countsKey, c nodeCounts) bool {
		return table.Candidate(key.candidate) == nil && time.Since(c.receivedAt) > time.Minute
	})
}

// CandidateReport returns the results of the rehearsal or canary with the given ID, summed over all nodes. It
// returns nil if this node does not know that ID. For a canary that was removed, it is the last report of its run.
func (n *Node) CandidateReport(id string) *candidate.Report {
	if cand := n.Gateway.Table().Candidate(id); cand != nil {
		return n.judgedReport(cand)
	}
	for _, value := range n.lastReportByNamespace.Range {
		if last := *value.(*candidate.Report); last.ID == id {
			return &last
		}
	}
	return nil
}

// judgedReport returns the summed report for cand, with the details that this node's judge of canaries adds.
func (n *Node) judgedReport(cand *gateway.Candidate) *candidate.Report {
	r := n.sumCounts(cand)
	cand.Tally.Judge.CompleteReport(r)
	return r
}

// sumCounts builds the report for cand by adding this node's request counts to the latest ones from the other nodes.
// The report's Missing field lists the nodes that have sent none, or whose counts are not final although cand has
// ended.
func (n *Node) sumCounts(cand *gateway.Candidate) *candidate.Report {
	rec := cand.Record
	now := time.Now()
	report := candidate.NewReport(rec, now)
	hasEnded := rec.HasEndedBy(now)
	wasAborted := rec.Aborted != ""
	if !wasAborted && cand.TableError != nil {
		report.State = candidate.Broken
		report.Reason = cand.TableError.Error()
	}

	report.Nodes = append(report.Nodes, n.Store.ID())
	ownCounts, settled := localCounts(cand)
	countsOfNodes := []candidate.Counts{ownCounts}
	if hasEnded && !settled {
		report.Missing = append(report.Missing, n.Store.ID())
	}
	n.peerCounts.mu.Lock()
	defer n.peerCounts.mu.Unlock()
	for _, other := range n.Store.Others() {
		received, ok := n.peerCounts.last[countsKey{other, rec.ID}]
		if !ok || (hasEnded && !received.Final) {
			report.Missing = append(report.Missing, other)
		}
		if ok {
			report.Nodes = append(report.Nodes, other)
			countsOfNodes = append(countsOfNodes, received.Counts)
		}
	}

	slices.Sort(report.Nodes)
	report.Counts = candidate.Sum(countsOfNodes...)
	report.Conclude(rec, now)
	// A canary is pending if a node has stopped it, but the abort is not stored yet.
	report.Pending = rec.Mode == candidate.Canary && rec.Aborted == "" && report.State != candidate.Running
	return report
}

// localCounts returns this node's request counts for cand. They are settled if none of its requests is in flight. An
// unattended rehearsal, which the deploy command starts, also needs its coverage: the summary of what it has tested.
func localCounts(cand *gateway.Candidate) (counts candidate.Counts, settled bool) {
	idle := cand.Tally.Idle()
	counts = cand.Tally.Counts()
	rec := cand.Record
	awaitsCoverage := rec.Unattended && rec.Mode == candidate.Rehearsal && counts.Coverage == nil
	return counts, idle && !awaitsCoverage
}

// followCandidates calls followCandidate for each rehearsal or canary that appears in the routing table, until ctx
// is done. Each call has its own goroutine, so that a slow store write in one does not delay the others.
func (n *Node) followCandidates(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	changes := n.Store.DB().Subscribe(0)
	followed := map[string]bool{}
	for {
		table := n.Gateway.Table()
		maps.DeleteFunc(followed, func(id string, _ bool) bool { return table.Candidate(id) == nil })
		n.peerCounts.prune(table)

		for _, cand := range table.Candidates() {
			if !followed[cand.Record.ID] {
				followed[cand.Record.ID] = true
				wg.Go(func() { n.followCandidate(ctx, cand) })
			}
		}

		// Wait for the next change in the store, and then until the routing table includes it.
		if _, _, err := changes.Next(ctx); err != nil {
			return
		}
		_ = n.Gateway.WaitUntilLive(ctx, n.Store.DB().Changelog().LatestIndex) // compile errors are reported elsewhere
	}
}

// followCandidate periodically sends this node's request counts for cand to the other nodes. If cand is a canary, it
// also advances or aborts it. It returns once all nodes have received the final counts, cand is removed, or ctx is
// done.
func (n *Node) followCandidate(ctx context.Context, cand *gateway.Candidate) {
	id := cand.Record.ID
	defer n.Gateway.ReleaseRehearser(id) // frees what this node needs to replay requests against cand

	// controller advances or aborts a running canary. It is nil for a rehearsal, and once the canary has ended.
	var controller *canaryController
	if cand.Record.Mode == candidate.Canary && cand.Record.Aborted == "" {
		controller = &canaryController{node: n}
		// A canary is also compared with the traffic from before it began.
		earlier := n.trafficBeforeCandidate(ctx, cand.Record)
		subtractCanary(earlier, cand.Tally.Counts())
		cand.Tally.SetEarlierTraffic(earlier)
	}

	if cand.Record.Mode == candidate.Rehearsal {
		n.prepareRehearsalReport(ctx, cand)
	}

	lastRecord := cand.Record
	for ctx.Err() == nil {
		if controller != nil && (cand == nil || cand.Record.Aborted != "") {
			controller.recordEnd(lastRecord, cand)
			controller = nil
		}
		if cand == nil {
			return
		}

		if cand.Record.Mode == candidate.Rehearsal && cand.Record.Unattended && cand.GetsRequests() {
			cand.Tally.SetOpenRequests(cand.OpenRequests(n.Gateway.Table()))
		}

		lastRecord = cand.Record
		message := nodeCounts{Candidate: id, Final: finishIfOver(cand), Counts: cand.Tally.Counts()}
		if message.Final {
			n.Gateway.ReleaseRehearser(id)
		}
		reachedAllNodes := n.broadcastCounts(ctx, message)
		if reachedAllNodes && message.Final {
			return
		}

		if controller != nil {
			controller.evaluate(ctx, cand)
		}
		select {
		case <-time.After(countsInterval):
		case <-ctx.Done():
		}

		// The table may have been replaced. cand is nil once the candidate has been removed.
		cand = n.Gateway.Table().Candidate(id)
	}
}

// prepareRehearsalReport records which of cand's changes affect resources in use. For an unattended rehearsal, which
// the deploy command has started, it also records how much is tested.
func (n *Node) prepareRehearsalReport(ctx context.Context, cand *gateway.Candidate) {
	usedChanges := n.changesInUse(ctx, cand)
	cand.Tally.SetChangesInUse(usedChanges)
	if cand.Record.Unattended {
		cand.Tally.SetCoverage(n.rehearsalCoverage(ctx, cand, usedChanges))
	}
}

// changesInUse returns the positions, in the list of cand's changes, of those whose resources this node has used. If
// that cannot be determined, it returns all positions.
func (n *Node) changesInUse(ctx context.Context, cand *gateway.Candidate) []int {
	usedByRouting := n.Gateway.ResourcesInUse()
	scheduled := n.Gateway.ModulesOfSchedules(ctx)
	isUsedData, err := n.Data.InUse(ctx, cand.Record.Namespace)
	return cand.Overlay.PositionsOfChanges(func(key resource.Key) bool {
		// No request can test the edit of a job, so only its deletion counts.
		deletesJob := scheduled[key] && cand.Overlay.Deletes(key)
		return err != nil || usedByRouting[key] || deletesJob || isUsedData(key)
	})
}

// inFlightGrace is how long a rehearsal that has ended still waits for in-flight requests before its counts become
// final.
const inFlightGrace = 2 * time.Second

// finishIfOver stops cand.Tally from counting once the candidate has ended. It reports whether the request counts are
// final.
func finishIfOver(cand *gateway.Candidate) bool {
	now := time.Now()
	if !cand.Record.HasEndedBy(now) {
		return false
	}

	if cand.Record.Mode == candidate.Canary {
		const dropOpenRequests = true
		cand.Tally.Finish(dropOpenRequests, "")
	} else {
		dropOpenRequests := now.Sub(cand.Record.Ends) > inFlightGrace
		cand.Tally.Finish(dropOpenRequests, "the request was still open when the rehearsal ended, as a stream may be")
	}
	return cand.Tally.Idle()
}

// broadcastCounts sends counts to all other nodes, and reports whether all of them received the message.
func (n *Node) broadcastCounts(ctx context.Context, c nodeCounts) bool {
	message, err := json.Marshal(c)
	if err != nil {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, countsInterval)
	defer cancel()

	var wg sync.WaitGroup
	others := n.Store.Others()
	errs := make([]error, len(others))
	for i, other := range others {
		wg.Go(func() { errs[i] = n.Store.Tell(ctx, other, candidateSubject, message) })
	}
	wg.Wait()
	return !slices.ContainsFunc(errs, func(err error) bool { return err != nil })
}
