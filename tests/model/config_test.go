package model

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"pgregory.net/rapid"
)

type object = map[string]any

// config is the model of the stored resources.
type config struct {
	namespaces map[string]*namespace
	hosts      map[string]string // the namespace of each host
	subdomains []string          // of the hosts, to which requests are sent
}

type namespace struct {
	jsonErrors bool
	use        []step
	routes     []route
	// keyVersion is part of each key's value, so that raising it revokes them all.
	keyVersion int
}

// route has a service of its own, by whose URL the upstream recognizes it. Each is a separate application, so that no
// route's guards apply to another. TestGuardedPagesStayGuarded has the routes that share one.
type route struct {
	name       string
	pattern    int // in patterns
	methods    []string
	use        []step
	serviceUse []step
	module     bool // the guard module is the route's own
	stripPath  bool
	rewrite    bool
	hosts      []string // with # for each subdomain
	when       *condition
}

var (
	namespaceNames = []string{"a", "b"}
	hostNames      = []string{"shop.test", "blog.test"}
	methodLists    = [][]string{{"GET"}, {"*"}, {"GET", "POST"}, {"POST"}}
	hostLists      = [][]string{
		nil, nil, nil, nil, {"*.test"}, {"*.shop.test"}, {"#.shop.test"}, {"#.blog.test", "*.shop.test"},
	}
)

// patterns are listed by precedence. The group of a regular expression is the parameter or the wildcard.
var patterns = []struct {
	source  string
	matches *regexp.Regexp
}{
	{"/admin", regexp.MustCompile(`^/admin$`)},
	{"/admin/health", regexp.MustCompile(`^/admin/health$`)},
	{"/admin/*", regexp.MustCompile(`^/admin/(.*)`)},
	{"/public/*", regexp.MustCompile(`^/public/(.*)`)},
	{"/reports/{name}.pdf", regexp.MustCompile(`^/reports/([^/]+)\.pdf$`)},
	{"/reports/*", regexp.MustCompile(`^/reports/(.*)`)},
	{"/users/{id:[0-9]+}", regexp.MustCompile(`^/users/([0-9]+)$`)},
	{"/users/{name}", regexp.MustCompile(`^/users/([^/]+)$`)},
	{"/{section}/x", regexp.MustCompile(`^/([^/]+)/x$`)},
	{"/*", regexp.MustCompile(`^/(.*)`)},
}

// paths are the pages of the upstream, in their canonical spelling.
var paths = []string{
	"/admin/x", "/public/x", "/reports/q3.final.pdf", "/admin/health", "/admin", "/reports/list", "/users/7",
	"/users/x",
}

var (
	drawnRouteNames = []string{"r0", "r1", "r2", "r3", "r4", "r5", "r6", "r7"}
	// routeNames are all that the generators use.
	routeNames = append([]string{"rest", "twin"}, drawnRouteNames...)
)

// mayCheckSpellings reports whether the gateway may take /Admin/ for /admin, as it does if any step can reject.
func (n *namespace) mayCheckSpellings() bool {
	return slices.ContainsFunc(n.routes, func(r route) bool { return r.module || len(n.chain(&r)) > 0 })
}

func (r route) serves(method string) bool {
	return r.methods[0] == "*" || slices.Contains(r.methods, method)
}

// matchRank ranks the route among those that match a host and path: lower is earlier. It is negative if the route lacks
// the host.
func (r route) matchRank(host string) int {
	if r.hosts == nil {
		return 3*len(patterns) + r.pattern
	}
	for tier, name := range []string{"#." + host, "*." + host, "*.test"} {
		if slices.Contains(r.hosts, name) {
			return tier*len(patterns) + r.pattern
		}
	}
	return -1
}

// match returns the route of a request, or nil, also if a condition cannot be evaluated.
func (n *namespace) match(req request) *route {
	var matching []*route
	for i, r := range n.routes {
		if r.serves(req.method) && r.matchRank(req.host) >= 0 && patterns[r.pattern].matches.MatchString(req.path) {
			matching = append(matching, &n.routes[i])
		}
	}

	turn := func(r *route) string { return map[bool]string{true: r.name, false: "~"}[r.when != nil] }
	slices.SortFunc(matching, func(a, b *route) int {
		return cmp.Or(a.matchRank(req.host)-b.matchRank(req.host), cmp.Compare(turn(a), turn(b)))
	})
	for _, r := range matching {
		if r.when == nil {
			return r
		}
		if holds, decided := r.when.holds(&visit{request: req}); !decided {
			return nil
		} else if holds {
			return r
		}
	}

	return nil
}

// variable finds the parameter or the wildcard of a pattern.
var variable = regexp.MustCompile(`\{(\w+)|(\*)`)

// template returns the route's value of rewrite.
func (r route) template() string {
	if found := variable.FindStringSubmatch(patterns[r.pattern].source); found != nil {
		return "/moved/{" + found[1] + found[2] + "}"
	}
	return "/moved/"
}

// upstreamPath returns what rewrite makes of a path.
func (r route) upstreamPath(path string) string {
	return "/moved/" + strings.Join(patterns[r.pattern].matches.FindStringSubmatch(path)[1:], "")
}

// chain returns the steps of a route in the order in which they run.
func (n *namespace) chain(r *route) []step {
	chain := inRunningOrder(n.use, r.use, r.serviceUse)
	if r.module {
		chain = append(chain, guardModule("a"))
	}
	// All cors steps stand at the place of the first, those of the namespace last.
	isCORS := func(s step) bool { return s.policy == "cors" }
	if first := slices.IndexFunc(chain, isCORS); first >= 0 {
		group := slices.DeleteFunc(slices.Concat(r.use, r.serviceUse, n.use), func(s step) bool { return !isCORS(s) })
		chain = slices.Insert(slices.DeleteFunc(chain, isCORS), first, group...)
	}
	return chain
}

// put adds a route, in place of those that have its name or conflict with it.
func (n *namespace) put(r route) {
	n.routes = append(slices.DeleteFunc(n.routes, func(other route) bool {
		sameHost := (other.hosts == nil && r.hosts == nil) ||
			slices.ContainsFunc(r.hosts, func(host string) bool { return slices.Contains(other.hosts, host) })
		return other.name == r.name ||
			(sameHost && other.when == r.when && other.pattern == r.pattern &&
				((other.serves("GET") && r.serves("GET")) || (other.serves("POST") && r.serves("POST"))))
	}), r)
}

func (c config) clone() config {
	out := config{namespaces: map[string]*namespace{}, hosts: maps.Clone(c.hosts), subdomains: c.subdomains}
	for name, n := range c.namespaces {
		out.namespaces[name] = &namespace{n.jsonErrors, slices.Clone(n.use), slices.Clone(n.routes), n.keyVersion}
		for i := range n.routes {
			r := &out.namespaces[name].routes[i]
			r.use, r.serviceUse = slices.Clone(r.use), slices.Clone(r.serviceUse)
		}
	}
	return out
}

func (g generator) config(t *rapid.T, keyVersion int) config {
	c := config{namespaces: map[string]*namespace{}, hosts: map[string]string{}}
	for i, name := range namespaceNames {
		n := &namespace{
			jsonErrors: rapid.Bool().Draw(t, "errors"),
			use:        g.steps(t, 0, 1, 2),
			keyVersion: keyVersion,
		}
		if !oneIn(t, "no catch-all", 4) {
			n.put(route{name: "rest", pattern: len(patterns) - 1, methods: []string{"*"}})
		}

		for range rapid.IntRange(2, 6).Draw(t, "routes") {
			n.put(g.route(t))
		}
		c.namespaces[name], c.hosts[hostNames[i]] = n, name
	}

	return c
}

func (g generator) route(t *rapid.T) route {
	r := route{
		name: pick(t, "name", drawnRouteNames...), pattern: index(t, "pattern", len(patterns)),
		methods: pick(t, "methods", methodLists...),
		use:     g.steps(t, 0, 1, 1, 2, 3), serviceUse: g.steps(t, 0, 0, 0, 1), module: oneIn(t, "module", 10),
		stripPath: oneIn(t, "stripPath", 8),
		hosts:     pick(t, "hosts", hostLists...), when: g.routeCondition(t),
	}

	r.rewrite = !r.stripPath && oneIn(t, "rewrite", 8)
	if r.when != nil && rapid.Bool().Draw(t, "beside the catch-all") {
		r.pattern = len(patterns) - 1
	}
	return r
}

// routeCondition draws nil, or a condition that needs no earlier step.
func (g generator) routeCondition(t *rapid.T) *condition {
	if c := g.condition(t); c != nil && !strings.Contains(c.source, "http.auth.") {
		return c
	}
	return nil
}

// edit makes one change of the kinds that an operator makes.
func (g generator) edit(t *rapid.T, c config) {
	n := c.namespaces[pick(t, "namespace", namespaceNames...)]
	if len(n.routes) == 0 {
		n.put(g.route(t))
		return
	}

	i := index(t, "route", len(n.routes))
	r := n.routes[i]
	list := pick(t, "list", &n.use, &n.routes[i].use, &n.routes[i].use, &n.routes[i].serviceUse)
	kind := pick(
		t, "edit", "put route", "delete route", "move route", "change hosts", "change route condition", "toggle module",
		"move host", "revoke keys",
		"insert step", "delete step", "replace options", "replace condition", "reorder steps", "move step",
	)
	if len(*list) == 0 && (strings.HasSuffix(kind, "step") || strings.HasPrefix(kind, "replace")) {
		kind = "insert step"
	}

	at := index(t, "position", max(1, len(*list)))
	switch kind {
	case "put route":
		n.put(g.route(t))
	case "delete route":
		n.routes = slices.Delete(n.routes, i, i+1)
	case "move route":
		r.pattern, r.methods = index(t, "pattern", len(patterns)), pick(t, "methods", methodLists...)
		n.put(r)

	case "change hosts":
		r.hosts = pick(t, "hosts", hostLists...)
		n.put(r)
	case "change route condition":
		r.when = g.routeCondition(t)
		n.put(r)

	case "toggle module":
		n.routes[i].module = !r.module
	case "move host":
		c.hosts[pick(t, "host", hostNames...)] = pick(t, "namespace", namespaceNames...)
	case "revoke keys":
		n.keyVersion++
	case "insert step":
		*list = slices.Insert(*list, at, g.step(t))
	case "delete step":
		*list = slices.Delete(*list, at, at+1)
	case "replace options":
		old := (*list)[at]
		(*list)[at] = g.stepOf(t, old.policy)
		(*list)[at].when = old.when

	case "replace condition":
		(*list)[at].when = g.condition(t)
	case "reorder steps":
		slices.Reverse(*list)
	case "move step":
		moved := (*list)[at]
		*list = slices.Delete(*list, at, at+1)
		to := pick(t, "to", &n.use, &n.routes[i].use, &n.routes[i].serviceUse)
		*to = append(*to, moved)
	}
}

// resourceID identifies a stored resource.
type resourceID struct{ kind, namespace, name string }

// resources returns the configuration as the admin API takes it.
func (c config) resources(upstreams map[string]string) map[resourceID]string {
	all := map[resourceID]string{}
	add := func(id resourceID, fields object) {
		fields["name"] = id.name
		if id.namespace != "" {
			fields["namespace"] = id.namespace
		}
		all[id] = toJSON(fields)
	}

	for host, name := range c.hosts {
		add(resourceID{"domain", name, host}, object{"patterns": []string{"*." + host}})
	}
	for name, n := range c.namespaces {
		add(resourceID{"namespace", "", name}, object{
			"errors": map[bool]string{true: "json"}[n.jsonErrors], "use": n.use,
		})
		for consumer := range plans {
			add(resourceID{"key", name, consumer}, object{
				"consumer": consumer, "value": keyValue(name, consumer, n.keyVersion),
			})
		}

		for _, r := range n.routes {
			add(resourceID{"service", name, r.name}, object{
				"urls":    []string{upstreams[r.name] + "?route=" + name + "/" + r.name},
				"retries": 0,
				"use":     r.serviceUse,
			})
			fields := object{
				"paths":     []string{patterns[r.pattern].source},
				"methods":   r.methods,
				"service":   r.name,
				"use":       r.use,
				"stripPath": r.stripPath,
			}
			if r.module {
				fields["modules"] = []string{"guard"}
			}

			if r.hosts != nil {
				var hosts []string
				for _, host := range r.hosts {
					for _, subdomain := range c.subdomains {
						hosts = append(hosts, strings.ReplaceAll(host, "#", subdomain))
					}
				}
				fields["hosts"] = slices.Compact(hosts)
			}
			if r.when != nil {
				fields["when"] = r.when.source
			}

			if r.rewrite {
				fields["rewrite"] = r.template()
			}
			add(resourceID{"route", name, r.name}, fields)
		}
	}

	return all
}

func toJSON(value any) string {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err)
	}
	return strings.TrimSpace(out.String())
}

// index draws a number below n. Unlike rapid's integers, which favor small values, its distribution is close to
// uniform. It still shrinks toward 0.
func index(t *rapid.T, label string, n int) int {
	return rapid.Custom(func(t *rapid.T) (bits int) {
		for range 8 {
			bits *= 2
			if rapid.Bool().Draw(t, "bit") {
				bits++
			}
		}
		return bits * n / 256
	}).Draw(t, label)
}

func pick[T any](t *rapid.T, label string, values ...T) T {
	return values[index(t, label, len(values))]
}

func oneIn(t *rapid.T, label string, n int) bool { return index(t, label, n) == n-1 }
