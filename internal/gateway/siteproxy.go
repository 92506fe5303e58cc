package gateway

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
)

// SelectedNamespace returns the namespace that [Gateway.MatchIn] selects, even if it would reject the host, or nil.
func (g *Gateway) SelectedNamespace(t *Table, ns string, r *http.Request) *Namespace {
	namespace, _ := g.selectNamespace(t, ns, PortOf(ns, r), r)
	return namespace
}

// Conditions returns the evaluator for the conditions of routes.
func (g *Gateway) Conditions() router.Evaluator { return g.options.Load() }

// UnroutedMatch returns the match of a request in the namespace that no route serves.
func (n *Namespace) UnroutedMatch() Match { return Match{namespace: n} }

// IsKnownToLackGuards reports whether the request has a namespace, and no route in that can reject requests.
func (m Match) IsKnownToLackGuards() bool {
	return m.namespace != nil && !m.namespace.Router.HasGuards() && !m.namespace.Resource.DenyByDefault
}
