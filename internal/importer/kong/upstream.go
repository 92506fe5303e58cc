package kong

import (
	"cmp"
	"encoding/json"
	"math"
	"net"
	"slices"
	"strings"
	"time"
)

// upstream is a Kong upstream: a load balancer over targets, which services refer to by their host.
type upstream struct {
	*object
	addresses []string
	weights   []int
}

// loadUpstream reads an upstream and the targets that are nested in it.
func (c *converter) loadUpstream(o *object) {
	o.applyDefaults(c.defaults.node("upstream"))
	u := &upstream{object: o}
	name := o.text("name")
	if name == "" {
		o.reportInvalid("name", "is required")
	}

	o.label = "upstream " + name
	o.reportUnconvertedFields("upstream")
	c.registerForReferences("upstream", u, o, "name")
	c.upstreams[name] = u
	for _, target := range o.children("targets", o.label+": target") {
		u.addTarget(target)
	}
}

// addTarget adds a target, unless it has a field that is not converted, has no weight, or is listed already. The
// default port is Kong's.
func (u *upstream) addTarget(o *object) {
	o.applyDefaults(u.converter.defaults.node("target"))
	address := o.text("target")
	weight := o.integer("weight", 100)
	if address == "" {
		o.reportInvalid("target", "is required")
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), "8000")
	}

	o.reportUnconvertedFields("target")
	u.blockingFindings = append(u.blockingFindings, o.blockingFindings...)
	if o.omittedFields == nil && weight > 0 && !slices.Contains(u.addresses, address) {
		u.addresses = append(u.addresses, address)
		u.weights = append(u.weights, weight)
	}
}

// proxyField returns the field proxy of a service, which is the JSON of Caddy's reverse_proxy, with the upstream's load
// balancing, health checks and Host header. It returns nil if the service needs none of these.
func (u *upstream) proxyField(scheme string, preserveHost bool) json.RawMessage {
	var proxy, hostHeader options
	selection := u.selectionPolicy()
	if slices.Min(u.weights) != slices.Max(u.weights) { // the weights differ
		if selection == nil {
			selection = u.weightedPolicy()
		} else {
			u.converter.report(
				Omitted, u.line("targets"), "%s: the weight of targets counts only for round-robin", u.label,
			)
		}
	}

	proxy.set("load_balancing", options{}.withUnlessEmpty("selection_policy", selection))
	if name := u.text("host_header"); name != "" {
		hostHeader = options{{"Host", []string{name}}}
	}

	if checks := u.activeChecks(scheme); checks != nil {
		proxy.set("health_checks", options{{"active", checks.withUnlessEmpty("headers", hostHeader)}})
	}
	if hostHeader != nil && !preserveHost {
		proxy.set("headers", options{{"request", options{{"set", hostHeader}}}})
	}

	if proxy == nil {
		return nil
	}
	return toJSON(proxy)
}

// selectionPolicy returns Caddy's selection policy for the upstream's algorithm, or nil for round robin. An algorithm
// with only an approximate equivalent is reported as Omitted.
func (u *upstream) selectionPolicy() options {
	algorithm := u.choice(
		"algorithm", "round-robin", "consistent-hashing", "least-connections", "latency", "sticky-sessions",
	)
	hashOn := u.choice("hash_on", "none", "ip", "path", "header", "consumer", "cookie", "query_arg", "uri_capture")

	switch algorithm {
	case "least-connections":
		return options{{"policy", "least_conn"}}
	case "latency":
		u.converter.report(Omitted, u.line("algorithm"), "%s: the algorithm latency becomes least_conn", u.label)
		return options{{"policy", "least_conn"}}
	case "sticky-sessions":
		return options{{"policy", "cookie"}}.withUnlessEmpty("name", u.text("sticky_sessions_cookie"))
	}
	return u.hashPolicy(hashOn)
}

// hashPolicy is like [upstream.selectionPolicy], for the value of hash_on.
func (u *upstream) hashPolicy(hashOn string) options {
	switch hashOn {
	case "none":
		return nil
	case "ip":
		return options{{"policy", "client_ip_hash"}}
	case "header":
		u.reportHeadersDroppedByCaddy("hash_on_header", u.text("hash_on_header"))
		return options{{"policy", "header"}, {"field", u.text("hash_on_header")}}
	case "consumer":
		return options{{"policy", "header"}, {"field", identityHeader}}
	case "cookie":
		u.converter.report(
			Omitted, u.line("hash_on"),
			"%s: hash_on cookie; clients stay with an upstream by a cookie that the gateway sets", u.label,
		)
		// Do not use the name of Kong's cookie: Caddy would overwrite the application's cookie with that name.
		return options{{"policy", "cookie"}}
	case "query_arg":
		return options{{"policy", "query"}, {"key", u.text("hash_on_query_arg")}}
	default:
		u.converter.report(
			Omitted, u.line("hash_on"), "%s: hash_on %s becomes uri_hash, which hashes the whole path and the query",
			u.label, hashOn,
		)
		return options{{"policy", "uri_hash"}}
	}
}

// weightedPolicy returns a weighted round robin, with the weights divided by their greatest common divisor.
func (u *upstream) weightedPolicy() options {
	// Caddy sends as many consecutive requests to an upstream as its weight, so small weights spread them better.
	divisor := 0
	for _, w := range u.weights {
		for w != 0 { // Euclid's algorithm
			divisor, w = w, divisor%w
		}
	}

	weights := slices.Clone(u.weights)
	for i := range weights {
		weights[i] /= divisor
	}
	return options{{"policy", "weighted_round_robin"}, {"weights", weights}}
}

// activeChecks converts active health checks. It returns nil if Kong would never mark a target as unhealthy with them,
// or if one of their settings has no equivalent.
func (u *upstream) activeChecks(scheme string) options {
	active := u.child("healthchecks").child("active")
	healthy := active.child("healthy")
	unhealthy := active.child("unhealthy")
	interval := healthy.number("interval", 0)
	fails := unhealthy.integer("http_failures", 0)

	isActiveCheckField := func(path string) bool { return strings.HasPrefix(path, strings.TrimSpace(activePrefix)) }
	switch {
	case interval <= 0 || max(fails, unhealthy.integer("tcp_failures", 0), unhealthy.integer("timeouts", 0)) <= 0:
		return nil // Kong would never mark a target as unhealthy
	case slices.ContainsFunc(u.omittedFields, isActiveCheckField):
		return nil // one of the settings has no equivalent
	case cmp.Or(active.text("type"), "http") != scheme || fails <= 0:
		u.converter.report(
			Omitted,
			active.line("type"),
			"%s needs http_failures, and the service's protocol as its type; %s",
			active.label,
			noActiveChecks,
		)
		return nil
	}

	// Kong has separate values for unhealthy targets and for each kind of failure. Report those that differ from the
	// ones used here.
	reportUnlessUsed := func(name string, used float64) {
		if n := unhealthy.number(name, 0); n != 0 && n != used {
			u.converter.report(
				Omitted, unhealthy.line(name),
				"%s: %s is %v here, because there is one interval and one limit of failures", unhealthy.label, name,
				used,
			)
		}
	}
	reportUnlessUsed("interval", interval)
	reportUnlessUsed("tcp_failures", float64(fails))
	reportUnlessUsed("timeouts", float64(fails))
	u.converter.report(Differs, active.startLine, "%s: a check fails unless http_path responds with 2xx", active.label)
	return options{
		{"uri", cmp.Or(active.text("http_path"), "/")},
		{"interval", formatSeconds(max(interval, 0.1))},
		{"timeout", formatSeconds(active.number("timeout", 1))},
		{"fails", fails},
	}.withUnlessEmpty("passes", healthy.integer("successes", 0))
}

// formatSeconds formats a number of seconds as a duration without trailing zero units, such as 1m.
func formatSeconds(n float64) string {
	text := time.Duration(min(n, math.MaxInt32) * float64(time.Second)).String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2] // drops "0s" or "0m"
		}
	}
	return text
}
