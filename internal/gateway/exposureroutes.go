package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// endpoint is one pattern of a plan on one of its hosts.
type endpoint struct {
	plan  *Plan
	index int
	host  hostKey
}

// endpoints yields those of a plan.
func (p *Plan) endpoints(yield func(endpoint) bool) {
	for _, host := range p.hostKeys() {
		for i := range p.patterns {
			if !yield(endpoint{p, i, host}) {
				return
			}
		}
	}
}

// key returns the key of the endpoint in an index. It reuses the memory of buf.
func (p endpoint) key(buf overlap.Key) overlap.Key {
	return overlap.RouteKey(buf, string(p.host), !p.host.exact(), p.pattern())
}

func (p endpoint) pattern() resource.Pattern { return p.plan.patterns[p.index] }

func (p endpoint) compare(q endpoint) int {
	return cmp.Or(cmp.Compare(p.plan.route.Name, q.plan.route.Name), p.index-q.index, cmp.Compare(p.host, q.host))
}

// takeover is a pair of endpoints. A request that goes from the one to the other loses a guard.
type takeover struct {
	from, to endpoint
	loss
}

// takeovers finds requests that change their route. It pairs endpoints that may overlap, and then looks for a
// request that the old and the new router really send to them.
type takeovers struct {
	*exposure
	stored         *namespace
	removed, added overlap.Index[endpoint]
	moved          map[*Plan]bool   // stored plans whose patterns are removed
	contenders     map[string]*Plan // new plans that can get the requests in question
	pairs          []takeover
}

// newTakeovers pairs the removed endpoints with the added ones.
func (e *exposure) newTakeovers(stored *namespace, removed, added []*Plan) *takeovers {
	t := &takeovers{exposure: e, stored: stored, moved: map[*Plan]bool{}, contenders: map[string]*Plan{}}
	for _, p := range added {
		t.contenders[p.route.Name] = p
		t.fund(p)
		for to := range p.endpoints {
			t.added.Add(to.key(nil), to)
		}
	}
	for _, p := range removed {
		t.moved[p] = true
		if len(p.protections) == 0 {
			continue
		}
		t.fund(p)
		for from := range p.endpoints {
			key := from.key(nil)
			t.removed.Add(key, from)
			for _, to := range t.added.Overlapping(nil, key, &t.budget) {
				t.pair(from, to)
			}
		}
	}
	return t
}

// fund adds the share of a plan to the budget, once. Meeting the plan again, for another host, costs instead.
func (e *exposure) fund(p *Plan) {
	endpoints := len(p.patterns) * len(p.hostKeys())
	if e.funded[p] {
		e.budget.Spend(endpoints * patternBudget / 100)
		return
	}
	e.funded[p] = true
	e.budget.Grant(endpoints * patternBudget)
}

// pairWithUnmoved pairs the removed and the added endpoints with those that stay. All of their paths begin with prefix.
func (t *takeovers) pairWithUnmoved(d *draft, prefix string) {
	t.budget.Grant(len(t.stored.plans) * patternBudget)
	var key overlap.Key
	var found []endpoint
	visit := func(c *claim) {
		p, own := c.plan, endpoint{c.plan, c.index, c.host}
		key = own.key(key)
		found = t.removed.Overlapping(found[:0], key, &t.budget)
		removed := len(found)
		found = t.added.Overlapping(found, key, &t.budget)
		for n, other := range found {
			if order := own.host.compare(other.host); order < 0 || order == 0 && outranks(own.pattern(), other.pattern()) || t.moved[p] {
				continue
			}
			next := d.plan(p.route.Name)
			t.contenders[p.route.Name] = next
			if n < removed {
				t.pair(other, endpoint{next, c.index, c.host})
			} else {
				t.pair(own, other)
			}
		}
	}
	t.stored.router.tree.VisitPrefix(prefix, visit)
	for _, tree := range t.stored.router.hosts {
		tree.VisitPrefix(prefix, visit)
	}
}

// commonPrefix returns plain ASCII text with which all paths of the plans begin.
func commonPrefix(plans []*Plan) string {
	prefix := plans[0].patterns[0].Text
	for _, p := range plans {
		for _, pattern := range p.patterns {
			n := 0
			for n < min(len(prefix), len(pattern.Text)) && prefix[n] == pattern.Text[n] && prefix[n] < utf8.RuneSelf && strings.IndexByte("{*%", prefix[n]) < 0 {
				n++
			}
			prefix = prefix[:n]
		}
	}
	return prefix
}

// outranks reports whether a certainly takes precedence over b, so that adding or removing b cannot affect it.
// This keeps a change to a catch-all route cheap.
func outranks(a, b resource.Pattern) bool {
	if a.Fixed || b.Fixed {
		return !b.Fixed
	}
	i := 0
	for i < len(a.Text) && i < len(b.Text) && a.Text[i] == b.Text[i] && a.Text[i] != ':' {
		i++
	}
	variable := func(c byte) bool { return c == '{' || c == '*' }
	return i < len(a.Text) && i < len(b.Text) && strings.HasSuffix(b.Text[:i], "/") && variable(b.Text[i]) && !variable(a.Text[i])
}

func (t *takeovers) pair(from, to endpoint) {
	if lost := t.lost(from.plan, to.plan); lost.text != "" && t.budget.Spend(pairCost) {
		t.pairs = append(t.pairs, takeover{from, to, lost})
	}
}

// confirm records an opening for each pair that a request really moves between. hosts returns those to try for the
// narrower host of a pair.
func (t *takeovers) confirm(hosts func(hostKey) []hostKey) {
	if len(t.pairs) == 0 {
		return
	}
	after := newRouter(t.contenders, nil)
	slices.SortFunc(t.pairs, func(a, b takeover) int { return cmp.Or(a.to.compare(b.to), a.from.compare(b.from)) })
	for _, pair := range t.pairs {
		narrower := pair.to.host
		if narrower.covers(pair.from.host) {
			narrower = pair.from.host
		}
		for _, host := range hosts(narrower) {
			if !t.budget.Spend(pairCost/10) || t.confirmOn(host, pair, after) {
				break
			}
		}
	}
}

// confirmOn is confirm for one pair and host. The request meets the conditions of the two routes and no others: any
// further one could only take it elsewhere.
func (t *takeovers) confirmOn(host hostKey, pair takeover, after *router) bool {
	from, to := overlap.Path(pair.from.pattern()), overlap.Path(pair.to.pattern())
	o := opening{loss: pair.loss, host: host.String(), from: pair.from.plan, to: pair.to.plan}
	q := probe{host: host, when: [2]string{o.from.route.When, o.to.route.When}}
	for _, method := range commonMethods(o.from.route, o.to.route) {
		if method == http.MethodHead && slices.Contains(o.methods, http.MethodGet) {
			continue
		}
		example, ok := overlap.Find(from, to, &t.budget, func(path string) *overlap.Set {
			return cmp.Or(pair.from.rival(t.stored.router, q, method, path), pair.to.rival(after, q, method, path))
		})
		if ok {
			o.methods, o.paths = append(o.methods, method), func() string { return pair.describePaths(example) }
		}
	}
	if o.methods != nil {
		t.openings = append(t.openings, o)
	}
	return o.methods != nil
}

// rival returns nil if the router sends a request to the endpoint, and otherwise the paths that go elsewhere with it.
func (p endpoint) rival(rt *router, q probe, method, path string) *overlap.Set {
	switch c := rt.find(q, method, path); {
	case c == nil:
		return overlap.Path(resource.Pattern{Text: path, Fixed: true})
	case c.plan != p.plan || c.host != p.host || c.pattern().Text != p.pattern().Text:
		return overlap.Path(*c.pattern())
	}
	return nil
}

// commonMethods returns the methods that both routes serve, GET before HEAD. For two routes that serve all,
// it is "*", which a router treats as a method that no route names.
func commonMethods(a, b *resource.Route) []string {
	methods := slices.Concat(a.Methods, b.Methods)
	if slices.Contains(methods, http.MethodGet) {
		methods = append(methods, http.MethodHead)
	}
	serves := func(r *resource.Route, m string) bool {
		return r.Answers(m) || m == http.MethodHead && r.Answers(http.MethodGet)
	}
	slices.Sort(methods)
	return slices.DeleteFunc(slices.Compact(methods), func(m string) bool { return !serves(a, m) || !serves(b, m) })
}

// describePaths names the narrower pattern, or gives an example if the patterns overlap only in part.
func (t takeover) describePaths(example string) string {
	from, to, budget := overlap.Path(t.from.pattern()), overlap.Path(t.to.pattern()), overlap.Budget(baseBudget/maxOpenings)
	switch {
	case to.Within(from, &budget):
		return t.to.plan.route.Paths[t.to.index]
	case from.Within(to, &budget):
		return t.from.plan.route.Paths[t.from.index]
	}
	return fmt.Sprintf("%s, for example %q,", t.to.plan.route.Paths[t.to.index], example)
}
