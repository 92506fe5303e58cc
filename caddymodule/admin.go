package caddymodule

import (
	"cmp"
	"context"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/scratch"
	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/check"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/internal/version"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// State implements [adminext.App].
func (a *App) State(ctx context.Context) (*state.DB, error) {
	if !a.node.Open() { // Open only reports whether the store is open
		if !a.opensStoreAtStart {
			return nil, adminext.ErrNoStore
		}
		if err := a.node.Start(ctx); err != nil {
			return nil, err
		}
	}
	return a.node.Store.DB(), nil
}

// Index implements [adminext.App].
func (a *App) Index() uint64 {
	if db := a.node.Store.DB(); db != nil {
		return db.AppliedIndex()
	}
	return 0
}

// Writer implements [adminext.App].
func (a *App) Writer() *change.Writer {
	return a.node.Writer()
}

// Barrier implements [adminext.App].
func (a *App) Barrier(ctx context.Context) error { return a.node.Store.Barrier(ctx) }

// Status implements [adminext.App].
//
// It combines the store's status with the problems of the routing table, policies, secrets and services.
func (a *App) Status(ctx context.Context) (adminext.Status, error) {
	s := a.node.Store.Status()
	tableIndex, tableErr := a.node.Gateway.LastCompileResult()
	status := adminext.Status{
		ID:        s.ID,
		Name:      cmp.Or(s.Name, s.ID),
		ClusterID: s.ClusterID,
		Address:   s.Address,
		Role:      string(s.Role),

		Leader:         s.Leader,
		LeaderAddress:  s.LeaderAddress,
		Term:           s.Term,
		Index:          s.LastIndex,
		Applied:        s.Applied,
		Hash:           s.Hash,
		FaultTolerance: s.FaultTolerance,

		Table:      adminext.TableStatus{Index: tableIndex},
		Storage:    cmp.Or(s.StorageFailed, "ok"),
		Joining:    s.Joining,
		Removed:    s.Removed,
		Superseded: s.Superseded, // another process runs with this node's identity
		Elsewhere:  s.Elsewhere,  // the cluster was recovered without this node
		Apart:      s.Apart,      // why it has no leader although its peers are running
		Diverged:   s.Diverged,
		Halted:     s.Halted,
		Secrets:    a.node.Keys.LockedReason(), // says which secrets cannot be decrypted, or is ""
		Rebuilt:    s.Rebuilt,                  // why it rebuilt its state at startup
		Backup:     a.backupStatus(),
		Clustered:  a.cluster != nil && (a.cluster.Secret != nil || a.cluster.Files != nil),
	}

	if s.Edge {
		status.Role = string(raftstorage.Edge)
	}
	if tableErr != nil {
		status.Table.Error = tableErr.Error()
	}
	if problem := a.policies.Problem(); problem != nil {
		status.Table.Policies = problem.Error()
	}
	status.Table.OpenGuards = slices.Concat(a.policies.OpenGuards(), a.node.Gateway.OpenModuleGuards())

	status.SelfCheck = append(adminapi.Faults{}, a.node.SelfCheck()...)
	status.Services = a.node.Gateway.ServiceProblems(ctx)
	status.Certificates = append(a.node.ClientCertificatesOffNotices(), a.node.ExpiryNotices(ctx)...)
	return status, nil
}

// DomainStatus implements [adminext.App].
func (a *App) DomainStatus(ctx context.Context, key resource.Key) (adminext.DomainStatus, error) {
	status, err := a.config.Certs.Status(ctx, key)
	if err == nil {
		a.node.AddClientCertificateStatus(ctx, key, &status)
	}
	return status, err
}

// Explain implements [adminext.App].
func (a *App) Explain(ctx context.Context, request explain.Request) (*explain.Answer, error) {
	return handlers.Explain(ctx, a, request)
}

// Audit implements [adminext.App].
func (a *App) Audit(selected func(namespace string) bool) *audit.Report {
	report := check.Audit(a.node.Gateway, selected)
	handlers.AuditSites(a.ctx, report)
	return report
}

// Schedules implements [adminext.App].
func (a *App) Schedules() ([]adminext.Schedule, error) { return a.node.Schedules() }

// RunScheduled implements [adminext.App].
func (a *App) RunScheduled(ctx context.Context, module resource.Key) error {
	return a.node.RunScheduled(ctx, module)
}

// TestModule implements [adminext.App].
func (a *App) TestModule(ctx context.Context, test adminext.ModuleTest) (*adminext.ModuleTestResult, error) {
	return scratch.Run(offline.Within(ctx, a.ctx), a.node.Store.DB(), test)
}

// Tail implements [adminext.App].
func (a *App) Tail() *tail.Hub { return a.node.Gateway.Tail }

// CandidateReport implements [adminext.App].
func (a *App) CandidateReport(id string) *candidate.Report { return a.node.CandidateReport(id) }

// DroppedByUndo implements [adminext.App].
func (a *App) DroppedByUndo(changed map[resource.Key]bool) []string {
	return a.node.DroppedByUndo(changed)
}

// Snapshot implements [adminext.App].
func (a *App) Snapshot(context.Context) error { return a.node.Store.Snapshot() }

// DefaultNamespace implements [adminext.App].
func (a *App) DefaultNamespace() string {
	if a.UseDefault != nil && !*a.UseDefault {
		return ""
	}
	return resource.DefaultNamespace
}

// Metrics implements [adminext.App].
func (a *App) Metrics() prometheus.Gatherer { return a.node.Metrics() }

// Logger implements [adminext.App].
func (a *App) Logger() *zap.Logger { return a.logger.Named("admin") }

// Version implements [adminext.App]. It returns the version of the plugin in this build of Caddy.
func (a *App) Version() string { return version.Get().Version }

// Stats implements [adminext.App].
func (a *App) Stats() *traffic.Reporter { return a.node.Stats }

// Usage implements [adminext.App].
func (a *App) Usage(consumer *resource.Consumer, reset bool) ([]adminext.Quota, error) {
	return a.node.Usage(consumer, reset)
}

// TokenUsage implements [adminext.App].
func (a *App) TokenUsage(consumer *resource.Consumer, reset bool) []adminext.ModelUsage {
	return a.node.Limiter.Usage(consumer.Namespace, consumer.Name, reset)
}
