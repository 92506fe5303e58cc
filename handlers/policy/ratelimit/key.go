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

// place is where a limit is used. It is empty on a site.
type place struct {
	owner      resource.Key
	when, step string
}

func placeOf(chain *gateway.Chain, index int) place {
	return place{chain.Users[index], chain.Steps[index].When, chain.IDs[index]}
}

// currentPlace returns the place of the step that is running.
func currentPlace(state *request.State) place {
	if state.Chain == nil || state.Chain.Source.Users == nil {
		return place{step: state.Step}
	}
	return placeOf(state.Chain.Source, int(state.Index))
}

func (p place) namespace() string { return cmp.Or(p.owner.Namespace, p.owner.Name) }

// countsUsers reports whether by has its default. Named limits share counters with those that write it out.
func (l *RateLimit) countsUsers() bool { return l.By == "" || (l.Name != "" && l.By == defaultBy) }

// SharesCounters reports whether equal limits of other resources count together with this one.
func (l *RateLimit) SharesCounters() bool { return l.Name != "" }

// key returns the key of a client's counter by its kind and ID. With the zero client, it identifies the limit.
func (l *RateLimit) key(at place, who client) ratelimit.Key { return l.keyOf(at, who.kind, who.id) }

func (l *RateLimit) keyOf(at place, who ...string) ratelimit.Key {
	parts := make([]string, 0, 8)
	switch {
	case l.Name != "":
		parts = append(parts, "named", at.namespace(), l.Name, l.measure)
	case at.owner.Kind == "":
		parts = append(parts, at.step, l.id)
	default:
		parts = append(parts, at.owner.Kind, at.owner.Namespace, at.owner.Name, at.when, l.id)
	}
	return ratelimit.NewKey(append(parts, who...)...)
}

// keys returns the counter in which a client counts now, and the other one in which a user may have counts.
func (l *RateLimit) keys(at place, who client) (key ratelimit.Key, also []ratelimit.Key) {
	former := l.key(at, who)
	if who.user.Subject == "" {
		return former, nil
	}
	key = l.keyOf(at, who.user.Kind, who.user.Issuer, who.user.Subject)
	if l.env.Limiter.UsesFormerNames() {
		return former, []ratelimit.Key{key} // another node may learn first that the upgrade is complete
	}
	return key, []ratelimit.Key{former}
}

// positionKey returns the key that format 2 uses at a step.
func (l *RateLimit) positionKey(step string, who client) ratelimit.Key {
	return ratelimit.NewKey(step, l.id, who.kind, who.id)
}

// hasPosition reports whether format 2 can run the limit as a step.
func (l *RateLimit) hasPosition() bool {
	return !l.env.Site && l.Name == "" && l.Period == "" && !l.isBudget()
}

// byPosition reports whether requests must be counted where nodes of format 2 look for them.
func (l *RateLimit) byPosition() bool { return l.hasPosition() && l.env.Limiter.Mixed() }

// claim returns the claim of one request, and the first result of keys.
func (l *RateLimit) claim(at place, who client, rule limitRule) (ratelimit.Claim, ratelimit.Key) {
	key, also := l.keys(at, who)
	claim := ratelimit.Claim{Key: key, Also: also, Rule: rule.Rule, Cost: 1, Pool: l.pool}
	if who.kind == byAddress {
		claim.Pool = ratelimit.Addresses
	}
	if !l.hasPosition() || !l.env.Limiter.HasPositions() {
		return claim, key
	}
	if l.byPosition() {
		claim.Key, claim.Also = l.positionKey(at.step, who), append(also, key)
	}
	for _, step := range l.env.Limiter.AppendPositions(make([]string, 0, 2), l.key(at, client{})) {
		if former := l.positionKey(step, who); former != claim.Key {
			claim.Also = append(claim.Also, former)
		}
	}
	return claim, key
}

// burstClaim returns the claim for the burst of a step whose counter, and so its bucket, belongs to an earlier step.
func (l *RateLimit) burstClaim(shared *ratelimit.Claim, at place, who client) *ratelimit.Claim {
	if who.user.Subject != "" && !l.env.Limiter.UsesFormerNames() {
		who.id = who.user.String()
	}
	key := ratelimit.NewKey("burst", at.step, l.id, strconv.Itoa(l.Burst), who.kind, who.id)
	return &ratelimit.Claim{Key: key, Rule: shared.Rule, Cost: 1, Pool: shared.Pool}
}
