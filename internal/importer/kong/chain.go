package kong

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// conversion is the result of converting a plugin, or all plugins of a route.
type conversion struct {
	steps  []step
	blocks []*Finding // findings for which the route must be closed: it then rejects all requests

	uri             *template // replaces the upstream path
	preserveHost    bool
	responds        bool // no request gets past it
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
	route          *route
	stripsPath     bool
	concatenates   bool // path_handling v1
	guarded        bool
	authenticates  bool // whether it has an authentication plugin, and so the step clearIdentity
	openPreflights bool // whether authentication skips OPTIONS

	generalPlugins  map[string]*plugin   // by name, the one that applies to any consumer
	consumerPlugins map[string][]*plugin // by name, overrides for one consumer each
	identity        identity
}

// pluginsBeforeIdentity lists the plugins that run before the consumer is known, or that determine it.
var pluginsBeforeIdentity = []string{"correlation-id", "cors", "jwt", "key-auth", "basic-auth", "acl"}

// converters has the plugins that become steps, in the order in which Kong runs them. The entry without a name stands
// for authentication and acl.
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
		route:        r,
		stripsPath:   r.boolean("strip_path", !onlyGRPC),
		concatenates: r.choice("path_handling", "v0", "v1") == "v1", // the first choice is the default
	}

	ch.preserveHost = r.boolean("preserve_host", false)
	ch.blocks = slices.Clone(r.blocks)
	if r.service != nil {
		ch.blocks = append(ch.blocks, r.service.blocks...)
	}

	ch.requireTLS(protocols)
	ch.selectPlugins()

	// Plugins that have no converter are reported at the end. Those in pluginsBeforeIdentity are handled elsewhere.
	lacksConverter := map[string]bool{}
	generalNames := slices.Collect(maps.Keys(ch.generalPlugins))
	consumerNames := slices.Collect(maps.Keys(ch.consumerPlugins))
	for _, name := range slices.Concat(generalNames, consumerNames) {
		lacksConverter[name] = !slices.Contains(pluginsBeforeIdentity, name)
	}

	for _, entry := range converters {
		delete(lacksConverter, entry.name)
		if entry.name == "" { // the place of authentication and acl in the order
			ch.convertAuthentication()
			continue
		}
		// Set the X-Forwarded headers after the transformers, so that they override a transformer's values, as in Kong.
		if entry.name == "proxy-cache" && r.service != nil {
			ch.steps = append(ch.steps, forwardedSteps()...)
		}
		ch.addPlugins(entry.name, func(p *plugin) *conversion {
			if entry.convert == nil { // rate-limiting, whose conversion depends on the route
				return p.convert(ch.convertRateLimit)
			}
			if p.converted == nil {
				p.converted = p.convert(entry.convert)
			}
			return p.converted
		})
	}

	for _, name := range slices.Sorted(maps.Keys(lacksConverter)) {
		if lacksConverter[name] {
			ch.addPlugins(name, reportUnconverted)
		}
	}

	ch.guarded = ch.blocks != nil ||
		slices.ContainsFunc(guardPlugins, func(name string) bool { return ch.generalPlugins[name] != nil })
	return ch
}

// requireTLS adds the response of a route that does not list a plaintext protocol.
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
	s.local = true
	tlsAtProxy := and(trustedProxy, "{header.X-Forwarded-Proto} == 'https'")
	ch.steps = append(ch.steps, s.onlyIf(and("!protocol('https')", not(tlsAtProxy))))
}

// selectPlugins finds the plugin of each name that Kong would run.
func (ch *chain) selectPlugins() {
	r := ch.route
	pluginsByScope := ch.route.conv.plugins
	candidates := slices.Concat(pluginsByScope[scope{route: r}], pluginsByScope[scope{}])
	if r.service != nil {
		candidates = slices.Concat(pluginsByScope[scope{route: r, service: r.service}], pluginsByScope[scope{service: r.service}], candidates)
	}
	slices.SortStableFunc(candidates, func(a, b *plugin) int { return b.precedence() - a.precedence() })

	ch.generalPlugins = map[string]*plugin{}
	ch.consumerPlugins = map[string][]*plugin{}
	type override struct {
		name     string
		consumer *consumer
	}
	overridden := map[override]bool{}

	// The candidates are in order of precedence, so the first for each name and consumer wins. Whether the plugin of a
	// consumer applies depends on the route's authentication, so addPlugins decides that for the winners.
	for _, p := range candidates {
		p.used = p.used || p.consumer == nil
		switch key := (override{p.name, p.consumer}); {
		case ch.generalPlugins[p.name] != nil || overridden[key]: // a plugin with higher precedence has won
			p.used = true
		case p.consumer == nil:
			ch.generalPlugins[p.name] = p
		default:
			overridden[key] = true
			ch.consumerPlugins[p.name] = append(ch.consumerPlugins[p.name], p)
		}
	}
}

// addPlugins adds the steps of the plugins with a name: first those for single consumers, each under a condition, and
// then the general one for all other requests. Consumers whose steps are equal share them.
func (ch *chain) addPlugins(name string, convert func(*plugin) *conversion) {
	// The plugins for single consumers are grouped by their steps, with the JSON of the steps as the key. keys is in
	// the order of first occurrence.
	var consumersWithOverride []*consumer
	var keys []string
	consumersByKey := map[string][]*consumer{}
	stepsByKey := map[string][]step{}
	for _, p := range ch.consumerPlugins[name] {
		hasAuthentication := ch.identity != identity{}
		p.used = p.used || hasAuthentication || ch.blocks != nil

		// No condition can select the consumer if its name is in no placeholder, or is not known yet when the plugin
		// runs.
		indistinguishable := ch.identity.lacksPlaceholder || name == "pre-function"
		routeHasNoConsumers := ch.identity.namePlaceholder == "" && !indistinguishable
		if routeHasNoConsumers || p.consumer == ch.identity.rejected {
			continue // no request has this consumer
		}

		result := convert(p)
		ch.blocks = append(ch.blocks, result.blocks...)
		changesRoute := result.uri != nil || result.preserveHost
		if (len(result.steps) > 0 && indistinguishable) || changesRoute {
			ch.closeRoute(p.start, "%s cannot be limited to one consumer on this route", p.label)
			continue
		}

		key := string(toJSON(result.steps))
		if consumersByKey[key] == nil {
			keys = append(keys, key)
			stepsByKey[key] = result.steps
		}
		consumersByKey[key] = append(consumersByKey[key], p.consumer)
		consumersWithOverride = append(consumersWithOverride, p.consumer)
		ch.changesIdentity = ch.changesIdentity || result.changesIdentity
		if ch.changesIdentity && ch.identity.namePlaceholder == headerPlaceholder {
			ch.closeRoute(p.start, "%s depends on the header %s, which a transformer changes", p.label, identityHeader)
		}
	}

	// Without a placeholder for the consumer's name, no step can be limited to some consumers.
	if ch.identity.namePlaceholder == "" {
		consumersWithOverride = nil
		keys = nil
	}
	for _, key := range keys {
		anyIsForRoute := slices.ContainsFunc(ch.consumerPlugins[name], func(p *plugin) bool { return p.route != nil })
		ch.addSteps(stepsByKey[key], ch.identity.isOneOf(consumersByKey[key]), anyIsForRoute)
	}

	general := ch.generalPlugins[name]
	if general == nil {
		return
	}
	result := convert(general)
	forOtherConsumers := ""
	if consumersWithOverride != nil {
		forOtherConsumers = not(ch.identity.isOneOf(consumersWithOverride))
		if result.uri != nil || result.preserveHost {
			ch.closeRoute(general.start, "%s changes the path or the host, but not for all consumers", general.label)
		}
	}

	ch.addSteps(result.steps, forOtherConsumers, general.route != nil)
	ch.blocks = append(ch.blocks, result.blocks...)
	ch.preserveHost = ch.preserveHost || result.preserveHost
	ch.responds = ch.responds || (result.responds && consumersWithOverride == nil)
	ch.changesIdentity = ch.changesIdentity || result.changesIdentity
	if result.uri != nil {
		ch.uri = result.uri
	}
}

// addSteps appends steps that run only if condition holds, or always if it is empty. If staysOnRoute is set, the steps
// are not moved to the service, even if all its routes have them.
func (ch *chain) addSteps(steps []step, condition string, staysOnRoute bool) {
	for _, s := range steps {
		s.local = s.local || staysOnRoute
		ch.steps = append(ch.steps, s.onlyIf(condition))
	}
}

// closeRoute reports a problem for which the route must be closed.
func (ch *chain) closeRoute(line int, format string, args ...any) {
	ch.blocks = append(ch.blocks, ch.route.conv.report(Blocked, line, format, args...))
}

// convert runs a converter on the plugin, and returns its result.
func (p *plugin) convert(convert func(*plugin, *conversion)) *conversion {
	result := &conversion{blocks: slices.Clone(p.blocks)}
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
		result.blocks = append(result.blocks, p.conv.report(
			Blocked, o.line(name), "%s: %.64s has no equivalent and may restrict requests or responses", o.label, name,
		))
	} else {
		p.conv.report(Omitted, o.line(name), "%s: %.64s has no equivalent", o.label, name)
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
	result := &conversion{blocks: p.blocks}
	if advice, ok := serverPlugins[p.name]; ok {
		p.conv.report(Differs, p.start, "%s belongs in the Caddyfile; %s", p.label, advice)
	} else if result.blocks == nil {
		result.blocks = []*Finding{p.conv.report(Blocked, p.start, "%s has no equivalent and may be a guard", p.label)}
	}
	return result
}
