package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// defaultBackendPlace is the place, in messages, of the rule for an Ingress's default backend.
const defaultBackendPlace = "defaultBackend"

// ingresses converts the Ingresses of this controller's IngressClasses to routes. Each route attaches to the Gateway
// that is named in the parameters of its class.
func (t *translation) ingresses() (routes []*route) {
	classes := map[string]*networkingv1.IngressClass{}
	for _, class := range oldestFirst[*networkingv1.IngressClass](t, "IngressClass") {
		classes[class.Name] = class
		if class.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true" {
			// An Ingress without a class gets the default one. Among several, the newest wins, as in the API server.
			classes[""] = class
		}
	}

	var nginxIngresses []*nginxIngress
	for _, ingress := range oldestFirst[*networkingv1.Ingress](t, "Ingress") {
		class := classes[stringOr(ingress.Spec.IngressClassName, ingress.Annotations[classAnnotation])]
		if class == nil || class.Spec.Controller != t.Controller {
			continue
		}

		var parent object.Ref
		if p := class.Spec.Parameters; p != nil && stringOr(p.APIGroup, "") == gatewayv1.GroupName {
			parent = object.Ref{Kind: p.Kind, Namespace: stringOr(p.Namespace, ""), Name: p.Name}
		}
		g := t.gatewaysByParent[parent]
		if g == nil {
			t.ensureStatus("Ingress", ingress).Conditions = []Condition{newCondition("Accepted", problemf(
				"NoMatchingParent",
				"the parameters of IngressClass %s must name a Gateway of this controller",
				class.Name,
			))}
			continue
		}

		t.setClassAddresses(ingress, class)
		ingressRoute := &route{
			ref:        object.RefOf("Ingress", ingress),
			object:     ingress,
			ruleGroups: t.ingressRuleGroups(ingress),
			tls:        ingress.Spec.TLS,
			parents:    []gatewayv1.ParentReference{parentReference(parent)},
		}

		switch mode := class.Annotations[ModeAnnotation]; {
		case mode == "":
			ingressRoute.invalid = checkAnnotations(ingress, class)
		case mode != NginxMode:
			ingressRoute.invalid = unsupportedf(
				"the annotation %s of IngressClass %s must be %s",
				ModeAnnotation,
				class.Name,
				NginxMode,
			)
		default:
			nginxIngresses = append(nginxIngresses, g.newNginxIngress(ingressRoute, class))
		}
		routes = append(routes, ingressRoute)
	}

	for _, n := range nginxIngresses {
		n.applyAnnotations()
	}
	return routes
}

// ingressRuleGroups returns a group for each rule of an Ingress, or one for all hosts if it has no rules.
func (t *translation) ingressRuleGroups(ingress *networkingv1.Ingress) (groups []ruleGroup) {
	rules := ingress.Spec.Rules
	if len(rules) == 0 {
		rules = []networkingv1.IngressRule{{}}
	}
	for i, ingressRule := range rules {
		var group ruleGroup
		if ingressRule.Host != "" {
			group.hostnames = []gatewayv1.Hostname{gatewayv1.Hostname(ingressRule.Host)}
		}
		if strings.HasPrefix(ingressRule.Host, "*") { // in an Ingress, * stands for exactly one label
			group.hostCondition = fmt.Sprintf(
				"{host}.matches('^[^.]+([.][^.]+){%d}[.]?$')",
				strings.Count(ingressRule.Host, "."),
			)
		}

		if ingressRule.HTTP != nil {
			for j, path := range ingressRule.HTTP.Paths {
				group.rules = append(
					group.rules,
					t.ingressRule(ingress, fmt.Sprintf("rules[%d].http.paths[%d]", i, j), path),
				)
			}
		}
		// The default backend covers only the hosts of its own Ingress, which leaves those of other teams alone.
		if backend := ingress.Spec.DefaultBackend; backend != nil {
			r := t.ingressRule(ingress, defaultBackendPlace, networkingv1.HTTPIngressPath{Backend: *backend})
			r.isLastResort = true
			group.rules = append(group.rules, r)
		}
		groups = append(groups, group)
	}
	return groups
}

// ingressRule converts a path of an Ingress to the equivalent rule of an HTTPRoute.
func (t *translation) ingressRule(ingress *networkingv1.Ingress, place string, path networkingv1.HTTPIngressPath) rule {
	r := rule{HTTPRouteRule: &gatewayv1.HTTPRouteRule{}, place: place, path: &path}
	r.setIngressPath(stringOr(path.PathType, "Prefix"), path.Path)

	for _, name := range splitList(ingress.Annotations[middlewareAnnotation]) {
		ref := &gatewayv1.LocalObjectReference{
			Group: object.Group,
			Kind:  "Middleware",
			Name:  gatewayv1.ObjectName(name),
		}
		r.Filters = append(r.Filters, gatewayv1.HTTPRouteFilter{ExtensionRef: ref})
	}

	service := path.Backend.Service
	if service == nil {
		r.invalid = unsupportedf("the backend must be a service")
		return r
	}
	backend := gatewayv1.BackendRef{BackendObjectReference: t.ingressBackend(ingress.Namespace, service)}
	r.BackendRefs = []gatewayv1.HTTPBackendRef{{BackendRef: backend}}
	return r
}

// ingressBackend converts the backend of an Ingress, and resolves a port name to its number.
func (t *translation) ingressBackend(
	namespace string, service *networkingv1.IngressServiceBackend,
) gatewayv1.BackendObjectReference {
	backend := gatewayv1.BackendObjectReference{Namespace: new(gatewayv1.Namespace(namespace))}
	backend.Name = gatewayv1.ObjectName(service.Name)
	backend.Port = &service.Port.Number
	serviceObject := getObject[*corev1.Service](
		t, object.Ref{Kind: "Service", Namespace: namespace, Name: service.Name},
	)
	if serviceObject != nil && service.Port.Name != "" {
		for _, port := range serviceObject.Spec.Ports {
			if port.Name == service.Port.Name {
				backend.Port = &port.Port
			}
		}
	}
	return backend
}

// setIngressPath sets the rule's match. If the path has wildcards or a regular expression, as other controllers allow,
// it marks the rule as invalid. The invalid rule still matches the requests that such a controller would match, because
// they would otherwise fall to a wider route.
func (r *rule) setIngressPath(pathType, value string) {
	patternChars := "*([{?|"
	if pathType == "ImplementationSpecific" {
		patternChars += `+$^\`
	}

	path := pathMatch(gatewayv1.PathMatchPathPrefix, value)
	if pathType == "Exact" {
		path = pathMatch(gatewayv1.PathMatchExact, value)
	} else if strings.ContainsAny(value, patternChars) {
		r.invalid = unsupportedf("the path %s must be a plain prefix; only an HTTPRoute has expressions", value)
		// For a path such as /api/* or /api(.*), the part before the wildcard is a plain prefix.
		if plainPrefix := strings.TrimRight(value, "(.*)"); !strings.ContainsAny(plainPrefix, patternChars) {
			value = plainPrefix
			r.isLastResort = true // a valid rule for the same prefix keeps its requests
		}
		path = pathMatch(gatewayv1.PathMatchRegularExpression, value+".*")
	}
	r.Matches = []gatewayv1.HTTPRouteMatch{{Path: path}}
}

// addIngressCertificates adds the certificates of an Ingress to its HTTPS listeners. A problem with a certificate is
// only a warning: the rules must keep working, because an issuer may need them to create the Secret.
func (g *gateway) addIngressCertificates(r *route, listeners []*listener) {
	if listeners == nil {
		return
	}
	for i, entry := range r.tls {
		warn := func(p *problem) {
			if p != nil {
				g.ensureStatus(r.ref.Kind, r.object).addWarning("tls[%d]: %s", i, p.message)
			}
		}

		var pair *keyPair // nil if the certificate is to be obtained automatically
		if entry.SecretName != "" {
			var invalid *problem
			secret := gatewayv1.SecretObjectReference{Name: gatewayv1.ObjectName(entry.SecretName)}
			const noReason = "" // only conditions have reasons, and the problem becomes a warning
			pair, invalid = g.readKeyPair(r.ref, secret, noReason)
			warn(invalid)
			if pair == nil {
				continue
			}
		}

		// A certificate serves only the hosts of its own Ingress, even if it is a wildcard.
		used := false
		for _, group := range r.ruleGroups {
			for _, host := range tlsHosts(entry, group) {
				warn(g.assignCertificateOnListeners(listeners, r.ref, host, pair))
				used = true
			}
		}
		if !used {
			warn(unsupportedf("it has no effect: hosts must list the host of a rule"))
		}
	}
}

// tlsHosts returns the hosts that both a TLS entry and a group of rules match. It omits "", which stands for all hosts.
func tlsHosts(entry networkingv1.IngressTLS, group ruleGroup) (hosts []string) {
	listed := entry.Hosts
	if len(listed) == 0 {
		listed = []string{""} // the pattern for all hosts
	}
	for _, host := range listed {
		hosts = append(hosts, commonHosts(host, group.hostnames)...)
	}
	return slices.DeleteFunc(hosts, func(host string) bool { return host == "" })
}

// assignCertificateOnListeners gives a host a certificate on each of the HTTPS listeners that serves it. A nil pair
// asks for an automatic one. It returns the first problem, or nil.
func (g *gateway) assignCertificateOnListeners(
	listeners []*listener,
	owner object.Ref,
	host string,
	pair *keyPair,
) (firstProblem *problem) {
	found := false
	for _, l := range listeners {
		canHaveCertificate := l.port.Protocol == "HTTPS" && l.isUsable() && (l.obtainsCertificates || pair != nil)
		if canHaveCertificate && hostCovers(l.host, host) && g.isMostSpecificFor(l, host) {
			found = true
			firstProblem = cmp.Or(firstProblem, g.assignCertificate(owner, hostOnPort{host, l.port}, pair))
		}
	}
	if !found {
		return unsupportedf("%s needs an HTTPS listener of %s, which must be automatic without secretName", host, g.Ref)
	}
	return firstProblem
}
