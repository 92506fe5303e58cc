package kong

import (
	"slices"
	"strings"
)

// identityHeader is the header in which Kong sends the consumer upstream.
const identityHeader = "X-Consumer-Username"

const (
	userPlaceholder           = "{http.auth.user.id}"
	identityHeaderPlaceholder = "{header." + identityHeader + "}"
	hasBasicCredentials       = "{header.Authorization}.matches('(?i)^basic ')" // a condition
)

// identity says how the steps after authentication can find out who the consumer is.
type identity struct {
	consumerNamePlaceholder string    // has the consumer's name; empty if there is none
	lacksPlaceholder        bool      // whether there is a consumer, but no placeholder for it
	rejectedAnonymous       *consumer // an anonymous consumer that no admitted request has
}

// isOneOf returns a condition that holds for the requests of the given consumers.
func (id identity) isOneOf(consumers []*consumer) string {
	names := make([]string, len(consumers))
	for i, cons := range consumers {
		names[i] = cons.name
		if id.consumerNamePlaceholder == identityHeaderPlaceholder {
			names[i] = cons.identityHeaderValue
		}
	}
	if len(names) == 1 {
		return compare(id.consumerNamePlaceholder, "==", names[0])
	}
	return id.consumerNamePlaceholder + " in [" + quoteAll(names) + "]"
}

// acl is the configuration of the plugin acl, with groups as tags. The zero value admits everyone.
type acl struct {
	allow, deny []string
	sendGroups  bool
}

func (a acl) admits(cons *consumer) bool {
	isInAny := func(groups []string) bool {
		return slices.ContainsFunc(cons.groups, func(group string) bool { return slices.Contains(groups, group) })
	}
	return !isInAny(a.deny) && (a.allow == nil || isInAny(a.allow))
}

// readACL returns the configuration of the route's acl plugin, or the zero value if it has none. It adds the plugin's
// problems that close the route, so that it rejects all requests, to ch.blockers.
func (ch *chain) readACL() (a acl) {
	p := ch.pluginsForAllConsumers["acl"]
	if p == nil {
		return a
	}

	converted := p.runConverter(func(p *plugin, _ *conversion) {
		for _, group := range slices.Concat(p.config.texts("allow"), p.config.texts("whitelist")) {
			a.allow = append(a.allow, tagOf(group))
		}
		for _, group := range slices.Concat(p.config.texts("deny"), p.config.texts("blacklist")) {
			a.deny = append(a.deny, tagOf(group))
		}

		if (a.allow == nil) == (a.deny == nil) {
			p.config.reportInvalid("allow", "or deny is required, and not both")
		}
		a.sendGroups = !p.config.boolean("hide_groups_header", false)
	})
	ch.blockers = append(ch.blockers, converted.blockers...)
	return a
}

// authMethod is a converted authentication plugin.
type authMethod struct {
	verifySteps         []step // alternatives; without any, it admits nobody
	afterSteps          []step // run after a successful verification
	identifySteps       []step // also run after a successful verification; they set identityHeader
	lacksIdentityHeader bool   // whether identityHeader stays unset
}

// convertAuthentication converts the authentication plugins together with acl. Kong requires every plugin that lacks
// the option anonymous to accept a request, and takes the consumer from the last. If all have the option, the first
// that accepts the request counts.
func (ch *chain) convertAuthentication() {
	required, optional, anonymous := ch.authPlugins()
	ch.authenticates = required != nil || optional != nil
	rules := ch.readACL()

	firstAuthStep := len(ch.steps)
	switch {
	case required != nil:
		// The optional plugins get no steps, but their problems still close the route.
		for _, p := range optional {
			ch.blockers = append(ch.blockers, p.blockingFindings...)
		}
		ch.requireAllMethods(required, rules)
	case optional != nil && anonymous != nil:
		ch.steps = append(ch.steps, step{policy: "caddy", options: clearIdentityDirectives})
		ch.convertWithAnonymous(optional, rules, anonymous)
	case ch.pluginsForAllConsumers["acl"] != nil:
		ch.route.converter.report(
			Differs,
			ch.pluginsForAllConsumers["acl"].startLine,
			"plugin acl rejects every request on a route without jwt, key-auth or basic-auth",
		)
		ch.steps = append(ch.steps, guardStep("error 401"))
	}
	ch.addConsumerHeaderSteps(rules)

	// The steps of a route's own plugins do not move to its service.
	staysOnRoute := ch.routeHasOwnPlugin("jwt", "key-auth", "basic-auth", "acl")
	for i := firstAuthStep; i < len(ch.steps); i++ {
		ch.steps[i].staysOnRoute = staysOnRoute
	}
}

// authPlugins returns the authentication plugins without and with the option anonymous. anonymous is the consumer that
// the last of the optional ones names, or nil.
func (ch *chain) authPlugins() (required, optional []*plugin, anonymous *consumer) {
	for _, name := range []string{"jwt", "key-auth", "basic-auth"} {
		p := ch.pluginsForAllConsumers[name]
		if p == nil {
			continue
		}
		if p.config.text("anonymous") == "" {
			required = append(required, p)
			continue
		}
		optional = append(optional, p)
		anonymous, _ = resolveRefField[*consumer](p.config, "anonymous", "consumer")
	}
	return required, optional, anonymous
}

// routeHasOwnPlugin reports whether one of the named plugins is configured on the route itself.
func (ch *chain) routeHasOwnPlugin(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		p := ch.pluginsForAllConsumers[name]
		return p != nil && p.route != nil
	})
}

// requireAllMethods adds the steps of plugins that must all accept a request. Only the last identifies the consumer, so
// rules apply only to that.
func (ch *chain) requireAllMethods(plugins []*plugin, rules acl) {
	ch.skipsAuthOnPreflight = true // until a plugin runs on preflights
	ch.steps = append(ch.steps, step{policy: "caddy", options: clearIdentityDirectives})

	const isLast = true
	last := len(plugins) - 1
	for _, p := range plugins[:last] {
		ch.requireMethod(p, acl{}, !isLast)
	}
	ch.requireMethod(plugins[last], rules, isLast)
}

// clearIdentityDirectives removes the headers that Kong overwrites, which an upstream may trust.
// An application's own headers, such as X-Consumer-Region, pass.
const clearIdentityDirectives = `request_header -X-Consumer-ID
request_header -X-Consumer-Custom-ID
request_header -X-Consumer-Username
request_header -X-Consumer-Groups
request_header -X-Credential-Identifier
request_header -X-Anonymous-Consumer
`

// clearIdentityOnOpenRoutes adds the step clearIdentityDirectives to the routes without authentication, if another
// route of their service has that step. On such routes Kong passes the client's identity headers on, and the upstream
// cannot tell them from verified ones. The service's field identityHeaders is no substitute: it knows the consumer only
// for key-auth, and knows neither Kong's usernames nor its IDs.
func clearIdentityOnOpenRoutes(chains []*chain) {
	getsIdentity := map[*service]bool{}
	for _, ch := range chains {
		if ch.authenticates && ch.route.service != nil {
			getsIdentity[ch.route.service] = true
		}
	}

	for _, ch := range chains {
		if !ch.authenticates && getsIdentity[ch.route.service] {
			ch.steps = slices.Insert(
				ch.steps, 0, step{policy: "caddy", options: clearIdentityDirectives, staysOnRoute: true},
			)
		}
	}
}

// convertAuthPlugin converts one authentication plugin, and adds its problems that close the route to ch.blockers. sole
// says that no other plugin can accept the request instead.
func (ch *chain) convertAuthPlugin(p *plugin, rules acl, sole bool) (m authMethod) {
	result := p.runConverter(func(p *plugin, v *conversion) {
		switch p.name {
		case "key-auth":
			m = convertKeyAuth(p, rules)
		case "jwt":
			m = convertJWT(p, v, rules, sole)
		default:
			m = convertBasicAuth(p, v, rules)
		}
	})

	ch.blockers = append(ch.blockers, result.blockers...)
	if m.verifySteps == nil && result.blockers == nil {
		p.converter.report(
			Differs, p.startLine, "%s has no usable credentials of a permitted consumer, so it admits nobody", p.label,
		)
	}
	return m
}

// requireMethod adds the steps of a plugin that every request must pass. If it is the last, it identifies the consumer.
func (ch *chain) requireMethod(p *plugin, rules acl, isLast bool) {
	const sole, optional = true, false
	m := ch.convertAuthPlugin(p, rules, sole)
	steps := append([]step{anyOf(m.verifySteps, optional)}, m.afterSteps...)
	if isLast && m.verifySteps != nil {
		steps = append(steps, m.identifySteps...)
		ch.identity = identityAfter(p, m)
	}

	condition := ""
	// With acl, preflights need credentials all the same, because acl rejects a request without a consumer.
	if !p.config.boolean("run_on_preflight", true) && ch.pluginsForAllConsumers["acl"] == nil {
		condition = "!method('OPTIONS')"
	}

	ch.skipsAuthOnPreflight = ch.skipsAuthOnPreflight && condition != ""
	const staysOnRoute = false
	ch.addSteps(steps, condition, staysOnRoute)
}

// identityAfter returns how later steps find the consumer that a plugin, converted to m, has identified.
func identityAfter(p *plugin, m authMethod) identity {
	switch {
	case p.name == "key-auth":
		return identity{consumerNamePlaceholder: userPlaceholder}
	case m.lacksIdentityHeader:
		return identity{lacksPlaceholder: true}
	}
	return identity{consumerNamePlaceholder: identityHeaderPlaceholder}
}

// anyOf returns one step that accepts what any of some key-auth and jwt steps accepts. If it is optional, requests
// without credentials pass too.
func anyOf(steps []step, optional bool) step {
	switch {
	case len(steps) == 0:
		return guardStep("error 401")
	case len(steps) == 1 && !optional:
		return step{policy: steps[0].policy, options: steps[0].options, guard: true}
	}
	return step{
		policy:  "auth",
		options: options{{"any", steps}}.withUnlessEmpty("optional", optional),
		guard:   !optional,
	}
}

// convertWithAnonymous converts authentication plugins that all fall back to an anonymous consumer, so that any one of
// them may accept a request.
func (ch *chain) convertWithAnonymous(plugins []*plugin, rules acl, anonymous *consumer) {
	ch.identity = identity{consumerNamePlaceholder: identityHeaderPlaceholder}
	terminatesAnonymous := func(p *plugin) bool {
		// 503 is Kong's default.
		return p.consumer == anonymous && !p.config.has("trigger") && p.config.integer("status_code", 503) >= 400
	}
	// Guests, the requests without credentials, are in effect rejected if acl excludes the anonymous consumer, or if
	// request-termination ends that consumer's requests.
	admitsGuests := rules.admits(anonymous) &&
		!slices.ContainsFunc(ch.consumerPlugins["request-termination"], terminatesAnonymous)

	bearer, basic := ch.convertAlternatives(plugins, rules, admitsGuests)
	ch.addAlternativeSteps(bearer, basic, admitsGuests)

	if !admitsGuests {
		// Without credentials of its own, no admitted request can have the anonymous consumer.
		if anonymous.credentials[keyList] == nil && anonymous.credentials[jwtList] == nil &&
			anonymous.credentials[basicList] == nil {
			ch.identity.rejectedAnonymous = anonymous
		}
		return
	}

	// A request that no plugin has identified gets the anonymous consumer.
	guest := caddyStep("request_header "+identityHeader+" "+anonymous.name, "request_header X-Anonymous-Consumer true")
	ch.steps = append(ch.steps, guest.onlyIf(identityHeaderPlaceholder+" == ''"))
	ch.route.converter.report(
		Omitted, plugins[0].config.line("anonymous"),
		"%s: only requests without credentials are anonymous; invalid ones get 401", plugins[0].label,
	)
}

// convertAlternatives converts authentication plugins of which any one may accept a request. bearer combines key-auth
// and jwt, which can be alternatives within one step, and basic is basic-auth. admitsGuests says whether requests
// without credentials pass.
func (ch *chain) convertAlternatives(plugins []*plugin, rules acl, admitsGuests bool) (bearer, basic authMethod) {
	for _, p := range plugins {
		const sole = false
		m := ch.convertAuthPlugin(p, rules, sole)
		if m.lacksIdentityHeader {
			ch.closeRoute(p.startLine, "%s: anonymous with a key_claim_name other than iss has no equivalent", p.label)
		}
		if !admitsGuests && !p.config.boolean("run_on_preflight", true) && ch.pluginsForAllConsumers["acl"] == nil {
			p.converter.report(
				Omitted, p.config.line("run_on_preflight"),
				"%s: run_on_preflight together with anonymous; OPTIONS needs credentials", p.label,
			)
		}

		if p.name == "basic-auth" {
			basic = m
			if m.verifySteps != nil {
				basic.verifySteps[0].guard = !admitsGuests
			}
		} else {
			bearer = authMethod{
				verifySteps:   append(bearer.verifySteps, m.verifySteps...),
				afterSteps:    append(bearer.afterSteps, m.afterSteps...),
				identifySteps: append(bearer.identifySteps, m.identifySteps...),
			}
		}
	}
	return bearer, basic
}

// addAlternativeSteps adds the steps of the methods from [chain.convertAlternatives]. basic_auth cannot be an
// alternative within one step, so a condition on the Authorization header chooses between it and the other methods.
func (ch *chain) addAlternativeSteps(bearer, basic authMethod, admitsGuests bool) {
	// The condition of each step may read the Authorization header, so basic.afterSteps, which remove it, come last.
	basicSteps := slices.Concat(basic.verifySteps, basic.identifySteps, basic.afterSteps)
	bearerSteps := slices.Concat(
		[]step{anyOf(bearer.verifySteps, admitsGuests)}, bearer.afterSteps, bearer.identifySteps,
	)

	const always, staysOnRoute = "", false
	switch {
	case bearer.verifySteps == nil && basic.verifySteps != nil && !admitsGuests:
		ch.addSteps(basicSteps, always, staysOnRoute)
	case bearer.verifySteps == nil && admitsGuests:
		ch.addSteps(basicSteps, hasBasicCredentials, staysOnRoute)
	case basic.verifySteps == nil:
		ch.addSteps(bearerSteps, always, staysOnRoute)
	default:
		ch.addSteps(bearerSteps, not(hasBasicCredentials), staysOnRoute)
		ch.addSteps(basicSteps, hasBasicCredentials, staysOnRoute)
	}
}

// convertKeyAuth converts the plugin key-auth, for the consumers that rules admit.
func convertKeyAuth(p *plugin, rules acl) authMethod {
	config := p.config
	keyNames := config.texts("key_names")
	if keyNames == nil {
		keyNames = []string{"apikey"}
	}

	var opts options
	if config.boolean("key_in_header", true) {
		opts.set("key_header", keyNames)
		config.reportHeadersDroppedByCaddy("key_names", keyNames...)
	}
	if config.boolean("key_in_query", true) {
		opts.set("key_query", keyNames[0])
		if len(keyNames) > 1 {
			p.converter.report(
				Omitted, config.line("key_names"), "%s: in the query, only the first of key_names is read", p.label,
			)
		}
	}

	opts.set("forward", !config.boolean("hide_credentials", false))
	if !config.boolean("key_in_header", true) && !config.boolean("key_in_query", true) {
		return authMethod{} // no request can have a key, so it admits nobody
	}

	opts.set("tags", rules.allow)
	// headers maps the headers for the upstream to the fields of the consumer.
	headers := options{{identityHeader, "id"}}
	if rules.sendGroups {
		headers.set("X-Consumer-Groups", "tags")
	}
	m := authMethod{verifySteps: []step{{policy: "key-auth", options: opts.withUnlessEmpty("headers", headers)}}}

	// key-auth has only an allow list of tags, so a deny list becomes a step of its own.
	if rules.deny != nil {
		m.afterSteps = []step{denyTagsStep(rules.deny)}
	}
	return m
}

// denyTagsStep returns a step that rejects the consumers with one of the tags.
func denyTagsStep(tags []string) step {
	alternatives := make([]string, len(tags))
	for i, tag := range tags {
		alternatives[i] = literalRegexp(tag)
	}
	hasTag := "(^| )(" + strings.Join(alternatives, "|") + ")( |$)"
	return caddyStep("error 403").onlyIf("{http.auth.user.tags}.matches(" + quote(hasTag) + ")")
}

// login is a credential that identifies a consumer by a user name or an issuer.
type login struct {
	name     string
	consumer *consumer
}

// identifyBy returns a step that sets identityHeader to the consumer's name, given the placeholder that has the
// verified name of a login.
func identifyBy(placeholder string, logins []login) step {
	set := "request_header " + identityHeader + " "

	// The simple cases: all logins belong to one consumer, or each has the name of its consumer.
	if !slices.ContainsFunc(logins, func(l login) bool { return l.consumer != logins[0].consumer }) {
		return caddyStep(set + logins[0].consumer.name)
	}
	if !slices.ContainsFunc(logins, func(l login) bool { return l.name != l.consumer.name }) {
		return caddyStep(set + placeholder)
	}

	// Otherwise the header is set to =LOGIN, and one replacement for each login turns that into its consumer's name.
	lines := []string{set + "=" + placeholder} // no consumer's name begins with =, so only one replacement applies
	for _, l := range logins {
		find, _ := caddyfileToken("^=" + literalRegexp(l.name) + "$") // the callers have rejected other names
		lines = append(lines, set+find+" "+l.consumer.name)
	}
	return caddyStep(lines...)
}
