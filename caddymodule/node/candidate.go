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

// countsPause is the interval at which a node sends its request counts for a rehearsal or canary to the other nodes.
const countsPause = time.Second

type nodeCounts struct {
	Candidate string           `json:"candidate"` // the candidate's ID
	Final     bool             `json:"final"`     // the counts will not change
	Counts    candidate.Counts `json:"counts"`

	heard time.Time
}

// peerCounts holds the latest request counts that each other node has sent for each rehearsal or canary.
type peerCounts struct {
	mu   sync.Mutex
	last map[countsKey]nodeCounts
}

type countsKey struct{ node, candidate string }

// receive records the counts sent by another node.
func (n *peerCounts) receive(from string, message []byte) error {
	c := nodeCounts{heard: time.Now()}
	if err := json.Unmarshal(message, &c); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.last == nil {
		n.last = map[countsKey]nodeCounts{}
	}
	n.last[countsKey{from, c.Candidate}] = c
	return nil
}

// prune drops the counts of candidates that are not in the routing table. It keeps recently received counts, because
// their candidate may not have reached this node yet.
func (n *peerCounts) prune(table *gateway.Table) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.last, func(key countsKey, c nodeCounts) bool {
		return table.Candidate(key.candidate) == nil && time.Since(c.heard) > time.Minute
	})
}

// Candidate returns the results of the newest rehearsal or canary, summed over all nodes, or nil if there is none.
func (n *Node) Candidate() *candidate.Report {
	all := n.Gateway.Table().Candidates()
	if len(all) == 0 {
		return nil
	}
	return n.report(all[len(all)-1])
}

// CandidateReport returns the results of the rehearsal or canary with the given ID, summed over all nodes. It
// returns nil if this node does not know that ID. For a canary that was removed, it is the last report of its run.
func (n *Node) CandidateReport(id string) *candidate.Report {
	if t := n.Gateway.Table().Candidate(id); t != nil {
		return n.report(t)
	}
	for _, value := range n.judged.Range {
		if last := *value.(*candidate.Report); last.ID == id {
			return &last
		}
	}
	return nil
}

func (n *Node) report(t *gateway.Candidate) *candidate.Report {
	r := n.sumCounts(t)
	t.Tally.Judge.Describe(r)
	return r
}

// sumCounts builds the report for t by adding this node's request counts to the latest ones from the other nodes.
// The report's Missing field lists the nodes that have sent none, or whose counts are not final although t has
// ended.
func (n *Node) sumCounts(t *gateway.Candidate) *candidate.Report {
	rec, now := t.Record, time.Now()
	r := candidate.NewReport(rec, now)
	over := rec.Over(now)
	if rec.Aborted == "" && t.Problem != nil {
		r.State, r.Reason = candidate.Broken, t.Problem.Error()
	}
	idle := t.Tally.Idle()
	all := []candidate.Counts{t.Tally.Counts()}
	awaitsCoverage := rec.Unattended && rec.Mode == candidate.Rehearsal && all[0].Coverage == nil
	r.Nodes = append(r.Nodes, n.Store.ID())
	if over && (!idle || awaitsCoverage) {
		r.Missing = append(r.Missing, n.Store.ID())
	}
	n.peerCounts.mu.Lock()
	defer n.peerCounts.mu.Unlock()
	for _, other := range n.Store.Others() {
		told, ok := n.peerCounts.last[countsKey{other, rec.ID}]
		if !ok || (over && !told.Final) {
			r.Missing = append(r.Missing, other)
		}
		if ok {
			r.Nodes, all = append(r.Nodes, other), append(all, told.Counts)
		}
	}
	slices.Sort(r.Nodes)
	r.Counts = candidate.Sum(all...)
	r.Conclude(rec, now)
	r.Pending = rec.Mode == candidate.Canary && rec.Aborted == "" && r.State != candidate.Running
	return r
}

// followCandidates calls followCandidate for each rehearsal or canary that appears in the routing table, until ctx
// is done. Each call has its own goroutine, so that a slow store write in one does not delay the others.
func (n *Node) followCandidates(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	changes := n.Store.DB().Subscribe(0)
	known := map[string]bool{}
	for {
		table := n.Gateway.Table()
		maps.DeleteFunc(known, func(id string, _ bool) bool { return table.Candidate(id) == nil })
		n.peerCounts.prune(table)
		for _, t := range table.Candidates() {
			if !known[t.Record.ID] {
				known[t.Record.ID] = true
				following.Go(func() { n.followCandidate(ctx, t) })
			}
		}
		if _, _, err := changes.Next(ctx); err != nil {
			return
		}
		_ = n.Gateway.Live(ctx, n.Store.DB().Changelog().LatestIndex) // compile errors are reported elsewhere
	}
}

// followCandidate periodically sends this node's request counts for t to the other nodes. If t is a canary, it also
// advances or aborts it. It returns once all nodes have received the final counts, t is removed, or ctx is done.
func (n *Node) followCandidate(ctx context.Context, t *gateway.Candidate) {
	id := t.Record.ID
	defer n.Gateway.EndRehearsal(id)
	var pilot *canaryPilot
	if t.Record.Mode == candidate.Canary && t.Record.Aborted == "" {
		pilot = &canaryPilot{node: n}
		earlier := n.trafficBefore(ctx, t.Record)
		subtractCanary(earlier, t.Tally.Counts())
		t.Tally.SetEarlier(earlier)
	}
	if t.Record.Mode == candidate.Rehearsal {
		inUse := n.changesInUse(ctx, t)
		t.Tally.SetInUse(inUse)
		if t.Record.Unattended {
			t.Tally.SetCoverage(n.coverage(ctx, t, inUse))
		}
	}
	for last := t.Record; ctx.Err() == nil; t = n.Gateway.Table().Candidate(id) {
		if pilot != nil && (t == nil || t.Record.Aborted != "") {
			pilot.ended(last, t)
			pilot = nil
		}
		if t == nil {
			return
		}
		last = t.Record
		message := nodeCounts{Candidate: id, Final: finished(t), Counts: t.Tally.Counts()}
		if message.Final {
			n.Gateway.EndRehearsal(id)
		}
		if n.broadcastCounts(ctx, message) && message.Final {
			return
		}
		if pilot != nil {
			pilot.steer(ctx, t)
		}
		select {
		case <-time.After(countsPause):
		case <-ctx.Done():
		}
	}
}

// changesInUse returns the positions of the changes of t whose resources this node has used. If it cannot tell, it
// returns all.
func (n *Node) changesInUse(ctx context.Context, t *gateway.Candidate) []int {
	routed := n.Gateway.InUse(ctx)
	read, err := n.Data.InUse(ctx, t.Record.Namespace)
	return t.Overlay.Positions(func(key resource.Key) bool { return err != nil || routed[key] || read(key) })
}

// openGrace is how long a rehearsal that has ended still waits for in-flight requests before its counts become
// final.
const openGrace = 2 * time.Second

// finished reports whether candidate t has ended and its request counts are final. As a side effect, it stops t.Tally
// from counting once t has ended.
func finished(t *gateway.Candidate) bool {
	switch now := time.Now(); {
	case !t.Record.Over(now):
		return false
	case t.Record.Mode == candidate.Canary:
		t.Tally.Finish(true, "")
	default:
		t.Tally.Finish(
			now.Sub(t.Record.Ends) > openGrace,
			"the request was still open when the rehearsal ended, as a stream may be",
		)
	}
	return t.Tally.Idle()
}

// broadcastCounts sends counts to all other nodes, and reports whether all of them received the message.
func (n *Node) broadcastCounts(ctx context.Context, c nodeCounts) bool {
	message, err := json.Marshal(c)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, countsPause)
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
