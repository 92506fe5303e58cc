package translate

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// Status is the result of translating one generation of an object. A true condition Programmed means only that nothing
// in the objects prevents it: the caller must still check that the nodes serve the resources.
type Status struct {
	UID        types.UID
	Generation int64
	// Conditions are those of a GatewayClass, a Gateway or a ListenerSet.
	Conditions []Condition
	Listeners  []ListenerStatus
	// Features are those that a GatewayClass supports.
	Features []string
	// AttachedSets counts the accepted ListenerSets of a Gateway, and Gateway is the parent of a ListenerSet.
	AttachedSets int32
	Gateway      object.Ref
	// Parents are the Gateways of a route, an Ingress or a policy.
	Parents []ParentStatus
	// Addresses are those that an Ingress publishes in place of its Gateway's. If its class states invalid ones,
	// KeepsAddresses is set instead.
	Addresses      []string
	KeepsAddresses bool
	// Warnings describe what works, but probably not as it was meant to.
	Warnings []string
}

// ListenerStatus is the status of a Gateway's listener.
type ListenerStatus struct {
	Name           string
	Kinds          []string
	AttachedRoutes int32
	Conditions     []Condition
}

// ParentStatus is the status of an object on one Gateway.
type ParentStatus struct {
	Gateway object.Ref
	// Reference names the Gateway as the object does.
	Reference  gatewayv1.ParentReference
	Conditions []Condition
}

// Condition is a Kubernetes condition without its time and generation. It has a message only if something is wrong.
type Condition struct {
	Type            string
	True            bool
	Reason, Message string
}

// Problems returns the distinct messages of all conditions.
func (s *Status) Problems() (messages []string) {
	all := slices.Clone(s.Conditions)
	for _, l := range s.Listeners {
		all = append(all, l.Conditions...)
	}
	for _, p := range s.Parents {
		all = append(all, p.Conditions...)
	}
	for _, c := range all {
		if c.Message != "" {
			messages = appendUnique(messages, c.Message)
		}
	}
	return messages
}

func (s *Status) addWarning(format string, args ...any) {
	s.Warnings = appendUnique(s.Warnings, fmt.Sprintf(format, args...))
}

func appendUnique[T comparable](list []T, item T) []T {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// ensureStatus returns the status of an object, and creates it on first use.
func (t *translation) ensureStatus(kind string, o object.Object) *Status {
	ref := object.RefOf(kind, o)
	if t.statuses[ref] == nil {
		t.statuses[ref] = &Status{UID: o.GetUID(), Generation: o.GetGeneration()}
	}
	return t.statuses[ref]
}

// problem is why a condition is false. Its methods accept nil, which means that there is none.
type problem struct{ reason, message string }

func problemf(reason, format string, args ...any) *problem {
	return &problem{reason: reason, message: fmt.Sprintf(format, args...)}
}

func unsupportedf(format string, args ...any) *problem {
	return problemf("UnsupportedValue", format, args...)
}

// withPlace puts the place of the problem before its message.
func (p *problem) withPlace(place string) *problem {
	if p == nil {
		return nil
	}
	return &problem{reason: p.reason, message: place + ": " + p.message}
}

// withReason replaces the reason, because each kind of condition has its own set.
func (p *problem) withReason(reason string) *problem {
	if p == nil {
		return nil
	}
	return &problem{reason: reason, message: p.message}
}

// newCondition returns a condition that is true unless there is a problem. It reports the first one.
func newCondition(conditionType string, problems ...*problem) Condition {
	if p := cmp.Or(problems...); p != nil {
		return Condition{Type: conditionType, True: false, Reason: p.reason, Message: p.message}
	}
	return Condition{Type: conditionType, True: true, Reason: conditionType}
}

// Features are published in the status of a GatewayClass, from which the conformance suite selects its tests. The API
// requires them to be sorted.
var Features = []string{
	"BackendTLSPolicy",
	"BackendTLSPolicySANValidation",
	"GRPCRoute",
	"GRPCRouteNamedRouteRule",
	"Gateway",
	"GatewayAddressEmpty",
	"GatewayBackendClientCertificate",
	featureClientValidation,
	featureInsecureFallback,
	"GatewayHTTPListenerIsolation",
	"GatewayHTTPSListenerDetectMisdirectedRequests",
	"GatewayPort8080",
	"GatewayStaticAddresses",
	"HTTPRoute",
	"HTTPRoute303RedirectStatusCode",
	"HTTPRoute307RedirectStatusCode",
	"HTTPRoute308RedirectStatusCode",
	"HTTPRouteBackendProtocolH2C",
	"HTTPRouteBackendProtocolWebSocket",
	"HTTPRouteBackendRequestHeaderModification",
	"HTTPRouteBackendTimeout",
	"HTTPRouteDestinationPortMatching",
	"HTTPRouteHostRewrite",
	"HTTPRouteMethodMatching",
	"HTTPRouteNamedRouteRule",
	"HTTPRouteParentRefPort",
	"HTTPRoutePathRedirect",
	"HTTPRoutePathRewrite",
	"HTTPRoutePortRedirect",
	"HTTPRouteQueryParamMatching",
	"HTTPRouteRequestMirror",
	"HTTPRouteRequestMultipleMirrors",
	"HTTPRouteRequestPercentageMirror",
	"HTTPRouteRequestTimeout",
	"HTTPRouteResponseHeaderModification",
	"HTTPRouteSchemeRedirect",
	"ListenerSet",
	"ReferenceGrant",
}
