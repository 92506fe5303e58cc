package ratelimit

import (
	"cmp"
	"strconv"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Keys are saved and sent to other nodes: what this file puts into them must not change.

// place is where a limit is used: the resource that lists it, and the condition and ID of its step. It is empty on a
// site.
type place struct {
	owner      resource.Key
	when, step string
}

func placeOf(chain *gateway.Chain, index int) place {
	return place{owner: chain.StepOwners[index], when: chain.Steps[index].When, step: chain.IDs[index]}
}

// currentPlace returns the place of the step that is running.
func currentPlace(state *request.State) place {
	if state.Chain == nil || state.Chain.Source.StepOwners == nil {
		return place{step: state.StepID}
	}
	return placeOf(state.Chain.Source, int(state.StepIndex))
}

// namespace returns the owner's namespace, or its name if the owner is a namespace.
func (p place) namespace() string { return cmp.Or(p.owner.Namespace, p.owner.Name) }

// countsUsers reports whether the option "by" is omitted. A named limit whose "by" is the user's ID counts as such too,
// so that it shares its counters with those that omit it.
func (l *RateLimit) countsUsers() bool {
	return l.By == "" || (l.Name != "" && l.By == userIDPlaceholder)
}

// SharesCounters reports whether equal limits of other resources count together with this one.
func (l *RateLimit) SharesCounters() bool { return l.Name != "" }

// keyByClientID returns the key of a client's counter by its kind and ID. With the zero client, it identifies the
// limit.
func (l *RateLimit) keyByClientID(where place, cl client) ratelimit.Key {
	return l.keyOf(where, cl.kind, cl.id)
}

// keyOf returns the key of a counter. It begins with what identifies the limit: its name, its step or its owner.
func (l *RateLimit) keyOf(where place, clientParts ...string) ratelimit.Key {
	parts := make([]string, 0, 8)
	switch {
	case l.Name != "":
		parts = append(parts, "named", where.namespace(), l.Name, l.measure)
	case where.owner.Kind == "":
		parts = append(parts, where.step, l.counterID)
	default:
		parts = append(parts, where.owner.Kind, where.owner.Namespace, where.owner.Name, where.when, l.counterID)
	}
	return ratelimit.NewKey(append(parts, clientParts...)...)
}

// newClaim returns the claim with which the limiter decides on one request. The limiter increments the counter
// claim.Key, and adds the counts of claim.Also to it when it checks the limit.
func (l *RateLimit) newClaim(where place, cl client, rule limitRule) ratelimit.Claim {
	claim := ratelimit.Claim{Key: l.counterKey(where, cl), Rule: rule.Rule, Cost: 1, Pool: l.pool}
	claim.Also = l.oldCounterKeys(where, cl)
	if cl.kind == byAddress {
		claim.Pool = ratelimit.AddressPool
	}
	return claim
}

// counterKey returns the key of the counter in which a client counts.
func (l *RateLimit) counterKey(where place, cl client) ratelimit.Key {
	if cl.user.Subject == "" {
		return l.keyByClientID(where, cl)
	}
	return l.keyOf(where, cl.user.Kind, cl.user.Issuer, cl.user.Subject)
}

// burstClaim returns a separate claim for the burst of a step that shares its counter with an earlier step. The token
// bucket of that counter enforces only the earlier step's burst.
func (l *RateLimit) burstClaim(shared *ratelimit.Claim, where place, cl client) *ratelimit.Claim {
	if cl.user.Subject != "" {
		cl.id = cl.user.String()
	}
	key := ratelimit.NewKey("burst", where.step, l.counterID, strconv.Itoa(l.Burst), cl.kind, cl.id)
	return &ratelimit.Claim{Key: key, Rule: shared.Rule, Cost: 1, Pool: shared.Pool}
}
