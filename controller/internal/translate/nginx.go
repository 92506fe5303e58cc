package translate

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// nginxIngress is an Ingress whose class has [NginxMode].
type nginxIngress struct {
	*networkingv1.Ingress
	class       *networkingv1.IngressClass
	gateway     *gateway
	route       *route
	nginxValues nginxValues  // its valid annotations, by their names without the prefix
	hosts       []*nginxHost // one for each of the route's groups of rules
}

// nginxHost is what the Ingresses of a host have in common, because ingress-nginx merges them into one server block.
type nginxHost struct {
	name      string
	hasTLS    bool
	usesRegex bool // all its paths are case-insensitive expressions
	paths     []*nginxPath

	// unsupportedGuard is set while an Ingress is refused for an annotation that guards the whole host.
	unsupportedGuard *problem
}

// nginxPath is a path or the default backend of an Ingress.
type nginxPath struct {
	networkingv1.HTTPIngressPath
	ingress *nginxIngress
	host    *nginxHost
	// redirect is the step that responds in place of the backend, if any.
	redirect fields
}

// newNginxIngress reads the annotations, and adds the Ingress to its hosts. Its rules depend on the other Ingresses of
// those hosts, so call [nginxIngress.applyAnnotations] only after all have been added.
func (g *gateway) newNginxIngress(r *route, class *networkingv1.IngressClass) *nginxIngress {
	n := &nginxIngress{Ingress: r.object.(*networkingv1.Ingress), class: class, gateway: g, route: r}
	r.inNginxMode = true

	annotations := readNginxAnnotations(n.Ingress, class)
	n.nginxValues = annotations.values
	r.invalid = cmp.Or(annotations.problem(), checkForwardedFor(class))
	for _, name := range annotations.unknown {
		g.ensureStatus("Ingress", n.Ingress).
			addWarning("the annotation %s is ignored, as it was by ingress-nginx", name)
	}

	listeners := g.attach(r, r.parents[0]).listeners
	for _, group := range r.ruleGroups {
		host := g.nginxHostFor(group, listeners)
		n.hosts = append(n.hosts, host)
		if guardAnnotation := annotations.refusedHostGuard(); guardAnnotation != "" && host.unsupportedGuard == nil {
			host.unsupportedGuard = unsupportedf(
				"requests get 500, because %s guards the whole host with %s, which DGate does not implement: "+
					"protect each Ingress of the host in another way, and then remove or ignore that annotation",
				r.ref, guardAnnotation,
			)
		}

		for _, entry := range n.Spec.TLS {
			host.hasTLS = host.hasTLS || len(tlsHosts(entry, group)) > 0
		}
		n.addPaths(host, group)
	}
	return n
}

// nginxHostFor returns the shared nginxHost for a group of rules, and creates it if necessary. If none of the listeners
// serves the group, it returns a private one, because an Ingress that may not serve a host must not affect the others
// there.
func (g *gateway) nginxHostFor(group ruleGroup, listeners []*listener) *nginxHost {
	name := commonHosts("", group.hostnames)[0] // "" for a rule without a host
	if !slices.ContainsFunc(listeners, func(l *listener) bool { return g.servesRuleGroup(l, group) }) {
		return &nginxHost{name: name}
	}

	if g.nginxHosts[name] == nil {
		g.nginxHosts[name] = &nginxHost{name: name}
	}
	return g.nginxHosts[name]
}

// addPaths gives each rule of a group its nginxPath, and adds these paths to the group's host.
func (n *nginxIngress) addPaths(host *nginxHost, group ruleGroup) {
	for i := range group.rules {
		p := &nginxPath{
			HTTPIngressPath: *group.rules[i].path,
			ingress:         n,
			host:            host,
			redirect:        n.nginxValues.redirectStep(),
		}
		p.Path = cmp.Or(p.Path, "/")
		group.rules[i].nginx = p
		host.paths = append(host.paths, p)
		host.usesRegex = host.usesRegex || p.isExpression()
	}
}

func checkForwardedFor(class *networkingv1.IngressClass) *problem {
	if value := class.Annotations[forwardedForAnnotation]; value != "" && value != "client" {
		return unsupportedf("the annotation %s of IngressClass %s must be client", forwardedForAnnotation, class.Name)
	}
	return nil
}

func (p *nginxPath) rewrites() bool {
	target := p.ingress.nginxValues["rewrite-target"]
	return target != "" && target != p.Path
}

func (p *nginxPath) isExpression() bool {
	return p.rewrites() || p.ingress.nginxValues.boolOr("use-regex", false)
}

// applyAnnotations gives the rules the matches of ingress-nginx, and adds the redirects that annotations ask for.
func (n *nginxIngress) applyAnnotations() {
	n.route.pathlessProblem = n.checkPathless()

	for i, group := range n.route.ruleGroups {
		for j := range group.rules {
			r := &group.rules[j]
			n.matchLikeNginx(r)
			// If DGate does not implement an annotation that guards the whole host, all rules of the host respond with
			// 500, except those that renew certificates.
			if !servesACMEChallenge(r.Matches) {
				r.invalid = cmp.Or(n.hosts[i].unsupportedGuard, r.invalid)
			}
		}
		if n.route.invalid == nil {
			n.addRedirects(&n.route.ruleGroups[i], n.hosts[i])
		}
	}

	n.route.omittedHosts = n.route.hostsOmittedFromTLS() // only now, because a redirect can add a host
}

// addRedirects implements the annotations app-root and from-to-www-redirect for a group of rules and its host. It may
// append to the route's groups.
func (n *nginxIngress) addRedirects(group *ruleGroup, host *nginxHost) {
	if root := n.nginxValues["app-root"]; root != "" && root != "/" {
		r := n.redirectRule("app-root", host, gatewayv1.PathMatchExact, redirectTo(root, "302"))
		group.rules = slices.Insert(group.rules, 0, r)
	}
	if n.nginxValues.boolOr("from-to-www-redirect", false) && isExactHost(host.name) {
		n.addWWWRedirect(host.name)
	}
}

// addWWWRedirect redirects www.example.com to the host example.com, or example.com to the host www.example.com. It does
// nothing if an Ingress serves the name that would be redirected.
func (n *nginxIngress) addWWWRedirect(host string) {
	otherHost, hasWWW := strings.CutPrefix(host, "www.")
	if !hasWWW {
		otherHost = "www." + host
	}
	if n.gateway.nginxHosts[otherHost] != nil {
		return
	}

	step := fields{"redirect": fields{"host": host, "status": http.StatusPermanentRedirect}}
	r := n.redirectRule("from-to-www-redirect", &nginxHost{}, gatewayv1.PathMatchPathPrefix, step)
	r.isLastResort = true
	hostnames := []gatewayv1.Hostname{gatewayv1.Hostname(otherHost)}
	n.route.ruleGroups = append(n.route.ruleGroups, ruleGroup{hostnames: hostnames, rules: []rule{r}})
}

// checkPathless returns the problem of an Ingress without paths, which has no rule to report it. ingress-nginx applies
// its annotations to all requests of its hosts that no other Ingress takes.
func (n *nginxIngress) checkPathless() *problem {
	hasPaths := func(group ruleGroup) bool { return len(group.rules) > 0 }
	if slices.ContainsFunc(n.route.ruleGroups, hasPaths) {
		n.warnOfPathlessHosts()
		return nil
	}

	if n.route.invalid != nil {
		return n.route.invalid
	}
	if n.nginxValues.redirectStep() != nil {
		return unsupportedf("its redirect has no effect without a path: add the path /, with any Service")
	}
	return nil
}

// warnOfPathlessHosts warns about each host to which the Ingress's redirect does not apply, because it has no paths.
func (n *nginxIngress) warnOfPathlessHosts() {
	if n.nginxValues.redirectStep() == nil {
		return
	}

	for _, group := range n.route.ruleGroups {
		if len(group.rules) == 0 {
			status := n.gateway.ensureStatus("Ingress", n.Ingress)
			status.addWarning("its redirect has no effect on %s without a path: add the path /", group.hostnames)
		}
	}
}

func (n *nginxIngress) redirectRule(name string, host *nginxHost, kind gatewayv1.PathMatchType, step fields) rule {
	return rule{
		HTTPRouteRule: &gatewayv1.HTTPRouteRule{Matches: []gatewayv1.HTTPRouteMatch{{Path: pathMatch(kind, "/")}}},
		place:         nginxPrefix + name,
		nginx:         &nginxPath{ingress: n, host: host, redirect: step},
	}
}

// matchLikeNginx makes a rule match the requests that ingress-nginx would match for its path.
func (n *nginxIngress) matchLikeNginx(r *rule) {
	p := r.nginx
	if p.redirect != nil {
		r.BackendRefs = nil // it often names a Service that does not exist
	} else if p.Backend.Service != nil {
		r.BackendRefs[0].BackendObjectReference = p.backend()
	}
	if r.place == defaultBackendPlace || p.Backend.Service == nil {
		return
	}

	// Discard any problem that setIngressPath has found with the path: its checks do not apply to [NginxMode].
	r.invalid = nil
	// An Ingress with the annotation canary is refused. Its rules rank last, so that the main Ingress with the same
	// paths still gets the requests.
	r.isLastResort = n.Annotations[nginxPrefix+"canary"] == "true"
	pathType := stringOr(p.PathType, "Prefix")
	switch {
	case p.host.usesRegex:
		r.matches = []match{p.expressionMatch(p.Path)}
		if pathType == "Prefix" && !p.isExpression() && !strings.HasSuffix(p.Path, "/") {
			r.matches = append(r.matches, p.expressionMatch(p.Path+"/")) // it is longer, and so ranks higher
		}
	case pathType != "Exact":
		r.matches = []match{literalPrefixMatch(p.Path, pathType)}
		if strings.ContainsAny(p.Path, "*([|$") {
			status := n.gateway.ensureStatus("Ingress", n.Ingress)
			status.addWarning("the path %s is literal without %suse-regex", p.Path, nginxPrefix)
		}
	}
}

// literalPrefixMatch returns the match for a path that is neither exact nor an expression. With the type
// ImplementationSpecific, the prefix may end within a segment.
func literalPrefixMatch(path, pathType string) match {
	m := newMatch(gatewayv1.HTTPRouteMatch{Path: pathMatch(gatewayv1.PathMatchPathPrefix, path)})
	if pathType == "ImplementationSpecific" && !strings.HasSuffix(path, "/") {
		m.patterns = []string{literalPattern(path) + "*"}
	}
	return m
}

// expressionMatch returns the match for a path of a host with expressions.
func (p *nginxPath) expressionMatch(path string) match {
	m := prefixExpression(path)
	invalid := m.invalid.withPlace(nginxPrefix + "use-regex")
	if invalid != nil && !p.ingress.mayGuard() {
		m.invalid = invalid
		return m
	}

	// A guard is a step that admits only some clients. If the Ingress may have one, its requests must not fall through
	// to a rule with a shorter path, which may lack it. It is unknown which requests an invalid expression means, so
	// the invalid rule takes all that it could match, at its usual rank.
	if invalid != nil {
		m = prefixExpression(requiredPrefix(path))
		m.invalid = invalid
		m.keepsRankIfInvalid = true
	}

	m.patterns = []string{"/*"}
	m.rank = p.host.expressionRank(path)
	return m
}

// expressionRank returns the key that orders matches with the same pattern as ingress-nginx does: the longest path
// first, and those of equal length in reverse alphabetical order.
func (h *nginxHost) expressionRank(path string) string {
	position := 0
	for _, other := range h.paths {
		if len(other.Path) == len(path) && other.Path >= path {
			position++
		}
	}
	return fmt.Sprintf("%s%03d", rankByLength(path), position)
}

// prefixExpression returns the match for the paths that begin with an expression, in any letter case.
func prefixExpression(expression string) match {
	if _, err := regexp.Compile(expression); err == nil {
		expression = "(?:" + expression + ")(?s:.*)"
	}
	return newMatch(gatewayv1.HTTPRouteMatch{Path: pathMatch(gatewayv1.PathMatchRegularExpression, "(?i)"+expression)})
}

// requiredPrefix returns the literal start of an expression, without a last character that is optional.
func requiredPrefix(expression string) string {
	start := literalPrefixPattern.FindString(expression)
	rest := expression[len(start):]
	if start != "" && strings.IndexAny(rest, "?*{") == 0 {
		return start[:len(start)-1]
	}
	return start
}

// mayGuard reports whether an Ingress keeps some clients out. An annotation that is refused may have done so.
func (n *nginxIngress) mayGuard() bool {
	return n.hasLogin() || len(n.nginxValues.ipOptions()) > 0 || n.route.invalid != nil
}
