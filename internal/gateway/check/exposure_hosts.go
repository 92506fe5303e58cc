package check

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// hostMove says that a change moves hosts from one namespace to another. A claim is a pattern by which a namespace gets
// hosts; see [hostClaim].
type hostMove struct {
	from, to  string
	examples  []movedHosts // one for each pair of claims that confirms the move
	movesHost func(host string) bool
	before    *router.Domains        // the domains before the change
	after     func() *router.Domains // the domains after it, ranked on first use
}

// movedHosts are hosts that pass from one claim to another. host is one of them.
type movedHosts struct {
	host     string
	from, to resource.HostPattern
}

// movedHostsMatching returns the hosts that move and that match the host key of a route. A wildcard among them, which
// has the form ".example.com", stands for the names that no route lists. The search stops early if budget runs out.
func (m *hostMove) movedHostsMatching(key router.HostKey, budget *overlap.Budget) (found []router.HostKey) {
	if key.IsExact() {
		if m.movesHost(string(key)) {
			found = append(found, key)
		}
		return found
	}

	for _, moved := range m.examples {
		if !budget.Spend(1) {
			break
		}
		if key.Covers(router.HostKey(moved.host)) {
			found = append(found, router.HostKey(moved.host))
		}
		if moved.from.Form == resource.HostExact || moved.to.Form == resource.HostExact {
			continue
		}

		// Both patterns match many names, and the example host may have routes of its own. So the other names are added
		// too.
		wildcard := narrowestWildcard(key, moved.from, moved.to)
		if wildcard != noHost && m.movesWildcard(moved, wildcard) {
			found = append(found, wildcard)
		}
	}
	return found
}

// narrowestWildcard returns the narrowest among key and those patterns that have the form "*.example.com". If they have
// no name in common, it returns noHost.
func narrowestWildcard(key router.HostKey, patterns ...resource.HostPattern) router.HostKey {
	for _, p := range patterns {
		if p.Form != resource.HostSuffix || p.Text[0] != '.' {
			continue
		}
		if suffix := router.HostKey(p.Text); key.Covers(suffix) {
			key = suffix
		} else if !suffix.Covers(key) {
			key = noHost
		}
	}
	return key
}

// movesWildcard reports whether names of a wildcard can pass between the claims of moved, because no other namespace
// takes all of them before or after the change.
func (m *hostMove) movesWildcard(moved movedHosts, wildcard router.HostKey) bool {
	from := hostClaim{namespace: m.from, pattern: moved.from}
	to := hostClaim{namespace: m.to, pattern: moved.to}
	return !isShadowed(m.before, from, wildcard) && !isShadowed(m.after(), to, wildcard)
}

// isShadowed reports whether the domain of another namespace takes all names of a wildcard from a claim.
func isShadowed(all *router.Domains, c hostClaim, wildcard router.HostKey) bool {
	name := "x" + string(wildcard) // an arbitrary name that the wildcard matches
	d := all.Find(name)
	goesElsewhere := d != nil && d.Resource.Namespace != c.namespace
	return goesElsewhere && c.pattern.Match(name) &&
		slices.ContainsFunc(d.Patterns, func(p resource.HostPattern) bool {
			return p.Form == resource.HostSuffix && p.Text[0] == '.' && router.HostKey(p.Text).Covers(wildcard)
		})
}

// noHost is a key that covers no other, and that no wildcard covers.
const noHost router.HostKey = "/"

// hostClaim is a pattern of a domain, or the claim of the fallback namespace to all other hosts.
type hostClaim struct {
	namespace string
	pattern   resource.HostPattern
}

func fallbackClaim(namespace string) hostClaim {
	return hostClaim{namespace: namespace, pattern: resource.HostPattern{Form: resource.HostAny}}
}

// mayTakeHostsOf reports whether some host of the claim other may go to a namespace through c. A false result is
// certain.
func (c hostClaim) mayTakeHostsOf(other hostClaim) bool {
	return c.namespace != "" && (other.pattern.Form != resource.HostExact || c.pattern.Match(other.pattern.Text))
}

// hostMoves returns one move for each port and pair of namespaces between which the changes move hosts. It pairs
// overlapping claims, of which at least one changes, and looks for a host that confirms each pair, as [takeovers] does
// for routes. withDefault lets the default namespace serve the hosts that no domain matches.
func (e *exposure) hostMoves(changes []change.Change, withDefault bool) (moves []*hostMove) {
	changedDomains := map[resource.Key]*router.Domain{} // nil if deleted
	mayMoveHosts := false
	for _, ch := range changes {
		key := ch.TargetKey()
		mayMoveHosts = mayMoveHosts || key.Kind == "domain" || key.Kind == "namespace"
		if d, ok := ch.Object.(*resource.Domain); ok {
			changedDomains[key] = router.ParseDomain(d)
		} else if key.Kind == "domain" {
			changedDomains[key] = nil
		}
	}
	if !mayMoveHosts {
		return nil
	}

	for _, port := range e.portsToCompare(changedDomains) {
		moves = append(moves, e.hostMovesOn(port, changedDomains, withDefault)...)
	}
	return moves
}

// portsToCompare returns, sorted, the ports that have domains before or after the change. The list includes 0, which
// stands for the domains without ports.
func (e *exposure) portsToCompare(changed map[resource.Key]*router.Domain) []int {
	ports := []int{0}
	for _, d := range changed {
		if d != nil {
			ports = append(ports, d.Resource.Ports...)
		}
	}
	ports = slices.AppendSeq(ports, maps.Keys(e.before.Domains.Ports))
	slices.Sort(ports)
	return slices.Compact(ports)
}

// hostMovesOn returns the moves among the domains of a port, or for port 0 among those without ports. changed has the
// new version of each changed domain, or nil for a deleted one.
func (e *exposure) hostMovesOn(port int, changed map[resource.Key]*router.Domain, withDefault bool) []*hostMove {
	before := e.before.Domains.OnPort(port)
	removed, kept, added := partitionDomains(before, changesOnPort(changed, port))

	// The fallback namespace gets the hosts that no domain matches. Ports have none.
	var oldFallback, newFallback string
	if port == 0 {
		oldFallback = router.FallbackNamespace(
			e.before.Namespaces, before.NamespacesWithDomains, before.NamespacesWithPorts, withDefault,
		)
		newFallback = e.fallbackAfter(changed, withDefault)
	}
	if removed == nil && added == nil && oldFallback == newFallback {
		return nil
	}

	pairs, contenders := e.pairClaims(removed, kept, added, fallbackClaim(oldFallback), fallbackClaim(newFallback))
	after := sync.OnceValue(func() *router.Domains { return router.RankDomains(slices.Concat(kept, added)) })
	transition := domainTransition{
		before:      before,
		after:       after,
		contenders:  contenders,
		oldFallback: oldFallback,
		newFallback: newFallback,
	}
	return transition.confirmMoves(pairs, &e.searchBudget)
}

// changesOnPort returns a copy of changed in which the domains that do not serve a port count as deleted.
func changesOnPort(changed map[resource.Key]*router.Domain, port int) map[resource.Key]*router.Domain {
	onPort := maps.Clone(changed)
	for key, d := range onPort {
		// PortsOrZero returns [0] for a domain that lists no ports.
		if d != nil && !slices.Contains(d.Resource.PortsOrZero(), port) {
			onPort[key] = nil
		}
	}
	return onPort
}

// domainTransition describes how the hosts of one port are assigned to namespaces before and after a change.
type domainTransition struct {
	before     *router.Domains
	after      func() *router.Domains // ranked on first use
	contenders *router.Domains        // the part of after that can compete for the hosts of the changed claims

	oldFallback, newFallback string // the namespaces that get the hosts without a domain, or ""
}

// confirmMoves looks for a host that passes from the first claim of each pair to the second. It groups the hosts that
// it finds into one move for each pair of namespaces.
func (t domainTransition) confirmMoves(pairs [][2]hostClaim, budget *overlap.Budget) []*hostMove {
	var moves []*hostMove
	byNamespaces := map[[2]string]*hostMove{}
	for _, pair := range pairs {
		from, to := pair[0], pair[1]
		host, ok := t.findMovedHost(from, to, budget)
		if !ok {
			continue
		}

		namespaces := [2]string{from.namespace, to.namespace}
		move := byNamespaces[namespaces]
		if move == nil {
			move = t.newMove(from, to)
			byNamespaces[namespaces] = move
			moves = append(moves, move)
		}
		move.examples = append(move.examples, movedHosts{host: host, from: from.pattern, to: to.pattern})
	}
	return moves
}

// findMovedHost searches for a host that matches both claims, went to the namespace of from, and now goes to that of
// to.
func (t domainTransition) findMovedHost(from, to hostClaim, budget *overlap.Budget) (host string, ok bool) {
	// For any other host, this returns a set of hosts that the search then skips.
	hostsToExclude := func(host string) *overlap.Set {
		wentElsewhere := from.hostsGoingElsewhere(t.before, t.oldFallback, host)
		goElsewhere := to.hostsGoingElsewhere(t.contenders, t.newFallback, host)
		return cmp.Or(wentElsewhere, goElsewhere)
	}
	return overlap.FindExample(overlap.Host(from.pattern), overlap.Host(to.pattern), budget, hostsToExclude)
}

// newMove returns a move, without examples, between the namespaces of two claims. It does not depend on their patterns.
func (t domainTransition) newMove(from, to hostClaim) *hostMove {
	movesHost := func(host string) bool {
		return from.hostsGoingElsewhere(t.before, t.oldFallback, host) == nil &&
			to.hostsGoingElsewhere(t.after(), t.newFallback, host) == nil
	}
	return &hostMove{from: from.namespace, to: to.namespace, movesHost: movesHost, before: t.before, after: t.after}
}

// partitionDomains groups the domains in d and changed by what happens to their claims. changed has the new version of
// each changed domain, or nil for a deleted one, and is modified. A domain whose claims change is both removed and
// added.
func partitionDomains(
	d *router.Domains,
	changed map[resource.Key]*router.Domain,
) (removed, kept, added []*router.Domain) {
	for _, old := range d.Ranked {
		key := old.Resource.Key()
		if next, ok := changed[key]; ok && (next == nil || !sameClaims(old.Resource, next.Resource)) {
			removed = append(removed, old)
			continue
		}
		kept = append(kept, old)
		delete(changed, key)
	}

	maps.DeleteFunc(changed, func(_ resource.Key, d *router.Domain) bool { return d == nil })
	byRank := func(a, b *router.Domain) int { return router.CompareDomains(a.Resource, b.Resource) }
	return removed, kept, slices.SortedFunc(maps.Values(changed), byRank)
}

func sameClaims(a, b *resource.Domain) bool {
	return a.Priority == b.Priority && slices.Equal(a.Patterns, b.Patterns)
}

// pairClaims returns the pairs of an old and a new claim that belong to different namespaces and may overlap. after has
// the domains that can compete for their hosts after the change. Pairs are left out if the budget for the search runs
// out.
func (e *exposure) pairClaims(
	removed, kept, added []*router.Domain, oldFallback, newFallback hostClaim,
) (pairs [][2]hostClaim, after *router.Domains) {
	addPair := func(from, to hostClaim) {
		mayMove := from.namespace != to.namespace && from.mayTakeHostsOf(to) && to.mayTakeHostsOf(from)
		if mayMove && e.searchBudget.Spend(pairCost) {
			pairs = append(pairs, [2]hostClaim{from, to})
		}
	}

	var removedClaims, addedClaims overlap.Index[hostClaim]
	contenders := map[resource.Key]*router.Domain{} // the domains of the result after

	// An added claim may take hosts from the old fallback.
	for c := range e.claimsOf(added) {
		contenders[c.domain.Resource.Key()] = c.domain
		addedClaims.Add(c.indexKey, c.claim)
		addPair(oldFallback, c.claim)
	}

	// A removed claim may lose hosts to an added one, or to the new fallback.
	for c := range e.claimsOf(removed) {
		removedClaims.Add(c.indexKey, c.claim)
		for _, to := range addedClaims.Overlapping(nil, c.indexKey, &e.searchBudget) {
			addPair(c.claim, to)
		}
		addPair(c.claim, newFallback)
	}

	// A kept claim may gain hosts from a removed one, or lose hosts to an added one.
	for c := range e.claimsOf(kept) {
		gainsFrom := removedClaims.Overlapping(nil, c.indexKey, &e.searchBudget)
		for _, from := range gainsFrom {
			addPair(from, c.claim)
		}
		losesTo := addedClaims.Overlapping(nil, c.indexKey, &e.searchBudget)
		for _, to := range losesTo {
			addPair(c.claim, to)
		}
		if len(gainsFrom) > 0 || len(losesTo) > 0 || oldFallback != newFallback {
			contenders[c.domain.Resource.Key()] = c.domain
		}
	}

	addPair(oldFallback, newFallback)
	return pairs, router.RankDomains(slices.Collect(maps.Values(contenders)))
}

// domainClaim is a claim together with its domain and its key in an [overlap.Index].
type domainClaim struct {
	claim    hostClaim
	domain   *router.Domain
	indexKey overlap.Key
}

// claimsOf yields the claims of some domains. An indexKey is valid only until the next claim. Each claim also enlarges
// the search budget, so that it grows with the size of the configuration.
func (e *exposure) claimsOf(domains []*router.Domain) iter.Seq[domainClaim] {
	return func(yield func(domainClaim) bool) {
		var key overlap.Key
		for _, d := range domains {
			for _, p := range d.Patterns {
				e.searchBudget.Grant(4 * patternBudget)
				key = overlap.HostKey(key, p)
				claim := hostClaim{namespace: d.Resource.Namespace, pattern: p}
				if !yield(domainClaim{claim: claim, domain: d, indexKey: key}) {
					return
				}
			}
		}
	}
}

// hostsGoingElsewhere returns nil if a host goes to the namespace of the claim. Otherwise it returns a set of hosts,
// including this one, that all go elsewhere, so that a search can exclude them together.
func (c hostClaim) hostsGoingElsewhere(all *router.Domains, fallback, host string) *overlap.Set {
	d := all.Find(host)
	switch {
	case strings.Trim(host, ".") != host:
		return overlap.MalformedHosts()
	case d == nil && fallback == c.namespace, d != nil && d.Resource.Namespace == c.namespace:
		return nil
	case d != nil:
		for _, p := range d.Patterns {
			if p.Match(host) {
				return overlap.Host(p)
			}
		}
	}
	return overlap.Host(resource.HostPattern{Text: host}) // only this host
}

// fallbackAfter names the namespace that gets the hosts without a domain after the change. That depends on which
// namespaces exist then, and on which of them have domains with and without ports.
func (e *exposure) fallbackAfter(changed map[resource.Key]*router.Domain, withDefault bool) string {
	withPlainDomains := map[string]bool{}
	withPortDomains := map[string]bool{}
	add := func(d *resource.Domain) {
		if len(d.Ports) > 0 {
			withPortDomains[d.Namespace] = true
		} else {
			withPlainDomains[d.Namespace] = true
		}
	}

	for d := range e.before.Domains.All() {
		if _, replaced := changed[d.Key()]; !replaced {
			add(d)
		}
	}
	for _, d := range changed {
		if d != nil {
			add(d.Resource)
		}
	}

	namespaces := map[string]*gateway.Namespace{} // only the keys matter
	maps.Copy(namespaces, e.before.Namespaces)
	for name, draft := range e.draftsByName {
		namespaces[name] = nil
		if draft.namespaceAfter == nil { // the namespace is deleted
			delete(namespaces, name)
		}
	}
	return router.FallbackNamespace(namespaces, withPlainDomains, withPortDomains, withDefault)
}
