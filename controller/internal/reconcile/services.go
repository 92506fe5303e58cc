package reconcile

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// namespaceAnnotation names the DGate namespace that a Service leads to.
const namespaceAnnotation = object.Group + "/namespace"

// services keeps a Service for each Gateway. The Services are in the namespace of the nodes, so that a selector can
// find the nodes. Kubernetes then maintains their endpoints even while the controller is down.
type services struct {
	*Controller
	applied map[object.Ref]appliedService
}

// ServiceSettings are the operator's choices for the Services of all Gateways.
type ServiceSettings struct {
	// The controller replaces the type, the selector and the ports. From the ports, it takes only the node ports.
	corev1.ServiceSpec
	Annotations map[string]string `json:"annotations"`
}

// appliedService is the last request that applied a Service, and its result. It lets an unchanged Service be skipped.
type appliedService struct {
	request []byte
	result  *corev1.Service
}

// exposure is how clients reach a Gateway.
type exposure struct {
	addresses []string
	// hasOnlyInternalAddresses is set for a NodePort Service. Clients then use the addresses of the machines, so DNS
	// records must not point to the ones in the field addresses.
	hasOnlyInternalAddresses bool
	// unreachableReason and unreachableMessage say why clients cannot reach the Gateway, for its condition Programmed.
	// They are empty if clients can.
	unreachableReason, unreachableMessage string
}

func newServices(c *Controller) *services {
	return &services{Controller: c, applied: map[object.Ref]appliedService{}}
}

// owned returns the Services that the controller has created for Gateways.
func (s *services) owned() (services []*corev1.Service) {
	isAdmin := func(owner metav1.OwnerReference) bool { return owner.Name == s.AdminService.Name }
	for _, o := range s.cluster.List("Service") {
		leadsToGateway := o.GetNamespace() == s.AdminService.Namespace && o.GetAnnotations()[namespaceAnnotation] != ""
		if leadsToGateway && slices.ContainsFunc(o.GetOwnerReferences(), isAdmin) {
			services = append(services, o.(*corev1.Service))
		}
	}
	return services
}

// recoverPorts recovers the port assignments of the previous leader from its Services.
func (s *services) recoverPorts() translate.Ports {
	ports := translate.Ports{}
	for _, service := range s.owned() {
		for _, port := range service.Spec.Ports {
			// The name of a port starts with its protocol, as in https-443; see serviceFor.
			protocol, _, _ := strings.Cut(strings.ToUpper(port.Name), "-")
			ports[port.TargetPort.IntVal] = translate.PortUser{
				Namespace: service.Annotations[namespaceAnnotation], Protocol: protocol, Number: port.Port,
			}
		}
	}
	return ports
}

// sync creates, updates and deletes the Services, so that each Gateway with ports has one. It returns how each Gateway
// is exposed, also after an error.
func (s *services) sync(ctx context.Context, outcome dgate.Outcome) (map[object.Ref]exposure, error) {
	exposures := map[object.Ref]exposure{}
	wanted := map[object.Ref]bool{}
	var errs []error
	for _, g := range outcome.Gateways {
		if len(g.Ports) == 0 {
			continue
		}

		ref := s.refFor(g)
		wanted[ref] = true
		service, _ := s.cluster.Get(ref).(*corev1.Service)
		var err error
		// The Service is applied only once DGate has stored the Gateway's resources. Until then, a newly assigned port
		// of the nodes may still lead to the Gateway that had it before.
		pending, isPending := outcome.Pending[g.Ref]
		isStored := !isPending || pending.Committed
		// A Gateway that asks for an unsupported type of address must not get another address, which could be public.
		if isStored && !g.HasUnsupportedAddressType {
			service, err = s.apply(ctx, ref, g, service)
		}

		exposures[g.Ref] = exposureOf(ref, service, g.RequestedAddress, err)
		// An invalid Service is not returned as an error, because only an edit of the Gateway helps, and not a retry.
		if !apierrors.IsInvalid(err) {
			errs = append(errs, err)
		}
	}

	errs = append(errs, s.deleteUnwanted(ctx, wanted)...)
	return exposures, errors.Join(errs...)
}

// deleteUnwanted forgets and deletes the controller's Services that are not in wanted. It continues after an error.
func (s *services) deleteUnwanted(ctx context.Context, wanted map[object.Ref]bool) (errs []error) {
	maps.DeleteFunc(s.applied, func(ref object.Ref, _ appliedService) bool { return !wanted[ref] })
	for _, service := range s.owned() {
		ref := object.RefOf("Service", service)
		if wanted[ref] || service.DeletionTimestamp != nil {
			continue
		}
		err := s.cluster.request(http.MethodDelete, ref).Do(ctx).Error()
		if err != nil && !apierrors.IsNotFound(err) {
			errs = append(errs, err)
		}
	}
	return errs
}

// refFor names the Service of a Gateway. The hash distinguishes a-b/c from a/b-c, and both from other Services. The
// name has at most 63 characters.
func (s *services) refFor(g *translate.Gateway) object.Ref {
	hash := sha256.Sum256([]byte(s.AdminService.Name + "/" + g.Ref.Key()))
	readableName := strings.ReplaceAll("gateway-"+g.Ref.Namespace+"-"+g.Ref.Name, ".", "-")
	return object.Ref{
		Kind:      "Service",
		Namespace: s.AdminService.Namespace,
		Name:      fmt.Sprintf("%.52s-%x", readableName, hash[:5]),
	}
}

// apply creates or updates the Service of a Gateway, and returns it as it is afterwards. Server-side apply keeps the
// fields that others have added.
func (s *services) apply(
	ctx context.Context, ref object.Ref, g *translate.Gateway, current *corev1.Service,
) (*corev1.Service, error) {
	adminService, ok := s.cluster.Get(s.AdminService).(*corev1.Service)
	if !ok {
		return current, fmt.Errorf("%s does not exist", s.AdminService)
	}

	request, err := json.Marshal(s.serviceFor(g, ref.Name, adminService))
	if err != nil {
		return current, err
	}

	// The request is skipped if it equals the last one, and the Service has not changed since.
	last := s.applied[ref]
	unchangedSinceApply := current != nil && last.result != nil &&
		current.ResourceVersion == last.result.ResourceVersion
	if unchangedSinceApply && bytes.Equal(request, last.request) {
		return current, nil
	}

	result := &corev1.Service{}
	err = s.cluster.request(http.MethodPatch, ref).
		SetHeader("Content-Type", string(types.ApplyYAMLPatchType)).
		Param("fieldManager", programName).
		Param("force", "true").
		Body(request).
		Do(ctx).
		Into(result)
	if err != nil {
		return current, err
	}

	s.applied[ref] = appliedService{request: request, result: result}
	return result, nil
}

// serviceFor builds the Service of a Gateway. It selects the same pods as the admin Service.
func (s *services) serviceFor(g *translate.Gateway, name string, adminService *corev1.Service) *corev1.Service {
	service := &corev1.Service{
		APIVersion: "v1",
		Kind:       "Service",
		ObjectMeta: s.metadataFor(g, name, adminService),
		Spec:       s.ServiceSettings.ServiceSpec,
	}

	service.Spec.Type = s.ServiceType
	service.Spec.Selector = adminService.Spec.Selector
	service.Spec.Ports = nil

	if s.ServiceType != corev1.ServiceTypeClusterIP && service.Spec.ExternalTrafficPolicy == "" {
		// Keep the client's address, which rate limits and the "ip" policy need.
		service.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	}
	if s.ServiceType == corev1.ServiceTypeLoadBalancer {
		// The address does not go into externalIPs, with which a Gateway could intercept the cluster's traffic to any
		// address.
		service.Spec.LoadBalancerIP = g.RequestedAddress //nolint:staticcheck // there is no portable successor
	}

	for _, port := range g.Ports {
		service.Spec.Ports = append(service.Spec.Ports, corev1.ServicePort{
			Name:       fmt.Sprint(strings.ToLower(port.Protocol), "-", port.Number),
			Protocol:   corev1.ProtocolTCP,
			Port:       port.Number,
			TargetPort: intstr.FromInt32(port.Target),
			NodePort:   s.nodePort(g, port.Number),
		})
	}
	return service
}

// metadataFor builds the metadata of a Gateway's Service. The Gateway's annotations override the operator's, and the
// controller's own labels and annotations override both.
func (s *services) metadataFor(g *translate.Gateway, name string, adminService *corev1.Service) metav1.ObjectMeta {
	meta := metav1.ObjectMeta{
		Name:        name,
		Labels:      map[string]string{},
		Annotations: map[string]string{},
		// Uninstalling the chart then also removes the load balancers.
		OwnerReferences: []metav1.OwnerReference{
			{APIVersion: "v1", Kind: "Service", Name: adminService.Name, UID: adminService.UID},
		},
	}

	maps.Copy(meta.Annotations, s.ServiceSettings.Annotations)
	if infrastructure := g.Object.Spec.Infrastructure; infrastructure != nil {
		for key, value := range infrastructure.Labels {
			meta.Labels[string(key)] = string(value)
		}
		for key, value := range infrastructure.Annotations {
			meta.Annotations[string(key)] = string(value)
		}
	}

	meta.Labels[gatewayv1.GatewayNameLabelKey] = translate.ShortenName(g.Ref.Name, content.LabelValueMaxLength)
	meta.Labels[object.Group+"/gateway-namespace"] = g.Ref.Namespace
	meta.Annotations[namespaceAnnotation] = g.Namespace // the Gateway's namespace in DGate, not in Kubernetes
	return meta
}

// nodePort returns the node port that the operator has chosen for a port, or 0. Only one Service can have a node port,
// so it goes to the Gateway that the Helm chart creates.
func (s *services) nodePort(g *translate.Gateway, number int32) int32 {
	isChartGateway := g.Ref.Key()+"-admin" == s.AdminService.Key()
	for _, port := range s.ServiceSettings.Ports {
		if isChartGateway && port.Port == number {
			return port.NodePort
		}
	}
	return 0
}

// exposureOf works out how clients reach a Gateway from its Service, which may be nil. requested is the address that
// the Gateway asks for, or "", and err is the error of applying the Service.
func exposureOf(ref object.Ref, service *corev1.Service, requested string, err error) (e exposure) {
	if service != nil {
		e.addresses = addressesOf(service)
		e.hasOnlyInternalAddresses = service.Spec.Type == corev1.ServiceTypeNodePort
	}

	switch {
	case err != nil:
		e.unreachableReason = "NoResources"
		e.unreachableMessage = fmt.Sprintf("cannot apply %s: %v", ref, err)
	case requested != "" && !slices.Contains(e.addresses, requested):
		e.unreachableReason = "AddressNotUsable"
		e.unreachableMessage = fmt.Sprintf("no load balancer has given %s to %s", requested, ref)
	case e.addresses == nil:
		e.unreachableReason = "AddressNotAssigned"
		e.unreachableMessage = fmt.Sprintf(
			"%s waits for a load balancer; without one, set the chart's controller.serviceType",
			ref,
		)
	}
	return e
}

// addressesOf returns the addresses of a Service's load balancer, or its cluster IPs if it is of another type.
func addressesOf(service *corev1.Service) []string {
	if service.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return service.Spec.ClusterIPs
	}

	var addresses []string
	for _, ingress := range service.Status.LoadBalancer.Ingress {
		addresses = append(addresses, cmp.Or(ingress.IP, ingress.Hostname))
	}
	return addresses
}
