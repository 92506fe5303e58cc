package translate

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// listener is a listener of a Gateway or of a ListenerSet, with the results of its translation.
type listener struct {
	*gatewayv1.Listener
	owner               object.Ref // the Gateway or a ListenerSet
	host                string     // "" for all hosts
	port                Port       // zero if none could be assigned
	allowedKinds        []string
	obtainsCertificates bool  // whether DGate obtains its certificates
	attachedRoutes      int32 // the number of attached routes

	// A listener with one of these problems serves no routes.
	refusal, noCertificate *problem
	// These problems concern only one of its certificates, client CAs or route kinds.
	badCertificate, badClientCA, badRouteKinds *problem
}

var routeKinds = []string{"HTTPRoute", "GRPCRoute"}

// newListener checks a listener's protocol and route kinds. siblings are the listeners with which it may conflict.
func newListener(owner object.Ref, spec *gatewayv1.Listener, siblings []gatewayv1.Listener) *listener {
	l := &listener{Listener: spec, owner: owner, host: stringOr(spec.Hostname, "")}
	if !speaksHTTP(spec) {
		l.refusal = problemf("UnsupportedProtocol", "protocol must be HTTP or HTTPS, not %s", l.Protocol)
		return l
	}
	if l.Filters != nil { // one of them may be a guard
		l.refusal = unsupportedf("filters are not supported on a listener: move them to its routes")
		return l
	}

	for _, other := range siblings {
		if other.Port == l.Port && other.Protocol != l.Protocol && speaksHTTP(&other) {
			l.refusal = problemf("ProtocolConflict", "port %d cannot serve both HTTP and HTTPS", l.Port)
		}
	}

	requested := ptr.Deref(l.AllowedRoutes, gatewayv1.AllowedRoutes{}).Kinds
	if len(requested) == 0 {
		l.allowedKinds = routeKinds
	}
	for i, kind := range requested {
		isGatewayAPIGroup := stringOr(kind.Group, gatewayv1.GroupName) == gatewayv1.GroupName
		if isGatewayAPIGroup && slices.Contains(routeKinds, string(kind.Kind)) {
			l.allowedKinds = appendUnique(l.allowedKinds, string(kind.Kind))
		} else {
			l.badRouteKinds = problemf("InvalidRouteKinds", "allowedRoutes.kinds[%d] must be HTTPRoute or GRPCRoute", i)
		}
	}
	return l
}

func speaksHTTP(l *gatewayv1.Listener) bool {
	return l.Protocol == gatewayv1.HTTPProtocolType || l.Protocol == gatewayv1.HTTPSProtocolType
}

func (l *listener) place() string { return "listener " + string(l.Name) }

func (l *listener) isUsable() bool { return l.refusal == nil && l.noCertificate == nil }

// status returns the listener's status. gatewayProblem is the problem that closes its whole Gateway, or nil.
func (l *listener) status(gatewayProblem *problem) ListenerStatus {
	refused := l.refusal.withPlace(l.place())
	badCertificate := cmp.Or(l.badCertificate, l.badClientCA).withPlace(l.place())
	hasConflict := refused != nil && strings.HasSuffix(refused.reason, "Conflict")
	// The listener is not programmed if it is refused, has no certificate, or its Gateway is closed.
	notServed := cmp.Or(refused, l.noCertificate.withPlace(l.place()), gatewayProblem).withReason("Invalid")
	if hasConflict && l.owner.Kind == "ListenerSet" {
		notServed = refused // the Gateway API wants the conflict's reason here, not "Invalid"
	}

	conditions := []Condition{
		newCondition("Accepted", refused),
		newCondition("ResolvedRefs", badCertificate, l.badRouteKinds.withPlace(l.place())),
		newCondition("Programmed", notServed),
	}
	if hasConflict {
		conditions = append(conditions, Condition{
			Type: "Conflicted", True: true, Reason: refused.reason, Message: refused.message,
		})
	}
	return ListenerStatus{
		Name:           string(l.Name),
		Kinds:          l.allowedKinds,
		AttachedRoutes: l.attachedRoutes,
		Conditions:     conditions,
	}
}

// admits reports whether a listener allows routes of a kind and namespace. An Ingress counts as an HTTPRoute.
func (g *gateway) admits(l *listener, route object.Ref) bool {
	if route.Kind == "Ingress" {
		route.Kind = "HTTPRoute"
	}
	if !slices.Contains(l.allowedKinds, route.Kind) {
		return false
	}

	allowed := ptr.Deref(ptr.Deref(l.AllowedRoutes, gatewayv1.AllowedRoutes{}).Namespaces, gatewayv1.RouteNamespaces{})
	ok, err := g.selectsNamespace(stringOr(allowed.From, "Same"), allowed.Selector, l.owner.Namespace, route.Namespace)
	if err != nil {
		g.statuses[l.owner].addWarning("%s admits no routes: allowedRoutes.namespaces.selector: %v", l.place(), err)
	}
	return ok
}

// selectsNamespace reports whether the fields from and selector, of an object in the namespace own, admit the namespace
// other.
func (t *translation) selectsNamespace(from string, selector *metav1.LabelSelector, own, other string) (bool, error) {
	if from != "Selector" {
		return from == "All" || (from == "Same" && other == own), nil
	}
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	namespace := getObject[*corev1.Namespace](t, object.Ref{Kind: "Namespace", Name: other})
	return err == nil && namespace != nil && parsed.Matches(labels.Set(namespace.Labels)), err
}

// hostCovers reports whether all names that match narrow also match wide. Each is a name, a wildcard, or "" for all.
func hostCovers(wide, narrow string) bool {
	suffix, isWildcard := strings.CutPrefix(wide, "*")
	return wide == "" || wide == narrow || (isWildcard && strings.HasSuffix(narrow, suffix))
}

// commonHosts returns the hosts that both a pattern, such as a listener's, and a route match.
func commonHosts(pattern string, hostnames []gatewayv1.Hostname) (hosts []string) {
	if len(hostnames) == 0 {
		return []string{pattern}
	}
	for _, hostname := range hostnames {
		if host := string(hostname); hostCovers(pattern, host) {
			hosts = append(hosts, host)
		} else if hostCovers(host, pattern) {
			hosts = append(hosts, pattern)
		}
	}
	return hosts
}

// isMostSpecificFor reports whether l is the most specific listener of its port for a host, and so the only one that
// may serve it.
func (g *gateway) isMostSpecificFor(l *listener, host string) bool {
	return !slices.ContainsFunc(g.listeners, func(other *listener) bool {
		narrower := other.host != l.host && hostCovers(l.host, other.host)
		return other.port == l.port && narrower && hostCovers(other.host, host)
	})
}

// maxComparedListeners is how many listeners a Gateway can have without ListenerSets. A condition that compares more
// may be too large for a step.
const maxComparedListeners = 64

// serverName is Caddy's placeholder for the server name of a TLS connection.
const serverName = "{http.request.tls.server_name}"

// misdirectionSteps returns steps that respond with 421 if the Host header belongs to another listener than the
// connection's server name. That happens when an HTTP/2 client reuses a connection for another name in the certificate.
func (g *gateway) misdirectionSteps() (steps []fields) {
	for _, port := range g.Ports {
		matchesOnlyOne, matchesHost := g.hostConditions(port)
		if port.Protocol != "HTTPS" || len(matchesHost) <= 1 {
			continue // a request can only be misdirected between two TLS listeners of a port
		}

		step := errorStep(http.StatusMisdirectedRequest)
		hostIsNotServerName := allOf(g.portCondition(g.portSetOf(port)), serverName+" != {host}", serverName+" != ''")
		if len(g.listeners) > maxComparedListeners {
			step["when"] = hostIsNotServerName // with this many listeners, each name needs its own connection
		} else {
			// Two names belong to the same listener if each listener matches both or neither.
			step["when"] = allOf(
				hostIsNotServerName,
				"("+strings.Join(matchesOnlyOne, " || ")+")",
				"("+strings.Join(matchesHost, " || ")+")",
			)
		}
		steps = append(steps, step)
	}
	return steps
}

// hostConditions returns CEL expressions for the listeners of a port: whether each matches only one of the Host header
// and the server name, and whether it matches the Host header. A listener for all hosts has only the second.
func (g *gateway) hostConditions(port Port) (matchesOnlyOne, matchesHost []string) {
	for _, l := range g.listeners {
		if l.port != port {
			continue
		}
		if l.host == "" {
			matchesHost = append(matchesHost, "true")
			continue
		}

		pattern := "(?i)^" + strings.Replace(regexp.QuoteMeta(l.host), `\*`, ".+", 1) + `\.?$`
		onlyOne := fmt.Sprintf("{host}.matches(%q) != %s.matches(%[1]q)", pattern, serverName)
		matchesOnlyOne = append(matchesOnlyOne, onlyOne)
		matchesHost = append(matchesHost, fmt.Sprintf("{host}.matches(%q)", pattern))
	}
	return matchesOnlyOne, matchesHost
}
