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
//
// Older releases, which use the limiter's format 2, key a counter by its position: the ID of its step in a chain. Newer
// ones key it by the resource that owns the limit.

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

// countsUsers reports whether the option "by" has its default. So does a named limit that spells the default out, so
// that it shares its counters with those that omit it.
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

// counterKeys returns the key of the counter in which a client counts now. A user's name has two forms: that of
// releases up to 0.5.0, and the current one. If the client is a user, otherKeys holds the key with the other form,
// whose counter may have counts too.
func (l *RateLimit) counterKeys(where place, cl client) (key ratelimit.Key, otherKeys []ratelimit.Key) {
	formerKey := l.keyByClientID(where, cl)
	if cl.user.Subject == "" {
		return formerKey, nil
	}

	key = l.keyOf(where, cl.user.Kind, cl.user.Issuer, cl.user.Subject)
	if l.env.Limiter.UsesFormerNames() {
		return formerKey, []ratelimit.Key{key} // another node may learn first that the upgrade is complete
	}
	return key, []ratelimit.Key{formerKey}
}

// positionKey returns the key that format 2 uses at a step.
func (l *RateLimit) positionKey(step string, cl client) ratelimit.Key {
	return ratelimit.NewKey(step, l.counterID, cl.kind, cl.id)
}

// supportsPosition reports whether nodes of format 2 can run the limit as a step.
func (l *RateLimit) supportsPosition() bool {
	return !l.env.Site && l.Name == "" && l.Period == "" && !l.isBudget()
}

// countsByPosition reports whether requests must be counted where nodes of format 2 look for them.
func (l *RateLimit) countsByPosition() bool { return l.supportsPosition() && l.env.Limiter.Mixed() }

// newClaim returns the claim with which the limiter decides on one request, and the client's key from counterKeys. The
// limiter increments the counter claim.Key, and adds the counts of claim.Also to it when it checks the limit. claim.Key
// differs from the client's key only while the cluster may have nodes of format 2 (see the top of this file).
func (l *RateLimit) newClaim(where place, cl client, rule limitRule) (ratelimit.Claim, ratelimit.Key) {
	key, also := l.counterKeys(where, cl)
	claim := ratelimit.Claim{Key: key, Also: also, Rule: rule.Rule, Cost: 1, Pool: l.pool}
	if cl.kind == byAddress {
		claim.Pool = ratelimit.AddressPool
	}

	if !l.supportsPosition() || !l.env.Limiter.HasPositions() {
		return claim, key
	}

	if l.countsByPosition() {
		claim.Key = l.positionKey(where.step, cl)
		claim.Also = append(also, key)
	}

	// The limit may have been at other positions earlier, and their counters may still have counts.
	limitKey := l.keyByClientID(where, client{})
	for _, step := range l.env.Limiter.AppendPositions(make([]string, 0, 2), limitKey) {
		if positionKey := l.positionKey(step, cl); positionKey != claim.Key {
			claim.Also = append(claim.Also, positionKey)
		}
	}
	return claim, key
}

// burstClaim returns a separate claim for the burst of a step that shares its counter with an earlier step. The token
// bucket of that counter enforces only the earlier step's burst.
func (l *RateLimit) burstClaim(shared *ratelimit.Claim, where place, cl client) *ratelimit.Claim {
	if cl.user.Subject != "" && !l.env.Limiter.UsesFormerNames() {
		cl.id = cl.user.String()
	}
	key := ratelimit.NewKey("burst", where.step, l.counterID, strconv.Itoa(l.Burst), cl.kind, cl.id)
	return &ratelimit.Claim{Key: key, Rule: shared.Rule, Cost: 1, Pool: shared.Pool}
}
