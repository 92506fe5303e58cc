// Package object lists the kinds of Kubernetes objects that the controller reads.
package object

import (
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// Object is a Kubernetes object. It may belong to an informer's cache, so do not modify it.
type Object interface {
	metav1.Object
	runtime.Object
}

// Ref identifies an object.
type Ref struct{ Kind, Namespace, Name string }

// RefOf returns the identity of an object. The kind is a parameter because decoding removes it from the object.
func RefOf(kind string, o metav1.Object) Ref {
	return Ref{Kind: kind, Namespace: o.GetNamespace(), Name: o.GetName()}
}

// Key returns namespace/name, or only the name of a cluster-scoped object.
func (r Ref) Key() string {
	if r.Namespace == "" {
		return r.Name
	}
	return r.Namespace + "/" + r.Name
}

func (r Ref) String() string { return r.Kind + " " + r.Key() }

// Set is a collection of objects.
type Set interface {
	// Get returns nil if there is no such object.
	Get(Ref) Object
	// List returns the objects of a kind, in any order.
	List(kind string) []Object
}

// Map is a [Set] in memory.
type Map map[Ref]Object

// Get implements [Set].
func (m Map) Get(ref Ref) Object { return m[ref] }

// List implements [Set].
func (m Map) List(kind string) (objects []Object) {
	for ref, o := range m {
		if ref.Kind == kind {
			objects = append(objects, o)
		}
	}
	return objects
}

// Kind says where the API server has a kind of object, and gives its Go types.
type Kind struct {
	APIVersion, Resource string
	Object, List         runtime.Object
}

// GroupVersion parses APIVersion.
func (k Kind) GroupVersion() schema.GroupVersion {
	return schema.FromAPIVersionAndKind(k.APIVersion, "").GroupVersion()
}

const (
	gatewayAPI    = gatewayv1.GroupName + "/v1"
	networkingAPI = networkingv1.GroupName + "/v1"
)

// Kinds has all kinds by name. The chart's role must allow listing and watching each.
var Kinds = map[string]Kind{
	"Namespace":    {"v1", "namespaces", &corev1.Namespace{}, &corev1.NamespaceList{}},
	"Service":      {"v1", "services", &corev1.Service{}, &corev1.ServiceList{}},
	"Secret":       {"v1", "secrets", &corev1.Secret{}, &corev1.SecretList{}},
	"ConfigMap":    {"v1", "configmaps", &corev1.ConfigMap{}, &corev1.ConfigMapList{}},
	"Ingress":      {networkingAPI, "ingresses", &networkingv1.Ingress{}, &networkingv1.IngressList{}},
	"IngressClass": {networkingAPI, "ingressclasses", &networkingv1.IngressClass{}, &networkingv1.IngressClassList{}},
	"GatewayClass": {gatewayAPI, "gatewayclasses", &gatewayv1.GatewayClass{}, &gatewayv1.GatewayClassList{}},
	"Gateway":      {gatewayAPI, "gateways", &gatewayv1.Gateway{}, &gatewayv1.GatewayList{}},
	"ListenerSet":  {gatewayAPI, "listenersets", &gatewayv1.ListenerSet{}, &gatewayv1.ListenerSetList{}},
	"HTTPRoute":    {gatewayAPI, "httproutes", &gatewayv1.HTTPRoute{}, &gatewayv1.HTTPRouteList{}},
	"GRPCRoute":    {gatewayAPI, "grpcroutes", &gatewayv1.GRPCRoute{}, &gatewayv1.GRPCRouteList{}},
	"Middleware":   {Group + "/v1alpha1", "middlewares", &Middleware{}, &MiddlewareList{}},
	"EndpointSlice": {
		discoveryv1.GroupName + "/v1", "endpointslices", &discoveryv1.EndpointSlice{}, &discoveryv1.EndpointSliceList{},
	},
	"BackendTLSPolicy": {
		gatewayAPI, "backendtlspolicies", &gatewayv1.BackendTLSPolicy{}, &gatewayv1.BackendTLSPolicyList{},
	},
	// v1 has the same fields, but the CRDs of Gateway API 1.4 do not serve it.
	"ReferenceGrant": {
		gatewayAPI + "beta1", "referencegrants", &gatewayv1.ReferenceGrant{}, &gatewayv1.ReferenceGrantList{},
	},
}

// NewScheme returns a scheme with all [Kinds].
func NewScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	for _, kind := range Kinds {
		scheme.AddKnownTypes(kind.GroupVersion(), kind.Object, kind.List)
		metav1.AddToGroupVersion(scheme, kind.GroupVersion())
	}
	return scheme
}
