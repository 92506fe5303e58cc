package node

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/check"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// changeChecks extends the gateway's checks with the warnings that depend on Caddy's configuration.
type changeChecks struct {
	check.Changes
	node *Node
}

// Check implements [change.Code].
func (c changeChecks) Check(ctx context.Context, db *state.DB, changes []change.Change) (lint.Findings, error) {
	warnings, err := c.Changes.Check(ctx, db, changes)

	configs := *c.node.configs.Load()
	if len(configs) == 0 {
		return warnings, err
	}

	// A configuration applies its resource files before it becomes the active one.
	newest := configs[len(configs)-1]
	for _, ch := range changes {
		if domain, ok := ch.Object.(*resource.Domain); ok {
			warnings = append(warnings, newest.Certs.OnDemandFindings(domain)...)
			if domain.ClientCA != "" && !newest.AsksForClientCertificates {
				warnings = append(warnings, lint.ClientCertificatesOff.At(
					domain.Key(),
					"clientCA",
					"domain %s has clientCA, but no site asks for certificates: add client_certificates to the directive dgate",
					domain.Name,
				))
			}
		}
	}
	return warnings, err
}
