package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

const (
	// maxListedWarnings is how many warnings of one kind are listed, such as those about requests that lose guards.
	maxListedWarnings = 20

	// A comparison may spend baseBudget, and patternBudget for each pattern involved, which keeps it linear.
	baseBudget    = 5_000_000
	patternBudget = 5_000

	// pairCost is spent on each pair of patterns that is kept, which bounds memory.
	pairCost = 200
)

// exposure finds the requests that must pass a guard before a change, but not after it. A guard is a step that decides
// who gets in, such as key-auth or ip, or one that might, such as a module. Comparing each route with its old version
// is not enough: adding or deleting one route moves requests to or from others that nobody has touched.
//
// An exposure belongs to one check. It only reads the current table, and its results are warnings. It does not compile
// the new table, but looks at the changed routes and at those that overlap them, in these stages:
//
//  1. Draft. Each changed namespace gets a [namespaceDraft]. A route is affected if it changes, or if its modules do,
//     or the steps that it inherits from its namespace or service.
//  2. Pair. An affected route that keeps its paths, methods, hosts and condition is paired with its old version. Any
//     other counts as removed, added or both, and [takeovers] pairs its patterns with those that may overlap them. If
//     hosts move to another namespace ([hostMove]), the routes of the two namespaces are paired. In each pair, "from"
//     has the requests before the change, and "to" has them afterwards.
//  3. Compare. A pair is kept if it has a [loss]. A guard that "to" lacks is guard-removed, even if another policy
//     replaces it. One with looser options, or a new or different condition, is guard-weakened. Nothing is lost if
//     denyByDefault rejects all requests of "to".
//  4. Confirm. Overlapping patterns prove nothing, because a third route may take precedence. A takeover becomes an
//     [opening] only if there is a request that the old router sends to "from" and the new one to "to". Requests that
//     are left without any route are not reported, nor are those on which the router still imposes the guards.
//  5. Describe. Each opening becomes a warning about "from". Those beyond maxListedWarnings are only counted.
//     Those that a change of the namespace causes share one warning about the namespace.
//
// The field public acknowledges that guards are absent, but never that they are weaker. It counts if this change sets
// it on the route, or if a public route is added or extended to take requests from a route that stays. It does not
// count for requests that fall to an already public route because their own is deleted.
//
// Comparing patterns can be very slow, so all searches share a budget. If that runs out and the table has guards, the
// change gets the warning exposure-unchecked. Separate passes cover rewritten paths (checkRewrites), route conditions
// on the client (checkClientCondition), identity headers (checkReleasedHeaders) and running canaries (canaryWarnings).
//
// For example, the route admin has GET /admin/* and key-auth, and a change adds the route stats with GET /admin/stats
// and no steps. The patterns overlap, stats lacks key-auth, and the routers confirm that GET /admin/stats moves:
//
//	GET /admin/stats no longer requires key-auth (route stats now takes it from route admin)
//
// There would be no such warning if stats were public, or if its pattern were /*, over which /admin/* takes precedence.
type exposure struct {
	before        *gateway.Table
	draftsByName  map[string]*namespaceDraft // by namespace
	programs      programs
	searchBudget  overlap.Budget
	budgetGranted map[*router.Route]bool // routes whose patterns have been added to the budget
	openings      []opening

	// unattended is set if no person reviews the change. The field public then does not acknowledge that a route loses
	// its own guards, because a single pasted line could both remove the guards and set public.
	unattended bool
	// recordAllMoves records an opening for all requests that change their route, even if they lose no guard.
	recordAllMoves bool

	// Caches.
	traitCache
	loosenedCache map[[2]router.Guard][]string
}

// opening is a set of requests that lose guards.
type opening struct {
	loss
	host          string // empty for all hosts of the routes
	from, to      *router.Route
	methods       []string
	describePaths func() string // called only for the openings that are listed
	byNamespace   bool          // the change of the namespace causes it, whatever happens to the route
}

func newExposure(before *gateway.Table, programs programs) *exposure {
	return &exposure{
		before:        before,
		draftsByName:  map[string]*namespaceDraft{},
		programs:      programs,
		searchBudget:  baseBudget,
		budgetGranted: map[*router.Route]bool{},
		traitCache:    traitCache{},
		loosenedCache: map[[2]router.Guard][]string{},
	}
}

// prepareDrafts prepares the namespaces as the changes leave them, for the checks that follow.
func (c *checker) prepareDrafts() {
	c.exposure = newExposure(c.table, c.routePrograms())
	c.exposure.unattended = change.IsUnattended(c.ctx)
	c.exposure.addChanges(c.changes, c.routes)

	for _, holder := range c.sharedStepHolders {
		isChanged := func(ref resource.Reference) bool { return c.changed[ref.Target] }
		if slices.ContainsFunc(resource.ModuleReferences(holder), isChanged) {
			c.exposure.addModuleChange(holder)
		}
	}
}

// changedDrafts returns the drafts of the namespaces that change and are not deleted, sorted by name.
func (e *exposure) changedDrafts() (all []*namespaceDraft) {
	for _, name := range slices.Sorted(maps.Keys(e.draftsByName)) {
		if d := e.draftsByName[name]; d.namespaceAfter != nil {
			all = append(all, d)
		}
	}
	return all
}

// exposureWarnings reports the requests for which the changes remove a guard, or that avoid a new one. It looks within
// each changed namespace, and then at the hosts that move between namespaces; see [exposure].
func (c *checker) exposureWarnings() {
	if len(c.errs) > 0 {
		return
	}

	e := c.exposure
	for _, draft := range e.changedDrafts() {
		e.findOpeningsIn(draft)
		if near := draft.neighborhoodOfChange(); near != nil { // the routes that may compete with the changed ones
			c.subtreeWarnings(draft, near)
		}

		if draft.before != nil { // a new namespace has nothing to lose
			e.checkReleasedHeaders(draft)
			c.loosenedSettingWarnings(draft)
		}
	}

	c.canaryWarnings()
	c.examineHostMoves()
	c.warn(e.openingWarnings()...)
	c.clientCertificateWarnings()

	if e.searchBudget.Exhausted() && hasGuards(c.table) {
		c.warn(lint.ExposureUnchecked.New(
			"this change may admit more clients: its patterns are too complex to compare completely; run audit afterwards",
		))
	}
}

// examineHostMoves records the openings of the hosts that move between namespaces.
func (c *checker) examineHostMoves() {
	e := c.exposure
	openingsBefore := len(e.openings)
	defaultServesOtherHosts := !c.options.NoDefaultNamespace
	for _, move := range e.hostMoves(c.changes, defaultServesOtherHosts) {
		from := c.table.Namespaces[move.from]
		to := e.draftOf(move.to)
		if from == nil || to.namespaceAfter == nil || !e.searchBudget.Spend(len(from.Routes)) {
			continue
		}
		e.findOpeningsOfMove(move, from, to)
	}

	// A caller whose token is confined to some namespaces must not learn about others, so a summary replaces the
	// findings about hosts.
	if len(e.openings) > openingsBefore && c.isConfined() {
		e.openings = e.openings[:openingsBefore]
		c.warn(lint.GuardRemoved.New(
			"this change may admit more clients: hosts move between namespaces; a token for all namespaces sees the details",
		))
	}
}

// loosenedSettingWarnings reports the changes to settings that weaken the guards of an existing namespace: services
// that gain literalPaths, and denyByDefault being turned off.
func (c *checker) loosenedSettingWarnings(d *namespaceDraft) {
	if len(d.servicesGainingLiteralPaths) > 0 && guardsDependOnPath(d.before) {
		var service resource.Key // the subject of the warning; empty if there are several
		if len(d.servicesGainingLiteralPaths) == 1 {
			service = resource.Key{
				Kind:      "service",
				Namespace: d.namespaceAfter.Name,
				Name:      d.servicesGainingLiteralPaths[0],
			}
		}
		c.warn(lint.GuardBypass.At(
			service,
			"literalPaths",
			"service %s: with literalPaths, a path such as //a or /a%%2Fb bypasses the guards of other paths, unless the upstream takes it literally",
			joinAbbreviated(d.servicesGainingLiteralPaths),
		))
	}

	if d.before.Resource.DenyByDefault && !d.namespaceAfter.DenyByDefault {
		c.warn(lint.DenyTurnedOff.At(
			d.namespaceAfter.Key(),
			"denyByDefault",
			"namespace %s: denyByDefault is turned off, so routes without a guard are served even if they are not public",
			d.namespaceAfter.Name,
		))
	}
}

func hasGuards(t *gateway.Table) bool {
	for _, n := range t.Namespaces {
		for _, route := range n.Routes {
			if len(route.Guards) > 0 {
				return true
			}
		}
	}
	return false
}

// findOpeningsIn records the openings within a namespace. It compares each affected route with its old version if both
// match the same requests, and otherwise with the routes that may take requests from it or lose them to it.
func (e *exposure) findOpeningsIn(d *namespaceDraft) {
	e.checkRewrites(d)
	if d.before == nil {
		return
	}

	var removed, added []*router.Route
	for _, name := range d.affectedRouteNames() {
		from := d.routeBefore(name)
		to := d.routeAfter(name)
		e.checkClientCondition(from, to)
		if from != nil && to != nil && router.SameRequests(from.Resource, to.Resource) {
			// Making the route public acknowledges that it loses its guards.
			how := handover{acknowledged: d.makesPublic(to) && !e.unattended}
			lost := e.compareGuards(from, to, how)
			if own := e.blameNamespace(d, from, lost); own.reasons != nil {
				e.recordRouteOpening(own, to)
			}
			continue
		}

		if from != nil {
			removed = append(removed, from)
		}
		if to != nil {
			added = append(added, to)
		}
	}

	if removed != nil || added != nil {
		takeovers := e.newTakeovers(d.before, removed, added)
		takeovers.pairWithUnmoved(d, slices.Concat(removed, added))
		// Within a namespace, requests keep their host, so each pair is confirmed on its own host.
		sameHost := func(host router.HostKey) []router.HostKey { return []router.HostKey{host} }
		takeovers.confirmPairs(sameHost)
	}
}

// recordRouteOpening records that all requests of a route lose guards.
func (e *exposure) recordRouteOpening(lost loss, route *router.Route) {
	paths := func() string { return joinAbbreviated(route.Resource.Paths) }
	e.openings = append(e.openings, opening{
		loss:          lost,
		host:          joinAbbreviated(route.Resource.Hosts),
		from:          route,
		to:            route,
		methods:       route.Resource.Methods,
		describePaths: paths,
	})
}

// readsClient reports whether the condition of a route may read what a client cannot choose freely: its address, its
// certificate or its authenticated user.
func readsClient(route *router.Route) bool {
	return when.Reads(route.Resource.When).MayRead(policyinfo.Client | policyinfo.User)
}

// checkClientCondition records an opening if a route has selected its clients with a condition, such as one on
// client_ip, and that condition changes. from and to may be nil.
func (e *exposure) checkClientCondition(from, to *router.Route) {
	if from == nil || to == nil {
		return
	}
	if from.Resource.When == to.Resource.When || !readsClient(from) {
		return
	}

	// Making the route public acknowledges that the condition on the client is dropped, but not that it is changed.
	madePublic := to.Resource.Public && !from.Resource.Public && !e.unattended
	if madePublic && !readsClient(to) {
		return
	}

	rule := lint.GuardWeakened
	phrase := "the route's condition on the client has changed"
	if !when.Reads(from.Resource.When).IsKnownToRead(policyinfo.Client | policyinfo.User) {
		// The old condition may read the client, but that cannot be determined.
		rule = lint.OpaqueCondition
		phrase = "the route's condition has changed, and may depend on the client"
	}

	var lost loss
	lost.add(rule, "when", "may admit more clients: "+phrase, false /* certainGuard */)
	e.recordRouteOpening(lost, to)
}

// findOpeningsOfMove finds the openings of the hosts that move to another namespace.
func (e *exposure) findOpeningsOfMove(move *hostMove, from *gateway.Namespace, to *namespaceDraft) {
	added := to.allRoutes()
	if len(added) == 0 {
		return
	}

	var guarded []*router.Route
	for _, route := range from.Routes {
		if len(route.Guards) > 0 || deniesUnguarded(route.Route) {
			guarded = append(guarded, route.Route)
		}
	}

	hasHosts := func(route *router.Route) bool { return len(route.Resource.Hosts) > 0 }
	if !from.Router.HasHosts() && !slices.ContainsFunc(added, hasHosts) {
		move.examples = move.examples[:1] // all hosts are routed alike, so one example is enough
	}

	e.newTakeovers(from, guarded, added).confirmPairs(func(host router.HostKey) []router.HostKey {
		return move.movedHostsMatching(host, &e.searchBudget)
	})
}

// guardsDependOnPath reports whether the routes of a namespace differ in their guards, or a guard has a condition.
func guardsDependOnPath(n *gateway.Namespace) bool {
	var previous *gateway.Route
	for _, route := range n.Routes {
		if (previous != nil && !slices.Equal(route.Guards, previous.Guards)) ||
			slices.ContainsFunc(route.Guards, func(g router.Guard) bool { return g.When != "" }) {
			return true
		}
		previous = route
	}
	return false
}

// openingWarnings turns the openings into warnings. Those that lose a certain guard, such as key-auth, come before
// those that lose only a possible one, such as a module. Warnings beyond maxListedWarnings are counted by their rule,
// so that ignoring one rule does not hide another.
func (e *exposure) openingWarnings() (found lint.Findings) {
	var byNamespace, certain, possible []opening
	for _, o := range e.openings {
		switch {
		case o.byNamespace:
			byNamespace = append(byNamespace, o)
		case o.hasCertainGuard:
			certain = append(certain, o)
		default:
			possible = append(possible, o)
		}
	}

	found = namespaceWarnings(byNamespace)
	omitted := map[lint.Rule]int{}
	for _, o := range slices.Concat(certain, possible) {
		for _, r := range o.reasons {
			if len(found) < maxListedWarnings {
				found = append(found, o.finding(r))
			} else {
				omitted[r.rule]++
			}
		}
	}

	for _, rule := range slices.Sorted(maps.Keys(omitted)) {
		found = append(found, rule.New(
			"and %d more that may admit more clients; audit lists all routes with their guards", omitted[rule],
		))
	}
	return slices.Compact(found)
}

// finding returns the warning for one reason of an opening. Its subject is the route that had the requests, and not the
// one that takes them. The latter may be a catch-all, so accepting a warning about it would also accept the losses of
// all routes whose paths it covers.
func (o opening) finding(r reason) lint.Finding {
	sameNamespace := o.from.Resource.Namespace == o.to.Resource.Namespace
	describeRoute := func(route *router.Route) string {
		if sameNamespace && route.Resource.Namespace == resource.DefaultNamespace {
			return "route " + route.Resource.Name
		}
		return "route " + route.Resource.Namespace + "/" + route.Resource.Name
	}

	requests := strings.Join(o.methods, ",") + " " + o.describePaths()
	if o.host != "" {
		requests += " on " + o.host
	}

	cause := describeRoute(o.to)
	if o.from.Resource.Key() != o.to.Resource.Key() {
		cause += " now takes it from " + describeRoute(o.from)
		if o.to.Resource.When != "" {
			cause += " if its condition holds"
		}
	}
	return r.rule.At(o.from.Resource.Key(), r.field, "%s %s (%s)", requests, strings.Join(r.phrases, ", and "), cause)
}

// joinAbbreviated joins the first few items and counts the rest.
func joinAbbreviated(items []string) string {
	const shown = 3
	if len(items) <= shown {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:shown], ", "), len(items)-shown)
}
