package gateway

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

const (
	// maxOpenings is how many openings of a change are listed. The rest are counted.
	maxOpenings = 20
	// A comparison may spend baseBudget, and patternBudget for each pattern involved, which keeps it linear.
	baseBudget, patternBudget = 5_000_000, 5_000
	// pairCost is spent on each pair of patterns that is kept, which bounds memory.
	pairCost = 200
)

// exposure finds the requests that pass a guard before a change, but not after it. It does not compile the
// new table: it looks at the changed routes and at those that overlap them.
type exposure struct {
	before   *Table
	after    map[string]*draft // by namespace
	modules  moduleGuards
	budget   overlap.Budget
	funded   map[*Plan]bool
	openings []opening

	// Caches.
	traits   map[guard]policyinfo.Traits
	loosened map[[2]guard][]string
}

// opening is a set of requests that lose guards.
type opening struct {
	loss
	host     string // empty for all that the routes have
	from, to *Plan
	methods  []string
	paths    func() string // called only for the openings that are listed
}

// currentTable returns the table once it has every routing change in db, or nil if none is loaded.
func (g *Gateway) currentTable(ctx context.Context, db *state.DB) (*Table, error) {
	table := g.table.Load()
	if table == nil {
		return nil, nil
	}
	pending, missed, err := db.Subscribe(table.Index).Poll()
	if err != nil {
		return nil, err
	}
	var index uint64
	if missed {
		index = min(table.Index+1, db.Applied())
	}
	for _, c := range pending {
		if slices.ContainsFunc(c.Keys, func(k resource.Key) bool { return routed(k.Kind) }) {
			index = c.Index
		}
	}
	// A table that failed to compile must not block the change that repairs it.
	if err := g.Live(ctx, index); err != nil && ctx.Err() != nil {
		return nil, err
	}
	return g.table.Load(), nil
}

// exposureWarnings reports what the changes open.
func (c *checker) exposureWarnings(ctx context.Context, table *Table, changes []change.Change) (warnings []string) {
	e := &exposure{
		before: table, after: map[string]*draft{}, modules: c.moduleGuards(ctx, table), budget: baseBudget,
		funded: map[*Plan]bool{}, traits: map[guard]policyinfo.Traits{}, loosened: map[[2]guard][]string{},
	}
	e.readChanges(changes, c.routes)
	for _, holder := range c.shared {
		if slices.ContainsFunc(resource.ModuleUses(holder), func(ref resource.Reference) bool { return c.changed[ref.Target] }) {
			e.readModuleChange(holder)
		}
	}
	var lax []string
	for _, name := range slices.Sorted(maps.Keys(e.after)) {
		if d := e.after[name]; d.base != nil && d.res != nil {
			e.compareNamespace(d)
			if losesStrictPaths(d.base, d) {
				lax = append(lax, "namespace "+name)
			}
		}
	}
	for _, move := range e.hostMoves(changes, !c.gateway.options.Load().NoDefault) {
		from, to := table.namespaces[move.from], e.draft(move.to)
		if from == nil || to.res == nil || !e.budget.Spend(len(from.plans)) {
			continue
		}
		e.compareHost(move, from, to)
		if losesStrictPaths(from, to) {
			lax = append(lax, "host "+move.examples[0].host)
		}
	}
	if lax != nil {
		warnings = append(warnings, abbreviate(lax)+": strictPaths no longer applies, so a path in another letter case, with a trailing slash or with ;parameters can bypass a guard")
	}
	if e.budget.Exhausted() && table.hasGuards() {
		warnings = append(warnings, "this change may admit more clients: its patterns are too complex to compare completely; run audit afterwards")
	}
	return append(e.describe(), warnings...)
}

func (t *Table) hasGuards() bool {
	for _, n := range t.namespaces {
		for _, p := range n.plans {
			if len(p.guards) > 0 {
				return true
			}
		}
	}
	return false
}

// compareNamespace finds the openings within a namespace.
func (e *exposure) compareNamespace(d *draft) {
	var removed, added []*Plan
	for _, name := range d.affected() {
		from, to := d.base.plans[name], d.plan(name)
		e.checkRewrite(d, from, to)
		e.checkCondition(from, to)
		if from != nil && to != nil && sameClaims(from.route, to.route) {
			if lost := e.lost(from, to); lost.text != "" {
				e.openRoute(lost, to)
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
		t := e.newTakeovers(d.base, removed, added)
		t.pairWithUnmoved(d, commonPrefix(slices.Concat(removed, added)))
		t.confirm(func(host hostKey) []hostKey { return []hostKey{host} })
	}
}

// openRoute records an opening of all requests of a route.
func (e *exposure) openRoute(lost loss, p *Plan) {
	paths := func() string { return abbreviate(p.route.Paths) }
	e.openings = append(e.openings, opening{loss: lost, host: abbreviate(p.route.Hosts), from: p, to: p, methods: p.route.Methods, paths: paths})
}

// readsClient matches what a client cannot choose freely.
var readsClient = regexp.MustCompile(`client_ip|remote|tls[._]client|http\.auth\.`)

// checkCondition records an opening if a route's condition changes that has selected clients by who they are. from and
// to may be nil.
func (e *exposure) checkCondition(from, to *Plan) {
	if from != nil && to != nil && from.route.When != to.route.When && readsClient.MatchString(from.route.When) {
		e.openRoute(loss{text: "may admit more clients: the route's condition on the client has changed"}, to)
	}
}

// compareHost finds the openings of the hosts that move to another namespace.
func (e *exposure) compareHost(move *hostMove, from *namespace, to *draft) {
	if added := to.allPlans(); len(added) > 0 {
		guarded := slices.DeleteFunc(slices.Collect(maps.Values(from.plans)), func(p *Plan) bool { return len(p.guards) == 0 })
		if len(from.router.hosts) == 0 && !slices.ContainsFunc(added, func(p *Plan) bool { return p.hosts != nil }) {
			move.examples = move.examples[:1] // all hosts are routed alike
		}
		e.newTakeovers(from, guarded, added).confirm(func(host hostKey) []hostKey { return move.within(host, &e.budget) })
	}
}

// losesStrictPaths reports whether strictPaths ends where the guards of a request can depend on its path.
func losesStrictPaths(before *namespace, after *draft) bool {
	if !before.res.StrictPaths || after.res.StrictPaths {
		return false
	}
	var other *Plan
	for _, p := range before.plans {
		if other != nil && !slices.Equal(p.guards, other.guards) || slices.ContainsFunc(p.guards, func(g guard) bool { return g.when != "" }) {
			return true
		}
		other = p
	}
	return false
}

// describe turns the openings into warnings, those that lose a known guard first.
func (e *exposure) describe() (warnings []string) {
	for _, known := range []bool{true, false} {
		for _, o := range e.openings {
			if o.known == known && len(warnings) < maxOpenings {
				warnings = append(warnings, o.String())
			}
		}
	}
	if more := len(e.openings) - len(warnings); more > 0 {
		warnings = append(warnings, fmt.Sprintf("and %d more that may admit more clients; audit lists all routes with their guards", more))
	}
	return slices.Compact(warnings)
}

func (o opening) String() string {
	name := func(p *Plan) string {
		if p.route.Namespace == resource.DefaultNamespace && o.from.route.Namespace == o.to.route.Namespace {
			return "route " + p.route.Name
		}
		return "route " + p.route.Namespace + "/" + p.route.Name
	}
	requests, cause := strings.Join(o.methods, ",")+" "+o.paths(), name(o.to)
	if o.host != "" {
		requests += " on " + o.host
	}
	if o.from.route.Key() != o.to.route.Key() {
		cause += " now takes it from " + name(o.from)
		if o.to.route.When != "" {
			cause += " if its condition holds"
		}
	}
	return fmt.Sprintf("%s %s (%s)", requests, o.text, cause)
}

// abbreviate joins the first few items and counts the rest.
func abbreviate(items []string) string {
	const shown = 3
	if len(items) <= shown {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:shown], ", "), len(items)-shown)
}
