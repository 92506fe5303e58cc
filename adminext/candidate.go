package adminext

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/batch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// candidateReporter is an [App] that can report on any candidate (a rehearsal or canary) by ID. [App.Candidate] covers
// only the newest one.
type candidateReporter interface {
	// CandidateReport returns nil if the node does not have the candidate yet.
	CandidateReport(id string) *candidate.Report
}

func (c *call) reportOf(rec *candidate.Record) (report *candidate.Report) {
	if reporter, ok := c.app.(candidateReporter); ok {
		report = reporter.CandidateReport(rec.ID)
	} else {
		report = c.app.Candidate()
	}
	if report == nil || report.ID != rec.ID {
		report = candidate.NewReport(rec, time.Now())
		report.Conclude(rec, time.Now())
	}
	if c.rights.meet(writes) != nil { // only a role that can deploy a module could read bodies anyway
		for _, f := range report.Findings {
			for i := range f.Examples {
				f.Examples[i].Body = candidate.BodyDiff{}
			}
		}
	}
	return report
}

// seesCandidate reports whether the caller may see the candidate of a namespace. An empty namespace means a candidate
// that spans all namespaces.
func (a *rights) seesCandidate(namespace string) bool {
	return a.everywhere() || namespace != "" && a.within(namespace)
}

// visibleCandidates returns the candidates that the caller may see, oldest first.
func (c *call) visibleCandidates() ([]*change.Candidate, error) {
	all, err := change.StoredCandidates(c.db)
	return slices.DeleteFunc(all, func(one *change.Candidate) bool {
		return !c.rights.seesCandidate(one.Namespace)
	}), err
}

// selectCandidate returns the candidate selected by the "id" or "namespace" query parameter. Without these parameters,
// it returns the only candidate that the caller can see. If preferRunning is true, running candidates take precedence
// over finished ones.
func (c *call) selectCandidate(preferRunning bool) (*candidate.Record, error) {
	all, err := c.visibleCandidates()
	if err != nil {
		return nil, err
	}
	keep := func(wanted func(*change.Candidate) bool) []*change.Candidate {
		return slices.DeleteFunc(slices.Clone(all), func(one *change.Candidate) bool { return !wanted(one) })
	}
	now, query := time.Now(), c.r.URL.Query()
	switch id, namespace := query.Get("id"), query.Get("namespace"); {
	case id != "":
		all = keep(func(one *change.Candidate) bool { return one.ID == id })
	case namespace == resource.Everywhere:
		all = keep(func(one *change.Candidate) bool { return one.Namespace == "" })
	case namespace != "":
		if err := c.rights.in(namespace); err != nil {
			return nil, err
		}
		all = keep(func(one *change.Candidate) bool { return one.Overlaps(namespace) })
	}
	all = keep(func(one *change.Candidate) bool { // ignore a finished candidate if its author has since started another
		return !slices.ContainsFunc(all, func(later *change.Candidate) bool {
			return later.Author == one.Author && later.Began.After(one.Began) && one.Over(later.Began)
		})
	})
	if running := keep(func(one *change.Candidate) bool { return !one.Over(now) }); preferRunning && len(running) > 0 {
		all = running
	}
	if own := keep(func(one *change.Candidate) bool {
		return one.Namespace == query.Get("namespace")
	}); len(all) > 1 && query.Get("namespace") != "" {
		all = own
	}
	switch len(all) {
	case 0:
		return nil, change.ErrNoCandidate()
	case 1:
		return all[0].Record, nil
	}
	var scopes []string
	for _, one := range all {
		scopes = append(scopes, candidate.Scope(one.Namespace))
	}
	return nil, resource.Errorf(
		resource.Conflict,
		"there are candidates in %s: select one by its namespace (-n), or by * for that of all namespaces",
		strings.Join(scopes, ", "),
	)
}

// selectCurrent is like selectCandidate, but first waits for this node to catch up with the leader. Endpoints that
// modify a candidate use it, so that they find a candidate that was just created through another node.
func (c *call) selectCurrent(preferRunning bool) (*candidate.Record, error) {
	if err := c.app.Barrier(c.r.Context()); err != nil {
		return nil, err
	}
	return c.selectCandidate(preferRunning)
}

func listCandidates(c *call) (*reply, error) {
	all, err := c.visibleCandidates()
	reports := []*candidate.Report{}
	for _, one := range all {
		reports = append(reports, c.reportOf(one.Record))
	}
	return okReply(reports, err)
}

// candidateReport responds with the report of a rehearsal or canary. If the "id" query parameter names a canary that is
// no longer stored, the report is built from the history entry that recorded the canary's end.
func candidateReport(c *call) (*reply, error) {
	rec, err := c.selectCandidate(true)
	if err == nil {
		return okReply(c.reportOf(rec), nil)
	}
	id := c.r.URL.Query().Get("id")
	if id == "" || resource.CodeOf(err) != resource.NotFound {
		return nil, err
	}
	end, err := change.CanaryEnd(c.db, id)
	if err != nil {
		return nil, err
	}
	if end == nil || !c.rights.seesCandidate(end.Canary.Namespace) {
		return nil, change.ErrNoCandidate()
	}
	report := candidate.NewReport(
		&candidate.Record{
			ID:        id,
			Namespace: end.Canary.Namespace,
			Mode:      candidate.Canary,
			Ends:      end.Time,
			Changes:   []candidate.Change{},
		},
		end.Time,
	)
	if report.State, report.Reason = end.Canary.Action, end.Canary.Detail; report.State == candidate.Promoted {
		report.Index = end.Index
	}
	if reporter, ok := c.app.(candidateReporter); ok {
		if last := reporter.CandidateReport(id); last != nil { // the history has no counts
			report.Nodes, report.Counts, report.Doubts = last.Nodes, last.Counts, last.Doubts
		}
	}
	return okReply(report, nil)
}

// tryCandidate starts a rehearsal or canary of the changes in the request body. The body has the same format as for
// POST /dgate/api/v1/apply.
func tryCandidate(c *call) (*reply, error) {
	record, err := readTrial(c.r.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	ignored := ignoredParameters(c.r.URL.Query())
	if err := change.CheckStrict(c.r.Context(), ignored); err != nil {
		return nil, err
	}
	record.Author = state.OriginOf(c.r.Context()).Author
	changes, err := c.readBatch()
	if err != nil {
		return nil, err
	}
	results, err := c.app.Writer().Try(c.r.Context(), record, changes...)
	c.warn(results.Warnings)
	c.index = max(c.index, results.Index)
	if err != nil {
		return nil, batch.Locate(err, changes)
	}
	return c.warnedReply(http.StatusOK, c.reportOf(record), append(ignored, results.Warnings...)), nil
}

// promoteCandidate applies a candidate's changes.
func promoteCandidate(c *call) (*reply, error) {
	rec, err := c.selectCurrent(false)
	if err != nil {
		return nil, err
	}
	if report := c.reportOf(rec); report.Pending {
		return nil, resource.Errorf(resource.Conflict, "the candidate was aborted: %s", report.Reason)
	}
	changes, results, err := c.app.Writer().Promote(c.r.Context(), rec.ID)
	c.warn(results.Warnings)
	c.index = max(c.index, results.Index)
	if err != nil {
		return nil, err
	}
	return c.warnedReply(http.StatusOK, applyBodyOf(changes, results), results.Warnings), nil
}

// endCandidate stops and deletes a candidate. The response has the last report.
func endCandidate(c *call) (*reply, error) {
	rec, err := c.selectCurrent(true)
	if err != nil {
		return nil, err
	}
	last := c.reportOf(rec)
	index, err := c.app.Writer().EndCandidate(c.r.Context(), rec.ID)
	c.index = max(c.index, index)
	return okReply(last, err)
}

// Limits on how far back the status searches the history for ended canaries: an age, and a number of transactions.
const (
	recentEnds      = 24 * time.Hour
	recentEndsLimit = 100
)

// candidateSummaries returns one line for each visible candidate. For a namespace without a candidate, it describes the
// most recently ended canary, if any.
func (c *call) candidateSummaries() (lines []string, err error) {
	all, err := c.visibleCandidates()
	if err != nil {
		return nil, err
	}
	shown := map[string]bool{}
	for _, one := range all {
		lines, shown[one.Namespace] = append(lines, c.reportOf(one.Record).Summary()), true
	}
	err = c.db.View(func(r *state.Reader) error {
		read := 0
		for t, err := range r.History(0) {
			if read++; err != nil || read > recentEndsLimit || time.Since(t.Time) > recentEnds {
				return err
			}
			e := t.Canary
			endsCanary := e.ID != "" && (e.Action == candidate.Promoted || e.Action == candidate.Aborted)
			if endsCanary && !shown[e.Namespace] {
				shown[e.Namespace] = true
				lines = append(lines, canaryEventOf(t).String()+", at "+t.Time.Format(time.RFC3339))
			}
		}
		return nil
	})
	return lines, err
}

// canaryEventOf returns the canary event of a transaction, or nil.
func canaryEventOf(t *state.Transaction) *resource.CanaryEvent {
	if t.Canary.ID == "" {
		return nil
	}
	return new(resource.CanaryEvent(t.Canary))
}
