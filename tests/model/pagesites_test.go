package model

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// This file generates the configurations of TestUpstreamModel, and predicts what they do with plain requests. It knows
// nothing about other spellings.

// sitePage is what an upstream has served, and thereby the plain request for it.
type sitePage struct {
	method, host, path string
	action, mode       string // a query parameter and a cookie
}

// visitor has the credentials of a client.
type visitor struct {
	consumer             string // or "" for a guest
	inside, pass, schema bool   // it satisfies ip, the module pass, and validate
	tenant               string
}

// insider satisfies every guard, except for the pages of other users.
var insider = visitor{consumer: "ada", inside: true, pass: true, schema: true, tenant: "acme"}

type siteCondition struct {
	source string
	holds  func(sitePage) bool
}

func (c *siteCondition) allows(p sitePage) bool { return c == nil || c.holds(p) }

var siteConditions = []*siteCondition{
	{`host('` + adminHost + `')`, func(p sitePage) bool { return p.host == adminHost }},
	{`{host} == '` + adminHost + `'`, func(p sitePage) bool { return p.host == adminHost }},
	{`method('POST', 'PUT', 'DELETE')`, func(p sitePage) bool { return p.method == http.MethodPost }},
	{`method('GET')`, func(p sitePage) bool { return p.method == http.MethodGet }},
	{`path('/admin/*')`, func(p sitePage) bool { return strings.HasPrefix(p.path, "/admin/") }},
	{
		`path('/login', '/reports/*.pdf')`,
		func(p sitePage) bool { return p.path == "/login" || p.path == "/reports/q3.pdf" },
	},
	{`!path('/public/*', '/login')`, func(p sitePage) bool { return p.path != "/public/x" && p.path != "/login" }},
	{`{path}.startsWith('/internal/')`, func(p sitePage) bool { return p.path == "/internal/x" }},
	{`path_regexp('^/users/bob/')`, func(p sitePage) bool { return p.path == "/users/bob/x" }},
	{`query({'action': 'delete'})`, func(p sitePage) bool { return p.action == "delete" }},
	{`!query({'action': 'view'})`, func(p sitePage) bool { return p.action != "view" }},
	{`{query.action} == 'delete'`, func(p sitePage) bool { return p.action == "delete" }},
	{`{cookie.mode} == 'edit'`, func(p sitePage) bool { return p.mode == "edit" }},
	{
		`method('POST') && path('/login')`,
		func(p sitePage) bool { return p.method == http.MethodPost && p.path == "/login" },
	},
	{
		`host('` + adminHost + `') && query({'action': 'delete'})`,
		func(p sitePage) bool { return p.host == adminHost && p.action == "delete" },
	},
}

// tenantCapture holds for every visitor.
var tenantCapture = &siteCondition{`header_regexp('t', 'X-Tenant', '^([a-z]+)$')`, func(sitePage) bool { return true }}

type siteStep struct {
	fields object
	when   *siteCondition
	passes func(visitor, sitePage) bool // nil if every first request does
	admits bool                         // it counts for denyByDefault
	custom bool                         // it can reject, and cannot judge the request of another route
}

var (
	keyStep = siteStep{
		fields: object{"key-auth": object{"headers": object{"X-User": "id"}}}, admits: true,
		passes: func(v visitor, _ sitePage) bool { return v.consumer != "" },
	}
	ownerStep = siteStep{
		fields: object{"module": "owner"}, admits: true, custom: true,
		passes: func(v visitor, p sitePage) bool { return strings.HasPrefix(p.path, "/users/"+v.consumer+"/") },
	}
	// Limits count by a header, so that the test can begin with a new counter at any time.
	limitStep    = siteStep{fields: object{"rate-limit": object{"limit": 1, "window": "1d", "by": "{header.X-Client}"}}}
	limitPerUser = siteStep{
		fields: object{"rate-limit": object{"limit": 1, "window": "3d", "by": "{header.X-Client} {path.id}"}},
		custom: true,
	}
	budgetSteps = []siteStep{
		{
			fields: object{
				"rate-limit": object{"limit": 100, "window": "1d", "by": "{header.X-Client}", "count": "tokens"},
			},
			custom: true,
		},
		{fields: object{"llm": object{}}, custom: true},
	}
	cacheStep = siteStep{fields: object{"cache": object{"ttl": "1h"}}}
	blockStep = siteStep{
		fields: object{"caddy": "error 403"}, custom: true, passes: func(visitor, sitePage) bool { return false },
	}

	siteSteps = []siteStep{
		keyStep, keyStep, keyStep, limitStep, limitStep, blockStep,
		{fields: object{"rate-limit": object{"name": "shared", "limit": 1, "window": "2d", "by": "{header.X-Client}"}}},
		{fields: object{"rate-limit": object{"limit": 1, "window": "4d", "by": "{header.X-Client} {host}"}}},
		{
			fields: object{"key-auth": object{"plans": "gold"}},
			admits: true,
			passes: func(v visitor, _ sitePage) bool { return plans[v.consumer] == "gold" },
		},
		{fields: object{"auth": object{"any": []object{keyStep.fields}, "optional": true}}},
		{
			fields: object{"ip": object{"allow": "10.0.0.0/8"}},
			admits: true,
			passes: func(v visitor, _ sitePage) bool { return v.inside },
		},
		{
			fields: object{"ip": object{"deny": "192.0.2.0/24"}},
			passes: func(v visitor, _ sitePage) bool { return v.inside },
		},
		{
			fields: object{"module": "pass"},
			admits: true,
			custom: true,
			passes: func(v visitor, _ sitePage) bool { return v.pass },
		},
		{
			fields: object{"validate": object{"headers": object{"required": []string{"X-Schema"}}}},
			custom: true,
			passes: func(v visitor, _ sitePage) bool { return v.schema },
		},
	}
)

var siteModules = map[string]string{
	"pass":          `export const requestModifier = (ctx) => { if (!ctx.request().headers.get("X-Pass")) return new Response("no pass", { status: 403 }); };`,
	"owner":         `export const requestModifier = (ctx) => { if (ctx.pathParam("id") !== ctx.consumer.name) return new Response("not the owner", { status: 403 }); };`,
	"fetchUpstream": `export const fetchUpstream = (ctx) => ctx.service().urls[0] + "/t/" + ctx.request().headers.get("X-Tenant");`,
	"responseModifier": `export const responseModifier = (ctx, upstream) => {
		upstream.headers.set("X-Tenant", ctx.request().headers.get("X-Tenant"));
	};`,
}

// sitePatterns are listed by precedence.
var sitePatterns = []string{
	"/", "/login", "/admin", "/admin/health", "/admin/*", "/public/*", "/users/{id}/*", "/users/{id}",
	"/reports/{name}.pdf",
	"/npm/{package}/{version}", "/npm/{package}", chatPath, "/v1/*", pricesPath, "/{section}/x", "/*",
}

var sitePatternExprs = func() map[string]*regexp.Regexp {
	exprs := map[string]*regexp.Regexp{}
	for _, pattern := range sitePatterns {
		expr := strings.NewReplacer(".", `\.`, "*", ".*").Replace(pattern)
		exprs[pattern] = regexp.MustCompile("^" + regexp.MustCompile(`\{\w+\}`).ReplaceAllString(expr, "[^/]+") + "$")
	}
	return exprs
}()

type siteRoute struct {
	pattern, host, method string // host and method may be empty
	when                  *siteCondition
	use                   []siteStep
	service, module       string
	public                bool
	tenancy               string // how it makes a response for the tenant
}

// neverMatches reports whether the condition of a route excludes its only method.
func (r siteRoute) neverMatches() bool {
	return r.method == http.MethodPost && r.when != nil && r.when.source == `method('GET')`
}

// site is the configuration of a namespace whose routes all lead to one upstream.
type site struct {
	upstream           pageServer
	deny, fallsThrough bool
	use, serviceUse    []siteStep // the latter of the service "shared"
	routes             []siteRoute
}

type dice struct{ *rand.Rand }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func roll[T any](d dice, values ...T) T { return values[d.IntN(len(values))] }

// siteGenerator uses a few conditions, which then meet each other often.
type siteGenerator struct {
	dice
	conditions []*siteCondition
}

func (g siteGenerator) steps(lengths ...int) (list []siteStep) {
	for range roll(g.dice, lengths...) {
		s := roll(g.dice, siteSteps...)
		if g.oneIn(3) || s.fields["caddy"] != nil {
			s.when = roll(g.dice, g.conditions...)
		}
		list = append(list, s)
	}
	return list
}

func (g siteGenerator) route(pattern string) siteRoute {
	r := siteRoute{
		pattern: pattern, host: roll(g.dice, "", "", "", "", "", "", adminHost, adminHost, "*.example.test"),
		method: roll(g.dice, "", "", "", "", "GET", "POST"),
		use:    g.steps(0, 1, 1, 1, 2), service: roll(g.dice, "app", "app", "app", "shared"), public: g.oneIn(4),
	}
	if g.oneIn(6) {
		r.when = roll(g.dice, g.conditions...)
	}

	switch {
	case pattern == "/users/{id}/*" && !g.oneIn(3):
		r.use = []siteStep{keyStep, ownerStep}
	case pattern == "/users/{id}/*":
		r.use = append(r.use, limitPerUser)
	case pattern == chatPath && !g.oneIn(4):
		r.use = append(r.use, budgetSteps...)
	case pattern == pricesPath:
		return g.withTenants(r)
	}
	if r.service == "app" && g.oneIn(5) { // last, because a hit does not reach a later limit
		r.use = append(r.use, cacheStep)
	}

	return r
}

// withTenants makes the response of a cached route depend on the header X-Tenant.
func (g siteGenerator) withTenants(r siteRoute) siteRoute {
	caddy := func(directive string) siteStep { return siteStep{fields: object{"caddy": directive}} }
	r.service, r.public = "app", true
	r.tenancy = roll(g.dice, "fetchUpstream", "responseModifier", "route capture", "step capture")
	switch r.tenancy {
	case "route capture":
		r.when, r.use = tenantCapture, append(
			r.use, cacheStep, caddy(roll(g.dice, "rewrite * /t/{re.t.1}/prices", "redir * /t/{re.t.1}/prices 301")),
		)
	case "step capture":
		r.use = append(
			r.use, siteStep{fields: object{"caddy": "header X-Seen 1"}, when: tenantCapture}, cacheStep,
			caddy("rewrite * /t/{re.t.1}/prices"),
		)
	default:
		r.module, r.use = r.tenancy, append(r.use, cacheStep)
	}

	return r
}

func (g siteGenerator) site(upstream pageServer, canDeny bool) site {
	s := site{
		upstream: upstream, deny: g.oneIn(4) && canDeny, fallsThrough: g.oneIn(4),
		use: g.steps(0, 0, 0, 1), serviceUse: g.steps(1, 1, 2),
	}
	if g.oneIn(2) {
		s.routes = append(s.routes, siteRoute{pattern: "/*", service: "app", use: g.steps(0, 0, 1)})
	}
	if g.oneIn(8) {
		s.routes = append(
			s.routes, siteRoute{pattern: "/npm/{package}", service: "app"}, g.route("/npm/{package}/{version}"),
		)
	}

	return g.extend(s, 2+g.IntN(4))
}

// extend adds routes, in place of those that conflict with them.
func (g siteGenerator) extend(s site, count int) site {
	s.routes = slices.Clone(s.routes)
	for range count {
		r := g.route(roll(
			g.dice, roll(g.dice, sitePatterns...), roll(g.dice, sitePatterns...),
			roll(g.dice, "/*", "/admin/*", "/public/*", "/users/{id}/*"),
		))
		s.routes = append(slices.DeleteFunc(s.routes, func(other siteRoute) bool {
			return other.pattern == r.pattern && other.host == r.host && other.when == r.when &&
				(other.method == r.method || other.method == "" || r.method == "")
		}), r)
	}

	for i, r := range s.routes { // denyByDefault requires one or the other
		s.routes[i].public = r.public || !slices.ContainsFunc(s.chain(r), func(s siteStep) bool { return s.admits })
	}
	return s
}

func (s site) chain(r siteRoute) []siteStep {
	if r.service == "shared" {
		return slices.Concat(s.use, r.use, s.serviceUse)
	}
	return slices.Concat(s.use, r.use)
}

// hasOwnGuard reports whether a route lists a step that admits clients, without a condition.
func (r siteRoute) hasOwnGuard() bool {
	return slices.ContainsFunc(r.use, func(s siteStep) bool { return s.admits && s.when == nil })
}

// isPortable reports whether a route can accept the request of another.
func (s site) isPortable(r siteRoute) bool {
	guarded := slices.ContainsFunc(s.chain(r), func(s siteStep) bool { return s.admits && s.when == nil })
	return (!s.deny || r.public || guarded) &&
		!slices.ContainsFunc(s.chain(r), func(s siteStep) bool { return s.custom })
}

// routeOf returns the route of a plain request, or nil. otherMethod reports whether the path has one for another
// method.
func (s site) routeOf(p sitePage) (found *siteRoute, otherMethod bool) {
	rank := func(r *siteRoute) []int {
		return []int{
			slices.Index([]string{p.host, "*.example.test", ""}, r.host),
			slices.Index(sitePatterns, r.pattern),
			map[bool]int{true: 1}[r.when == nil],
		}
	}

	for i := range s.routes {
		switch r := &s.routes[i]; {
		case rank(r)[0] < 0 || !sitePatternExprs[r.pattern].MatchString(p.path):
		case cmp.Or(r.method, p.method) != p.method:
			otherMethod = true
		case r.when.allows(p) && (found == nil || slices.Compare(rank(r), rank(found)) < 0):
			found = r
		case r.method == "" && r.when != nil && strings.Contains(r.when.source, "method("):
			otherMethod = true
		}
	}

	return found, otherMethod
}

// isGuardedOnOtherHosts reports whether a page has a more specific route with steps, which lacks the request only
// because of its hosts. The gateway may then apply that route's guards, as TestGuardedPagesStayGuarded checks.
func (s site) isGuardedOnOtherHosts(p sitePage) bool {
	own, _ := s.routeOf(p)
	return own != nil && slices.ContainsFunc(s.routes, func(r siteRoute) bool {
		moreSpecific := slices.Index(sitePatterns, r.pattern) < slices.Index(sitePatterns, own.pattern)
		// A step whose condition lists paths is as specific as they are.
		listsPage := slices.ContainsFunc(s.chain(r), func(step siteStep) bool {
			return step.when != nil && strings.HasPrefix(step.when.source, "path(") && step.when.allows(p)
		})
		return (moreSpecific || listsPage) && r.host != own.host && sitePatternExprs[r.pattern].MatchString(p.path) &&
			len(s.chain(r)) > 0
	})
}

// predict returns what becomes of a visitor's first plain request.
func (s site) predict(v visitor, p sitePage) string {
	r, otherMethod := s.routeOf(p)
	switch {
	case r == nil && s.fallsThrough && otherMethod:
		return "405 or fallthrough" // it depends on the other route's condition
	case r == nil && s.fallsThrough:
		return "served"
	case r == nil:
		return "no route"
	}

	admitted := !s.deny || r.public
	for _, step := range s.chain(*r) {
		if step.when.allows(p) {
			if step.passes != nil && !step.passes(v, p) {
				return "rejected by a step"
			}
			admitted = admitted || step.admits
		}
	}
	if !admitted {
		return "denied by default"
	}

	return "served"
}

// resources returns the site as the admin API takes it. A new tag empties the caches.
func (s site) resources(tag string) map[resourceID]string {
	use := func(steps []siteStep) (list []object) {
		list = []object{}
		for _, step := range steps {
			fields := maps.Clone(step.fields)
			if step.when != nil {
				fields["when"] = step.when.source
			}
			if s.deny && step.admits && step.custom {
				fields["guard"] = true
			}
			list = append(list, fields)
		}

		return list
	}

	all := map[resourceID]string{}
	add := func(kind, name string, fields object) {
		id := resourceID{kind, "default", name}
		fields["name"] = name
		if kind == "namespace" {
			id.namespace = ""
		} else {
			fields["namespace"] = id.namespace
		}
		maps.DeleteFunc(fields, func(_ string, value any) bool { return value == false || value == "" })
		all[id] = toJSON(fields)
	}

	urls := []string{"http://" + s.upstream.addr}
	add("namespace", "default", object{
		"tags": []string{tag}, "denyByDefault": s.deny, "use": use(s.use),
	})
	add("service", "app", object{"urls": urls})
	add("service", "shared", object{"urls": urls, "use": use(s.serviceUse)})

	for i, r := range s.routes {
		fields := object{
			"paths": []string{r.pattern}, "methods": []string{cmp.Or(r.method, "*")}, "service": r.service,
			"preserveHost": true,
			"use":          use(r.use), "public": s.deny && r.public,
		}
		if r.host != "" {
			fields["hosts"] = []string{r.host}
		}
		if r.when != nil {
			fields["when"] = r.when.source
		}

		if r.module != "" {
			fields["modules"] = []string{strings.ToLower(r.module)}
		}
		add("route", fmt.Sprintf("r%02d", i), fields)
	}

	return all
}
