// Package admintest provides an [adminext.App] for tests, backed by any store. Its gateway is empty, so it compiles
// and routes nothing.
//
// This package is not a public API: only DGate itself should import it, and any release may change it.
package admintest

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// App is a fake [adminext.App]. Set its fields before first use.
type App struct {
	// Store holds the resources.
	Store change.Store
	// Code validates the source code of modules. If it is nil, source code is not validated.
	Code change.Code
	// Namespace is the default namespace.
	Namespace string
	// ReadyError, BarrierError and OpenError are returned by Ready, Barrier and State.
	ReadyError, BarrierError, OpenError error
	// Leaderless makes Status report a follower that knows no leader.
	Leaderless bool
	// Waiting, if not nil, is closed when State is called. This tells a test that a request is about to wait for an
	// index or a leader.
	Waiting chan struct{}
	// Others is the fake cluster that Operations returns.
	Others *Cluster
	// Logs holds the log output.
	Logs *observer.ObservedLogs

	log  *zap.Logger
	keys *keyring.Keyring
}

// New returns an App backed by a store without Raft.
func New(tb testing.TB) *App {
	tb.Helper()
	return newWithStore(changetest.New(tb))
}

// NewNode returns an App backed by a Raft node with an in-memory log. The node is closed when the test ends.
func NewNode(tb testing.TB) *App {
	tb.Helper()
	node := raftstorage.New(raftstorage.Config{Memory: true})
	tb.Cleanup(func() {
		if err := node.Close(context.Background()); err != nil {
			tb.Errorf("close the node: %v", err)
		}
	})

	if err := node.Open(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	return newWithStore(node)
}

func newWithStore(store change.Store) *App {
	core, logs := observer.New(zap.DebugLevel)
	kek := keyring.NewKEK()

	return &App{
		Others: &Cluster{List: []adminext.Member{{
			ID: "n1", Name: "test", Role: "voter", Leader: true, Self: true, Reachable: true, Version: "dev",
			Storage: "ok",
		}}},
		Store:     store,
		Namespace: resource.DefaultNamespace,
		Logs:      logs,
		log:       zap.New(core),
		keys:      keyring.New(store, keyring.Source{Keys: func() []*keyring.KEK { return []*keyring.KEK{kek} }}),
	}
}

// Handler returns the app's admin API.
func (a *App) Handler() *adminext.Handler {
	return adminext.New(func() (adminext.App, error) { return a, nil }, a.log)
}

// State implements [adminext.App].
func (a *App) State(context.Context) (*state.DB, error) {
	if a.Waiting != nil {
		close(a.Waiting)
	}
	return a.Store.DB(), a.OpenError
}

// Index implements [adminext.App].
func (a *App) Index() uint64 { return a.Store.DB().AppliedIndex() }

// Writer implements [adminext.App].
func (a *App) Writer() *change.Writer {
	return &change.Writer{Store: a.Store, Code: a.Code, Sealer: a.keys, Trusted: true}
}

// Barrier implements [adminext.App].
func (a *App) Barrier(context.Context) error { return a.BarrierError }

// AwaitResources implements [adminext.App]: the store has all resources.
func (a *App) AwaitResources(context.Context) error { return nil }

// Started implements [adminext.App].
func (a *App) Started(context.Context) error { return nil }

// ReadyForTraffic implements [adminext.App].
func (a *App) ReadyForTraffic(context.Context) error { return nil }

// Ready implements [adminext.App].
func (a *App) Ready(context.Context) error { return a.ReadyError }

// Status implements [adminext.App].
func (a *App) Status(context.Context) (adminext.Status, error) {
	db := a.Store.DB()
	index, hash := db.AppliedHash()
	status := adminext.Status{
		ID: "n1", Name: "test", Role: "leader", Leader: "n1", Term: db.AppliedTerm(),
		Index: index, Applied: index, Hash: hash,
		Table: adminext.TableStatus{Index: index}, Storage: "ok",
	}
	if a.Leaderless {
		status.Role = "follower"
		status.Leader = ""
	}
	return status, nil
}

// Operations implements [adminext.App].
func (a *App) Operations() adminext.Cluster { return a.Others }

// Gateway implements [adminext.App]. The gateway has no routing table.
func (a *App) Gateway() *gateway.Gateway { return gateway.New(js.Options{}, gateway.Options{}) }

// Health implements [adminext.App]: every service has one upstream, which is down.
func (a *App) Health(_ context.Context, namespace, service string) (adminext.ServiceHealth, error) {
	return adminext.ServiceHealth{
		Checks: []string{"active"},
		Upstreams: []adminext.UpstreamHealth{
			{URL: "http://" + service + "." + namespace, Address: service + ":80", Fails: 1},
		},
	}, nil
}

// DomainStatus implements [adminext.App]: no name has a certificate.
func (a *App) DomainStatus(_ context.Context, domain resource.Key) (adminext.DomainStatus, error) {
	return adminext.DomainStatus{
		TLS: resource.TLSAuto, Warnings: []string{},
		Names: []adminext.NameStatus{{Name: domain.Name + ".test", Source: "none", Error: "refused"}},
	}, nil
}

// Usage implements [adminext.App]: every consumer has one quota.
func (a *App) Usage(_ *resource.Consumer, reset bool) ([]adminext.Quota, error) {
	quota := adminext.Quota{Of: []string{"route orders"}, Window: "month", Limit: 10, Used: 3, Remaining: new(int64(7))}
	if reset {
		quota.Used = 0
		quota.Remaining = new(int64(10))
	}
	return []adminext.Quota{quota}, nil
}

// TokenUsage implements [adminext.App]: no consumer has used a model.
func (a *App) TokenUsage(*resource.Consumer, bool) []adminext.ModelUsage { return nil }

// GatherUsage implements [adminext.App]: nothing was used.
func (a *App) GatherUsage(context.Context, string, ratelimit.Span) adminapi.UsageReport {
	return adminapi.UsageReport{RowsOfConsumer: func(*resource.Consumer) []ratelimit.PeriodUsage { return nil }}
}

// MissingCounts implements [adminext.App]: there are no other nodes.
func (a *App) MissingCounts(context.Context) []string { return nil }

// SharedBudgets implements [adminext.App]: there are none.
func (a *App) SharedBudgets(string, bool) []ratelimit.PeriodUsage { return nil }

// Audit implements [adminext.App]. There is no routing table, so the report is empty.
func (a *App) Audit(func(string) bool) *audit.Report { return &audit.Report{} }

// Explain implements [adminext.App]: no request has a route.
func (a *App) Explain(_ context.Context, q explain.Request) (*explain.Answer, error) {
	return &explain.Answer{Method: q.Method, URL: q.URL, Status: http.StatusNotFound}, nil
}

// Schedules implements [adminext.App]. It returns one fixed schedule.
func (a *App) Schedules() ([]adminext.Schedule, error) {
	return []adminext.Schedule{
		{Namespace: "default", Module: "clean", Schedule: "@daily", Next: time.Unix(86400, 0).UTC()},
	}, nil
}

// RunScheduled implements [adminext.App].
func (a *App) RunScheduled(_ context.Context, module resource.Key) error {
	if module.Name != "clean" {
		return resource.Errorf(
			resource.NotFound, "module %s has no schedule in namespace %s", module.Name, module.Namespace,
		)
	}
	return nil
}

// TestModule implements [adminext.App]: every module responds with its name.
func (a *App) TestModule(_ context.Context, test adminext.ModuleTest) (*adminext.ModuleTestResult, error) {
	return &adminext.ModuleTestResult{Status: http.StatusOK, Body: test.Module.Name}, nil
}

// CandidateReport implements [adminext.App]. It reports a stored candidate, with no requests counted.
func (a *App) CandidateReport(id string) *candidate.Report {
	all, err := change.StoredCandidates(a.Store.DB())
	if err != nil {
		panic(err)
	}

	for _, stored := range all {
		if stored.Record.ID == id {
			return candidate.NewReport(stored.Record, time.Now())
		}
	}
	return nil
}

// DroppedByUndo implements [adminext.App]: no module has stored a value.
func (a *App) DroppedByUndo(map[resource.Key]bool) []string { return nil }

// Tail implements [adminext.App]. The hub never has any events.
func (a *App) Tail() *tail.Hub { return tail.New(singleNode{}) }

// singleNode is a cluster without peers.
type singleNode struct{}

func (singleNode) Self() string                               { return "" }
func (singleNode) Others() []string                           { return nil }
func (singleNode) Tell(context.Context, string, []byte) error { return nil }

// Snapshot implements [adminext.App].
func (a *App) Snapshot(context.Context) error { return nil }

// DefaultNamespace implements [adminext.App].
func (a *App) DefaultNamespace() string { return a.Namespace }

// Metrics implements [adminext.App].
func (a *App) Metrics() prometheus.Gatherer { return prometheus.NewRegistry() }

// Version implements [adminext.App].
func (a *App) Version() string { return "dev" }

// Logger implements [adminext.App].
func (a *App) Logger() *zap.Logger { return a.log }

var _ adminext.App = (*App)(nil)

// Stats implements [adminext.App]. The statistics are empty.
func (a *App) Stats() *traffic.Reporter {
	return &traffic.Reporter{Recorder: traffic.NewRecorder(), Cluster: singleNode{}, Node: singleNode{}}
}

func (singleNode) NameOf(id string) string { return id }

func (singleNode) Ask(context.Context, string, []byte) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

func (singleNode) UnhealthyUpstreams(func(string) bool) iter.Seq[traffic.Upstream] {
	return slices.Values([]traffic.Upstream{})
}

func (singleNode) ExpiringCertificates(func(string) bool) iter.Seq[traffic.Certificate] {
	return slices.Values([]traffic.Certificate{})
}

func (singleNode) NearlyExhaustedQuotas(context.Context, func(string) bool) (traffic.Quotas, error) {
	return traffic.Quotas{}, nil
}

func (singleNode) Keys(context.Context, *traffic.Query) ([]traffic.KeyUse, error) { return nil, nil }
