package kong

import (
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// match is one way to match a Kong route: one of its paths, or one alternative of its expression. Each has its own
// rank: its precedence in Kong's router.
type match struct {
	*chain
	path       pathRule
	hosts      []string
	methods    []string
	conditions []string
	rank       rank
	// whyInexact says why it matches more requests than in Kong. It then responds 501.
	whyInexact *Finding

	exclusions []string // conditions that leave requests to matches with a higher rank
	isShadowed bool     // a match with a higher rank takes all its requests
}

// rank orders matches as Kong's default router does. Higher elements win, from left to right.
type rank struct {
	expression, criteria, plainHosts, headers, regexp, priority, length int
}

func (r rank) compare(other rank) int {
	list := func(r rank) []int {
		return []int{r.expression, r.criteria, r.plainHosts, r.headers, r.regexp, r.priority, r.length}
	}
	return slices.Compare(list(r), list(other))
}

var (
	legacyPrefix = regexp.MustCompile(`^[a-zA-Z0-9._~/%-]*$`)
	hostPort     = regexp.MustCompile(`:\d+$`)
	methodName   = regexp.MustCompile(`^[A-Z][A-Z-]*$`)
)

// matchesOf returns the ways in which the route of a chain (a Kong route with its plugins) matches requests: one for
// each path, with the route's methods, hosts, headers and SNIs.
func (c *converter) matchesOf(ch *chain) (all []*match) {
	r := ch.route
	if r.has("expression") {
		return c.expressionMatches(ch)
	}

	base := match{chain: ch, path: prefixRule("/")}
	base.readMethods()
	base.readHosts()
	base.readHeaders()
	if names := r.texts("snis"); names != nil {
		// Server names restrict only HTTPS requests.
		condition := or(not("protocol('https')"), hostTest("{http.request.tls.server_name}", names))
		base.conditions = append(base.conditions, condition)
	}

	for _, name := range []string{"methods", "hosts", "headers", "snis", "paths"} {
		if r.has(name) {
			base.rank.criteria++
		}
	}
	if base.rank.criteria == 0 {
		r.reportInvalid("paths", "or one of hosts, methods, headers and snis is required")
	}

	for _, path := range r.texts("paths") {
		m := base
		m.readPath(path)
		all = append(all, &m)
	}
	if all == nil {
		all = []*match{&base}
	}
	return all
}

// readPath sets the path of the match, and its rank, from one of the route's paths.
func (m *match) readPath(path string) {
	r := m.route
	c := m.route.converter
	expr, isRegexp := strings.CutPrefix(path, "~")
	// Before Kong's format 3.0, a regular expression has no ~, and is recognized by its characters.
	switch {
	case isRegexp || (c.hasUnmarkedRegexps && !legacyPrefix.MatchString(path)):
		var ok bool
		if m.path, ok = regexpRule(expr); !ok {
			m.whyInexact = c.report(
				Blocked, r.line("paths"),
				"%s: the regular expression of a path is invalid in RE2, too complex, or has a percent-escape", r.label,
			)
		}
		m.rank.regexp = 1
		m.rank.priority = r.integer("regex_priority", 0)
	case !strings.HasPrefix(path, "/"):
		r.reportInvalid("paths", "must begin with / or, for a regular expression, with ~/")
	default:
		m.path = prefixRule(path)
		m.rank.length = len(m.path.literalPrefix)
		if strings.ContainsAny(path, "*{([") {
			c.report(
				Differs, r.line("paths"),
				"%s: the path %.128s is a literal prefix, as in Kong; a regular expression begins with ~",
				r.label, path,
			)
		}
	}
}

// readMethods sets the methods of the match.
func (m *match) readMethods() {
	for _, method := range m.route.texts("methods") {
		method = strings.ToUpper(method)
		if !methodName.MatchString(method) {
			m.route.reportInvalid("methods", "must list methods such as GET")
		}
		m.methods = append(m.methods, method)
	}
}

// readHosts sets the hosts of the match, or adds a condition for those that a route cannot list.
func (m *match) readHosts() {
	r := m.route
	for _, host := range r.texts("hosts") {
		if strings.ContainsAny(host, " \t/") {
			r.reportInvalid("hosts", "must be host names, such as api.example.com or *.example.com")
		}
		if hostPort.MatchString(host) {
			r.converter.report(
				Omitted, r.line("hosts"), "%s: a port in hosts has no equivalent; they match on every port", r.label,
			)
		}
		host = strings.ToLower(hostPort.ReplaceAllString(host, ""))
		if !slices.Contains(m.hosts, host) {
			m.hosts = append(m.hosts, host)
		}
	}

	if m.hosts != nil && !strings.Contains(strings.Join(m.hosts, ""), "*") {
		m.rank.plainHosts = 1
	}
	if m.hosts != nil && !validHosts(m.hosts) { // such as example.*
		m.conditions = append(m.conditions, hostTest("{host}", m.hosts))
		m.hosts = nil
	}
}

// validHosts reports whether a route can have the given hosts.
func validHosts(hosts []string) bool {
	probe := resource.Route{
		Name: "probe", Namespace: resource.DefaultNamespace, Paths: []string{"/"}, Hosts: slices.Clone(hosts),
	}
	return probe.Validate() == nil
}

// hostTest returns a condition that a placeholder has one of the host names, in which * stands for any labels.
func hostTest(placeholder string, hosts []string) string {
	alternatives := make([]string, len(hosts))
	for i, host := range hosts {
		alternatives[i] = strings.ReplaceAll(literalRegexp(host), `\*`, ".+")
	}
	return placeholder + ".matches(" + quote(`(?i)^(`+strings.Join(alternatives, "|")+`)\.?$`) + ")"
}

// readHeaders adds a condition for each header that the route matches.
func (m *match) readHeaders() {
	r := m.route
	headers := r.child("headers")
	for _, key := range headers.keys {
		values := headers.texts(key.Value)
		if len(values) == 0 {
			continue
		}

		m.rank.headers++
		r.reportHeadersDroppedByCaddy("headers", key.Value)
		expr, ok := withoutRegexpBraces(headerValuesRegexp(values))
		switch {
		case sensitiveName.MatchString(key.Value):
			m.whyInexact = r.converter.report(
				Blocked, key.Line,
				"%s matches the header %.64s, whose value may be a secret that a condition would show; use key-auth",
				r.label, key.Value,
			)
		case !ok || !headerName.MatchString(key.Value):
			m.whyInexact = r.converter.report(
				Blocked, key.Line, "%s: the match on the header %.64s has no equivalent", r.label, key.Value,
			)
		default:
			m.conditions = append(m.conditions, "header_regexp("+quoteAll([]string{key.Value, expr})+")")
		}
	}
}

// headerValuesRegexp returns a regular expression that matches any of values, in any letter case. In Kong, a value that
// begins with ~* is a regular expression.
func headerValuesRegexp(values []string) string {
	alternatives := make([]string, len(values))
	for i, value := range values {
		expr, isRegexp := strings.CutPrefix(value, "~*")
		if !isRegexp {
			expr = "^" + literalRegexp(value) + "$"
		}
		alternatives[i] = expr
	}
	return "(?i)" + strings.Join(alternatives, "|")
}

// when returns the condition of the route.
func (m *match) when() string {
	conditions := slices.Concat(m.conditions, m.exclusions)
	if m.path.needsCondition {
		conditions = slices.Insert(conditions, 0, m.path.condition)
	}
	return and(conditions...)
}
