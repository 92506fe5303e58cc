package translate

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// authHostsAnnotation lists the hosts that every Ingress of a class may name in auth-url.
const authHostsAnnotation = object.Group + "/auth-hosts"

// serviceHostPattern matches the DNS name of a Service, and captures its name and its namespace.
var serviceHostPattern = regexp.MustCompile(`^([\w-]+)\.([\w-]+)\.svc(\.cluster\.local\.?)?$`)

// authSteps returns the guard, a step that asks the server in the annotation auth-url whether to admit a request. If
// the annotation cannot be used, it marks a, the action of the path's rule, as invalid.
func (p *nginxPath) authSteps(a *action) []fields {
	const place = nginxPrefix + "auth-url"
	values := p.ingress.nginxValues
	target, ok := p.parseAuthURL(values["auth-url"])
	if !ok {
		a.invalidate(
			unsupportedf("%s must be a URL without a user, and can have $host only in a rule for one host", place),
		)
		return nil
	}

	serverResources, serverProblem := p.authServer(a.route, target)
	a.invalidate(serverProblem.withPlace(place))
	return a.authSteps(authCall{
		Nginx:    true,
		Path:     target.RequestURI(),
		Method:   cmp.Or(values["auth-method"], "GET"),
		SignIn:   values.signInURL(),
		ReturnTo: values["auth-request-redirect"],
		Copy:     splitList(values["auth-response-headers"]), // from the server's response to the backend's request
	}, serverResources)
}

// parseAuthURL parses the value of auth-url, and expands $host in its host. It reports false unless the result is a URL
// with a fixed host and no user.
func (p *nginxPath) parseAuthURL(value string) (*url.URL, bool) {
	target, err := url.Parse(value)
	if err != nil {
		return nil, false
	}
	if isExactHost(p.host.name) {
		// The rule's host, not the request's: a client must not choose the server or its port.
		target.Host = strings.NewReplacer("$host", p.host.name, "$http_host", p.host.name).Replace(target.Host)
	}
	return target, target.User == nil && target.Host != "" && !strings.Contains(target.Host, "$")
}

// hasLogin reports whether an Ingress may require a login. Any Middleware counts, because it may have a guard.
func (n *nginxIngress) hasLogin() bool {
	return n.nginxValues["auth-url"] != "" || n.nginxValues["auth-type"] != "" ||
		n.Annotations[middlewareAnnotation] != ""
}

// signInURL returns the URL of the login page, with the parameter that leads back from it.
func (v nginxValues) signInURL() string {
	page := v["auth-signin"]
	param := cmp.Or(v["auth-signin-redirect-param"], "rd") + "="
	_, query, hasQuery := strings.Cut(page, "?")
	if page == "" || strings.Contains("&"+query, "&"+param) {
		return page
	}

	separator := "?"
	if hasQuery {
		separator = "&"
	}
	return page + separator + param + "$scheme://$http_host$escaped_request_uri"
}

// authServer returns the resources that are needed to call target, which is the auth-url of the Ingress that from
// identifies. The last of them is the DGate service for that server. An external server is allowed only if the
// IngressClass lists its host, or if the Gateway trusts the namespace of the Ingress.
func (p *nginxPath) authServer(from object.Ref, target *url.URL) ([]*Resource, *problem) {
	g := p.ingress.gateway
	hosts := splitList(p.ingress.class.Annotations[authHostsAnnotation])
	isListed := slices.Contains(hosts, target.Host) || slices.Contains(hosts, target.Hostname())
	mayReachAnywhere := isListed || g.trustsNamespace(from.Namespace)

	settings := forwarding{
		protocol: strings.ToUpper(target.Scheme),
		headers:  []gatewayv1.HTTPHeader{{Name: "Host", Value: target.Hostname()}},
	}

	// The URL names a Service, another path of the same host, or an external server.
	to, namesService := serviceNamedBy(target)
	passThroughPath := p.host.passThroughPathFor(target)
	switch {
	case namesService: // to is complete
	case passThroughPath != nil:
		to = passThroughPath.backend()
		settings.protocol = passThroughPath.ingress.forwarding().protocol
	case mayReachAnywhere:
		origin := target.Scheme + "://" + target.Host
		body := serviceBody{URLs: []string{origin}, Retries: 1, HideDGateHeaders: true}
		return []*Resource{g.buildResource("service", "auth-"+digestOf(origin).longHex(), g.Ref, body)}, nil
	default:
		return nil, problemf(
			"RefNotPermitted",
			"list %s in the annotation %s of IngressClass %s, or name a Service as <name>.<namespace>.svc",
			target.Host,
			authHostsAnnotation,
			p.ingress.class.Name,
		)
	}

	if mayReachAnywhere {
		// Pretend that the Ingress is in the namespace of the Service.
		from.Namespace = string(*to.Namespace) // a reference within one namespace needs no ReferenceGrant
	}
	return g.serviceResources(from, to, settings)
}

// serviceNamedBy returns the port of a Service that target names as <name>.<namespace>.svc, or false if it has another
// kind of host.
func serviceNamedBy(target *url.URL) (gatewayv1.BackendObjectReference, bool) {
	parts := serviceHostPattern.FindStringSubmatch(target.Hostname())
	if parts == nil {
		return gatewayv1.BackendObjectReference{}, false
	}
	name, namespace := parts[1], parts[2]

	defaultPorts := map[string]string{"http": "80", "https": "443"}
	// A port that is invalid matches no Service.
	port, _ := strconv.ParseInt(cmp.Or(target.Port(), defaultPorts[target.Scheme]), 10, 32)
	return gatewayv1.BackendObjectReference{
		Name:      gatewayv1.ObjectName(name),
		Namespace: new(gatewayv1.Namespace(namespace)),
		Port:      new(int32(port)),
	}, true
}

// passThroughPathFor returns the path of this host that passes target to a Service unchanged and without a login, as
// /oauth2 does in the usual setup of oauth2-proxy, or nil if there is none. It never returns the path "/". Otherwise,
// while the Ingress of the authentication server is missing, a site that responds to every path with 200 would admit
// everyone.
func (h *nginxHost) passThroughPathFor(target *url.URL) *nginxPath {
	p := h.longestMatch(target.Path)
	if target.Host != h.name || p == nil || p.Backend.Service == nil {
		return nil
	}
	if p.ingress.hasLogin() || p.ingress.route.invalid != nil || p.rewrites() || p.redirect != nil {
		return nil
	}
	return p
}

// longestMatch returns the longest path of this host, other than "/", that matches urlPath, or nil.
func (h *nginxHost) longestMatch(urlPath string) *nginxPath {
	var longest *nginxPath
	for _, p := range h.paths {
		prefix := strings.TrimSuffix(p.Path, "/")
		isBelow := stringOr(p.PathType, "") != "Exact" && strings.HasPrefix(urlPath, prefix+"/")
		if prefix == "" || (!isBelow && urlPath != p.Path) {
			continue
		}
		if longest == nil || len(p.Path) > len(longest.Path) {
			longest = p
		}
	}
	return longest
}
