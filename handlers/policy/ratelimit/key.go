package ratelimit

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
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

func (p place) namespace() string { return cmp.Or(p.owner.Namespace, p.owner.Name) }

// client is whose requests count together.
type client struct {
	kind, id string
	user     identity.Key // if it is set, kind and id name only the counter of releases up to 0.5.0
}

// The kinds of clients.
const (
	byValue   = "this client"
	byUser    = "this user"
	byAddress = "this address"
)

const defaultBy = "{http.auth.user.id}"

var addressPlaceholders = []string{"http.vars.client_ip", "http.request.remote.host"}

func (l *RateLimit) client(r *http.Request, repl *caddy.Replacer) client {
	if l.countsUsers() {
		if who := request.IdentityOf(r); who.Subject != "" {
			return client{byUser, who.FormerClient(), who.Key()}
		}
	} else if text := l.expand(r, repl); text != "" {
		if l.By == defaultBy {
			return client{byValue, text, request.IdentityOf(r).Key()}
		}
		return client{kind: byValue, id: text}
	}
	address, _, _ := strings.Cut(policy.ClientIP(r), "%")
	address = unmap(address)
	if addr, err := netip.ParseAddr(address); err == nil && addr.Is6() {
		network, _ := addr.Prefix(64) // the least that one client has
		address = network.String()
	}
	return client{kind: byAddress, id: address}
}

// countsUsers reports whether by has its default. Named limits share counters with those that write it out.
func (l *RateLimit) countsUsers() bool { return l.By == "" || l.Name != "" && l.By == defaultBy }

// expand returns the value of by.
func (l *RateLimit) expand(r *http.Request, repl *caddy.Replacer) string {
	text, _ := repl.ReplaceFunc(l.By, func(placeholder string, value any) (any, error) { // only the function could fail
		if slices.Contains(addressPlaceholders, placeholder) {
			return unmap(caddy.ToString(value)), nil
		}
		return value, nil
	})
	return text
}

// unmap converts an IPv4-mapped IPv6 address to IPv4.
func unmap(address string) string {
	if strings.Contains(address, ":") {
		if addr, err := netip.ParseAddr(address); err == nil && addr.Is4In6() {
			return addr.Unmap().String()
		}
	}
	return address
}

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
