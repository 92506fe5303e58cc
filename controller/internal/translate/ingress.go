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
	classes := t.ingressClasses()

	var nginxIngresses []*nginxIngress
	for _, ingress := range oldestFirst[*networkingv1.Ingress](t, "Ingress") {
		class := classes[stringOr(ingress.Spec.IngressClassName, ingress.Annotations[classAnnotation])]
		if class == nil || class.Spec.Controller != t.Controller {
			continue
		}

		parent := parentOfClass(class)
		g := t.gatewaysByParent[parent]
		if g == nil {
			noParent := problemf(
				"NoMatchingParent",
				"the parameters of IngressClass %s must name a Gateway of this controller",
				class.Name,
			)
			t.ensureStatus("Ingress", ingress).Conditions = []Condition{newCondition("Accepted", noParent)}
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

		switch class.Annotations[ModeAnnotation] {
		case "":
			ingressRoute.invalid = checkAnnotations(ingress, class)
		case NginxMode:
			nginxIngresses = append(nginxIngresses, g.newNginxIngress(ingressRoute, class))
		default:
			ingressRoute.invalid = unsupportedf(
				"the annotation %s of IngressClass %s must be %s", ModeAnnotation, class.Name, NginxMode,
			)
		}
		routes = append(routes, ingressRoute)
	}

	for _, n := range nginxIngresses {
		n.applyAnnotations()
	}
	return routes
}

// ingressClasses returns the IngressClasses by name. The default class, for Ingresses that name none, is also under "".
// Among several defaults, the newest wins, as in the API server.
func (t *translation) ingressClasses() map[string]*networkingv1.IngressClass {
	classes := map[string]*networkingv1.IngressClass{}
	for _, class := range oldestFirst[*networkingv1.IngressClass](t, "IngressClass") {
		classes[class.Name] = class
		if class.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true" {
			classes[""] = class
		}
	}
	return classes
}

// parentOfClass returns the Gateway API object that the parameters of an IngressClass name, or the zero Ref.
func parentOfClass(class *networkingv1.IngressClass) object.Ref {
	p := class.Spec.Parameters
	if p == nil || stringOr(p.APIGroup, "") != gatewayv1.GroupName {
		return object.Ref{}
	}
	return object.Ref{Kind: p.Kind, Namespace: stringOr(p.Namespace, ""), Name: p.Name}
}

// ingressRuleGroups returns a group for each rule of an Ingress, or one for all hosts if it has no rules.
func (t *translation) ingressRuleGroups(ingress *networkingv1.Ingress) (groups []ruleGroup) {
	rules := ingress.Spec.Rules
	if len(rules) == 0 {
		rules = []networkingv1.IngressRule{{}}
	}
	for i, ingressRule := range rules {
		group := groupForIngressHost(ingressRule.Host)
		if ingressRule.HTTP != nil {
			for j, path := range ingressRule.HTTP.Paths {
				place := fmt.Sprintf("rules[%d].http.paths[%d]", i, j)
				group.rules = append(group.rules, t.ingressRule(ingress, place, path))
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

// groupForIngressHost returns a group without rules that matches the host of an Ingress rule, or all hosts if host is
// empty.
func groupForIngressHost(host string) ruleGroup {
	var group ruleGroup
	if host != "" {
		group.hostnames = []gatewayv1.Hostname{gatewayv1.Hostname(host)}
	}
	if strings.HasPrefix(host, "*") { // in an Ingress, * stands for exactly one label
		group.hostCondition = fmt.Sprintf("{host}.matches('^[^.]+([.][^.]+){%d}[.]?$')", strings.Count(host, "."))
	}
	return group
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

	ref := object.Ref{Kind: "Service", Namespace: namespace, Name: service.Name}
	serviceObject := getObject[*corev1.Service](t, ref)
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
	for i := range r.tls {
		g.addIngressCertificate(r, i, listeners)
	}
}

// addIngressCertificate assigns the certificate of the TLS entry at index to its hosts. A certificate serves only the
// hosts of its own Ingress, even if it is a wildcard.
func (g *gateway) addIngressCertificate(r *route, index int, listeners []*listener) {
	secretName := r.tls[index].SecretName
	mayServeOtherHosts := r.inNginxMode && secretName != ""

	var pair *keyPair // nil if the certificate is to be obtained automatically
	if secretName != "" {
		const noReason = "" // only conditions have reasons, and the problem becomes a warning
		secret := gatewayv1.SecretObjectReference{Name: gatewayv1.ObjectName(secretName)}
		var invalid *problem
		pair, invalid = g.readKeyPair(r.ref, secret, noReason)
		g.warnOfTLSEntry(r, index, invalid)

		if mayServeOtherHosts {
			ref := object.Ref{Kind: "Secret", Namespace: r.ref.Namespace, Name: secretName}
			g.nginxSecrets = append(g.nginxSecrets, nginxSecret{
				route: r, index: index, listeners: listeners, ref: ref, pair: pair,
			})
		}
		if pair == nil {
			return
		}
	}

	hosts := r.hostsOfTLSEntry(index)
	if hosts == nil && !mayServeOtherHosts {
		g.warnOfTLSEntry(r, index, tlsEntryWithoutEffect())
	}
	for _, host := range hosts {
		g.warnOfTLSEntry(r, index, g.assignCertificateOnListeners(listeners, r.ref, host, pair))
	}
}

// warnOfTLSEntry adds a warning about the TLS entry at index of an Ingress, unless p is nil.
func (g *gateway) warnOfTLSEntry(r *route, index int, p *problem) {
	if p != nil {
		g.ensureStatus(r.ref.Kind, r.object).addWarning("tls[%d]: %s", index, p.message)
	}
}

func tlsEntryWithoutEffect() *problem {
	return unsupportedf("it has no effect: hosts must list the host of a rule")
}

// hostsOfTLSEntry returns the hosts of an Ingress's rules that its TLS entry at index lists, or nil.
func (r *route) hostsOfTLSEntry(index int) (hosts []string) {
	for _, group := range r.ruleGroups {
		hosts = append(hosts, tlsHosts(r.tls[index], group)...)
	}
	return hosts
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
		if g.servesOverHTTPS(l, host) && (l.obtainsCertificates || pair != nil) {
			found = true
			firstProblem = cmp.Or(firstProblem, g.assignCertificate(owner, hostOnPort{host, l.port}, pair))
		}
	}
	if !found {
		return unsupportedf("%s needs an HTTPS listener of %s, which must be automatic without secretName", host, g.Ref)
	}
	return firstProblem
}

// servesOverHTTPS reports whether l is the listener that serves a host on an HTTPS port.
func (g *gateway) servesOverHTTPS(l *listener, host string) bool {
	return l.port.Protocol == "HTTPS" && l.isUsable() && hostCovers(l.host, host) && g.isMostSpecificFor(l, host)
}
