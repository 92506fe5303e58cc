package adminext

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// fixedPathEndpoints lists the endpoints that have a fixed path and are not specific to a resource kind. Each path is
// given as its segments after /dgate.
var fixedPathEndpoints = []struct {
	path    []string
	methods methods
}{
	{nil, methods{http.MethodGet: {run: serveRoot, worksWithoutStore: true, requiredPermission: permRead}}},
	{[]string{"console", "app.js"}, consoleFile("app.js")},
	{[]string{"console", "app.css"}, consoleFile("app.css")},
	{
		[]string{"healthz"},
		methods{http.MethodGet: {run: healthz, worksWithoutStore: true, requiredPermission: permPublic}},
	},
	{
		[]string{"health"},
		methods{http.MethodGet: {run: healthz, worksWithoutStore: true, requiredPermission: permPublic}},
	},
	{
		[]string{"readyz"},
		methods{http.MethodGet: {run: readyz, worksWithoutStore: true, requiredPermission: permPublic}},
	},
	{
		[]string{"readyz", "traffic"},
		methods{http.MethodGet: {run: readyForTraffic, worksWithoutStore: true, requiredPermission: permPublic}},
	},
	{
		[]string{"readyz", "startup"},
		methods{http.MethodGet: {run: startupProbe, worksWithoutStore: true, requiredPermission: permPublic}},
	},
	{
		[]string{"access"},
		methods{http.MethodGet: {run: showAccess, worksWithoutStore: true, requiredPermission: permRead}},
	},
	{
		[]string{"api", "v1", "apply"},
		methods{http.MethodPost: {run: apply, requiredPermission: permWrite, dryRunPermission: permRead}},
	},
	{
		[]string{"api", "v1", "compare"},
		methods{http.MethodPost: {run: compareBatch, requiredPermission: permWrite, dryRunPermission: permRead}},
	},
	{[]string{"api", "v1", "unlisted"}, methods{http.MethodPost: {run: listUnlisted, requiredPermission: permRead}}},
	{[]string{"api", "v1", "project"}, methods{http.MethodGet: {run: listProjects, requiredPermission: permRead}}},
	{[]string{"api", "v1", "audit"}, methods{http.MethodGet: {run: auditRoutes, requiredPermission: permRead}}},
	{
		[]string{"api", "v1", "usage"},
		methods{http.MethodGet: {run: usageReport, requiredPermission: permRead, admitsKeysRole: true}},
	},
	{[]string{"api", "v1", "explain"}, methods{http.MethodPost: {run: explainRequest, requiredPermission: permRead}}},
	{
		[]string{"api", "v1", "import"},
		methods{http.MethodPost: {run: importFile, requiredPermission: permWrite, dryRunPermission: permWrite}},
	},
	{
		[]string{"api", "v1", "policy"},
		methods{http.MethodGet: {run: listPolicies, worksWithoutStore: true, requiredPermission: permRead}},
	},
	{
		[]string{"api", "v1", "module-status"},
		methods{http.MethodGet: {run: listModuleStatuses, requiredPermission: permRead}},
	},
	{[]string{"api", "v1", "module-test"}, methods{http.MethodPost: {run: testModule, requiredPermission: permWrite}}},
	{[]string{"api", "v1", "schedule"}, methods{http.MethodGet: {run: listSchedules, requiredPermission: permRead}}},
	{
		[]string{"api", "v1", "schedule", "run"},
		methods{http.MethodPost: {run: runScheduled, requiredPermission: permWrite}},
	},
	{
		[]string{"candidate"},
		methods{
			http.MethodGet:    {run: candidateReport, requiredPermission: permRead},
			http.MethodPut:    {run: startCandidate, requiredPermission: permWrite},
			http.MethodDelete: {run: endCandidate, requiredPermission: permWrite},
		},
	},
	{[]string{"candidates"}, methods{http.MethodGet: {run: listCandidates, requiredPermission: permRead}}},
	{[]string{"candidate", "diff"}, methods{http.MethodGet: {run: candidateDiff, requiredPermission: permRead}}},
	{[]string{"candidate", "canary"}, methods{http.MethodPost: {run: continueAsCanary, requiredPermission: permWrite}}},
	{
		[]string{"candidate", "promote"},
		methods{http.MethodPost: {run: promoteCandidate, requiredPermission: permWrite}},
	},
	{[]string{"history"}, methods{http.MethodGet: {run: listHistory, requiredPermission: permRead}}},
	{
		[]string{"history", "rollback"},
		methods{http.MethodPost: {run: rollback, requiredPermission: permWrite, dryRunPermission: permWrite}},
	},
	{[]string{"tail"}, methods{http.MethodGet: {run: streamTail, requiredPermission: permRead}}},
	{[]string{"stats"}, statsEndpoint(statsSeries, "since", "until", "route", "service", "step")},
	{[]string{"stats", "routes"}, statsEndpoint(statsRoutes, "since", "until", "sort", "limit")},
	{[]string{"stats", "services"}, statsEndpoint(statsServices, "since", "until", "sort", "limit")},
	{[]string{"stats", "instances"}, statsEndpoint(statsInstances, "since", "until", "service", "sort", "limit")},
	{[]string{"stats", "consumers"}, statsEndpoint(statsConsumers, "since", "until", "route", "service")},
	{[]string{"stats", "keys"}, statsEndpoint(statsKeys, "consumer", "key").admittingKeysRole()},
	{
		[]string{"stats", "failures"},
		statsEndpoint(statsFailures, "since", "until", "route", "service", "status", "consumer", "id", "limit"),
	},
	{[]string{"stats", "events"}, statsEndpoint(statsEvents, "since", "until", "limit")},
	{[]string{"stats", "runs"}, statsEndpoint(statsRuns, "module", "limit")},
	{[]string{"stats", "upstreams"}, statsEndpoint(statsUpstreams)},
	{[]string{"stats", "certificates"}, statsEndpoint(statsCertificates)},
	{[]string{"stats", "quotas"}, statsEndpoint(statsQuotas, "limit")},
	{
		[]string{"metrics"},
		methods{http.MethodGet: {run: serveMetrics, worksWithoutStore: true, requiredPermission: permRead}},
	},
	{[]string{"changelog"}, methods{http.MethodGet: {run: showChangelog, requiredPermission: permReadAll}}},
	{[]string{"cluster", "status"}, methods{http.MethodGet: {run: clusterStatus, requiredPermission: permReadAll}}},
	{[]string{"cluster", "members"}, methods{http.MethodGet: {run: clusterMembers, requiredPermission: permReadAll}}},
	{[]string{"cluster", "snapshot"}, methods{http.MethodPost: {run: clusterSnapshot, requiredPermission: permAdmin}}},
	{[]string{"cluster", "join"}, methods{http.MethodPost: {run: clusterJoin, requiredPermission: permAdmin}}},
	{[]string{"cluster", "leave"}, methods{http.MethodPost: {run: clusterLeave, requiredPermission: permAdmin}}},
	{[]string{"cluster", "remove"}, methods{http.MethodPost: {run: clusterRemove, requiredPermission: permAdmin}}},
	{[]string{"cluster", "transfer"}, methods{http.MethodPost: {run: clusterTransfer, requiredPermission: permAdmin}}},
	{[]string{"cluster", "recover"}, methods{http.MethodPost: {run: clusterRecover, requiredPermission: permAdmin}}},
	{[]string{"cluster", "token"}, secretEndpoints(clusterToken, "the join token")},
	{[]string{"cluster", "backup"}, secretEndpoints(clusterBackup, "a backup")},
	{
		[]string{"cluster", "restore"},
		methods{http.MethodPost: {run: clusterRestore, requiredPermission: permAdmin, secretAction: "a restore"}},
	},
	{
		[]string{"cluster", "restore", "keep-instances"}, // the CLI of 0.12.0 uses this path for every restore
		methods{
			http.MethodPost: {run: clusterRestore, requiredPermission: permAdmin, secretAction: "a restore"},
		},
	},
	{
		[]string{"cluster", "restore", "drop-unreadable"},
		methods{http.MethodPost: {
			run:                restoreDroppingUnreadable,
			requiredPermission: permAdmin,
			dryRunPermission:   permAdmin,
			secretAction:       "a restore",
		}},
	},
	{
		[]string{"cluster", "restore", "preview"},
		methods{http.MethodPost: {run: previewRestore, requiredPermission: permAdmin, secretAction: "a restore"}},
	},
}

// roleEdge is the role of a node that never votes.
const roleEdge = "edge"

// serveBanner responds with the name of the API. The headers report the node's role and the hash of its changes.
func serveBanner(c *call) (*reply, error) {
	status, err := c.app.Status(c.r.Context())
	if err != nil {
		return nil, err
	}

	rep := textReply(http.StatusOK, "DGate Admin API")
	rep.header.Set("X-DGate-WatchOnly", strconv.FormatBool(status.Role == roleEdge))
	index, hash := c.db.AppliedHash()
	c.responseIndex = index
	rep.header.Set("X-DGate-ChangeHash", decimalHash(hash))
	rep.header.Set("X-DGate-Raft-State", capitalizeRole(status.Role))
	return rep, nil
}

// decimalHash formats the first 64 bits of a hash in decimal, as the original DGate did.
func decimalHash(hash string) string {
	n, _ := strconv.ParseUint(hash[:min(len(hash), 16)], 16, 64)
	return strconv.FormatUint(n, 10)
}

// capitalizeRole capitalizes a role as the raft library does: "Leader".
func capitalizeRole(role string) string {
	if role == "" {
		return ""
	}
	return strings.ToUpper(role[:1]) + role[1:]
}

// health is the response body of the probes. Its fields are in alphabetical order, so that the JSON keys are too.
type health struct {
	Error   string `json:"error,omitempty"`
	Status  string `json:"status"`
	Version string `json:"version,omitempty"`
}

// healthz reports that the process is running, and not about to exit.
func healthz(c *call) (*reply, error) {
	if caddy.Exiting() {
		return shuttingDownReply(), nil
	}
	return jsonReply(http.StatusOK, health{Status: "ok", Version: c.app.Version()}), nil
}

// readyWait bounds how long a readiness check waits for the app to become ready.
const readyWait = time.Second

// readyz reports whether the node accepts writes. It opens the store if necessary; if that fails, the node is not
// ready.
func readyz(c *call) (*reply, error) {
	if c.isDraining() {
		return shuttingDownReply(), nil
	}
	if err := c.openStoreAndCatchUp(); err != nil {
		return c.notReady(err), nil
	}

	ctx, cancel := context.WithTimeout(c.r.Context(), readyWait)
	defer cancel()

	// Call Ready before Status, because Ready may wait for modules to compile and Status reports the result.
	readyErr := c.app.Ready(ctx)
	status, statusErr := c.app.Status(c.r.Context())
	if statusErr != nil {
		return c.notReady(statusErr), nil
	}

	rep := c.readinessReply(status, readyErr)
	rep.header.Set("X-Raft-State", capitalizeRole(status.Role))
	rep.header.Set("X-Raft-Leader", status.leaderAddress())
	return rep, nil
}

// readinessReply returns the response of [readyz] for the node's status and the result of [App.Ready].
func (c *call) readinessReply(status Status, readyErr error) *reply {
	if readyErr != nil {
		return c.notReady(readyErr)
	}
	if status.Leader == "" {
		return c.notReady(resource.Errorf(resource.NoLeader, ""))
	}

	// Ready succeeds despite failed self-checks only if no peer is healthier than this node. Respond with 200 even
	// then, because repairing a fault may require a write through this node.
	body := health{Status: "ok", Version: c.app.Version()}
	if failed := status.SelfCheck.FailedChecks(); len(failed) > 0 {
		body.Status = adminapi.Degraded
		body.Error = adminapi.DescribeFailedChecks(failed)
	}
	return jsonReply(http.StatusOK, body)
}

// StorageError is returned by [App.Ready] while the node cannot read or write its storage. The node keeps routing but
// accepts no changes. The message is shown to clients.
type StorageError string

func (e StorageError) Error() string { return string(e) }

// statusNoLeader is the status of a node that knows no leader, as worded by the original DGate.
const statusNoLeader = "no leader"

// notReady returns a 503 response with the original DGate's status text. The response includes the reason, unless err
// is an internal error.
func (c *call) notReady(err error) *reply {
	body := health{Status: statusNotReady}
	storageErr, isStorageErr := errors.AsType[StorageError](err)
	switch code := resource.CodeOf(err); {
	case isStorageErr:
		body.Status = "storage failed"
		body.Error = storageErr.Error()
	case code == resource.NoLeader:
		body.Status = statusNoLeader
		if text := err.Error(); text != statusNoLeader {
			body.Error = text
		}
	case code == resource.Internal: // log at debug level, because frequent probes would flood the log
		c.log.Debug("not ready", zap.Error(err))
	default:
		body.Error = err.Error()
	}

	rep := jsonReply(http.StatusServiceUnavailable, body)
	rep.header.Set("Retry-After", retryAfterSeconds)
	return rep
}

// leaderAddress returns the leader's address, or its ID if it has none.
func (s Status) leaderAddress() string { return cmp.Or(s.LeaderAddress, s.Leader) }

type changelogBody struct {
	Count  uint64 `json:"count"`
	Hash   string `json:"hash"`
	Latest string `json:"latest"`
}

// showChangelog responds with the count and hash of all changes so far. Unlike most responses, the body is not wrapped
// in a "data" field.
func showChangelog(c *call) (*reply, error) {
	log := c.db.Changelog()
	c.responseIndex = log.Index
	return jsonReply(http.StatusOK, changelogBody{Count: log.Count, Hash: log.Hash, Latest: log.Latest}), nil
}

// auditRoutes lists routes with their guards, in one namespace or in all that the caller may read.
func auditRoutes(c *call) (*reply, error) {
	name := c.r.URL.Query().Get("namespace")
	if name == "" || name == allNamespaces {
		return dataReply(http.StatusOK, c.app.Audit(c.rights.coversNamespace)), nil
	}

	if err := c.rights.checkNamespace(name); err != nil {
		return nil, err
	}
	report := c.app.Audit(func(namespace string) bool { return namespace == name })
	if len(report.Namespaces) == 0 {
		return nil, resource.Errorf(resource.NotFound, "namespace not found: %s", name)
	}
	return dataReply(http.StatusOK, report), nil
}

// listPolicies lists the policies available on this node, with their options.
func listPolicies(*call) (*reply, error) {
	all, err := policyinfo.List()
	if err != nil {
		return nil, err
	}
	return listReply(http.StatusOK, all), nil
}
