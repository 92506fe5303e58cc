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
	class   *networkingv1.IngressClass
	gateway *gateway
	route   *route
	values  nginxValues
	hosts   []*nginxHost // one for each site of the route
}

// nginxHost is what the Ingresses of a host have in common, because ingress-nginx merges them into one server block.
type nginxHost struct {
	name  string
	tls   bool
	regex bool // all its paths are case-insensitive expressions
	paths []*nginxPath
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
// those, so [nginxIngress.adapt] comes after all have been added.
func (g *gateway) newNginxIngress(r *route, class *networkingv1.IngressClass) *nginxIngress {
	n := &nginxIngress{Ingress: r.object.(*networkingv1.Ingress), class: class, gateway: g, route: r}
	n.values, r.invalid = readNginxAnnotations(n.Ingress, class)
	listeners := g.attach(r, r.parents[0]).listeners
	for _, s := range r.sites {
		name := intersect("", s.hostnames)[0]
		host := &nginxHost{name: name}
		// A namespace that may not serve a host has no say in it.
		if slices.ContainsFunc(listeners, func(l *listener) bool { return g.servesSite(l, s) }) {
			host = cmp.Or(g.nginxHosts[name], host)
			g.nginxHosts[name] = host
		}
		n.hosts = append(n.hosts, host)
		for _, entry := range n.Spec.TLS {
			host.tls = host.tls || len(tlsHosts(entry, s)) > 0
		}
		for i := range s.rules {
			p := &nginxPath{HTTPIngressPath: *s.rules[i].path, ingress: n, host: host, redirect: n.values.redirect()}
			p.Path = cmp.Or(p.Path, "/")
			s.rules[i].nginx, host.paths = p, append(host.paths, p)
			host.regex = host.regex || p.isExpression()
		}
	}
	return n
}

func (p *nginxPath) rewrites() bool {
	target := p.ingress.values["rewrite-target"]
	return target != "" && target != p.Path
}

func (p *nginxPath) isExpression() bool {
	return p.rewrites() || p.ingress.values.flag("use-regex", false)
}

// adapt gives the rules the matches of ingress-nginx, and adds those that annotations ask for.
func (n *nginxIngress) adapt() {
	for i, s := range n.route.sites {
		for j := range s.rules {
			n.adaptRule(&s.rules[j])
		}
		if n.route.invalid != nil {
			continue
		}
		host := n.hosts[i]
		if root := n.values["app-root"]; root != "" && root != "/" {
			r := n.redirectRule("app-root", host, gatewayv1.PathMatchExact, redirectTo(root, "302"))
			n.route.sites[i].rules = slices.Insert(s.rules, 0, r)
		}
		other, hasWWW := strings.CutPrefix(host.name, "www.")
		if !hasWWW {
			other = "www." + host.name
		}
		if n.values.flag("from-to-www-redirect", false) && isName(host.name) && n.gateway.nginxHosts[other] == nil {
			step := fields{"redirect": fields{"host": host.name, "status": http.StatusPermanentRedirect}}
			r := n.redirectRule("from-to-www-redirect", &nginxHost{}, gatewayv1.PathMatchPathPrefix, step)
			r.lastResort = true
			hostnames := []gatewayv1.Hostname{gatewayv1.Hostname(other)}
			n.route.sites = append(n.route.sites, site{hostnames: hostnames, rules: []rule{r}})
		}
	}
}

func (n *nginxIngress) redirectRule(name string, host *nginxHost, kind gatewayv1.PathMatchType, step fields) rule {
	return rule{
		HTTPRouteRule: &gatewayv1.HTTPRouteRule{Matches: []gatewayv1.HTTPRouteMatch{{Path: pathMatch(kind, "/")}}},
		place:         nginxPrefix + name, nginx: &nginxPath{ingress: n, host: host, redirect: step},
	}
}

func (n *nginxIngress) adaptRule(r *rule) {
	p := r.nginx
	if p.redirect != nil {
		r.BackendRefs = nil // it often names a Service that does not exist
	}
	if r.place == defaultBackend || p.Backend.Service == nil {
		return
	}
	// A canary is refused, but must leave the requests to the Ingress that has the same paths.
	r.invalid, r.lastResort = nil, n.Annotations[nginxPrefix+"canary"] == "true"
	kind := text(p.PathType, "Prefix")
	switch {
	case p.host.regex:
		r.matches = []match{p.host.expression(p.Path)}
		if kind == "Prefix" && !p.isExpression() && !strings.HasSuffix(p.Path, "/") {
			r.matches = append(r.matches, p.host.expression(p.Path+"/")) // it is longer, and so ranks higher
		}
	case kind != "Exact":
		m := newMatch(gatewayv1.HTTPRouteMatch{Path: pathMatch(gatewayv1.PathMatchPathPrefix, p.Path)})
		if kind == "ImplementationSpecific" && !strings.HasSuffix(p.Path, "/") {
			m.patterns = []string{normalPath(p.Path) + "*"}
		}
		if r.matches = []match{m}; strings.ContainsAny(p.Path, "*([|$") {
			status := n.gateway.statusOf("Ingress", n.Ingress)
			status.warn("the path %s is literal without %suse-regex", p.Path, nginxPrefix)
		}
	}
}

// expression returns the match for a path of a host with expressions. ingress-nginx tries the longest first, and those
// of equal length in reverse alphabetical order.
func (h *nginxHost) expression(path string) match {
	expression := path
	if _, err := regexp.Compile(path); err == nil {
		expression = "(?:" + path + ")(?s:.*)"
	}
	m := newMatch(gatewayv1.HTTPRouteMatch{Path: pathMatch(gatewayv1.PathMatchRegularExpression, "(?i)"+expression)})
	m.invalid = m.invalid.at(nginxPrefix + "use-regex")
	ahead := 0
	for _, other := range h.paths {
		if len(other.Path) == len(path) && other.Path >= path {
			ahead++
		}
	}
	if m.invalid == nil {
		m.patterns, m.rank = []string{"/*"}, fmt.Sprintf("%s%03d", rankByLength(path), ahead)
	}
	return m
}
