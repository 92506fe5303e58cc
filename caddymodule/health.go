package caddymodule

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// Events returns the node's events, for the directives of sites.
func (a *App) Events() *event.Log { return a.node.Events() }

// serviceHealth converts a service's health to its form in the admin API.
func serviceHealth(found upstream.Health) adminext.ServiceHealth {
	health := adminext.ServiceHealth{
		Checks: append([]string{}, found.Checks...), Upstreams: []adminext.UpstreamHealth{},
	}
	for _, up := range found.Upstreams {
		health.Upstreams = append(health.Upstreams, adminext.UpstreamHealth{
			URL:        up.URL,
			Address:    up.Address,
			Healthy:    up.Healthy,
			LastResort: up.LastResort,
			Requests:   up.Requests,
			Fails:      up.Fails,
		})
	}
	return health
}

// Health implements [adminext.App]. It returns this node's view of the service's upstreams. To that it adds the
// problems that any node reports, and the number of requests that all nodes still have in flight to upstreams that have
// been removed.
func (a *App) Health(ctx context.Context, namespace, service string) (adminext.ServiceHealth, error) {
	// The first result is this node's.
	reports := a.node.Health(ctx, namespace, service)
	if reports[0].Err != nil {
		return adminext.ServiceHealth{}, reports[0].Err
	}

	health := serviceHealth(reports[0].Health)
	health.Draining = map[string]int{}
	slices.SortFunc(reports, func(a, b node.ServiceHealth) int { return cmp.Compare(a.Node, b.Node) })
	for _, report := range reports {
		if report.Err != nil {
			health.Missing = append(health.Missing, report.Node) // the node did not respond
			continue
		}
		for address, requests := range report.Health.Draining {
			health.Draining[address] += requests
		}
		health.Problems = append(health.Problems, healthProblemsOf(report)...)
	}
	return health, nil
}

// healthProblemsOf lists the problems in one node's report: a failed lookup of upstreams, an unusable credential, and
// each unhealthy upstream.
func healthProblemsOf(report node.ServiceHealth) []adminext.HealthProblem {
	var problems []adminext.HealthProblem
	if lookupFailure := report.Health.Discovery; lookupFailure != "" {
		problems = append(problems, adminext.HealthProblem{Node: report.Node, Error: "discovery: " + lookupFailure})
	}
	if credentialProblem := report.Health.Secrets; credentialProblem != "" {
		problems = append(problems, adminext.HealthProblem{Node: report.Node, Error: credentialProblem})
	}

	for _, up := range report.Health.Upstreams {
		if !up.Healthy {
			since := up.Since.UTC().Truncate(time.Second)
			problems = append(problems, adminext.HealthProblem{
				Node: report.Node, Address: up.Address, Since: since, Error: up.Error,
			})
		}
	}
	return problems
}

var _ event.LogHolder = (*App)(nil)
