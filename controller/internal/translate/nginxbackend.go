package translate

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// backend converts the backend of a path, which must be a Service. If the Service does not have its port, the number or
// name may be that of a targetPort, as in ingress-nginx.
func (p *nginxPath) backend() gatewayv1.BackendObjectReference {
	t := p.ingress.gateway.translation
	named := p.Backend.Service
	backend := t.ingressBackend(p.ingress.Namespace, named)

	ref := object.Ref{Kind: "Service", Namespace: p.ingress.Namespace, Name: named.Name}
	service := getObject[*corev1.Service](t, ref)
	// An external name is called on any port that the backend names, so a targetPort would move working traffic.
	if service == nil || service.Spec.Type == corev1.ServiceTypeExternalName {
		return backend
	}

	isBackendPort := func(port corev1.ServicePort) bool { return usesTCP(port) && port.Port == *backend.Port }
	if slices.ContainsFunc(service.Spec.Ports, isBackendPort) {
		return backend
	}

	target := intstr.FromInt32(named.Port.Number)
	if named.Port.Name != "" {
		target = intstr.FromString(named.Port.Name)
	}
	for _, port := range service.Spec.Ports {
		hasTarget := port.TargetPort != intstr.IntOrString{} // manifests may omit it
		if usesTCP(port) && hasTarget && port.TargetPort == target {
			backend.Port = &port.Port
			break
		}
	}
	return backend
}
