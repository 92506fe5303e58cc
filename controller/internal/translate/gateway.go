package translate

import (
	"cmp"
	"net/netip"
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// gateway is the translation of one Gateway in progress.
type gateway struct {
	*translation
	Gateway
	listeners    []*listener // its own, and then those of its sets
	listenerSets []object.Ref
	steps        []fields // of its Middleware
	settings     object.GatewaySettings
	// badParameters is why its Middleware is invalid. whyAllRequestsFail is then set too, unless the last valid version
	// can be used.
	badParameters *problem
	// whyAllRequestsFail is why the Gateway responds to all requests with 500.
	whyAllRequestsFail *problem
	// settingsRevision changes when the Gateway's settings may make DGate accept or reject other routes than before.
	settingsRevision string

	clientCertificate        *Resource
	clientCertificateProblem *problem
	clientValidation         map[Port]fields // clientCA and clientAuth, for the domains of a port

	added              map[Key]bool // the keys of Resources
	middlewares        map[object.Ref]*middleware
	plainServices      map[backendUse][]*Resource
	identityHeaders    map[object.Ref][]string // the headers that guards set, by Service
	nginxHosts         map[string]*nginxHost
	authModule         *Resource
	basicAuthModule    *Resource
	drafts             []*routeDraft
	domains            []*Resource
	certificateSources map[hostOnPort]certificateSource
	wideCertificates   []wideCertificate
	nginxSecrets       []nginxSecret // oldest Ingress first
}

func (t *translation) newGateway(o *gatewayv1.Gateway) *gateway {
	g := &gateway{
		translation:        t,
		Ref:                object.RefOf("Gateway", o),
		Object:             o,
		Backends:           map[string]Backend{},
		Namespace:          ShortenName(NamespacePrefix+o.Namespace+"."+o.Name, maxNameLength),
		added:              map[Key]bool{},
		middlewares:        map[object.Ref]*middleware{},
		plainServices:      map[backendUse][]*Resource{},
		identityHeaders:    map[object.Ref][]string{},
		nginxHosts:         map[string]*nginxHost{},
		certificateSources: map[hostOnPort]certificateSource{},
		clientValidation:   map[Port]fields{},
	}

	for i := range o.Spec.Listeners {
		g.listeners = append(g.listeners, newListener(g.Ref, &o.Spec.Listeners[i], o.Spec.Listeners))
	}
	return g
}

func (g *gateway) status() *Status { return g.ensureStatus("Gateway", g.Object) }

// outlivesClass reports whether a Gateway without a GatewayClass has been ours, and if so, warns about it. Such a
// Gateway stays, because replacing the class would otherwise delete all load balancers. A finalizer would work too, but
// nothing would remove it after helm uninstall.
func (g *gateway) outlivesClass() bool {
	// The Gateway has been ours if the previous translation gave a port to its DGate namespace.
	for _, portUser := range g.Input.Ports {
		if portUser.Namespace == g.Namespace {
			g.status().
				addWarning("GatewayClass %s does not exist, but DGate keeps serving", g.Object.Spec.GatewayClassName)
			return true
		}
	}
	return false
}

// prepare translates all that does not depend on routes.
func (g *gateway) prepare() {
	g.status() // creates the status, to which the listeners add their warnings
	for _, l := range g.listeners {
		if l.refusal == nil && l.Protocol == gatewayv1.HTTPSProtocolType {
			g.prepareTLS(l)
		}
	}
	g.prepareClientCertificate()
	g.addNamespace()
}

// finish adds the routes and domains, and writes the Gateway's status.
func (g *gateway) finish() *Gateway {
	g.protectIdentityHeaders()
	g.copyDraftsForOtherCases()
	g.addNotFoundDrafts()
	g.addWinningRoutes()
	g.addNginxFallbackCertificates()

	// Domains come last: if a new Gateway needs several transactions, it must not serve only some of its routes.
	g.addResources(g.domains...)
	for _, port := range g.Ports {
		g.addResources(g.portDomain(port))
	}

	g.writeStatus()
	result := g.Gateway // a copy, so that the rest of g can be garbage collected
	return &result
}

// writeStatus sets the conditions of the Gateway, of its listeners and of its ListenerSets.
func (g *gateway) writeStatus() {
	status := g.status()
	for _, l := range g.listenersOf(g.Ref) {
		status.Listeners = append(status.Listeners, l.status(g.whyAllRequestsFail))
	}

	firstRefused, firstUnresolved := g.firstListenerProblems()
	var whyNoneAccepted, whyNoneServes *problem
	if !slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.refusal == nil }) {
		whyNoneAccepted = firstRefused
	}
	if !slices.ContainsFunc(g.listeners, (*listener).isUsable) {
		whyNoneServes = cmp.Or(firstRefused, firstUnresolved)
	}

	badAddressType, unusableAddress := g.chooseAddress()
	g.HasUnsupportedAddressType = badAddressType != nil
	// newCondition returns a condition that is true if all its problems are nil, and otherwise reports the first.
	accepted := newCondition("Accepted", g.whyAllRequestsFail, badAddressType, whyNoneAccepted)
	// With some valid listeners, the Gateway is accepted, but its condition names the problem of the others.
	if accepted.True && firstRefused != nil {
		accepted.Reason = firstRefused.reason
		accepted.Message = firstRefused.message
	}

	invalid := cmp.Or(g.whyAllRequestsFail, badAddressType, whyNoneServes).withReason("Invalid")
	status.Conditions = []Condition{
		accepted,
		newCondition("Programmed", invalid, unusableAddress),
		newCondition("ResolvedRefs", g.badParameters, g.clientCertificateProblem, firstUnresolved),
	}
	status.Conditions = append(status.Conditions, g.insecureModeConditions()...)
	for _, set := range g.listenerSets {
		g.writeListenerSetStatus(set, accepted.True)
	}
}

// firstListenerProblems returns the first reason why one of the Gateway's own listeners is not accepted, and the first
// bad reference of such a listener. Either may be nil.
func (g *gateway) firstListenerProblems() (refused, unresolved *problem) {
	for _, l := range g.listenersOf(g.Ref) {
		if refused == nil {
			refused = l.refusal.withPlace(l.place()).withReason("ListenersNotValid")
		}
		if unresolved == nil {
			badReference := cmp.Or(l.badCertificate, l.badClientCA, l.badRouteKinds)
			unresolved = badReference.withPlace(l.place()).withReason("ListenersNotResolved")
		}
	}
	return refused, unresolved
}

// chooseAddress sets g.RequestedAddress, the address to ask the load balancer for. A Service can ask for only one.
// badType reports an address whose type is not IPAddress, and unusable one that is malformed or comes after the chosen
// one.
func (g *gateway) chooseAddress() (badType, unusable *problem) {
	for i, address := range g.Object.Spec.Addresses {
		parsed, err := netip.ParseAddr(address.Value)
		switch {
		case stringOr(address.Type, "IPAddress") != "IPAddress":
			badType = problemf("UnsupportedAddress", "addresses[%d].type must be IPAddress", i)
		case address.Value == "": // asks for any address
		case err != nil:
			unusable = problemf("AddressNotUsable", "addresses[%d].value must be an IP address", i)
		case g.RequestedAddress != "":
			unusable = problemf("AddressNotUsable", "a Gateway can ask for only one address: remove addresses[%d]", i)
		default:
			g.RequestedAddress = parsed.String()
		}
	}
	return badType, unusable
}
