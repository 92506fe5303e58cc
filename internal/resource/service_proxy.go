package resource

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
)

// MaxProxySize bounds the object `proxy` of a service, in bytes of its JSON.
const MaxProxySize = 64 << 10

// maxBuffer is the most that a proxy may buffer of one request or response, in bytes.
const maxBuffer = 64 << 20

// minInterval is the shortest interval of active health checks.
const minInterval = 100 * time.Millisecond

// normalizeProxy brings the object `proxy` into canonical form, and validates it as far as that is possible without
// Caddy. An empty object is the same as none.
func (s *Service) normalizeProxy() []error {
	if errs := normalizeOptionalJSON("proxy", &s.Proxy, MaxProxySize); errs != nil || s.Proxy == nil {
		return errs
	}
	s.Proxy = respellDurations(s.Proxy)

	dec := json.NewDecoder(bytes.NewReader(s.Proxy))
	dec.UseNumber()
	var decoded any
	if err := dec.Decode(&decoded); err != nil {
		return errorListAt("proxy", "must be JSON: %s", err)
	}
	if errs := proxyShape.check("proxy", decoded); len(errs) > 0 {
		return errs
	}

	members, _ := decoded.(map[string]any)
	if len(members) == 0 {
		s.Proxy = nil
	}
	return s.checkProxyCombinations(members)
}

// durationMember matches the durations in a canonical object `proxy`. Headers do not match, because their values are
// lists.
var durationMember = regexp.MustCompile(`(?:timeout|duration|interval|delay|latency|max_age)":"[^"\\]*`)

// respellDurations rewrites forms such as 1d in Go's notation, which Caddy reads.
func respellDurations(proxy []byte) []byte {
	return durationMember.ReplaceAllFunc(proxy, func(member []byte) []byte {
		name, text, _ := strings.Cut(string(member), `":"`)
		return []byte(name + `":"` + duration.Portable(text))
	})
}

// checkProxyCombinations rejects members of `proxy` that would silently do nothing, given its other members and the
// service's fields.
func (s *Service) checkProxyCombinations(proxy map[string]any) []error {
	return slices.Concat(checkHealthCheckCombinations(proxy), s.checkProxyWeights(proxy), s.checkProxyTransport(proxy))
}

// memberAt returns the value at a path of member names in a decoded JSON object, or nil.
func memberAt(object map[string]any, path ...string) any {
	var v any = object
	for _, name := range path {
		m, _ := v.(map[string]any)
		v = m[name]
	}
	return v
}

// checkHealthCheckCombinations rejects health checks that lack the members that turn them on.
func checkHealthCheckCombinations(proxy map[string]any) (errs []error) {
	active, hasActive := memberAt(proxy, "health_checks", "active").(map[string]any)
	if active["grpc"] != nil {
		errs = checkGRPCCheck(active)
	} else if hasActive && active["uri"] == nil && active["port"] == nil {
		errs = append(errs, Invalid(
			"proxy.health_checks.active", "", "must have uri or port: nothing is checked otherwise",
		))
	}

	passive, hasPassive := memberAt(proxy, "health_checks", "passive").(map[string]any)
	if hasPassive && passive["fail_duration"] == nil && passive["unhealthy_request_count"] == nil {
		errs = append(errs, Invalid(
			"proxy.health_checks.passive",
			"",
			"must have fail_duration or unhealthy_request_count: failures are not tracked otherwise",
		))
	}
	return errs
}

// checkGRPCCheck rejects the members of an active health check that contradict its member grpc.
func checkGRPCCheck(active map[string]any) (errs []error) {
	const prefix = "proxy.health_checks.active."
	httpOnly := [...]string{"uri", "method", "body", "follow_redirects", "max_size", "expect_status", "expect_body"}
	for _, name := range httpOnly {
		if active[name] != nil {
			errs = append(errs, Invalid(prefix+name, "", "cannot be used with grpc: remove it"))
		}
	}

	if active["scheme"] == "http" {
		errs = append(errs, Invalid(prefix+"scheme", "http", "must be h2c or https with grpc, which needs HTTP/2"))
	}
	return errs
}

// checkProxyWeights rejects weights that do not correspond to the service's upstreams.
func (s *Service) checkProxyWeights(proxy map[string]any) (errs []error) {
	weights := memberAt(proxy, "load_balancing", "selection_policy", "weights")
	if list, ok := weights.([]any); ok && len(list) != len(s.URLs) {
		errs = append(errs, Invalid(
			"proxy.load_balancing.selection_policy.weights", "", "must have as many entries as urls: %d, not %d",
			len(s.URLs), len(list),
		))
	}
	if weights != nil && (s.Discovery != "" || s.Instances != "") {
		errs = append(errs, Invalid(
			"proxy.load_balancing.selection_policy.weights",
			"",
			"cannot be used with discovery or instances, which change the number of upstreams",
		))
	}
	return errs
}

// checkProxyTransport rejects options that do not apply to the way in which the service's URLs are reached.
func (s *Service) checkProxyTransport(proxy map[string]any) (errs []error) {
	tcpOnlyOptions := [...]string{"health_checks.active.port", "transport.read_timeout", "transport.write_timeout"}
	for _, option := range tcpOnlyOptions {
		if s.hasSocket() && memberAt(proxy, strings.Split(option, ".")...) != nil {
			errs = append(errs, Invalid("proxy."+option, "", "does not work with a Unix socket: remove it"))
		}
	}

	hasTLSOptions := memberAt(proxy, "transport", "tls") != nil
	if hasTLSOptions && !slices.ContainsFunc(s.URLs, usesTLS) && s.activeCheckScheme() != "https" {
		errs = append(errs, Invalid("proxy.transport.tls", "", "has no effect: none of urls begins with https or wss"))
	}
	return errs
}

// DefaultStickyCookie returns the name of the service's cookie, for a selection policy that sets none.
func (s *Service) DefaultStickyCookie() string {
	return "lb_" + s.Namespace + "_" + s.Name
}

// StickyCookie returns the name of the cookie with which the service's selection policy, or a fallback of it, keeps a
// client on one upstream. It returns "" if there is none.
func (s *Service) StickyCookie() string {
	for p := gjson.GetBytes(s.Proxy, "load_balancing.selection_policy"); p.Exists(); p = p.Get("fallback") {
		if p.Get("policy").Str == "cookie" {
			return cmp.Or(p.Get("name").Str, s.DefaultStickyCookie())
		}
	}
	return ""
}

// activeCheckScheme returns proxy.health_checks.active.scheme, or "".
func (s *Service) activeCheckScheme() string {
	var proxy struct {
		Checks struct{ Active struct{ Scheme string } } `json:"health_checks"`
	}
	_ = json.Unmarshal(s.Proxy, &proxy) // there may be none
	return proxy.Checks.Active.Scheme
}

func usesTLS(raw string) bool {
	scheme, _, _ := strings.Cut(strings.ToLower(raw), ":")
	return scheme == "https" || scheme == "wss"
}

// proxyShape is the subset of the JSON of Caddy's reverse_proxy that services may use. The options that are left out
// read files of the node, connect to other places than urls, or run other handlers. durationShape(d) stands for a
// duration of at least d.
//
//nolint:gochecknoglobals // a table
var proxyShape = objectShape(map[string]shape{
	"load_balancing": objectShape(map[string]shape{
		"selection_policy": selectionPolicyShape(),
		"retries":          intRangeShape(0, MaxRetries),
		"try_duration":     durationShape(0),
		"try_interval":     durationShape(time.Millisecond),
	}),
	"health_checks": objectShape(map[string]shape{
		"active": objectShape(map[string]shape{
			"uri":              stringShape(requestURIProblem),
			"port":             intRangeShape(1, math.MaxUint16),
			"scheme":           enumShape("http", "https", "h2c"),
			"method":           stringShape(httpTokenProblem),
			"headers":          headerValuesShape,
			"body":             stringShape(literalProblem),
			"follow_redirects": booleanShape,
			"interval":         durationShape(minInterval),
			"timeout":          durationShape(0),
			"passes":           intRangeShape(0, math.MaxInt32),
			"fails":            intRangeShape(0, math.MaxInt32),
			"max_size":         intRangeShape(0, maxBuffer),
			"expect_status":    statusCodeShape,
			"expect_body":      stringShape(regexpProblem),
			"grpc":             objectShape(map[string]shape{"service": stringShape(literalProblem)}),
		}),
		"passive": objectShape(map[string]shape{
			"fail_duration":           durationShape(0),
			"max_fails":               intRangeShape(0, math.MaxInt32),
			"unhealthy_request_count": intRangeShape(0, math.MaxInt32),
			"unhealthy_status":        listShape(statusCodeShape),
			"unhealthy_latency":       durationShape(0),
		}),
	}),
	"transport": taggedUnionShape("protocol", map[string]shape{"http": objectShape(map[string]shape{
		"tls": objectShape(map[string]shape{
			"ca": taggedUnionShape("provider", map[string]shape{"inline": objectShape(map[string]shape{
				"trusted_ca_certs": listShape(stringShape(literalProblem)),
			})}),
			"insecure_skip_verify": booleanShape,
			"handshake_timeout":    durationShape(0),
			"server_name":          stringShape(literalProblem),
			"renegotiation":        enumShape("never", "once", "freely"),
			"curves":               listShape(stringShape(literalProblem)),
		}),
		"keep_alive": objectShape(map[string]shape{
			"enabled":                 booleanShape,
			"probe_interval":          durationShape(math.MinInt64),
			"max_idle_conns":          intRangeShape(0, math.MaxInt32),
			"max_idle_conns_per_host": intRangeShape(-1, math.MaxInt32),
			"idle_timeout":            durationShape(0),
		}),
		"compression":              booleanShape,
		"max_conns_per_host":       intRangeShape(0, math.MaxInt32),
		"dial_timeout":             durationShape(0),
		"dial_fallback_delay":      durationShape(math.MinInt64),
		"response_header_timeout":  durationShape(0),
		"expect_continue_timeout":  durationShape(0),
		"max_response_header_size": intRangeShape(0, maxBuffer),
		"write_buffer_size":        intRangeShape(0, 1<<20),
		"read_buffer_size":         intRangeShape(0, 1<<20),
		"read_timeout":             durationShape(0),
		"write_timeout":            durationShape(0),
		"versions":                 listShape(enumShape("1.1", "2", "h2c")),
		"resolver": objectShape(
			map[string]shape{"addresses": listShape(stringShape(ipAddressProblem))},
		),
	})}),
	"headers": objectShape(map[string]shape{
		"request": objectShape(map[string]shape{
			"add":     requestHeaderValuesShape,
			"set":     requestHeaderValuesShape,
			"delete":  listShape(stringShape(httpTokenProblem)),
			"replace": headerReplacementsShape,
		}),
		"response": objectShape(map[string]shape{
			"add":      headerValuesShape,
			"set":      headerValuesShape,
			"delete":   listShape(stringShape(httpTokenProblem)),
			"replace":  headerReplacementsShape,
			"deferred": booleanShape,
			"require": objectShape(
				map[string]shape{"status_code": listShape(statusCodeShape), "headers": headerValuesShape},
			),
		}),
	}),
	"flush_interval":     durationShape(math.MinInt64),
	"request_buffers":    intRangeShape(0, maxBuffer),
	"response_buffers":   intRangeShape(0, maxBuffer),
	"stream_timeout":     durationShape(0),
	"stream_buffer_size": intRangeShape(0, 1<<20),
	"stream_close_delay": durationShape(0),
})

// selectionPolicyShape returns the shape (the JSON Schema and the validator) of a load balancing policy, some of which
// can have a fallback policy. The cookie policy has no option secret, because services are stored and returned
// unencrypted.
func selectionPolicyShape() shape {
	// The shape is recursive, so the shape of the fallback is built only when a fallback is checked.
	fallback := shape{
		schema: jsonSchema{"type": "object", "additionalProperties": true},
		check:  func(at string, v any) []error { return selectionPolicyShape().check(at, v) },
	}
	noOptions := objectShape(nil)

	return taggedUnionShape("policy", map[string]shape{
		"random":               noOptions,
		"least_conn":           noOptions,
		"round_robin":          noOptions,
		"first":                noOptions,
		"ip_hash":              noOptions,
		"client_ip_hash":       noOptions,
		"uri_hash":             noOptions,
		"random_choose":        objectShape(map[string]shape{"choose": intRangeShape(2, MaxURLs)}),
		"weighted_round_robin": objectShape(map[string]shape{"weights": listShape(intRangeShape(0, math.MaxInt16))}),
		"query":                objectShape(map[string]shape{"key": stringShape(literalProblem), "fallback": fallback}),
		"header": objectShape(
			map[string]shape{"field": stringShape(httpTokenProblem), "fallback": fallback},
		),
		"cookie": objectShape(map[string]shape{
			"name": stringShape(httpTokenProblem), "max_age": durationShape(0), "fallback": fallback,
		}),
	})
}

//nolint:gochecknoglobals // tables
var (
	booleanShape      = shape{schema: jsonSchema{"type": "boolean"}, check: checkBoolean}
	statusCodeShape   = intRangeShape(1, 599) // 1 to 5 stand for whole classes
	headerValuesShape = mapShape(httpTokenProblem, listShape(stringShape(literalProblem)))

	requestHeaderValuesShape = mapShape(httpTokenProblem, listShape(stringShape(requestHeaderValueProblem)))

	headerReplacementsShape = mapShape(httpTokenProblem, listShape(objectShape(map[string]shape{
		"search":        stringShape(literalProblem),
		"search_regexp": stringShape(func(s string) string { return cmp.Or(literalProblem(s), regexpProblem(s)) }),
		"replace":       stringShape(literalProblem),
	})))
)

// literalProblem accepts only text that Caddy uses literally. Placeholders would reveal the environment and the files
// of the node.
func literalProblem(s string) string {
	switch {
	case strings.ContainsAny(s, "{}"):
		return "must not have placeholders or braces"
	case strings.ContainsFunc(s, func(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f }):
		return "must not have control characters"
	}
	return ""
}

// requestHeaderValueProblem is [literalProblem] with advice for users who have copied a header_up from a Caddyfile.
func requestHeaderValueProblem(s string) string {
	problem := literalProblem(s)
	if strings.ContainsAny(s, "{}") {
		problem += ": use request_header on the site in the Caddyfile instead"
	}
	return problem
}

// httpTokenProblem accepts an HTTP token: a method, or the name of a header, which may contain stars as wildcards.
func httpTokenProblem(s string) string {
	for i := range len(s) {
		if c := s[i]; !isLetterOrDigit(c) && strings.IndexByte("!#$%&'*+-.^_`|~", c) < 0 {
			return "must have only letters, digits and hyphens"
		}
	}
	if s == "" {
		return "must not be empty"
	}
	return ""
}

// requestURIProblem accepts a path with an optional query.
func requestURIProblem(s string) string {
	// After two slashes, a host would follow.
	if !strings.HasPrefix(s, "/") || strings.HasPrefix(s, "//") || strings.Contains(s, "#") {
		return "must begin with one slash: it is an upstream path with an optional query"
	}
	if _, err := url.Parse(s); err != nil {
		return "must be a path with an optional query"
	}
	return literalProblem(s)
}

// ipAddressProblem accepts the address of a name server: an IP address with an optional port.
func ipAddressProblem(s string) string {
	_, addrErr := netip.ParseAddr(s)
	_, addrPortErr := netip.ParseAddrPort(s)
	if addrErr != nil && addrPortErr != nil {
		return "must be an IP address with an optional port (default 53)"
	}
	return ""
}

// regexpProblem accepts a regular expression within the size limits.
func regexpProblem(s string) string {
	if _, err := compileBoundedRegexp(s); err != nil {
		return "must be a regular expression: " + err.Error()
	}
	return ""
}
