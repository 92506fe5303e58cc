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
type client struct{ kind, id string }

// The kinds of clients.
const (
	byValue   = "this client"
	byUser    = "this user"
	byAddress = "this address"
)

const userID = "http.auth.user.id"

var addressPlaceholders = []string{"http.vars.client_ip", "http.request.remote.host"}

func (l *RateLimit) client(r *http.Request, repl *caddy.Replacer) client {
	if l.countsUsers() {
		if who := request.IdentityOf(r); who.Subject != "" {
			if who.Realm != nil {
				return client{byUser, *who.Realm + " " + who.Subject} // no consumer's name has a space
			}
			return client{byUser, who.Subject}
		}
	} else if text := l.expand(r, repl); text != "" {
		return client{byValue, text}
	}
	address, _, _ := strings.Cut(policy.ClientIP(r), "%")
	address = unmap(address)
	if addr, err := netip.ParseAddr(address); err == nil && addr.Is6() {
		network, _ := addr.Prefix(64) // the least that one client has
		address = network.String()
	}
	return client{byAddress, address}
}

// countsUsers reports whether by has its default. Named limits share counters with those that write it out.
func (l *RateLimit) countsUsers() bool { return l.By == "" || l.Name != "" && l.By == "{"+userID+"}" }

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

// key returns the key of a client's counter. With the zero client, it identifies the limit.
func (l *RateLimit) key(at place, who client) ratelimit.Key {
	switch {
	case l.Name != "":
		return ratelimit.NewKey("named", at.namespace(), l.Name, l.measure, who.kind, who.id)
	case at.owner.Kind == "":
		return l.positionKey(at.step, who)
	}
	return ratelimit.NewKey(at.owner.Kind, at.owner.Namespace, at.owner.Name, at.when, l.id, who.kind, who.id)
}

// positionKey returns the key that format 2 uses at a step.
func (l *RateLimit) positionKey(step string, who client) ratelimit.Key {
	return ratelimit.NewKey(step, l.id, who.kind, who.id)
}

// hasPosition reports whether format 2 can run the limit as a step.
func (l *RateLimit) hasPosition() bool {
	return !l.env.Site && l.Name == "" && l.Period == "" && !l.countsTokens()
}

// byPosition reports whether requests must be counted where nodes of format 2 look for them.
func (l *RateLimit) byPosition() bool { return l.hasPosition() && l.env.Limiter.Mixed() }

// claim returns the claim of one request, and the result of key.
func (l *RateLimit) claim(at place, who client, rule limitRule) (ratelimit.Claim, ratelimit.Key) {
	key := l.key(at, who)
	claim := ratelimit.Claim{Key: key, Rule: rule.Rule, Cost: 1, Pool: l.pool}
	if who.kind == byAddress {
		claim.Pool = ratelimit.Addresses
	}
	if !l.hasPosition() || !l.env.Limiter.HasPositions() {
		return claim, key
	}
	if l.byPosition() {
		claim.Key, claim.Also = l.positionKey(at.step, who), []ratelimit.Key{key}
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
	key := ratelimit.NewKey("burst", at.step, l.id, strconv.Itoa(l.Burst), who.kind, who.id)
	return &ratelimit.Claim{Key: key, Rule: shared.Rule, Cost: 1, Pool: shared.Pool}
}
