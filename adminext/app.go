package adminext

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// App is the admin API's interface to the running gateway. It is looked up for each request and never cached.
type App interface {
	// State opens the store if necessary and returns this node's applied state.
	State(ctx context.Context) (*state.DB, error)
	// Index returns the last applied index, or 0 if the store is not open. It does not open the store.
	Index() uint64

	// Writer returns the writer that validates and commits resource changes. It is called after State.
	Writer() *change.Writer
	// Barrier returns once this node has applied everything committed before the call.
	Barrier(ctx context.Context) error
	// AwaitResources returns nil once the routing table has the cluster's resources. The store of a node that is
	// joining is open before that. It may fail without waiting.
	AwaitResources(ctx context.Context) error

	// Started returns nil once the node has started, so that a rolling restart can go on.
	Started(ctx context.Context) error
	// ReadyForTraffic returns nil if a load balancer should send requests to this node.
	ReadyForTraffic(ctx context.Context) error
	// Ready returns nil if requests can be served. If the error has the code no_leader, /readyz reports the status "no
	// leader" instead of "not ready".
	Ready(ctx context.Context) error
	// Status describes this node and its local view of the cluster, leaving Status.Members unset. It may be called
	// before State has opened the store.
	Status(ctx context.Context) (Status, error)
	// Operations returns the cluster operations. It is called after State.
	Operations() Cluster

	// Gateway returns the gateway that routes requests.
	Gateway() *gateway.Gateway
	// Health returns this node's view of a service's upstreams, and the problems that each node reports. It is called
	// after State.
	Health(ctx context.Context, namespace, service string) (ServiceHealth, error)
	// DomainStatus describes a domain's certificates. It is called after State.
	DomainStatus(ctx context.Context, domain resource.Key) (DomainStatus, error)

	// Stats returns a reporter that queries the statistics of all nodes. It is called after State.
	Stats() *traffic.Reporter
	// Usage lists the quotas of a consumer. If reset is true, it first clears their counters. It is called after State.
	Usage(consumer *resource.Consumer, reset bool) ([]Quota, error)
	// TokenUsage lists the LLM tokens that a consumer has used, by model. If reset is true, it first clears the
	// counters.
	TokenUsage(consumer *resource.Consumer, reset bool) []ModelUsage
	// GatherUsage asks all nodes for what the consumers of a namespace have used in a span.
	GatherUsage(ctx context.Context, namespace string, span ratelimit.Span) adminapi.UsageReport
	// MissingCounts names the nodes whose latest counts Usage, TokenUsage and SharedBudgets may lack.
	MissingCounts(ctx context.Context) []string
	// SharedBudgets lists the use of the budgets that all clients of a namespace share, in the current or the previous
	// period.
	SharedBudgets(namespace string, previous bool) []ratelimit.PeriodUsage

	// Explain describes how a request would be routed. It is called after State.
	Explain(ctx context.Context, request explain.Request) (*explain.Answer, error)
	// Audit lists routes with their access control policies, in the namespaces for which selected returns true. It is
	// called after State.
	Audit(selected func(namespace string) bool) *audit.Report

	// Schedules lists the modules with a schedule. It is called after State.
	Schedules() ([]Schedule, error)
	// RunScheduled runs a module's "scheduled" hook on this node, after waiting for any run in progress.
	RunScheduled(ctx context.Context, module resource.Key) error
	// TestModule runs a module against a request, without side effects. It is called after State.
	TestModule(ctx context.Context, test ModuleTest) (*ModuleTestResult, error)

	// CandidateReport returns the cluster-wide report of a rehearsal or canary, or nil if this node does not have it.
	// It is called after State.
	CandidateReport(id string) *candidate.Report
	// DroppedByUndo describes the values in dgate/storage that an undo of the changed resources would drop.
	DroppedByUndo(changed map[resource.Key]bool) []string

	// Tail returns the hub that streams events from all nodes.
	Tail() *tail.Hub
	// Snapshot writes a snapshot of the store now.
	Snapshot(ctx context.Context) error

	// DefaultNamespace returns the namespace to use when a request does not specify one. It returns "" if requests must
	// specify a namespace.
	DefaultNamespace() string
	// Metrics returns a gatherer for DGate's own metrics, excluding those of Caddy and the Go runtime.
	Metrics() prometheus.Gatherer
	// Version returns the program's version.
	Version() string
	// Logger returns the logger for details that are withheld from clients.
	Logger() *zap.Logger
}

// Status describes a node and the cluster as it sees it.
type Status struct {
	// ID is the node's identity in the cluster.
	ID string `json:"id"`
	// Name is the node's human-readable name.
	Name string `json:"name"`
	// ClusterID identifies the cluster.
	ClusterID string `json:"clusterId"`
	// Address is where other nodes reach this one, empty if they cannot.
	Address string `json:"address"`

	// Role is one of leader, follower, candidate and edge.
	Role string `json:"role"`
	// Leader is the id of the leader, empty if there is none.
	Leader string `json:"leader"`
	// LeaderAddress is the leader's address, empty if there is no leader or it runs standalone.
	LeaderAddress string `json:"leaderAddress"`

	// Term is the Raft term.
	Term uint64 `json:"term"`
	// Index is the last entry of the node's log.
	Index uint64 `json:"index"`
	// Applied is the last entry that the node has applied.
	Applied uint64 `json:"applied"`
	// Hash is equal on all nodes that have applied the same entries.
	Hash string `json:"hash"`

	// FaultTolerance is how many more voters can fail before the cluster loses quorum.
	FaultTolerance int `json:"faultTolerance"`
	// Table describes the routing table in use.
	Table TableStatus `json:"table"`
	// Storage is "ok", or describes a read or write failure.
	Storage string `json:"storage"`

	// Joining is why the node has not joined a cluster, empty if it has.
	Joining string `json:"joining,omitempty"`
	// Removed is true if the node was removed from the cluster.
	Removed bool `json:"removed,omitempty"`
	// Superseded is true if another process is running with this node's identity.
	Superseded bool `json:"superseded,omitempty"`
	// Elsewhere is set if the cluster was recovered without this node and continues under another ID.
	Elsewhere string `json:"elsewhere,omitempty"`
	// Apart explains why the node has no leader even though its peers are running. Possible causes are a different
	// cluster secret or name, clock skew, and an unreachable address. It is empty if there is no such problem.
	Apart string `json:"apart,omitempty"`
	// Diverged describes how the node's state differs from the leader's, if it does.
	Diverged string `json:"diverged,omitempty"`
	// Halted is why the node has stopped applying log entries, if it has.
	Halted string `json:"halted,omitempty"`
	// Secrets is why secrets cannot be read, empty if they can.
	Secrets string `json:"secrets,omitempty"`

	// SelfCheck lists what does not work on this node. It is empty if the self-check passes.
	SelfCheck adminapi.Faults `json:"selfCheck"`
	// Rebuilt is why the node rebuilt its state at startup, if it did.
	Rebuilt string `json:"rebuilt,omitempty"`
	// Backup describes this node's scheduled backups, if it has any.
	Backup *BackupStatus `json:"backup,omitempty"`

	// Members lists the cluster's nodes. It is set only in the cluster status.
	Members []Member `json:"members"`
	// Services lists the problems that this node has with services, such as unusable secrets, failed discovery and
	// unhealthy upstreams.
	Services []string `json:"services,omitempty"`
	// Certificates describes this node's cluster certificate, the services' client certificates and the domains' client
	// CAs, if they have expired or expire soon. It also names the domains whose site lacks client_certificates.
	Certificates []string `json:"certificates,omitempty"`
	// Candidates summarizes the current rehearsals and canaries, and the outcomes of recent canaries. It is set only in
	// the cluster status.
	Candidates []string `json:"candidates,omitempty"`
	// Failing describes the dependencies and background tasks that are failing on any node, and Events the last events
	// of all nodes. Both are set only in the cluster status.
	Failing []string `json:"failing,omitempty"`
	Events  []string `json:"events,omitempty"`
	// Next lists suggested actions, most important first. It is set only in the cluster status.
	Next []string `json:"next"`
	// Clustered is true if the configuration has a cluster that other nodes can join.
	Clustered bool `json:"-"`
}

// TableStatus describes the compiled routing table.
type TableStatus struct {
	// Index is the last entry that is compiled into the table.
	Index uint64 `json:"index"`
	// Error is why a later entry failed to compile, if one did.
	Error string `json:"error,omitempty"`
	// Policies describes the policies that failed to load on this node, if any. Routes that use them respond with 503.
	Policies string `json:"policies,omitempty"`
	// OpenGuards describes the stored guards that could never refuse a client, each with its correction. Routes that
	// use them respond with 503. That is the same on all nodes, so it fails no probe.
	OpenGuards []string `json:"openGuards,omitempty"`
}
