package gateway

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// PassesIdentity reports whether the request can reach a service with identity headers. Steps and hooks can send it to
// any service of its namespace.
func (m Match) PassesIdentity() bool { return m.namespace != nil && m.namespace.passesIdentity }

// DropIdentityHeaders removes the client's values of the service's identity headers, so that no step or hook relies on
// them. credentials names the headers from which a step reads credentials, and these stay until the request is proxied.
func (m Match) DropIdentityHeaders(h http.Header, credentials []string) {
	if m.Route.Service == nil {
		return
	}
	for name := range m.Route.Service.IdentityHeaders {
		if !listsHeader(credentials, name) {
			delete(h, name)
		}
	}
}

// reservedHeaders returns the headers that no client of a namespace may send. An application often has several
// services, such as one with a longer timeout, and trusts its identity headers through all of them.
func reservedHeaders(n *Namespace) []string {
	if !n.Resource.StrictGuards {
		return nil
	}

	names := []string{"X-Forwarded-Prefix"}
	for _, s := range n.Services {
		names = slices.AppendSeq(names, maps.Keys(s.IdentityHeaders))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// DropReservedHeaders removes the headers that strictGuards keeps clients from sending. It returns those that it has
// left because a step reads credentials from them.
func (m Match) DropReservedHeaders(h http.Header, credentials []string) (remaining []string) {
	if m.namespace == nil {
		return nil
	}
	for _, name := range m.namespace.reservedHeaders {
		if listsHeader(credentials, name) {
			remaining = append(remaining, name)
		} else {
			delete(h, name)
		}
	}
	return remaining
}

func listsHeader(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(name, other) })
}
