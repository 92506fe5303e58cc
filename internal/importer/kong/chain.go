package kong

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// conversion is the result of converting a plugin, or all plugins of a route.
type conversion struct {
	steps    []step
	blockers []*Finding // findings for which the route must be closed: it then rejects all requests

	upstreamPath    *template // replaces the upstream path
	preserveHost    bool
	alwaysResponds  bool // no request gets past it
	changesIdentity bool // whether it edits identityHeader
}

// template is a value of request-transformer.
type template struct {
	expanded
	line int
}

// chain is a route with the plugins that apply to it.
type chain struct {
	conversion
	route                *route
	stripsPath           bool
	concatenatesPaths    bool // path_handling v1
	guarded              bool
	authenticates        bool // whether it has an authentication plugin, and so the step clearIdentityDirectives
	skipsAuthOnPreflight bool // whether authentication skips OPTIONS

	pluginsForAllConsumers map[string]*plugin   // by name, the one that applies to any consumer
	consumerPlugins        map[string][]*plugin // by name, overrides for one consumer each
	identity               identity
}

// pluginsBeforeIdentity lists the plugins that run before the consumer is known, or that determine it.
var pluginsBeforeIdentity = []string{"correlation-id", "cors", "jwt", "key-auth", "basic-auth", "acl"}

// converters has the plugins that become steps, in the order in which Kong runs them. The entry without a name stands
// for authentication and acl. [chain.convertPlugins] supplies the conversions that are nil here.
var converters = []struct {
	name    string
	convert func(*plugin, *conversion)
}{
	{"pre-function", convertFunction},
	{"correlation-id", convertCorrelationID},
	{"cors", convertCORS},
	{"", nil},
	{"ip-restriction", convertIPRestriction},
	{"request-size-limiting", convertSizeLimit},
	{"rate-limiting", nil},
	{"request-transformer", convertRequestTransformer},
	{"response-transformer", convertResponseTransformer},
	{"redirect", convertRedirect},
	{"proxy-cache", convertCache},
	{"request-termination", convertTermination},
	{"post-function", convertFunction},
}

// guardPlugins are the converted plugins that reject clients for who they are.
var guardPlugins = []string{"jwt", "key-auth", "basic-auth", "acl", "ip-restriction", "request-termination"}

// precedence orders the scopes of plugins with the same name. Only the one with the highest result runs.
func (s scope) precedence() int {
	route := boolToInt(s.route != nil)
	service := boolToInt(s.service != nil)
	consumer := boolToInt(s.consumer != nil)

	// More specific scopes win. Among equally many parts, the consumer counts most, then the route.
	return 8*(route+service+consumer) + 4*consumer + 2*route + service
}

// newChain converts the plugins that apply to a route, in Kong's order.
func (c *converter) newChain(r *route) *chain {
	protocols := r.texts("protocols")
	onlyGRPC := len(protocols) > 0 &&
		!slices.ContainsFunc(protocols, func(p string) bool { return !strings.HasPrefix(p, "grpc") })

	ch := &chain{
		route:             r,
		stripsPath:        r.boolean("strip_path", !onlyGRPC),
		concatenatesPaths: r.choice("path_handling", "v0", "v1") == "v1", // the first choice is the default
	}

	ch.preserveHost = r.boolean("preserve_host", false)
	ch.blockers = slices.Clone(r.blockingFindings)
	if r.service != nil {
		ch.blockers = append(ch.blockers, r.service.blockingFindings...)
	}

	ch.requireTLS(protocols)
	ch.selectPlugins()
	ch.convertPlugins()

	ch.guarded = ch.blockers != nil ||
		slices.ContainsFunc(guardPlugins, func(name string) bool { return ch.pluginsForAllConsumers[name] != nil })
	return ch
}

// convertPlugins adds the steps of the selected plugins in Kong's order, and then reports those without a converter.
func (ch *chain) convertPlugins() {
	unconverted := ch.namesWithoutConverter()
	for _, entry := range converters {
		if entry.name == "" { // the place of authentication and acl in the order
			ch.convertAuthentication()
			continue
		}
		// Set the X-Forwarded headers after the transformers, so that they override a transformer's values, as in Kong.
		if entry.name == "proxy-cache" && ch.route.service != nil {
			ch.steps = append(ch.steps, forwardedHeaderSteps()...)
		}
		ch.addPlugins(entry.name, func(p *plugin) *conversion {
			if entry.convert == nil { // rate-limiting, whose conversion depends on the route
				return p.runConverter(ch.convertRateLimit)
			}
			if p.cachedConversion == nil {
				p.cachedConversion = p.runConverter(entry.convert)
			}
			return p.cachedConversion
		})
	}

	for _, name := range unconverted {
		ch.addPlugins(name, reportUnconverted)
	}
}

// namesWithoutConverter returns the sorted names of the selected plugins that are neither in converters nor in
// pluginsBeforeIdentity.
func (ch *chain) namesWithoutConverter() []string {
	names := map[string]bool{}
	for name := range ch.pluginsForAllConsumers {
		names[name] = true
	}
	for name := range ch.consumerPlugins {
		names[name] = true
	}

	for _, name := range pluginsBeforeIdentity {
		delete(names, name)
	}
	for _, entry := range converters {
		delete(names, entry.name)
	}
	return slices.Sorted(maps.Keys(names))
}

// requireTLS adds a step that rejects or redirects plaintext requests, if the route lists only protocols with TLS.
func (ch *chain) requireTLS(protocols []string) {
	status := ch.route.integer("https_redirect_status_code", 426)
	isPlaintext := func(p string) bool { return p == "http" || p == "grpc" || p == "ws" }
	if len(protocols) == 0 || slices.ContainsFunc(protocols, isPlaintext) {
		return
	}

	s := caddyStep(`error "Please use HTTPS protocol" 426`)
	if status/100 == 3 {
		s = caddyStep("redir https://{host}{uri} " + strconv.Itoa(status))
	}
	s.staysOnRoute = true
	tlsAtProxy := and(trustedProxy, "{header.X-Forwarded-Proto} == 'https'")
	ch.steps = append(ch.steps, s.onlyIf(and("!protocol('https')", not(tlsAtProxy))))
}

// selectPlugins finds the plugin of each name that Kong would run.
func (ch *chain) selectPlugins() {
	r := ch.route
	pluginsByScope := ch.route.converter.plugins
	candidates := slices.Concat(pluginsByScope[scope{route: r}], pluginsByScope[scope{}])
	if r.service != nil {
		candidates = slices.Concat(
			pluginsByScope[scope{route: r, service: r.service}], pluginsByScope[scope{service: r.service}], candidates,
		)
	}
	slices.SortStableFunc(candidates, func(a, b *plugin) int { return b.precedence() - a.precedence() })

	ch.pluginsForAllConsumers = map[string]*plugin{}
	ch.consumerPlugins = map[string][]*plugin{}
	type override struct {
		name     string
		consumer *consumer
	}
	overridden := map[override]bool{}

	// The candidates are in order of precedence, so the first for each name and consumer wins. Whether the plugin of a
	// consumer applies depends on the route's authentication, so addPlugins decides that for the winners.
	for _, p := range candidates {
		p.appliesToSomeRoute = p.appliesToSomeRoute || p.consumer == nil
		key := override{p.name, p.consumer}
		switch {
		case ch.pluginsForAllConsumers[p.name] != nil || overridden[key]: // a plugin with higher precedence has won
			p.appliesToSomeRoute = true
		case p.consumer == nil:
			ch.pluginsForAllConsumers[p.name] = p
		default:
			overridden[key] = true
			ch.consumerPlugins[p.name] = append(ch.consumerPlugins[p.name], p)
		}
	}
}

// addConsumerPlugins adds the steps of the plugins with a name that are for single consumers, each under a condition.
// Consumers whose steps are equal share them. It returns the consumers that these conditions select.
func (ch *chain) addConsumerPlugins(name string, convert func(*plugin) *conversion) []*consumer {
	var consumersWithOverride []*consumer
	var keys []string // the JSON of each distinct list of steps, in the order of first occurrence
	consumersByKey := map[string][]*consumer{}
	stepsByKey := map[string][]step{}
	for _, p := range ch.consumerPlugins[name] {
		steps, ok := ch.convertConsumerPlugin(p, convert)
		if !ok {
			continue
		}

		key := string(toJSON(steps))
		if consumersByKey[key] == nil {
			keys = append(keys, key)
			stepsByKey[key] = steps
		}
		consumersByKey[key] = append(consumersByKey[key], p.consumer)
		consumersWithOverride = append(consumersWithOverride, p.consumer)
	}

	// Without a placeholder for the consumer's name, no step can be limited to some consumers.
	if ch.identity.consumerNamePlaceholder == "" {
		return nil
	}

	anyIsForRoute := slices.ContainsFunc(ch.consumerPlugins[name], func(p *plugin) bool { return p.route != nil })
	for _, key := range keys {
		ch.addSteps(stepsByKey[key], ch.identity.isOneOf(consumersByKey[key]), anyIsForRoute)
	}
	return consumersWithOverride
}

// convertConsumerPlugin returns the steps of a plugin for one consumer, and records its other effects in ch. ok is
// false if no request on the route has that consumer, or if the plugin cannot be limited to it, which closes the route.
func (ch *chain) convertConsumerPlugin(p *plugin, convert func(*plugin) *conversion) (steps []step, ok bool) {
	hasAuthentication := ch.identity != identity{}
	p.appliesToSomeRoute = p.appliesToSomeRoute || hasAuthentication || ch.blockers != nil

	// No condition can select the consumer if its name is in no placeholder, or is not known yet when the plugin runs.
	indistinguishable := ch.identity.lacksPlaceholder || p.name == "pre-function"
	routeHasNoConsumers := ch.identity.consumerNamePlaceholder == "" && !indistinguishable
	if routeHasNoConsumers || p.consumer == ch.identity.rejectedAnonymous {
		return nil, false
	}

	result := convert(p)
	ch.blockers = append(ch.blockers, result.blockers...)
	changesRoute := result.upstreamPath != nil || result.preserveHost
	if (len(result.steps) > 0 && indistinguishable) || changesRoute {
		ch.closeRoute(p.startLine, "%s cannot be limited to one consumer on this route", p.label)
		return nil, false
	}

	ch.changesIdentity = ch.changesIdentity || result.changesIdentity
	if ch.changesIdentity && ch.identity.consumerNamePlaceholder == identityHeaderPlaceholder {
		ch.closeRoute(p.startLine, "%s depends on the header %s, which a transformer changes", p.label, identityHeader)
	}
	return result.steps, true
}

// addPlugins adds the steps of the plugins with a name: first those for single consumers, and then the general one for
// all other requests.
func (ch *chain) addPlugins(name string, convert func(*plugin) *conversion) {
	consumersWithOverride := ch.addConsumerPlugins(name, convert)
	general := ch.pluginsForAllConsumers[name]
	if general == nil {
		return
	}
	result := convert(general)
	forOtherConsumers := ""
	if consumersWithOverride != nil {
		forOtherConsumers = not(ch.identity.isOneOf(consumersWithOverride))
		if result.upstreamPath != nil || result.preserveHost {
			ch.closeRoute(
				general.startLine, "%s changes the path or the host, but not for all consumers", general.label,
			)
		}
	}

	ch.addSteps(result.steps, forOtherConsumers, general.route != nil)
	ch.blockers = append(ch.blockers, result.blockers...)
	ch.preserveHost = ch.preserveHost || result.preserveHost
	ch.alwaysResponds = ch.alwaysResponds || (result.alwaysResponds && consumersWithOverride == nil)
	ch.changesIdentity = ch.changesIdentity || result.changesIdentity
	if result.upstreamPath != nil {
		ch.upstreamPath = result.upstreamPath
	}
}

// addSteps appends steps that run only if condition holds, or always if it is empty. If staysOnRoute is set, the steps
// are not moved to the service, even if all its routes have them.
func (ch *chain) addSteps(steps []step, condition string, staysOnRoute bool) {
	for _, s := range steps {
		s.staysOnRoute = s.staysOnRoute || staysOnRoute
		ch.steps = append(ch.steps, s.onlyIf(condition))
	}
}

// closeRoute reports a problem for which the route must be closed, so that it rejects all requests.
func (ch *chain) closeRoute(line int, format string, args ...any) {
	ch.blockers = append(ch.blockers, ch.route.converter.report(Blocked, line, format, args...))
}

// runConverter runs a converter on the plugin, and returns its result.
func (p *plugin) runConverter(convert func(*plugin, *conversion)) *conversion {
	result := &conversion{blockers: slices.Clone(p.blockingFindings)}
	convert(p, result)
	if p.consumer != nil { // a step for one consumer does not guard against the others
		for i := range result.steps {
			result.steps[i].guard = false
		}
	}
	return result
}

// reportUnsupported reports that the value of the named option has no equivalent. If the option may restrict requests,
// the route is closed.
func (p *plugin) reportUnsupported(result *conversion, mayRestrict bool, name string) {
	o := p.config
	if mayRestrict {
		result.blockers = append(result.blockers, p.converter.report(
			Blocked, o.line(name), "%s: %.64s has no equivalent and may restrict requests or responses", o.label, name,
		))
	} else {
		p.converter.report(Omitted, o.line(name), "%s: %.64s has no equivalent", o.label, name)
	}
}

// serverPlugins configure what belongs in the Caddyfile.
var serverPlugins = map[string]string{
	"file-log":      "add to the site: log { output file <path> }",
	"tcp-log":       "add to the site: log { output net <host>:<port> }",
	"udp-log":       "add to the site: log { output net udp/<host>:<port> }",
	"syslog":        "add to the site: log",
	"http-log":      "add to the site: log, and forward the log with a collector",
	"loggly":        "add to the site: log, and forward the log with a collector",
	"prometheus":    "add the global option: metrics",
	"statsd":        "add the global option: metrics, and scrape the Prometheus endpoint",
	"datadog":       "add the global option: metrics, and scrape the Prometheus endpoint",
	"opentelemetry": "add to the site: tracing",
	"zipkin":        "add to the site: tracing, which exports OTLP",
	"acme":          "name the hosts in the site address, and Caddy obtains their certificates",
}

// reportUnconverted reports a plugin that has no converter.
func reportUnconverted(p *plugin) *conversion {
	result := &conversion{blockers: p.blockingFindings}
	if advice, ok := serverPlugins[p.name]; ok {
		p.converter.report(Differs, p.startLine, "%s belongs in the Caddyfile; %s", p.label, advice)
	} else if result.blockers == nil {
		result.blockers = []*Finding{
			p.converter.report(Blocked, p.startLine, "%s has no equivalent and may be a guard", p.label),
		}
	}
	return result
}
