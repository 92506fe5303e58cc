// Package dgateapp names the parts of the dgate app that other packages reach by a type assertion. Those packages
// cannot import the app, and adding the methods to their public interfaces would break other implementations. Package
// caddymodule implements all of these interfaces, and has the compiler check that.
package dgateapp

import (
	"context"
	"io"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/auth/lease"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// StartupReporter is an app that knows whether its node has finished starting. For other apps, the startup probe is the
// same as the liveness probe.
type StartupReporter interface {
	// Started returns nil once the node has started.
	Started(ctx context.Context) error
}

// GatewayHolder is an app that has a gateway. Other apps add nothing to Caddy's list of upstreams.
type GatewayHolder interface {
	Gateway() *gateway.Gateway
}

// Clustered is an app whose store can be open before it has the resources of its cluster. Other apps have their
// resources as soon as the store is open.
type Clustered interface {
	// AwaitResources returns nil once the routing table has the cluster's resources. It may fail without waiting.
	AwaitResources(ctx context.Context) error
}

// CandidateReporter is an app that can report on any candidate (a rehearsal or canary) by ID. Other apps report only on
// the newest one.
type CandidateReporter interface {
	// CandidateReport returns nil if the node does not have the candidate yet.
	CandidateReport(id string) *candidate.Report
}

// UndoPlanner is an app that can describe which values in its modules' dgate/storage an undo would drop. With other
// apps, an undo lists none.
type UndoPlanner interface {
	DroppedByUndo(changed map[resource.Key]bool) []string
}

// UsageReporter is an app that can report each consumer's usage in a period. Other apps have no such report.
type UsageReporter interface {
	GatherUsageIn(ctx context.Context, namespace string, span ratelimit.Span) adminapi.UsageReport
}

// SharedBudgetReporter is an app that can report the use of the budgets that all clients share.
type SharedBudgetReporter interface {
	SharedBudgets(namespace string, previous bool) []ratelimit.PeriodUsage
}

// BackupChecker is implemented by the app's cluster operations, and warns about secrets in a backup that this node
// cannot decrypt. Without it, a restore warns only about revoked credentials.
type BackupChecker interface {
	CheckSecrets(backup io.Reader) (lint.Findings, error)
}

// UnreadableDropper is implemented by the app's cluster operations, and copies a backup without what this node cannot
// decrypt. Without it, such a restore fails.
type UnreadableDropper interface {
	DropUnreadable(w io.Writer, backup io.Reader) (dropped []string, err error)
}

// Validator is the part of the app that the command check requires.
type Validator interface {
	CheckResources(ctx context.Context, resources manifest.Resources) (warnings lint.Findings, err error)
}

// StoreHolder is the part of the app that the command dev requires.
type StoreHolder interface {
	State(ctx context.Context) (*state.DB, error)
	Writer() *change.Writer
}

// ConsumerHolder is the part of the app that key-auth requires in a site. Consumers is always policy.Consumers, whose
// package this one does not import.
type ConsumerHolder[Consumers any] interface {
	Consumers() Consumers
	RequireStore() error
}

// LeaseHolder is an app whose cluster coordinates the renewals of oidc in a site. With other apps, a node renews alone.
type LeaseHolder interface {
	Leases() lease.Client
}

// CertConfigHolder is an app that supports by_port. Config is always *certs.Config, whose package imports this one.
type CertConfigHolder[Config any] interface {
	CertConfig() Config
}
