package translate

import (
	"cmp"
	"slices"
	"time"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// Input is all that a translation depends on.
type Input struct {
	Objects object.Set
	// Controller selects the GatewayClasses and IngressClasses.
	Controller string
	// SparePorts is how many ports the nodes have for listeners, for each of HTTP and HTTPS.
	SparePorts int
	// ClientCertificates says that the sites of the HTTPS ports have the option client_certificates.
	ClientCertificates bool
	// Ports is [Result.Ports] of the previous translation.
	Ports Ports
	// Rejected has DGate's reasons for rejecting resources, by [Resource.RejectionKey].
	Rejected map[Digest]string
	// LastValidMiddleware has the stored payloads of [LastValidModule], by DGate namespace.
	LastValidMiddleware map[string][]byte
	// StoredCertificates has the certificates of the stored domains, by DGate namespace and the name of the domain.
	StoredCertificates map[string]map[string]StoredCertificate
	// Now decides which of StoredCertificates have expired.
	Now time.Time
	// WithoutSecrets assumes that all Secrets exist and reads none. Secrets get a stand-in, and certificates are left
	// out.
	WithoutSecrets bool
}

// Result is the state that the objects ask for.
type Result struct {
	Gateways []*Gateway
	Statuses map[object.Ref]*Status
	Ports    Ports
}

// Gateway is what one Gateway needs from DGate and from Kubernetes.
type Gateway struct {
	Ref    object.Ref
	Object *gatewayv1.Gateway
	// Namespace is the name of its DGate namespace.
	Namespace string
	// Resources has each resource after those that it refers to.
	Resources []*Resource
	// Backends says what belongs in the lists of instances, by the names of the lists.
	Backends map[string]Backend
	Ports    []Port
	// RequestedAddress is the IP address to ask the load balancer for, or "".
	RequestedAddress string
	// HasUnsupportedAddressType is set if it asks for a kind of address that a Service cannot have. It must not get
	// another one instead, which could be public.
	HasUnsupportedAddressType bool
}

// translation is the state of one call of [Translate] that all Gateways share.
type translation struct {
	Input
	statuses         map[object.Ref]*Status
	gatewaysByParent map[object.Ref]*gateway                      // by Gateway or ListenerSet
	grants           map[string][]*gatewayv1.ReferenceGrant       // by namespace
	policies         map[object.Ref][]*gatewayv1.BackendTLSPolicy // by Service, oldest first
}

// Translate computes the resources and statuses for all of the controller's Gateways.
func Translate(in Input) Result {
	t := &translation{Input: in, statuses: map[object.Ref]*Status{}, gatewaysByParent: map[object.Ref]*gateway{}}
	t.indexGrants()
	t.indexPolicies()

	gateways := t.acceptGateways(t.acceptClasses())
	t.attachListenerSets()
	result := Result{Statuses: t.statuses, Ports: t.assignPorts(gateways)}
	for _, g := range gateways {
		g.prepare()
	}

	for _, r := range t.routesOldestFirst() {
		for _, g := range t.gatewaysOf(r) {
			g.addRoute(r)
		}
	}

	for _, g := range gateways {
		result.Gateways = append(result.Gateways, g.finish())
	}
	return result
}

// acceptGateways returns the Gateways to translate, oldest first, and adds them to t.gatewaysByParent. They are those
// of the controller's classes, and those that it served before their class was deleted.
func (t *translation) acceptGateways(ownershipByClass map[string]bool) []*gateway {
	var gateways []*gateway
	for _, o := range oldestFirst[*gatewayv1.Gateway](t, "Gateway") {
		g := t.newGateway(o)
		isOurs, classExists := ownershipByClass[string(o.Spec.GatewayClassName)]
		if isOurs || (!classExists && g.outlivesClass()) {
			gateways = append(gateways, g)
			t.gatewaysByParent[g.Ref] = g
		}
	}
	return gateways
}

// routesOldestFirst returns the routes of all kinds. The oldest comes first, because it wins conflicts.
func (t *translation) routesOldestFirst() []*route {
	routes := slices.Concat(t.httpRoutes(), t.grpcRoutes(), t.ingresses())
	slices.SortFunc(routes, func(a, b *route) int {
		if order := compareAge(a.object, b.object); order != 0 {
			return order
		}
		return cmp.Compare(a.ref.Kind, b.ref.Kind)
	})
	return routes
}

// acceptClasses writes the statuses of the controller's GatewayClasses. It returns for each class whether it is the
// controller's.
func (t *translation) acceptClasses() map[string]bool {
	isOurs := map[string]bool{}
	for _, class := range oldestFirst[*gatewayv1.GatewayClass](t, "GatewayClass") {
		isOurs[class.Name] = string(class.Spec.ControllerName) == t.Controller
		if !isOurs[class.Name] {
			continue
		}

		var invalid *problem
		if class.Spec.ParametersRef != nil {
			invalid = problemf(
				"InvalidParameters", "parametersRef has no effect: use infrastructure.parametersRef of each Gateway",
			)
		}
		status := t.ensureStatus("GatewayClass", class)
		status.Features = t.supportedFeatures()
		status.Conditions = []Condition{newCondition("Accepted", invalid)}
	}
	return isOurs
}

// getObject returns an object, or nil.
func getObject[T object.Object](t *translation, ref object.Ref) T {
	o, _ := t.Objects.Get(ref).(T)
	return o
}

// oldestFirst returns the objects of a kind in the order of [compareAge].
func oldestFirst[T object.Object](t *translation, kind string) (objects []T) {
	for _, o := range t.Objects.List(kind) {
		objects = append(objects, o.(T))
	}
	slices.SortFunc(objects, func(a, b T) int { return compareAge(a, b) })
	return objects
}

// compareAge is the order in which the Gateway API settles conflicts.
func compareAge(a, b object.Object) int {
	if order := a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time); order != 0 {
		return order
	}
	if a.GetNamespace() != b.GetNamespace() {
		return cmp.Compare(a.GetNamespace()+"/", b.GetNamespace()+"/")
	}
	return cmp.Compare(a.GetName(), b.GetName())
}

// stringOr returns the value of an optional field, or fallback if it is nil. Manifests that have not passed an API
// server lack the defaults.
func stringOr[T ~string](field *T, fallback string) string {
	if field == nil {
		return fallback
	}
	return string(*field)
}
