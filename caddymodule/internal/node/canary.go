package node

import (
	"cmp"
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// abortedEvent is emitted by the node that aborts a canary for having too many errors or being out of date.
const abortedEvent = "dgate.candidate_aborted"

// canaryController advances or aborts one running canary, which is a change that is served to a share of the requests.
// Any node can abort a canary, but only the leader advances it.
type canaryController struct {
	node    *Node
	lastErr string // the last logged error, to suppress repeats
}

// evaluate assesses a canary by the request counts of all nodes. It aborts the canary if its error rate is too high or
// it is out of date. Otherwise, on the leader, it advances the canary to its next stage when that is due.
func (c *canaryController) evaluate(ctx context.Context, cand *gateway.Candidate) {
	n := c.node
	rec := cand.Record
	report := n.sumCounts(cand)

	// The judge takes each call for a second of the canary's traffic, which begins only with a share above 0.
	var decision candidate.Decision
	if !rec.ServesOnlyToken() {
		decision = cand.Tally.Judge.Observe(rec, report.Counts, len(report.Nodes), time.Now())
	}
	cand.Tally.Judge.CompleteReport(report)
	n.lastReportByNamespace.Store(rec.Namespace, report)

	// report.Stopped is the reason of a node that has already stopped the canary on its own.
	reason := cmp.Or(report.Stopped, decision.AbortReason, rec.HoldAbortReason(time.Now()))
	switch {
	case reason != "":
		cand.Tally.Stop(reason) // stop locally first, because storing the abort needs a leader
		cand.Overlay.End()      // stop serving its secrets, keys and documents
		const outdated = false
		c.abort(ctx, rec, reason, outdated)
	case cand.IsBroken: // its routing table cannot be built from the stored resources
		const outdated = true
		c.abort(ctx, rec, cand.TableError.Error(), outdated)
	case n.Store.Leads() && report.State == candidate.Running && decision.Advance:
		c.advance(ctx, rec)
	}
}

// advance moves the canary to its next stage, or promotes it after the last one, and logs the warnings.
func (c *canaryController) advance(ctx context.Context, rec *candidate.Record) {
	n := c.node
	warnings, err := n.Writer().Advance(ctx, rec)
	for _, f := range warnings {
		n.logger().Warn(
			"the canary was promoted with a warning",
			zap.String("warning", f.Message),
			zap.String("rule", string(f.Rule)),
			zap.String("author", rec.Author),
			zap.String("namespace", rec.Namespace),
		)
	}
	if resource.CodeOf(err) != resource.NotFound { // NotFound means that the canary has ended meanwhile
		c.logError("failed to advance the canary", err)
	}
}

// trafficBeforeCandidate returns the request counts of the busiest routes for the 15 minutes before a canary began.
func (n *Node) trafficBeforeCandidate(
	ctx context.Context,
	rec *candidate.Record,
) map[candidate.Route]candidate.EarlierTraffic {
	ctx, cancel := context.WithTimeout(ctx, countsInterval)
	defer cancel()

	query := traffic.Query{
		From:       rec.Began.Add(-15 * time.Minute),
		To:         rec.Began,
		Kind:       traffic.Route,
		ByRequests: true, // rank by the number of requests
		Limit:      traffic.MaxRows,
	}
	if rec.Namespace != "" {
		query.Namespaces = []string{rec.Namespace}
	}

	routes := map[candidate.Route]candidate.EarlierTraffic{}
	for _, row := range n.Stats.Ranking(ctx, query).Rows {
		if row.Name == "" { // the row without a name is for unmatched requests
			continue
		}
		routes[candidate.Route{Namespace: row.Namespace, Name: row.Name}] = candidate.EarlierTraffic{
			// A request that the client has canceled counts as a failure here, but as a client error in the
			// statistics.
			Requests: row.Requests,
			Failures: row.Status.ServerError + row.Canceled,
			Rejected: row.Status.ClientError - row.Canceled,
			// The statistics count all 3xx responses together, including 304 and the gateway's own redirects, so
			// this number may be too high.
			Redirected: row.Status.Redirection,
			P50:        row.P50,
			P95:        row.P95,
		}
	}
	return routes
}

// subtractCanary removes the canary's first requests from the earlier traffic. Statistics have steps of 10 seconds, so
// the last step includes requests that the canary has served, whose failures would otherwise count as the usual rate.
func subtractCanary(earlier map[candidate.Route]candidate.EarlierTraffic, counts candidate.Counts) {
	for _, served := range counts.Routes {
		route := candidate.Route{Namespace: served.Namespace, Name: served.Name}
		if e, ok := earlier[route]; ok {
			e.Failures -= min(e.Failures, served.Canary.Failures)
			e.Rejected -= min(e.Rejected, served.Canary.Rejected)
			e.Redirected -= min(e.Redirected, served.Canary.Redirected)
			e.Requests = max(e.Requests-min(e.Requests, served.Canary.Requests), e.Failures+e.Rejected+e.Redirected)
			earlier[route] = e
		}
	}
}

// abort stores the abort of the canary, which ends it on all nodes. outdated says that the cause is a change to the
// canary's resources. If several nodes abort it at once, only the one whose write succeeds logs the warning and emits
// abortedEvent.
func (c *canaryController) abort(ctx context.Context, rec *candidate.Record, reason string, outdated bool) {
	n := c.node
	abortedNow, err := n.Writer().AbortCandidate(ctx, rec.ID, reason, outdated)
	c.logError(
		"this node has stopped serving the canary, but cannot store the abort yet", err, zap.String("reason", reason),
	)
	if !abortedNow {
		return
	}

	n.logger().Warn(
		abortMessage(reason, outdated),
		zap.String("reason", reason),
		zap.String("author", rec.Author),
		zap.String("namespace", rec.Namespace),
	)
	if config := n.activeConfig(); config != nil {
		config.events.Emit(config.ctx, abortedEvent, map[string]any{
			"id": rec.ID, "namespace": rec.Namespace, "author": rec.Author, "reason": reason,
		})
	}
}

// abortMessage returns the log message for an aborted canary.
func abortMessage(reason string, outdated bool) string {
	switch {
	case outdated:
		return "the canary was aborted: it is out of date"
	case candidate.IsInconclusive(reason):
		return "the canary was aborted: it is inconclusive"
	default:
		return "the canary was aborted: its error rate or latency is too high"
	}
}

// logError logs err, unless it is nil or repeats the last logged error.
func (c *canaryController) logError(message string, err error, fields ...zap.Field) {
	if err != nil && err.Error() != c.lastErr {
		c.lastErr = err.Error()
		c.node.logger().Error(message, append(fields, zap.Error(err))...)
	}
}

// recordEnd records the canary's outcome in the metrics. cand is nil if the canary has been removed from the routing
// table.
func (c *canaryController) recordEnd(rec *candidate.Record, cand *gateway.Candidate) {
	outcome := candidate.Aborted
	if cand == nil {
		end, err := change.FindCanaryEnd(c.node.Store.DB(), rec.ID)
		if end == nil || err != nil { // the outcome is unknown
			return
		}
		outcome = end.Canary.Action
	}
	c.node.metrics.canaries.ended.WithLabelValues(rec.Namespace, outcome).Inc()
}

// canaryMetrics describe the canaries on this node.
type canaryMetrics struct {
	share, requests, failures *prometheus.Desc
	ended                     *prometheus.CounterVec
}

func newCanaryMetrics(d *descList) canaryMetrics {
	return canaryMetrics{
		share: d.add(
			"canary_share",
			"Share of the clients or requests that a canary serves, from 0 to 1; 0 once it is aborted.",
			"namespace",
		),
		requests: d.add(
			"canary_requests_total", "Requests that a canary's changes affect, by group: canary or baseline.",
			"namespace", "group",
		),
		failures: d.add("canary_failures_total", "Failed requests among them.", "namespace", "group"),
		ended: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "dgate", Subsystem: "canary", Name: "ended_total",
			Help: "Canaries that have ended, by outcome: promoted or aborted.",
		}, []string{"namespace", "outcome"}),
	}
}

func (m *canaryMetrics) collect(out chan<- prometheus.Metric, table *gateway.Table) {
	m.ended.Collect(out)
	for _, cand := range table.Candidates() {
		if cand.Record.Mode != candidate.Canary {
			continue
		}

		namespace := cand.Record.Namespace
		counts := cand.Tally.Counts()
		out <- gauge(m.share, cand.Record.Share*boolToFloat(cand.GetsRequests() && !cand.Tally.Stopped()), namespace)
		for group, served := range map[string]candidate.Served{"canary": counts.Canary, "baseline": counts.Live} {
			out <- counter(m.requests, served.Requests, namespace, group)
			out <- counter(m.failures, served.Failures, namespace, group)
		}
	}
}
