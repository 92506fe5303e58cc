package gateway

import (
	"net/http"
	"slices"
	"strings"
)

// PassesIdentity reports whether the request can reach a service with identity headers. Steps and hooks can send it to
// any service of its namespace.
func (m Match) PassesIdentity() bool { return m.namespace != nil && m.namespace.passesIdentity }

// DropIdentityHeaders removes the client's values of the service's identity headers, so that no step or hook relies on
// them. Those from which a step reads credentials stay until the request is proxied.
func (m Match) DropIdentityHeaders(h http.Header, credentials []string) {
	if m.Route.Service == nil {
		return
	}
	for name := range m.Route.Service.IdentityHeaders {
		if !slices.ContainsFunc(credentials, func(other string) bool { return strings.EqualFold(name, other) }) {
			delete(h, name)
		}
	}
}
