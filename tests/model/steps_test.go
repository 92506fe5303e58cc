package model

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway/steporder"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// step is an entry of use, with the model of its behavior.
type step struct {
	policy  string // or "module"
	options any
	module  string
	when    *condition

	run       func(*visit) bool // reports whether the request continues; nil if it always does, unchanged
	guard     bool              // it rejects clients for who they are
	identity  []string          // the headers that it sets from credentials
	rewrites  bool
	redirects bool
	always    bool // it takes no condition
	undecided undecided

	listedAt  int  // its index among the steps of the namespace, the route and the service
	isRecheck bool // it repeats a step that has run ahead of that place, in case the condition has skipped it
}

// undecided is what happens to a step whose condition cannot be evaluated.
type undecided int

const (
	rejectRequest undecided = iota
	runStep
	skipStep
)

func (s step) MarshalJSON() ([]byte, error) {
	fields := object{s.policy: s.options}
	if s.module != "" {
		fields = object{"module": s.module, "options": s.options}
	}

	switch {
	case s.policy == "cache" && s.when != nil:
		fields["when"] = withCaches + " && (" + s.when.source + ")"
	case s.policy == "cache":
		fields["when"] = withCaches
	case s.when != nil && !s.always:
		fields["when"] = s.when.source
	}

	return []byte(toJSON(fields)), nil
}

// visit is a request on its way through the model of a chain.
type visit struct {
	request
	namespace  string
	keyVersion int
	anyPath    bool // the spelling of the path leaves its conditions undefined

	removed  map[string]*credential // the key that an earlier step has removed, by the places where it looked
	plan     string
	users    []string          // who was verified
	identity map[string]string // header values for the upstream
	cors     *bool             // whether the cors step that ran allows the origin
	passed   []string          // the policies that ran
}

// runChain returns the step that rejects the request, or nil. With guardsOnly, other steps reject nothing.
func (v *visit) runChain(chain []step, guardsOnly bool) (rejecting *step) {
	v.removed, v.identity = map[string]*credential{}, map[string]string{}
	anyPlan := false // a step that sets the plan may or may not have run
	hasRun := map[int]bool{}
	for i, s := range chain {
		if s.isRecheck && hasRun[s.listedAt] {
			continue
		}
		if s.when != nil && !s.always {
			holds, decided := s.when.holds(v)
			if !decided && s.undecided == rejectRequest && (s.guard || !guardsOnly) {
				return &chain[i]
			}
			if (v.anyPath && s.when.readsPath()) || (anyPlan && s.when.readsPlan()) {
				anyPlan = anyPlan || s.policy == "key-auth" || s.policy == "auth"
				continue
			}
			if (decided && !holds) || (!decided && s.undecided != runStep) {
				continue
			}
		}
		if s.run != nil && !s.run(v) && (s.guard || !guardsOnly) {
			return &chain[i]
		}

		hasRun[s.listedAt] = true
		v.passed = append(v.passed, s.policy)
	}

	return nil
}

// parseUse returns a list of steps as the gateway reads it.
func parseUse(use any) []resource.Step { return (&resource.Service{Use: []byte(toJSON(use))}).Steps() }

// inRunningOrder joins the lists of a namespace, a route and a service. Package steporder has its own test, so the
// model takes the order from it. A step that runs ahead of its listed place, and can reject, is repeated there.
func inRunningOrder(namespace, route, service []step) (chain []step) {
	steps := slices.Concat(namespace, route, service)
	for i := range steps {
		steps[i].listedAt = i
	}
	steporder.Apply(steporder.Of(parseUse(namespace), parseUse(route), nil, parseUse(service)), steps)

	var rechecks []step
	for i, s := range steps {
		chain = append(chain, s)
		isOvertaken := func(by step) bool {
			return slices.ContainsFunc(steps[i+1:], func(later step) bool { return later.listedAt < by.listedAt })
		}
		for len(rechecks) > 0 && !isOvertaken(rechecks[0]) {
			chain = append(chain, rechecks[0])
			rechecks = rechecks[1:]
		}

		if s.when != nil && isOvertaken(s) {
			traits := parseUse([]step{s})[0].Traits()
			if !traits.NeverRejects && !traits.Exclusive {
				s.isRecheck = true
				rechecks = append(rechecks, s)
			}
		}
	}
	return chain
}

// condition is a value of when.
type condition struct {
	source string
	holds  func(*visit) (holds, decided bool)
}

func (c *condition) readsPath() bool { return strings.Contains(c.source, "path") }

func (c *condition) readsPlan() bool { return strings.Contains(c.source, "plan") }

var paidTenant = &condition{
	`{header.X-Tenant}.startsWith('pa')`, func(v *visit) (bool, bool) { return v.tenant == "paid", true },
}

var conditions = []*condition{
	{`!method('GET', 'HEAD')`, func(v *visit) (bool, bool) { return v.method == http.MethodPost, true }},
	{
		`path('/admin/*')`,
		func(v *visit) (bool, bool) { return strings.HasPrefix(strings.ToLower(v.path), "/admin/"), true },
	},
	{
		`!path('/public/*')`,
		func(v *visit) (bool, bool) { return !strings.HasPrefix(strings.ToLower(v.path), "/public/"), true },
	},
	{
		`{path}.startsWith('/reports/')`,
		func(v *visit) (bool, bool) { return strings.HasPrefix(v.path, "/reports/"), true },
	},
	{
		`header({'Authorization': '*'})`,
		func(v *visit) (bool, bool) { return v.credentials[inAuthorization] != nil, true },
	},
	{`{header.X-Tenant} != 'free'`, func(v *visit) (bool, bool) { return v.tenant != "free", true }},
	paidTenant,
	{`{http.auth.user.plan} != 'gold'`, func(v *visit) (bool, bool) { return v.plan != "gold", true }},
	{`int({header.X-Level}) < 5`, func(v *visit) (bool, bool) {
		level, err := strconv.Atoi(v.level)
		return level < 5, err == nil
	}},
}

func (g generator) condition(t *rapid.T) *condition {
	if !oneIn(t, "conditional", 3) {
		return nil
	}
	return pick(t, "when", g.conditions...)
}

// generator draws resources that refer to the servers of a test.
type generator struct {
	provider string // the OpenID provider's URL
	sink     string // the URL that mirrors send to

	allKinds   []string // what focus chooses from
	kinds      []string
	conditions []*condition
	caching    bool // routes have a cache, and requests are made for it
}

// focus returns a generator for a few policies and conditions, which then meet each other often (swarm testing).
func (g generator) focus(t *rapid.T) generator {
	g.kinds = []string{pick(t, "guard", "jwt", "key-auth", "auth", "auth", "oidc", "ip")}
	for range pick(t, "policies", 1, 2, 3, 8) {
		g.kinds = append(g.kinds, pick(t, "policy", g.allKinds...))
	}
	if rapid.Bool().Draw(t, "rewrites and caches") {
		g.kinds = append(g.kinds, pick(t, "rewriter", "caddy", "module"), "cache")
	}
	g.conditions = []*condition{pick(t, "when", conditions...), pick(t, "when", conditions...)}
	return g
}

// stepGenerators must have an entry for each registered policy.
var stepGenerators = map[string]func(generator, *rapid.T) step{
	"auth":     generator.auth,
	"caddy":    generator.caddy,
	"cors":     generator.cors,
	"ip":       generator.ip,
	"jwt":      func(_ generator, t *rapid.T) step { return drawJWT(t).step },
	"key-auth": func(_ generator, t *rapid.T) step { return drawKeyAuth(t, new(false)).step },
	"module":   generator.module,
	"oidc":     generator.oidc,
	"authenticate": func(_ generator, t *rapid.T) step {
		return withClaims(t, object{"module": "login"}, func(v *visit) *credential {
			if c := v.bearer(); c != nil && c.issuer == staff {
				return c
			}
			return nil
		})
	},
	"basic-auth": func(generator, *rapid.T) step { // no client has the password of its user
		return step{
			options: object{"secret": "passwords"}, guard: true, undecided: runStep,
			run: func(*visit) bool { return false },
		}
	},
	"cache": func(_ generator, t *rapid.T) step {
		return step{
			options: pick(t, "options", object{"ttl": "1h"}, object{"ttl": "1h"}, object{}), undecided: skipStep,
		}
	},
	"concurrency": func(generator, *rapid.T) step {
		return step{options: object{"limit": 1000}, undecided: skipStep}
	},
	"grpc-web":    func(generator, *rapid.T) step { return step{options: object{}} },
	"idempotency": func(generator, *rapid.T) step { return step{options: object{}} },
	"websocket": func(generator, *rapid.T) step {
		return step{options: object{"allow_http": true}, undecided: runStep}
	},
	"headers": func(generator, *rapid.T) step {
		return step{options: object{"response_set": object{"X-Frame-Options": "DENY"}}}
	},
	"redirect": func(generator, *rapid.T) step {
		options := object{"scheme": "https", "host": "moved.test"}
		// It is no guard: removing a redirect of all clients alike needs no warning.
		return step{options: options, run: func(*visit) bool { return false }}
	},
	"llm": func(generator, *rapid.T) step { // no POST has a model
		return step{
			options: object{}, undecided: runStep, run: func(v *visit) bool { return v.method != http.MethodPost },
		}
	},
	"mirror": func(g generator, _ *rapid.T) step {
		return step{options: object{"to": g.sink}, undecided: skipStep}
	},
	"rate-limit": func(_ generator, t *rapid.T) step {
		return step{
			options:   object{"limit": 1e9, "window": "1s", "by": pick(t, "by", "all", "{http.auth.user.id}")},
			undecided: runStep,
		}
	},
	"validate": func(generator, *rapid.T) step {
		return step{
			options:   object{"headers": object{"required": []string{"X-Tenant"}}},
			undecided: runStep,
			run:       func(v *visit) bool { return v.tenant != "" },
		}
	},
}

// stepKinds lists what use can name.
func stepKinds() []string { return append(policy.Names(), "module") }

func (g generator) stepOf(t *rapid.T, kind string) step {
	s := stepGenerators[kind](g, t)
	s.policy = kind
	return s
}

func (g generator) step(t *rapid.T) step {
	s := g.stepOf(t, pick(t, "policy", g.kinds...))
	s.when = g.condition(t)
	return s
}

// steps draws a list with one of the given lengths. Some end with a cache, where it is most effective.
func (g generator) steps(t *rapid.T, lengths ...int) []step {
	list := []step{}
	for range pick(t, "steps", lengths...) {
		list = append(list, g.step(t))
	}
	if len(list) > 0 && slices.Contains(g.kinds, "cache") && rapid.Bool().Draw(t, "cached") {
		list = append(list, g.stepOf(t, "cache"))
	}
	return list
}

// method is a step that auth can list.
type method struct {
	step
	presented func(*visit) bool
}

// claimRules are values of the option claims, with the users who satisfy them.
var claimRules = []struct {
	claims object
	admits []string // nil for all
}{
	{object{}, nil},
	{object{}, nil},
	{object{"role": "Admin"}, []string{"ada"}},
	{object{"role": []string{"Admin", "Editor"}}, []string{"ada", "bob"}},
	{object{"uid": int64(1234567)}, []string{"eve"}},
}

// withClaims completes a step of jwt or oidc. find returns the credential that the step accepts, or nil.
func withClaims(t *rapid.T, options object, find func(*visit) *credential) step {
	rule := pick(t, "claims", claimRules...)
	headers := pick(
		t, "headers", map[string]string{"X-User": "sub"}, map[string]string{"X-User": "sub", "X-Uid": "uid"},
		map[string]string{},
	)

	options["headers"] = headers
	if len(rule.claims) > 0 {
		options["claims"] = rule.claims
	}
	return step{
		options: options, guard: true, undecided: runStep, identity: slices.Sorted(maps.Keys(headers)),
		run: func(v *visit) bool {
			c := find(v)
			if c == nil || (rule.admits != nil && !slices.Contains(rule.admits, c.user)) {
				return false
			}
			v.users = append(v.users, c.issuer+" "+c.user)
			for header := range headers {
				v.identity[header] = c.identity(header)
			}
			return true
		},
	}
}

func drawJWT(t *rapid.T) method {
	issuer, cookie := pick(t, "issuer", staff, staff, partners), rapid.Bool().Draw(t, "cookie")
	options := object{"issuer": issuer, "secret": "tokens"}
	if cookie {
		options["cookie"] = "token"
	}

	token := func(v *visit) *credential {
		if cookie && v.credentials[inAuthorization] == nil {
			return v.credentials[inTokenCookie]
		}
		return v.bearer()
	}

	presented := func(v *visit) bool { return token(v) != nil || (cookie && v.credentials[inTokenCookie] != nil) }
	return method{presented: presented, step: withClaims(t, options, func(v *visit) *credential {
		if c := token(v); c != nil && c.issuer == issuer {
			return c
		}
		return nil
	})}
}

func (g generator) oidc(t *rapid.T) step {
	return withClaims(t, object{
		"issuer": g.provider, "client_id": openid.ClientID, "secret": "login",
	}, func(v *visit) *credential {
		if c := v.credentials[inSessionCookie]; c != nil && c.issuer == provider {
			return c
		}
		return nil
	})
}

// drawKeyAuth draws key-auth. When it runs, besideJWT says whether its step also has a method jwt.
func drawKeyAuth(t *rapid.T, besideJWT *bool) method {
	options, places := object{"forward": oneIn(t, "forward", 4)}, []place{inKeyHeader, inAuthorization}
	if rapid.Bool().Draw(t, "other places") {
		maps.Copy(options, object{"key_header": "X-API-Key", "key_query": "apikey", "key_cookie": "key"})
		places = []place{inKeyHeader, inQuery, inKeyCookie}
	}

	goldOnly, setsUser := oneIn(t, "plans", 3), rapid.Bool().Draw(t, "headers")
	s := step{options: options, guard: true, undecided: runStep}
	if goldOnly {
		options["plans"] = "gold"
	}
	if setsUser {
		options["headers"], s.identity = object{"X-User": "id"}, []string{"X-User"}
	}

	// keys returns the different keys of a request.
	keys := func(v *visit) []*credential {
		found := []*credential{v.removed[toJSON(places)]}
		for _, p := range places {
			if p != inAuthorization || v.bearer() != nil {
				found = append(found, v.credentials[p])
			}
		}
		return slices.CompactFunc(
			slices.DeleteFunc(found, func(c *credential) bool { return c == nil }),
			func(a, b *credential) bool { return a.value == b.value },
		)
	}

	s.run = func(v *visit) bool {
		found := keys(v)
		if token := v.bearer(); len(found) == 2 && found[1] == token {
			isKey := token.value == keyValue(v.namespace, token.user, v.keyVersion)
			if forJWT := *besideJWT && strings.Count(token.value, ".") >= 2; !isKey && !forJWT {
				found = found[:1] // it is the application's
			}
		}
		if len(found) != 1 || found[0].value != keyValue(v.namespace, found[0].user, v.keyVersion) ||
			(goldOnly && plans[found[0].user] != "gold") {
			return false
		}

		key := found[0]
		v.plan, v.users = plans[key.user], append(v.users, "consumer "+key.user)
		if setsUser {
			v.identity["X-User"] = key.user
		}
		if options["forward"] == false {
			v.removed[toJSON(places)] = key
			for _, p := range places {
				if p != inAuthorization || (v.bearer() != nil && v.bearer().value == key.value) {
					v.credentials[p] = nil
				}
			}
		}

		return true
	}

	return method{s, func(v *visit) bool { return len(keys(v)) > 0 }}
}

func (generator) auth(t *rapid.T) step {
	var methods []method
	var listed []object
	hasJWT := false
	drawKey := func(t *rapid.T) method { return drawKeyAuth(t, &hasJWT) }
	s, optional := step{guard: true, undecided: runStep}, rapid.Bool().Draw(t, "optional")

	for range pick(t, "methods", 1, 2, 2, 3) {
		name := pick(t, "method", "jwt", "key-auth")
		m := map[string]func(*rapid.T) method{"jwt": drawJWT, "key-auth": drawKey}[name](t)
		hasJWT = hasJWT || name == "jwt"
		methods, listed, s.identity = append(methods, m), append(
			listed, object{name: m.options},
		), append(s.identity, m.identity...)
	}

	s.options, s.guard = object{"any": listed, "optional": optional}, !optional
	s.run = func(v *visit) bool {
		return slices.ContainsFunc(methods, func(m method) bool { return m.run(v) }) ||
			(optional && !slices.ContainsFunc(methods, func(m method) bool { return m.presented(v) }))
	}
	return s
}

func (generator) ip(t *rapid.T) step {
	rule, inside := pick(t, "rule", "allow", "deny"), rapid.Bool().Draw(t, "private range")
	return step{
		options: object{rule: map[bool]string{true: "10.0.0.0/8", false: "192.0.2.0/24"}[inside]}, guard: true,
		undecided: runStep,
		run:       func(v *visit) bool { return (strings.HasPrefix(v.address, "10.") == inside) == (rule == "allow") },
	}
}

func (generator) cors(t *rapid.T) step {
	allowed := pick(t, "origin", origin, "https://other.test")
	return step{options: object{"origins": allowed}, undecided: skipStep, run: func(v *visit) bool {
		if v.cors == nil {
			v.cors = new(allowed == origin)
		}
		return true
	}}
}

func (g generator) caddy(t *rapid.T) step {
	directives := []string{"rewrite", "rewrite", "header", "basic_auth", "error", "redir"}
	if g.caching {
		directives = []string{
			"rewrite", "basic_auth", "response header", "response header", "response header", "variant", "placeholders",
			"placeholders",
		}
	}

	switch pick(t, "directive", directives...) {
	case "response header":
		return step{options: "header " + pick(t, "header", responseHeaderEdits...)}
	case "variant":
		return step{options: "request_header X-Variant {header.X-Tenant}"}
	case "placeholders":
		return showPlaceholders()
	case "rewrite":
		to := pick(t, "to", "/admin/x", "/public/x")
		return withRewrite(step{options: "rewrite * " + to}, to)

	case "basic_auth":
		return step{options: "basic_auth {\nada " + passwordHash() + "\n}", guard: true, run: func(v *visit) bool {
			c := v.credentials[inAuthorization]
			v.users = append(v.users, "basic ada")
			return c != nil && c.issuer == basic
		}}

	case "error":
		return step{options: "error 403", guard: true, run: func(*visit) bool { return false }}
	case "redir":
		return step{
			options: "redir https://moved.test{uri}", guard: true, redirects: true,
			run: func(*visit) bool { return false },
		}
	}

	return step{options: "header X-Frame-Options DENY"}
}

// showPlaceholders passes placeholders to the upstream. With a condition, that would have to name the header in Vary.
func showPlaceholders() step {
	return step{
		policy:  "caddy",
		options: `request_header X-Seen "{http.request.orig_uri.path} {http.auth.user.id}"`,
		always:  true,
	}
}

func (generator) module(t *rapid.T) step {
	if rapid.Bool().Draw(t, "rewrites") {
		to := pick(t, "to", "/admin/x", "/public/x")
		return withRewrite(step{module: "rewrite", options: object{"to": to}}, to)
	}
	return guardModule(pick(t, "pass", "a", "b"))
}

func guardModule(pass string) step {
	return step{
		policy:  "module",
		module:  "guard",
		options: object{"pass": pass},
		guard:   true,
		run:     func(v *visit) bool { return v.pass == pass },
	}
}

func withRewrite(s step, to string) step {
	s.rewrites, s.run = true, func(v *visit) bool {
		v.path = to
		return true
	}
	return s
}

// modules are the sources of the modules that steps name.
var modules = map[string]string{
	"login": `import { verify } from "dgate/jwt";
	import { getSecret } from "dgate/secret";
	export const authenticate = async (ctx) => {
		try {
			return await verify(ctx.request().headers.get("Authorization"), { secret: getSecret("tokens"), issuer: "` + staff + `" });
		} catch {
			return false;
		}
	};`,
	"rewrite": `export const requestModifier = (ctx) => { ctx.request().path = ctx.options.to; };`,
	"guard": `export const requestModifier = (ctx) => {
		const pass = ctx.request().headers.get("X-Pass");
		if (pass === "throw") throw new Error("no pass");
		if (pass !== (ctx.options?.pass ?? "a")) return new Response("", { status: 403 });
	};`,
}
