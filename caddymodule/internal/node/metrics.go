package node

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// metrics is a node's Prometheus collector. It survives reloads: each Caddy configuration registers the same collector
// in its own registry.
//
// Label values come from resources or from fixed sets, never from client input.
type metrics struct {
	node           *Node
	registry       *prometheus.Registry // holds only these metrics
	descs          descList             // all descriptors in the fields below, including those in store
	store          storeMetrics
	canaries       canaryMetrics
	backups        backupMetrics
	expiry         expiryMetrics
	clientCerts    clientCertificateMetrics
	memory         memoryMetrics
	scriptFailures *prometheus.CounterVec

	requests, requestDuration                  *prometheus.Desc
	policyResponses, messages, sockets         *prometheus.Desc
	policyCounters                             map[string]*prometheus.Desc // declared by policies
	upstreamDuration, upstreamFailures         *prometheus.Desc
	upstreamHealthy, addressFailures           *prometheus.Desc
	inFlight, upstreamInFlight                 *prometheus.Desc
	hookDuration, hookFailures, jobFailing     *prometheus.Desc
	vms, idleVMs                               *prometheus.Desc
	tableIndex, buildDuration, buildSuccessful *prometheus.Desc
	selfCheck                                  *prometheus.Desc
	limitCounters, limitEvictions              *prometheus.Desc
	usageSaved, failingProviders, spentBudgets *prometheus.Desc
}

// descList collects the descriptors of the metrics whose values are read at scrape time.
type descList []*prometheus.Desc

func (d *descList) add(name, help string, labels ...string) *prometheus.Desc {
	desc := prometheus.NewDesc("dgate_"+name, help, labels, nil)
	*d = append(*d, desc)
	return desc
}

// newMetrics declares all metrics of a node, and registers them in a registry of their own.
func newMetrics(n *Node) *metrics {
	m := &metrics{
		node:     n,
		registry: prometheus.NewPedanticRegistry(),
		scriptFailures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "dgate",
			Subsystem: "script",
			Name:      "failures_total",
			Help:      "Failed script calls, loads and compilations, by error kind and hook. The hook is empty for failures outside a hook.",
		}, []string{"kind", "hook"}),
	}

	m.declareTrafficMetrics()
	m.declareNodeMetrics()
	m.store = newStoreMetrics(&m.descs)
	m.canaries = newCanaryMetrics(&m.descs)
	m.backups = newBackupMetrics(&m.descs)
	m.expiry = newExpiryMetrics(&m.descs)
	m.clientCerts = newClientCertificateMetrics(&m.descs)
	m.memory = newMemoryMetrics(&m.descs)

	m.registry.MustRegister(m)
	return m
}

// declareTrafficMetrics sets the descriptors for requests, policies, upstreams and scripts.
func (m *metrics) declareTrafficMetrics() {
	descs := &m.descs
	m.requests = descs.add(
		"requests_total", "Requests handled, by route. The route is empty for unmatched requests.", "namespace",
		"route", "code",
	)
	m.requestDuration = descs.add(
		"request_duration_seconds", "Request duration, until the end of the response.", "namespace", "route",
	)
	m.policyResponses = descs.add(
		"policy_answers_total", "Responses sent by a policy, such as rejections.", "namespace", "route", "policy",
		"code",
	)
	m.messages = descs.add(
		"websocket_messages_total", "Messages that the policy websocket has seen.",
		"namespace", "route", "direction", "result",
	)
	m.sockets = descs.add(
		"websocket_connections_total", "Connections of the policy websocket that have ended.",
		"namespace", "route", "result",
	)

	m.policyCounters = map[string]*prometheus.Desc{}
	for _, c := range policyinfo.Counters() {
		m.policyCounters[c.Name] = descs.add(c.Name, c.Help, "namespace", "route", c.Label)
	}

	m.upstreamDuration = descs.add(
		"upstream_duration_seconds", "Duration of upstream attempts, until the response headers or an error.",
		"namespace", "service",
	)
	m.upstreamFailures = descs.add(
		"upstream_failures_total", "Upstream attempts that failed without a response.", "namespace", "service",
	)
	m.inFlight = descs.add(
		"requests_in_flight", "Requests that have not ended, including open WebSockets.", "namespace", "route",
	)

	upstreamLabels := []string{"namespace", "service", "url", "address"}
	m.upstreamHealthy = descs.add(
		"upstream_healthy",
		"1 if the upstream gets requests, 0 if it is skipped or fails its health checks.",
		upstreamLabels...,
	)
	m.upstreamInFlight = descs.add(
		"upstream_requests_in_flight", "Requests to the upstream that have not ended.", upstreamLabels...,
	)
	m.addressFailures = descs.add(
		"upstream_address_failures_total",
		"Attempts at the upstream that failed, or got a status of retryOn.",
		upstreamLabels...,
	)

	m.hookDuration = descs.add(
		"hook_duration_seconds", "Hook duration, including time spent waiting.", "namespace", "module", "hook",
	)
	m.hookFailures = descs.add("hook_failures_total", "Hooks that failed.", "namespace", "module", "hook")
	m.jobFailing = descs.add(
		"job_failing", "1 if the last run of the scheduled module, on any node, failed or was killed.",
		"namespace", "module",
	)
	m.vms = descs.add("script_vms", "Number of JavaScript VMs.")
	m.idleVMs = descs.add("script_vms_idle", "Number of idle JavaScript VMs.")

	m.failingProviders = descs.add(
		"identity_providers_failing", "Number of identity providers and key sets for which the task is failing.",
		"namespace", "task",
	)
}

// declareNodeMetrics sets the descriptors for the routing table, the self-check and the rate limiter.
func (m *metrics) declareNodeMetrics() {
	descs := &m.descs
	m.tableIndex = descs.add("table_index", "Index of the last change applied to the routing table.")
	m.buildDuration = descs.add("table_build_duration_seconds", "Time taken to compile resource changes.")
	m.buildSuccessful = descs.add(
		"table_last_build_successful",
		"1 if routing reflects all stored resources, 0 if some failed to compile and their previous version is in use.",
	)
	m.selfCheck = descs.add(
		"self_check_ok",
		"1 if this part of the node's self-check passes: secrets, modules, policies, routes or leader.",
		"check",
	)

	m.limitCounters = descs.add("rate_limit_counters", "Number of rate limit counters in memory.", "pool")
	m.limitEvictions = descs.add(
		"rate_limit_evictions_total", "Rate limit counters that lost their counts because their pool was full.", "pool",
	)
	m.usageSaved = descs.add(
		"usage_save_ok",
		"1 unless the last attempt to save the counts of quotas and usage has failed.",
	)
	m.spentBudgets = descs.add(
		"shared_budget_spent", "1 while requests find a budget used up that all clients share.", "namespace", "budget",
	)
}

// Metrics returns a gatherer with only this node's metrics.
func (n *Node) Metrics() prometheus.Gatherer { return n.metrics.registry }

// countScriptFailure counts a failure of a script.
func (m *metrics) countScriptFailure(hook string, kind js.Kind) {
	m.scriptFailures.WithLabelValues(kind.String(), hook).Inc()
}

// Describe implements [prometheus.Collector].
func (m *metrics) Describe(out chan<- *prometheus.Desc) {
	for _, d := range m.descs {
		out <- d
	}
	m.scriptFailures.Describe(out)
	m.store.describe(out)
	m.canaries.ended.Describe(out)
	m.node.Certs.Describe(out)
}

// Collect implements [prometheus.Collector]. The time series of a route, service or module appear when it is first
// used, and disappear when it is deleted.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	m.collectRoutes(out)
	m.collectServices(out)
	m.collectScripts(out)
	m.collectFailingProviders(out)
	m.collectSpentBudgets(out)
	m.memory.collect(out, memory.Process.Read(), m.node.memoryReporter.shortTime())
	for _, s := range m.node.Limiter.Stats() {
		out <- gauge(m.limitCounters, float64(s.Counters), s.Pool.String())
		out <- counter(m.limitEvictions, s.Evictions, s.Pool.String())
	}
	if m.node.Open() {
		m.collectOpenNode(out)
	}
}

// collectRoutes sends the metrics of each route. Unmatched requests have the route "".
func (m *metrics) collectRoutes(out chan<- prometheus.Metric) {
	for name, stats := range m.node.Gateway.Routes() {
		for response, count := range stats.Responses() {
			out <- counter(m.requests, count, name.Namespace, name.Route, strconv.Itoa(response.Status))
		}
		for response, count := range stats.PolicyResponses() {
			status := strconv.Itoa(response.Status)
			out <- counter(m.policyResponses, count, name.Namespace, name.Route, response.Policy, status)
		}

		hasSamples := collectDurations(
			out,
			m.requestDuration,
			&stats.Durations,
			maxRequestBucket,
			name.Namespace,
			name.Route,
		)
		if running := stats.InFlight.Load(); name.Route != "" && (hasSamples || running > 0) {
			out <- gauge(m.inFlight, float64(running), name.Namespace, name.Route)
		}

		for class, count := range stats.Messages.All {
			out <- counter(m.messages, count, name.Namespace, name.Route, class.Direction, class.Result)
		}
		for result, count := range stats.Sockets.All {
			out <- counter(m.sockets, count, name.Namespace, name.Route, result)
		}

		for series, count := range stats.PolicyCounters() {
			if desc := m.policyCounters[series.Counter]; desc != nil {
				out <- counter(desc, count, name.Namespace, name.Route, series.Label)
			}
		}
	}
}

func (m *metrics) collectServices(out chan<- prometheus.Metric) {
	g := m.node.Gateway
	for name, s := range g.Services() {
		if collectDurations(
			out,
			m.upstreamDuration,
			&s.AttemptDurations,
			maxRequestBucket,
			name.Namespace,
			name.Service,
		) {
			out <- counter(m.upstreamFailures, s.Failures.Load(), name.Namespace, name.Service)
		}
	}

	for name, up := range g.Upstreams() {
		labels := []string{name.Namespace, name.Service, up.Label, up.Address}
		out <- gauge(m.upstreamHealthy, boolToFloat(up.Healthy), labels...)
		if up.Address == "" { // it stands for expired addresses, and gets no requests
			continue
		}

		out <- gauge(m.upstreamInFlight, float64(up.Requests), labels...)
		out <- counter(m.addressFailures, up.Failures, labels...)
	}
}

func (m *metrics) collectScripts(out chan<- prometheus.Metric) {
	g := m.node.Gateway
	for name, s := range g.Scripts.Hooks() {
		labels := []string{name.Namespace, name.Module, name.Hook}
		if collectDurations(out, m.hookDuration, &s.CallDurations, maxInternalBucket, labels...) {
			out <- counter(m.hookFailures, s.Failures.Load(), labels...)
		}
	}

	total := g.Scripts.Engine.VMs()
	idle := g.Scripts.Engine.Idle()
	out <- gauge(m.vms, float64(total))
	out <- gauge(m.idleVMs, float64(idle))
	m.scriptFailures.Collect(out)
}

// identityTasks are the tasks of the event log that call an identity provider.
var identityTasks = []string{"JWKS", "OIDC discovery", "OIDC login", "OIDC refresh", "OIDC revocation", "OIDC UserInfo"}

// collectFailingProviders counts the providers instead of naming them, because a module can choose any URL.
func (m *metrics) collectFailingProviders(out chan<- prometheus.Metric) {
	type labels struct{ namespace, task string }
	counts := map[labels]int{}
	for _, e := range m.node.Events().Failing() {
		if slices.Contains(identityTasks, e.Task) {
			counts[labels{namespace: e.Namespace, task: e.Task}]++
		}
	}

	for l, count := range counts {
		out <- gauge(m.failingProviders, float64(count), l.namespace, l.task)
	}
}

// collectSpentBudgets sends a series for each shared budget that is used up.
func (m *metrics) collectSpentBudgets(out chan<- prometheus.Metric) {
	spent := map[event.Subject]bool{} // long names are truncated, and may then be equal
	for _, e := range m.node.Events().Failing() {
		if e.Task == "budget" {
			spent[e.Subject] = true
		}
	}

	for budget := range spent {
		out <- gauge(m.spentBudgets, 1, budget.Namespace, budget.Name)
	}
}

// collectOpenNode sends the metrics that exist only once the store is open.
func (m *metrics) collectOpenNode(out chan<- prometheus.Metric) {
	g := m.node.Gateway
	index, compileErr := g.LastCompileResult()
	out <- gauge(m.tableIndex, float64(index))
	collectDurations(out, m.buildDuration, g.BuildDurations(), maxInternalBucket)
	out <- gauge(m.buildSuccessful, boolToFloat(compileErr == nil))

	failedChecks := m.node.SelfCheck().FailedChecks()
	for _, check := range adminapi.Checks {
		out <- gauge(m.selfCheck, boolToFloat(!slices.Contains(failedChecks, check)), check)
	}
	out <- gauge(m.usageSaved, boolToFloat(m.node.Limiter.FileError() == nil))

	for module, status := range m.node.jobStatuses {
		out <- gauge(m.jobFailing, boolToFloat(status.Failure != nil), module.Namespace, module.Name)
	}

	m.node.Certs.Collect(out)
	m.expiry.collect(out, m.node)
	m.clientCerts.collect(out, m.node)
	m.backups.collect(out, m.node.Backups.Status())
	m.store.collect(out, m.node.Store)
	m.canaries.collect(out, g.Table())
}

// These are the highest buckets of histograms. Each bucket is a time series, so only requests get the long ones.
const (
	maxRequestBucket  = 5 * time.Minute
	maxInternalBucket = 10 * time.Second
)

// collectDurations sends durations to out as a histogram. If there are no samples, it sends nothing and returns false.
func collectDurations(
	out chan<- prometheus.Metric, d *prometheus.Desc, durations *telemetry.Durations, maxBucket time.Duration,
	labels ...string,
) bool {
	cumulativeCounts, count, sum := durations.Read()
	if count == 0 {
		return false
	}

	buckets := make(map[float64]uint64, len(cumulativeCounts))
	for i, n := range cumulativeCounts {
		if bound := telemetry.DurationBounds[i]; bound <= maxBucket {
			buckets[bound.Seconds()] = n
		}
	}
	out <- prometheus.MustNewConstHistogram(d, count, sum.Seconds(), buckets, labels...)
	return true
}

func counter(d *prometheus.Desc, value uint64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(value), labels...)
}

func gauge(d *prometheus.Desc, value float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

var _ prometheus.Collector = (*metrics)(nil)

// clusterMetrics reports a node's local view of its cluster, without contacting other nodes.
type clusterMetrics struct {
	isLeader, hasLeader, term, members, tolerance, isMember *prometheus.Desc
}

func newClusterMetrics(d *descList) clusterMetrics {
	return clusterMetrics{
		isLeader:  d.add("cluster_is_leader", "1 if this node is the Raft leader, 0 otherwise."),
		hasLeader: d.add("cluster_has_leader", "1 if this node knows a leader, 0 if writes are unavailable."),
		term:      d.add("cluster_term", "Current Raft term."),
		members: d.add(
			"cluster_members",
			"Number of cluster members, including this node, by role: voter, nonvoter or edge.",
			"role",
		),
		tolerance: d.add("cluster_fault_tolerance", "Number of voters that can fail without losing quorum."),
		isMember: d.add(
			"cluster_is_member",
			"1 if this node is an active member, 0 if it is joining, removed, superseded or diverged.",
		),
	}
}

func (m *clusterMetrics) collect(
	out chan<- prometheus.Metric, s raftstorage.Status, roles map[raftstorage.MemberRole]int,
) {
	out <- gauge(m.isLeader, boolToFloat(s.Leader != "" && s.Leader == s.ID))
	out <- gauge(m.hasLeader, boolToFloat(s.Leader != ""))
	out <- gauge(m.term, float64(s.Term))
	for role, count := range roles {
		out <- gauge(m.members, float64(count), string(role))
	}

	out <- gauge(m.tolerance, float64(s.FaultTolerance))
	excluded := s.Removed || s.Superseded || s.Diverged != ""
	out <- gauge(m.isMember, boolToFloat(s.Joining == "" && !excluded))
}
