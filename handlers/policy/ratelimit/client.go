package ratelimit

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
)

// client identifies the requests that count together. It is part of the counters' keys, which are saved and sent to
// other nodes, so its kind and id must not change.
type client struct {
	kind, id string
	user     identity.Key // if it is set, kind and id name only the counter of releases up to 0.5.0
}

// The kinds of clients. They also appear in messages.
const (
	byValue   = "this client"
	byUser    = "this user"
	byAddress = "this address"
)

// failedLogins stands for the kind in the key of an address's failed logins.
const failedLogins = "failed logins"

const userIDPlaceholder = "{http.auth.user.id}"

var addressPlaceholders = []string{"http.vars.client_ip", "http.request.remote.host"}

// readsUser reports whether the options by and plans of a limit read the user.
func readsUser[Limit any](by string, plans map[string]Limit) bool {
	return len(plans) > 0 || strings.Contains(by, "{http.auth.user.")
}

// clientOf returns the client whose counter a request uses: its user if countsUsers is set, and otherwise the expanded
// value of the option by. If there is no user, or the value is empty, it is the client's address.
func clientOf(r *http.Request, repl *caddy.Replacer, by string, countsUsers bool) client {
	if countsUsers {
		if id := request.IdentityOf(r); id.Subject != "" {
			return client{kind: byUser, id: id.LegacyRateLimitName(), user: id.Key()}
		}
	} else if text := expandBy(repl, by); text != "" {
		// If by is written out with its default value, it identifies a user too.
		if by == userIDPlaceholder {
			return client{kind: byValue, id: text, user: request.IdentityOf(r).Key()}
		}
		return client{kind: byValue, id: text}
	}

	return addressClient(r)
}

// CountsConsumers implements [request.ConsumerLimit]. A calendar quota is what a consumer pays for, so it counts the
// consumer even if a token names a user too, unless the option by says otherwise.
func (l *RateLimit) CountsConsumers() bool { return l.Period != "" && l.By == "" }

// countedConsumer returns the consumer of a request if the limit counts that in place of a user, or else nil.
func (l *RateLimit) countedConsumer(r *http.Request) *identity.Consumer {
	if !l.CountsConsumers() {
		return nil
	}
	return request.StateOf(r).Script.Identity.Consumer
}

// consumerClient returns the client of a consumer, for a limit that counts users.
func consumerClient(name string) client {
	return client{kind: byUser, id: name, user: identity.ConsumerKey(name)}
}

// addressClient returns the client that a request's IPv4 address or IPv6 network identifies.
func addressClient(r *http.Request) client {
	address, _, _ := strings.Cut(policy.ClientIP(r), "%") // without the IPv6 zone
	address = unmapIPv4(address)
	if addr, err := netip.ParseAddr(address); err == nil && addr.Is6() {
		network, _ := addr.Prefix(64) // one client has at least a /64
		address = network.String()
	}
	return client{kind: byAddress, id: address}
}

// expandBy replaces the placeholders in the option by. IPv4-mapped addresses become IPv4.
func expandBy(repl *caddy.Replacer, by string) string {
	text, _ := repl.ReplaceFunc(by, func(placeholder string, value any) (any, error) { // only the function could fail
		if slices.Contains(addressPlaceholders, placeholder) {
			return unmapIPv4(caddy.ToString(value)), nil
		}
		return value, nil
	})
	return text
}

// unmapIPv4 converts an IPv4-mapped IPv6 address to IPv4.
func unmapIPv4(address string) string {
	if strings.Contains(address, ":") {
		if addr, err := netip.ParseAddr(address); err == nil && addr.Is4In6() {
			return addr.Unmap().String()
		}
	}
	return address
}
