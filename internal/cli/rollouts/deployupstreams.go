package rollouts

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// upstreamFields are the fields of a service that hold its addresses and credentials.
var upstreamFields = []string{"urls", "discovery", "instances", "credential", "clientCertificate"}

// changesUpstream reports whether the change with the given index in the rehearsal's report gives requests another
// upstream address or credential. A rehearsal cannot test that, because it replays requests without sending them. With
// --await-upstreams, any change counts that an upstream may notice.
func (d *deployment) changesUpstream(index int) bool {
	change := d.rehearsal.Changes[index]
	key := keyOfChange(change)
	switch {
	case d.awaitUpstreams:
		return d.mayBeNoticed(change)
	case change.Kind == "service" && change.Action == adminapi.Changed:
		return slices.ContainsFunc(effectOn(d.plan, key).Fields, func(diff resource.Difference) bool {
			isWithin := func(field string) bool { return strings.HasPrefix(diff.Field, field) }
			return slices.ContainsFunc(upstreamFields, isWithin)
		})
	case change.Kind == "service" && change.Action == adminapi.Created:
		return d.takesOverRoute(key)
	case change.Kind == "secret" && change.Action == adminapi.Changed:
		// A module may send any secret upstream, so a secret also counts if few requests have used it in the rehearsal.
		// A secret that many requests use will be tested anyway by the canary, which serves a share of the live
		// requests.
		return d.isUpstreamCredential(key) || d.hasFewRequests(index)
	case change.Kind == "route":
		return d.movesRequests(key)
	default:
		return false
	}
}

// movesRequests reports whether the rehearsal has seen a route send requests to another upstream than they have now.
func (d *deployment) movesRequests(route resource.Key) bool {
	return slices.ContainsFunc(d.effects, func(e candidate.Effect) bool {
		return e.Moves && routeKey(e.Namespace, e.NewRoute) == route
	})
}

// takesOverRoute reports whether a changed route refers to the service, and the user has not accepted that route as
// untested.
func (d *deployment) takesOverRoute(service resource.Key) bool {
	for i, op := range d.plan.Ops {
		route, ok := op.Put.(*resource.Route)
		if !ok || d.plan.Effects.PerOperation[i].Action != adminapi.Changed {
			continue
		}

		leadsThere := slices.ContainsFunc(route.References(), func(ref resource.Reference) bool {
			return ref.Target == service
		})
		if leadsThere && !d.isAccepted(d.untestedReason(route.Key(), adminapi.Changed)) {
			return true
		}
	}
	return false
}

// isUpstreamCredential reports whether a service in the files presents a secret to its upstream.
func (d *deployment) isUpstreamCredential(secret resource.Key) bool {
	for _, op := range d.plan.Ops {
		service, ok := op.Put.(*resource.Service)
		if !ok || service.Namespace != secret.Namespace {
			continue
		}
		if resource.CredentialOf(service).Secret == secret.Name || service.ClientCertificate == secret.Name {
			return true
		}
	}
	return false
}
