package translate

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// maxInstances is DGate's limit for the addresses in one list of instances.
const maxInstances = 10000

// Backend is a port of a Service. Its addresses change too often to be part of a translation.
type Backend struct {
	Service  object.Ref
	PortName string

	targetPort   int32           // the number of its targetPort, if that is not a name
	isOnlyPort   bool            // whether the Service has no other port
	family       corev1.IPFamily // the Service's primary one
	instanceList string          // the name of its list of instances
}

// Addresses returns the sorted addresses of the ready endpoints. If there are none, it returns those that are
// terminating but still serve, as kube-proxy does.
func (b Backend) Addresses(endpointSlices []*discoveryv1.EndpointSlice) []string {
	// The groups of addresses, in order of preference: ready in the Service's primary IP family, ready in the other
	// family, and terminating. Only one group is used, because a pod of a dual-stack Service is in the slices of both
	// families.
	var primary, secondary, terminating []string
	primaryFamily := cmp.Or(string(b.family), "IPv4")
	for _, slice := range endpointSlices {
		port := strconv.Itoa(int(b.portIn(slice)))
		for _, endpoint := range slice.Endpoints {
			address := net.JoinHostPort(endpoint.Addresses[0], port)
			// The API server accepts host names as addresses, and any number as a port. An invalid port would make
			// DGate reject the whole list.
			if parsed, err := netip.ParseAddrPort(address); err != nil || parsed.Port() == 0 {
				continue
			}

			ready := ptr.Deref(endpoint.Conditions.Ready, true)
			switch {
			case ready && string(slice.AddressType) == primaryFamily:
				primary = append(primary, address)
			case ready:
				secondary = append(secondary, address)
			case ptr.Deref(endpoint.Conditions.Serving, false):
				terminating = append(terminating, address)
			}
		}
	}

	for _, addresses := range [][]string{primary, secondary, terminating} {
		if addresses != nil {
			slices.Sort(addresses)
			return slices.Compact(addresses[:min(len(addresses), maxInstances)])
		}
	}
	return nil
}

// portIn returns the port of a slice's endpoints, or 0. When a port is renamed, the Service and its slices disagree
// for a moment, so the name is not the only way to recognize it.
func (b Backend) portIn(slice *discoveryv1.EndpointSlice) int32 {
	var fallback int32
	for _, port := range slice.Ports {
		switch number := ptr.Deref(port.Port, 0); {
		case stringOr(port.Name, "") == b.PortName:
			return number
		case number == b.targetPort, b.isOnlyPort && len(slice.Ports) == 1:
			// If no name matches, a port with the right number will do, or the only port of both Service and slice.
			fallback = number
		}
	}
	return fallback
}

// forwarding holds the settings of a rule that DGate keeps on a service, and not on a route.
type forwarding struct {
	timeouts gatewayv1.HTTPRouteTimeouts
	// headers replace those that the proxy sets after all steps have run. An empty value removes the header.
	headers []gatewayv1.HTTPHeader
	// protocol is HTTP, HTTPS, GRPC or GRPCS, and replaces the appProtocol of the port. Only [NginxMode] sets it and
	// the fields below.
	protocol               string
	connectTimeout, cookie string
	// keepsOnlyFirstForwardedFor keeps only the first address of X-Forwarded-For.
	keepsOnlyFirstForwardedFor bool
}

// serviceBody is the JSON of a DGate service.
type serviceBody struct {
	URLs              []string `json:"urls"`
	Instances         string   `json:"instances,omitempty"`
	Retries           int      `json:"retries"`
	PreserveHost      bool     `json:"preserveHost"`
	HideDGateHeaders  bool     `json:"hideDGateHeaders"`
	HTTP2Only         bool     `json:"http2Only,omitempty"`
	TotalTimeout      string   `json:"totalTimeout,omitempty"`
	RequestTimeout    string   `json:"requestTimeout,omitempty"`
	ConnectTimeout    string   `json:"connectTimeout,omitempty"`
	TLSSkipVerify     bool     `json:"tlsSkipVerify,omitempty"`
	ClientCertificate string   `json:"clientCertificate,omitempty"`
	SubjectAltNames   []string `json:"subjectAltNames,omitempty"`
	Proxy             struct {
		Transport     fields `json:"transport,omitempty"`
		LoadBalancing fields `json:"load_balancing,omitempty"`
		Headers       fields `json:"headers,omitempty"`
	} `json:"proxy,omitzero"`
}

// serviceResources returns the resources that are needed to forward requests from the object from to the backend to.
// The last of them is the backend's DGate service. The result is cached if settings asks for nothing special.
func (g *gateway) serviceResources(
	from object.Ref,
	to gatewayv1.BackendObjectReference,
	settings forwarding,
) ([]*Resource, *problem) {
	service, port, unresolved := g.findPort(from, to)
	if unresolved != nil {
		return nil, unresolved
	}

	use := backendUse{port: port, grpc: from.Kind == "GRPCRoute"}
	isPlain := settings.headers == nil && settings.protocol == "" && settings.timeouts == gatewayv1.HTTPRouteTimeouts{}
	if cached := g.plainServices[use]; cached != nil && isPlain {
		return cached, nil
	}

	resources, invalid := g.newService(service, use, settings)
	if invalid == nil && isPlain {
		g.plainServices[use] = resources
	}
	return resources, invalid
}

// backendUse is a port of a Service, and whether a GRPCRoute uses it. It identifies a DGate service without special
// settings, which most rules share.
type backendUse struct {
	port *corev1.ServicePort
	grpc bool
}

// newService translates a port of a Kubernetes Service to a DGate service. It returns the resources that the service
// refers to, followed by the service itself. If DGate has rejected the same service before, the resources come with
// that rejection as a problem.
func (g *gateway) newService(service *corev1.Service, use backendUse, settings forwarding) ([]*Resource, *problem) {
	port := use.port
	name := service.Namespace + "." + service.Name + "." + strconv.Itoa(int(port.Port))
	backend := newBackend(service, port, name)
	protocol := settings.protocolFor(port)

	body := serviceBody{
		Instances:        backend.instanceList,
		Retries:          1,
		PreserveHost:     true,
		HideDGateHeaders: true,
		HTTP2Only:        use.grpc || protocol == "h2c" || protocol == "grpc",
		TotalTimeout:     stringOr(settings.timeouts.Request, ""),
		RequestTimeout:   stringOr(settings.timeouts.BackendRequest, ""),
		ConnectTimeout:   settings.connectTimeout,
	}
	body.Proxy.Headers = proxyHeaders(settings)
	if settings.cookie != "" {
		body.Proxy.LoadBalancing = fields{"selection_policy": fields{"policy": "cookie", "name": settings.cookie}}
	}

	tlsPolicy, invalid := g.backendTLSFor(service, port.Name)
	if invalid != nil {
		return nil, invalid
	}

	var dependencies []*Resource
	scheme := "http"
	switch {
	case tlsPolicy != nil:
		scheme = "https"
		dependencies, invalid = g.applyBackendTLS(&body, tlsPolicy)
		if invalid != nil {
			return nil, invalid
		}
	case strings.HasSuffix(settings.protocol, "S"): // HTTPS or GRPCS
		scheme = "https"
		body.TLSSkipVerify = true // as in ingress-nginx
	case protocol == "https" || protocol == "wss":
		return nil, problemf(
			"UnsupportedProtocol", "%s speaks %s, which needs a BackendTLSPolicy", backend.Service, protocol,
		)
	}
	body.URLs = []string{scheme + "://" + net.JoinHostPort(dnsNameOf(service), fmt.Sprint(port.Port))}

	// Rules can use one backend with different settings, so the settings are part of the name.
	data := encode(body)
	key := Key{Kind: "service", Name: name + "-" + digestOf(string(data)).shortHex()}
	resource := newResource(g.Namespace, key, backend.Service, data)
	resource.backend = backend
	return append(dependencies, resource), g.earlierRejection(resource)
}

// newBackend describes a port of a Service. Its list of instances is named after name. A Service of the type
// ExternalName is resolved by DNS, so it has no such list.
func newBackend(service *corev1.Service, port *corev1.ServicePort, name string) Backend {
	backend := Backend{
		Service:    object.RefOf("Service", service),
		PortName:   port.Name,
		targetPort: port.TargetPort.IntVal,
		isOnlyPort: len(service.Spec.Ports) == 1,
	}
	if service.Spec.Type != corev1.ServiceTypeExternalName {
		backend.instanceList = ShortenName(NamespacePrefix+name, maxNameLength)
	}
	if families := service.Spec.IPFamilies; len(families) > 0 {
		backend.family = families[0]
	}
	return backend
}

// dnsNameOf returns the host name by which a Service is reached.
func dnsNameOf(service *corev1.Service) string {
	if service.Spec.Type == corev1.ServiceTypeExternalName {
		return service.Spec.ExternalName
	}
	return service.Name + "." + service.Namespace + ".svc"
}

// protocolFor returns the protocol for a port in lower case: f.protocol without the final S that selects TLS, or else
// the port's appProtocol.
func (f forwarding) protocolFor(port *corev1.ServicePort) string {
	if f.protocol != "" {
		return strings.ToLower(strings.TrimSuffix(f.protocol, "S"))
	}
	return strings.TrimPrefix(strings.ToLower(stringOr(port.AppProtocol, "")), "kubernetes.io/")
}

// applyBackendTLS adds the settings of a BackendTLSPolicy and the Gateway's client certificate, if any, to body. It
// returns the resources that body then refers to, or a problem if the client certificate is unusable.
func (g *gateway) applyBackendTLS(body *serviceBody, policy *backendTLS) ([]*Resource, *problem) {
	if g.clientCertificateProblem != nil {
		return nil, g.clientCertificateProblem.withPlace(g.Ref.String()).withReason("UnsupportedValue")
	}

	body.SubjectAltNames = policy.altNames
	body.Proxy.Transport = fields{"protocol": "http", "tls": policy.transport}
	if g.clientCertificate == nil {
		return nil, nil
	}
	body.ClientCertificate = g.clientCertificate.Name
	return []*Resource{g.clientCertificate}, nil
}

// findPort resolves a backend reference of the object from to a Service and one of its TCP ports.
func (g *gateway) findPort(
	from object.Ref, to gatewayv1.BackendObjectReference,
) (*corev1.Service, *corev1.ServicePort, *problem) {
	ref := object.Ref{
		Kind:      stringOr(to.Kind, "Service"),
		Namespace: stringOr(to.Namespace, from.Namespace),
		Name:      string(to.Name),
	}
	if stringOr(to.Group, "") != "" || ref.Kind != "Service" {
		return nil, nil, problemf("InvalidKind", "%s must be a Service of the core group", to.Name)
	}
	if denied := g.checkReferenceGrant(from, ref); denied != nil {
		return nil, nil, denied
	}

	service := getObject[*corev1.Service](g.translation, ref)
	if service == nil {
		return nil, nil, problemf("BackendNotFound", "%s does not exist", ref)
	}
	isExternal := service.Spec.Type == corev1.ServiceTypeExternalName
	if isExternal && !g.trustsNamespace(ref.Namespace) {
		// The external name could be the DNS name of a Service in another namespace, which would need a ReferenceGrant.
		return nil, nil, problemf(
			"InvalidKind",
			"%s has the type ExternalName, which needs %s in gateway.trustedNamespaces of the Gateway's Middleware",
			ref,
			ref.Namespace,
		)
	}

	var tcpPorts []int32
	for i, port := range service.Spec.Ports {
		if !usesTCP(port) {
			continue
		}
		if port.Port == ptr.Deref(to.Port, 0) {
			return service, &service.Spec.Ports[i], nil
		}
		tcpPorts = append(tcpPorts, port.Port)
	}

	if isExternal && ptr.Deref(to.Port, 0) > 0 { // such a Service need not list its ports
		return service, &corev1.ServicePort{Port: *to.Port}, nil
	}
	return nil, nil, problemf("BackendNotFound", "%s does not have that port, only the TCP ports %v", ref, tcpPorts)
}

func usesTCP(port corev1.ServicePort) bool {
	return cmp.Or(port.Protocol, corev1.ProtocolTCP) == corev1.ProtocolTCP
}

// proxyHeaders returns the header operations of Caddy's reverse proxy for f, or nil if there are none.
func proxyHeaders(f forwarding) fields {
	if f.headers == nil && !f.keepsOnlyFirstForwardedFor {
		return nil
	}

	set := map[string][]string{}
	remove := []string{}
	for _, h := range f.headers {
		if h.Value == "" {
			remove = append(remove, string(h.Name))
		} else {
			set[string(h.Name)] = []string{h.Value}
		}
	}

	request := fields{"set": set, "delete": remove}
	if f.keepsOnlyFirstForwardedFor {
		request["replace"] = fields{"X-Forwarded-For": []fields{{"search_regexp": ",.*", "replace": ""}}}
	}
	return fields{"request": request}
}
