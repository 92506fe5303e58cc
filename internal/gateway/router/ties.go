package router

import (
	"iter"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Tie is a pair of patterns from different namespaces that match the same hosts on one port with equal priority. Only
// the names of their domains then decide which namespace gets those hosts.
type Tie struct {
	// New is the claim that did not exist before. Rival may be new too.
	New, Rival HostClaim
}

// HostClaim is one pattern of a domain, on one of its ports.
type HostClaim struct {
	Domain *resource.Domain
	// Index is the position in Domain.Patterns.
	Index int
	// IsNew is true unless the domain had the pattern before, on this port and with this priority.
	IsNew bool

	pattern resource.HostPattern
	rank    claimRank
}

// Pattern returns the pattern as it is written.
func (c HostClaim) Pattern() string { return c.Domain.Patterns[c.Index] }

// claimRank is equal for the claims that can tie.
type claimRank struct{ port, priority int }

// claimKey is equal for the claims that have the same rank and the same pattern.
type claimKey struct {
	rank claimRank
	form resource.HostForm
	text string
}

func (c HostClaim) key() claimKey { return claimKey{c.rank, c.pattern.Form, c.pattern.Text} }

// NewTies yields the ties that after has and before has not. If both claims are new, it yields them in both orders.
// before and after must be results of [NewDomains].
func NewTies(before, after *Domains) iter.Seq[Tie] {
	return func(yield func(Tie) bool) {
		claims := claimsAfter(before, after)
		index := newClaimIndex(claims)
		for _, narrow := range claims {
			for _, wide := range index.mayCover(narrow) {
				if (!narrow.IsNew && !wide.IsNew) || !isTie(wide, narrow) {
					continue
				}
				if narrow.IsNew && !yield(Tie{New: narrow, Rival: wide}) {
					return
				}
				if wide.IsNew && !yield(Tie{New: wide, Rival: narrow}) {
					return
				}
			}
		}
	}
}

// claimsAfter returns the claims of after, and marks those that before lacks.
func claimsAfter(before, after *Domains) []HostClaim {
	type ownedClaim struct {
		domain resource.Key
		claim  claimKey
	}
	existed := map[ownedClaim]bool{}
	for _, c := range before.claims() {
		existed[ownedClaim{c.Domain.Key(), c.key()}] = true
	}

	claims := after.claims()
	for i, c := range claims {
		claims[i].IsNew = !existed[ownedClaim{c.Domain.Key(), c.key()}]
	}
	return claims
}

func (d *Domains) claims() (all []HostClaim) {
	for _, domain := range slices.Concat(d.Ranked, d.WithPorts) {
		for _, port := range domain.Resource.PortsOrZero() {
			rank := claimRank{port: port, priority: domain.Resource.Priority}
			for i, pattern := range domain.Patterns {
				all = append(all, HostClaim{Domain: domain.Resource, Index: i, pattern: pattern, rank: rank})
			}
		}
	}
	return all
}

// isTie reports whether two claims of one rank tie, because wide matches the hosts of narrow.
func isTie(wide, narrow HostClaim) bool {
	switch {
	case wide.Domain.Namespace == narrow.Domain.Namespace:
		return false
	case wide.key() == narrow.key():
		return true
	case wide.pattern.Form == resource.HostAny:
		// A domain for all hosts is meant as a fallback, and works as one as long as it loses.
		return CompareDomains(wide.Domain, narrow.Domain) < 0
	}

	host := exampleHost(narrow.pattern)
	return host != "" && wide.pattern.Match(host)
}

// exampleHost returns a host that stands for all those of a pattern. It returns "" for a regular expression or "*".
func exampleHost(p resource.HostPattern) string {
	const anyText = "~" // no pattern has a reason to ask for this character
	switch p.Form {
	case resource.HostExact:
		return p.Text
	case resource.HostSuffix:
		return anyText + p.Text
	case resource.HostPrefix:
		return p.Text + anyText
	case resource.HostInfix:
		return anyText + p.Text + anyText
	default:
		return ""
	}
}

// claimIndex spares [NewTies] from comparing each two claims, because a gateway can have many thousands.
type claimIndex struct {
	names  map[claimKey][]HostClaim  // patterns such as a.test and *.a.test
	others map[claimRank][]HostClaim // the remaining patterns, which are few
}

func newClaimIndex(claims []HostClaim) claimIndex {
	index := claimIndex{names: map[claimKey][]HostClaim{}, others: map[claimRank][]HostClaim{}}
	for _, c := range claims {
		isSubdomains := c.pattern.Form == resource.HostSuffix && c.pattern.Text[0] == '.'
		if c.pattern.Form == resource.HostExact || isSubdomains {
			index.names[c.key()] = append(index.names[c.key()], c)
		} else {
			index.others[c.rank] = append(index.others[c.rank], c)
		}
	}
	return index
}

// mayCover returns the claims of the same rank that may match the hosts of c.
func (index claimIndex) mayCover(c HostClaim) []HostClaim {
	found := slices.Concat(index.names[c.key()], index.others[c.rank])
	for i, char := range c.pattern.Text {
		if char == '.' && i > 0 { // the wildcard of a parent domain
			found = append(found, index.names[claimKey{c.rank, resource.HostSuffix, c.pattern.Text[i:]}]...)
		}
	}
	return found
}
