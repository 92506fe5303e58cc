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

type upstream struct {
	*object
	addresses []string
	weights   []int
}

func (c *converter) loadUpstream(o *object) {
	o.merge(c.defaults.node("upstream"))
	u, name := &upstream{object: o}, o.text("name")
	if name == "" {
		o.invalid("name", "is required")
	}
	o.what = "upstream " + name
	c.register("upstream", u, o, "name")
	c.upstreams[name] = u
	for _, target := range o.children("targets", o.what+": target") {
		u.addTarget(target)
	}
}

func (u *upstream) addTarget(o *object) {
	o.merge(u.c.defaults.node("target"))
	address, weight := o.text("target"), o.integer("weight", 100)
	if address == "" {
		o.invalid("target", "is required")
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), "8000")
	}
	if o.flag("failover", false) {
		u.c.report(Omitted, o.start, "%s: a failover target is left out", u.what)
	} else if weight > 0 && !slices.Contains(u.addresses, address) {
		u.addresses, u.weights = append(u.addresses, address), append(u.weights, weight)
	}
	o.ignore("upstream")
	o.finish()
}

// proxy returns the field proxy of a service, or nil.
func (u *upstream) proxy() json.RawMessage {
	var proxy options
	proxy.set("load_balancing", options{}.with("selection_policy", u.selection()))
	checks := u.child("healthchecks")
	proxy.set("health_checks", options{}.with("active", u.active(checks.child("active"))).with("passive", passive(checks.child("passive"))))
	if host := u.text("host_header"); host != "" {
		proxy.set("headers", options{{"request", options{{"set", options{{"Host", []string{host}}}}}}})
	}
	u.ignore("slots", "hash_on_cookie_path", "hash_fallback", "hash_fallback_header", "hash_fallback_query_arg", "hash_fallback_uri_capture")
	if u.flag("use_srv_name", false) {
		u.c.report(Omitted, u.line("use_srv_name"), "%s: use_srv_name; set discovery to srv", u.what)
	}
	for _, name := range u.unread() {
		u.c.report(Omitted, u.line(name), "%s: %.64s has no equivalent", u.what, name)
	}
	if proxy == nil {
		return nil
	}
	return encode(proxy)
}

func (u *upstream) selection() options {
	u.ignore("hash_on_header", "hash_on_cookie", "hash_on_query_arg", "hash_on_uri_capture", "sticky_sessions_cookie", "sticky_sessions_cookie_path")
	algorithm := u.choice("algorithm", "round-robin", "consistent-hashing", "least-connections", "latency", "sticky-sessions")
	switch hashOn := u.choice("hash_on", "none", "ip", "path", "header", "consumer", "cookie", "query_arg", "uri_capture"); {
	case algorithm == "least-connections":
		return options{{"policy", "least_conn"}}
	case algorithm == "latency":
		u.c.report(Differs, u.line("algorithm"), "%s: the algorithm latency becomes least_conn", u.what)
		return options{{"policy", "least_conn"}}
	case algorithm == "sticky-sessions":
		return options{{"policy", "cookie"}}.with("name", u.text("sticky_sessions_cookie"))
	case hashOn == "ip":
		return options{{"policy", "client_ip_hash"}}
	case hashOn == "header":
		return options{{"policy", "header"}, {"field", u.text("hash_on_header")}}
	case hashOn == "consumer":
		return options{{"policy", "header"}, {"field", identityHeader}}
	case hashOn == "cookie":
		return options{{"policy", "cookie"}}.with("name", u.text("hash_on_cookie"))
	case hashOn == "query_arg":
		return options{{"policy", "query"}, {"key", u.text("hash_on_query_arg")}}
	case hashOn != "none":
		u.c.report(Differs, u.line("hash_on"), "%s: hash_on %s becomes uri_hash, which hashes the whole path and the query", u.what, hashOn)
		return options{{"policy", "uri_hash"}}
	}
	if slices.Min(u.weights) == slices.Max(u.weights) {
		return nil
	}
	// Caddy sends as many consecutive requests to an upstream as its weight, so small weights spread them better.
	divisor := 0
	for _, w := range u.weights {
		for w != 0 {
			divisor, w = w, divisor%w
		}
	}
	weights := slices.Clone(u.weights)
	for i := range weights {
		weights[i] /= divisor
	}
	return options{{"policy", "weighted_round_robin"}, {"weights", weights}}
}

// active converts active health checks, unless Kong would never mark a target as unhealthy with them.
func (u *upstream) active(o *object) options {
	healthy, unhealthy := o.child("healthy"), o.child("unhealthy")
	interval := healthy.number("interval", 0)
	fails := cmp.Or(unhealthy.integer("http_failures", 0), unhealthy.integer("tcp_failures", 0), unhealthy.integer("timeouts", 0))
	if interval <= 0 || fails <= 0 {
		return nil
	}
	if kind := o.text("type"); kind != "" && kind != "http" && kind != "https" {
		u.c.report(Differs, o.line("type"), "%s: active health checks that are not HTTP are left out; unreachable upstreams are skipped without them", u.what)
		return nil
	}
	if o.has("headers") {
		u.c.report(Omitted, o.line("headers"), "%s: active health checks with headers, which may be secret; add proxy.health_checks.active", u.what)
		return nil
	}
	return options{
		{"uri", cmp.Or(o.text("http_path"), "/")},
		{"interval", seconds(max(interval, 0.1))},
		{"timeout", seconds(o.number("timeout", 1))},
		{"fails", fails},
	}.with("passes", healthy.integer("successes", 0))
}

func passive(o *object) options {
	unhealthy := o.child("unhealthy")
	fails := unhealthy.integer("http_failures", 0)
	if fails <= 0 {
		return nil // connection failures and timeouts are counted by default
	}
	statuses := unhealthy.integers("http_statuses")
	if statuses == nil {
		statuses = []int{429, 500, 503}
	}
	return options{{"fail_duration", "30s"}, {"max_fails", fails}, {"unhealthy_status", statuses}}
}

// seconds formats a duration without trailing zero units.
func seconds(n float64) string {
	text := time.Duration(min(n, math.MaxInt32) * float64(time.Second)).String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}
