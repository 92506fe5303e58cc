package translate

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// route is an HTTPRoute, or a GRPCRoute or Ingress converted to the terms of one.
type route struct {
	ref     object.Ref
	object  object.Object
	parents []gatewayv1.ParentReference
	// ruleGroups has one element, except in an Ingress, whose rules have their own hosts.
	ruleGroups []ruleGroup
	// invalid applies to all rules.
	invalid *problem
	// pathlessProblem is the problem of an Ingress that has no rule on which to report it.
	pathlessProblem *problem
	tls             []networkingv1.IngressTLS
	inNginxMode     bool
	// omittedHosts has the hosts of an Ingress in [NginxMode] that no entry of tls lists.
	omittedHosts []string
}

// ruleGroup is a list of rules for the same hosts.
type ruleGroup struct {
	hostnames     []gatewayv1.Hostname
	hostCondition string // a further condition on the host
	rules         []rule
}

type rule struct {
	*gatewayv1.HTTPRouteRule
	place   string // in the object, for messages
	invalid *problem
	// isLastResort ranks the rule below all others for the same host and path.
	isLastResort bool

	path *networkingv1.HTTPIngressPath // in an Ingress
	// In [NginxMode], the field nginx adds to the filters of the HTTPRouteRule, and matches can replace its matches.
	nginx   *nginxPath
	matches []match
}

func (t *translation) httpRoutes() (routes []*route) {
	for _, o := range t.Objects.List("HTTPRoute") {
		spec := &o.(*gatewayv1.HTTPRoute).Spec
		rules := spec.Rules
		if rules == nil {
			rules = []gatewayv1.HTTPRouteRule{{}} // the CRD's default
		}
		routes = append(routes, newRoute("HTTPRoute", o, spec.ParentRefs, spec.Hostnames, rules))
	}
	return routes
}

func newRoute(
	kind string, o object.Object, parents []gatewayv1.ParentReference, hostnames []gatewayv1.Hostname,
	rules []gatewayv1.HTTPRouteRule,
) *route {
	group := ruleGroup{hostnames: hostnames}
	for i := range rules {
		group.rules = append(group.rules, rule{HTTPRouteRule: &rules[i], place: "rules[" + strconv.Itoa(i) + "]"})
	}
	return &route{
		ref:        object.RefOf(kind, o),
		object:     o,
		parents:    parents,
		ruleGroups: []ruleGroup{group},
		invalid:    checkRouteAnnotations(o),
	}
}

// parentOf returns the object that a parent reference names, or the zero value if it is not of the Gateway API.
// namespace is that of the route, which is the default.
func parentOf(namespace string, parent gatewayv1.ParentReference) object.Ref {
	if stringOr(parent.Group, gatewayv1.GroupName) != gatewayv1.GroupName {
		return object.Ref{}
	}
	return object.Ref{
		Kind:      stringOr(parent.Kind, "Gateway"),
		Namespace: stringOr(parent.Namespace, namespace),
		Name:      string(parent.Name),
	}
}

func (t *translation) gatewaysOf(r *route) (gateways []*gateway) {
	for _, parent := range r.parents {
		if g := t.gatewaysByParent[parentOf(r.ref.Namespace, parent)]; g != nil {
			gateways = appendUnique(gateways, g)
		}
	}
	return gateways
}

func parentReference(gateway object.Ref) gatewayv1.ParentReference {
	return gatewayv1.ParentReference{
		Group:     new(gatewayv1.Group(gatewayv1.GroupName)),
		Kind:      new(gatewayv1.Kind(gateway.Kind)),
		Namespace: new(gatewayv1.Namespace(gateway.Namespace)),
		Name:      gatewayv1.ObjectName(gateway.Name),
	}
}

func (t *translation) grpcRoutes() (routes []*route) {
	for _, o := range t.Objects.List("GRPCRoute") {
		spec := &o.(*gatewayv1.GRPCRoute).Spec
		rules := make([]gatewayv1.HTTPRouteRule, len(spec.Rules))
		for i, from := range spec.Rules {
			rules[i] = grpcRule(from)
		}
		routes = append(routes, newRoute("GRPCRoute", o, spec.ParentRefs, spec.Hostnames, rules))
	}
	return routes
}

func grpcRule(from gatewayv1.GRPCRouteRule) gatewayv1.HTTPRouteRule {
	//nolint:staticcheck // SessionPersistence is deprecated, but routes can still have it
	to := gatewayv1.HTTPRouteRule{Filters: grpcFilters(from.Filters), SessionPersistence: from.SessionPersistence}
	for _, match := range from.Matches {
		to.Matches = append(to.Matches, grpcMatch(match))
	}
	for _, ref := range from.BackendRefs {
		backend := gatewayv1.HTTPBackendRef{BackendRef: ref.BackendRef, Filters: grpcFilters(ref.Filters)}
		to.BackendRefs = append(to.BackendRefs, backend)
	}
	return to
}

func grpcFilters(from []gatewayv1.GRPCRouteFilter) (to []gatewayv1.HTTPRouteFilter) {
	for _, f := range from {
		to = append(to, gatewayv1.HTTPRouteFilter{
			Type:                   gatewayv1.HTTPRouteFilterType(f.Type),
			RequestMirror:          f.RequestMirror,
			ExtensionRef:           f.ExtensionRef,
			RequestHeaderModifier:  f.RequestHeaderModifier,
			ResponseHeaderModifier: f.ResponseHeaderModifier,
		})
	}
	return to
}

// grpcMatch converts a match of a GRPCRoute.
func grpcMatch(from gatewayv1.GRPCRouteMatch) (to gatewayv1.HTTPRouteMatch) {
	for _, h := range from.Headers {
		to.Headers = append(to.Headers, gatewayv1.HTTPHeaderMatch{
			Type:  (*gatewayv1.HeaderMatchType)(h.Type),
			Name:  gatewayv1.HTTPHeaderName(h.Name),
			Value: h.Value,
		})
	}
	if from.Method != nil {
		to.Path = grpcPathMatch(from.Method)
	}
	return to
}

// grpcPathMatch converts the match of a service and method. The path of a gRPC request is /<service>/<method>.
func grpcPathMatch(from *gatewayv1.GRPCMethodMatch) *gatewayv1.HTTPPathMatch {
	service := stringOr(from.Service, "")
	method := stringOr(from.Method, "")
	switch {
	case stringOr(from.Type, "Exact") != "Exact": // the service and method are regular expressions
		return pathMatch(gatewayv1.PathMatchRegularExpression, grpcSegment(service)+grpcSegment(method))
	case service == "":
		return pathMatch(gatewayv1.PathMatchRegularExpression, grpcSegment("")+grpcSegment(regexp.QuoteMeta(method)))
	case method == "":
		return pathMatch(gatewayv1.PathMatchPathPrefix, "/"+strings.TrimPrefix(service, "."))
	default:
		return pathMatch(gatewayv1.PathMatchExact, "/"+strings.TrimPrefix(service, ".")+"/"+method)
	}
}

// grpcSegment turns the regular expression for a service or method into one for its path segment. An empty expression
// matches any segment.
func grpcSegment(expression string) string {
	unanchored := strings.TrimSuffix(strings.TrimPrefix(expression, "^"), "$")
	return "/(?:" + cmp.Or(unanchored, "[^/]+") + ")"
}

func pathMatch(kind gatewayv1.PathMatchType, value string) *gatewayv1.HTTPPathMatch {
	return &gatewayv1.HTTPPathMatch{Type: &kind, Value: &value}
}
