package reconcile

import (
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// Limits of the Gateway API's lists.
const (
	maxParents   = 32
	maxAncestors = 16
	maxAddresses = 16
)

var (
	statusKinds = []string{
		"GatewayClass", "Gateway", "ListenerSet", "HTTPRoute", "GRPCRoute", "BackendTLSPolicy", "Ingress",
	}
	// ownConditions are removed when they no longer apply. Other types belong to other programs.
	ownConditions = []string{
		"Accepted", "ResolvedRefs", "Programmed", "PartiallyInvalid", "Conflicted", "InsecureFrontendValidationMode",
	}
)

func hasStatus(kind string) bool { return slices.Contains(statusKinds, kind) }

// report is the result of one reconciliation. It is immutable.
type report struct {
	statuses  map[object.Ref]*translate.Status
	pending   map[object.Ref]dgate.Pending // by Gateway
	exposures map[object.Ref]exposure      // by Gateway
}

// statusBuilder merges the report into the status of one object.
type statusBuilder struct {
	*report
	*translate.Status
	controller gatewayv1.GatewayController
	ref        object.Ref
}

// statusOf returns the status that an object has, and the one that it should have. Both are nil if the controller must
// leave the status alone.
func (r *report) statusOf(controller string, ref object.Ref, obj object.Object) (current, next any) {
	b := statusBuilder{
		report:     r,
		Status:     r.statuses[ref],
		controller: gatewayv1.GatewayController(controller),
		ref:        ref,
	}
	isOurs := b.Status != nil
	if !isOurs {
		b.Status = &translate.Status{} // removes our entries from a route that has left our Gateways
	} else if b.UID != obj.GetUID() || b.Generation != obj.GetGeneration() {
		return nil, nil // the next report will be about this generation
	}

	// The status of a route or policy has entries of several controllers, and ours must be updated or removed even if
	// the object is no longer ours.
	switch o := obj.(type) {
	case *gatewayv1.HTTPRoute:
		return o.Status.RouteStatus, gatewayv1.RouteStatus{Parents: b.parentStatuses(o.Status.Parents, maxParents)}
	case *gatewayv1.GRPCRoute:
		return o.Status.RouteStatus, gatewayv1.RouteStatus{Parents: b.parentStatuses(o.Status.Parents, maxParents)}
	case *gatewayv1.BackendTLSPolicy:
		return o.Status, b.policyStatus(o.Status)
	}

	if !isOurs {
		return nil, nil
	}
	return b.exclusiveStatusOf(obj)
}

// exclusiveStatusOf is [report.statusOf] for the kinds whose status belongs to a single controller.
func (b statusBuilder) exclusiveStatusOf(obj object.Object) (current, next any) {
	switch o := obj.(type) {
	case *gatewayv1.GatewayClass:
		return o.Status, b.classStatus(o.Status)
	case *gatewayv1.Gateway:
		return o.Status, b.gatewayStatus(o.Status)
	case *gatewayv1.ListenerSet:
		return o.Status, b.listenerSetStatus(o.Status)
	case *networkingv1.Ingress:
		return o.Status, b.ingressStatus(o.Status)
	default:
		return nil, nil
	}
}

// mergeConditions merges the wanted conditions into the current ones, and keeps the times of those that stay the same.
// Programmed is reported as false, with the reason Pending, while some node of gateway may lack the object's resources.
func (b statusBuilder) mergeConditions(
	current []metav1.Condition, wanted []translate.Condition, gateway object.Ref,
) []metav1.Condition {
	next := slices.DeleteFunc(slices.Clone(current), func(c metav1.Condition) bool {
		isWanted := slices.ContainsFunc(wanted, func(w translate.Condition) bool { return w.Type == c.Type })
		return !isWanted && slices.Contains(ownConditions, c.Type)
	})

	for _, c := range wanted {
		if c.Type == "Programmed" && c.True && b.isPending(gateway, meta.FindStatusCondition(current, c.Type)) {
			c.True = false
			c.Reason = "Pending"
			c.Message = b.pending[gateway].Err.Error()
		}

		status := metav1.ConditionFalse
		if c.True {
			status = metav1.ConditionTrue
		}
		meta.SetStatusCondition(&next, metav1.Condition{
			Type:               c.Type,
			Status:             status,
			Reason:             c.Reason,
			Message:            truncateMessage(c.Message),
			ObservedGeneration: b.Generation,
		})
	}
	return next
}

// isPending reports whether the object has a change that some node of gateway may lack. programmed is the object's
// current condition Programmed, or nil. An unchanged object that was programmed is still served as it was, so it is not
// pending even if its Gateway is.
func (b statusBuilder) isPending(gateway object.Ref, programmed *metav1.Condition) bool {
	pending, ok := b.pending[gateway]
	wasProgrammed := programmed != nil && programmed.Status == metav1.ConditionTrue &&
		programmed.ObservedGeneration == b.Generation
	changed := b.ref == gateway || pending.ChangedObjects[b.ref]
	return ok && (changed || !wasProgrammed)
}

// truncateMessage makes a message fit into a condition or an event.
func truncateMessage(message string) string {
	return fmt.Sprintf("%.1000s", strings.ToValidUTF8(message, ""))
}

func (b statusBuilder) classStatus(current gatewayv1.GatewayClassStatus) (next gatewayv1.GatewayClassStatus) {
	next.Conditions = b.mergeConditions(current.Conditions, b.Conditions, object.Ref{}) // a class depends on no Gateway
	for _, name := range b.Features {
		next.SupportedFeatures = append(
			next.SupportedFeatures,
			gatewayv1.SupportedFeature{Name: gatewayv1.FeatureName(name)},
		)
	}
	return next
}

// gatewayStatus returns the status of a Gateway.
func (b statusBuilder) gatewayStatus(current gatewayv1.GatewayStatus) (next gatewayv1.GatewayStatus) {
	next.Conditions = b.mergeConditions(current.Conditions, b.gatewayConditions(), b.ref)
	next.Addresses = statusAddresses(b.exposures[b.ref].addresses)

	conditionsByListener := map[string][]metav1.Condition{}
	for _, l := range current.Listeners {
		conditionsByListener[string(l.Name)] = l.Conditions
	}
	next.Listeners = b.listenerStatuses(conditionsByListener, b.ref)

	if b.AttachedSets > 0 { // older CRDs lack the field
		next.AttachedListenerSets = &b.AttachedSets
	}
	return next
}

// gatewayConditions returns the wanted conditions of a Gateway, which is programmed only once clients can reach it. If
// the Gateway is also pending, mergeConditions reports that instead.
func (b statusBuilder) gatewayConditions() []translate.Condition {
	exposed := b.exposures[b.ref]
	_, isPending := b.pending[b.ref]
	if isPending || exposed.unreachableReason == "" {
		return b.Conditions
	}

	wanted := slices.Clone(b.Conditions)
	for i, c := range wanted {
		if c.Type == "Programmed" && c.True {
			wanted[i] = translate.Condition{
				Type:    c.Type,
				Reason:  exposed.unreachableReason,
				Message: exposed.unreachableMessage,
			}
		}
	}
	return wanted
}

// statusAddresses converts up to maxAddresses IP addresses and host names for the status of a Gateway.
func statusAddresses(addresses []string) []gatewayv1.GatewayStatusAddress {
	var converted []gatewayv1.GatewayStatusAddress
	for _, address := range addresses[:min(len(addresses), maxAddresses)] {
		kind := gatewayv1.IPAddressType
		if net.ParseIP(address) == nil {
			kind = gatewayv1.HostnameAddressType
		}
		converted = append(converted, gatewayv1.GatewayStatusAddress{Type: &kind, Value: address})
	}
	return converted
}

func (b statusBuilder) listenerSetStatus(current gatewayv1.ListenerSetStatus) (next gatewayv1.ListenerSetStatus) {
	next.Conditions = b.mergeConditions(current.Conditions, b.Conditions, b.Gateway)
	conditionsByListener := map[string][]metav1.Condition{}
	for _, l := range current.Listeners {
		conditionsByListener[string(l.Name)] = l.Conditions
	}
	for _, l := range b.listenerStatuses(conditionsByListener, b.Gateway) {
		next.Listeners = append(next.Listeners, gatewayv1.ListenerEntryStatus(l))
	}
	return next
}

func (b statusBuilder) listenerStatuses(
	conditionsByListener map[string][]metav1.Condition, gateway object.Ref,
) (next []gatewayv1.ListenerStatus) {
	for _, l := range b.Listeners {
		kinds := []gatewayv1.RouteGroupKind{}
		for _, kind := range l.Kinds {
			group := gatewayv1.Group(gatewayv1.GroupName)
			kinds = append(kinds, gatewayv1.RouteGroupKind{Group: &group, Kind: gatewayv1.Kind(kind)})
		}
		next = append(next, gatewayv1.ListenerStatus{
			Name:           gatewayv1.SectionName(l.Name),
			SupportedKinds: kinds,
			AttachedRoutes: l.AttachedRoutes,
			Conditions:     b.mergeConditions(conditionsByListener[l.Name], l.Conditions, gateway),
		})
	}
	return next
}

// parentStatuses returns the parent statuses of a route, with the entries of other controllers unchanged. It updates
// ours in place, because moving one could make two controllers reorder the list forever.
func (b statusBuilder) parentStatuses(current []gatewayv1.RouteParentStatus, limit int) []gatewayv1.RouteParentStatus {
	next := []gatewayv1.RouteParentStatus{}
	missing := slices.Clone(b.Parents) // those that have no entry yet
	for _, entry := range current {
		if entry.ControllerName == b.controller {
			i := slices.IndexFunc(missing, func(p translate.ParentStatus) bool {
				return reflect.DeepEqual(p.Reference, entry.ParentRef)
			})
			if i < 0 {
				continue // our entry is obsolete
			}
			entry.Conditions = b.mergeConditions(entry.Conditions, missing[i].Conditions, missing[i].Gateway)
			missing = slices.Delete(missing, i, i+1)
		}
		next = append(next, entry)
	}

	for _, p := range missing {
		next = append(next, gatewayv1.RouteParentStatus{
			ParentRef:      p.Reference,
			ControllerName: b.controller,
			Conditions:     b.mergeConditions(nil, p.Conditions, p.Gateway),
		})
	}
	return next[:min(len(next), limit)]
}

// policyStatus returns the status of a policy. It treats ancestors as parents, from which they differ only in the name
// of a field.
func (b statusBuilder) policyStatus(current gatewayv1.PolicyStatus) gatewayv1.PolicyStatus {
	var parents []gatewayv1.RouteParentStatus
	for _, a := range current.Ancestors {
		parents = append(parents, gatewayv1.RouteParentStatus{
			ParentRef: a.AncestorRef, ControllerName: a.ControllerName, Conditions: a.Conditions,
		})
	}

	ancestors := []gatewayv1.PolicyAncestorStatus{}
	for _, p := range b.parentStatuses(parents, maxAncestors) {
		ancestors = append(ancestors, gatewayv1.PolicyAncestorStatus{
			AncestorRef: p.ParentRef, ControllerName: p.ControllerName, Conditions: p.Conditions,
		})
	}
	return gatewayv1.PolicyStatus{Ancestors: ancestors}
}

// ingressStatus gives an accepted Ingress the addresses that its class states, or else those of its Gateway. A rejected
// Ingress keeps the addresses that it has: DNS records often follow them, and must neither move to a gateway that
// responds with 500, nor vanish because of a typing error.
func (b statusBuilder) ingressStatus(current networkingv1.IngressStatus) networkingv1.IngressStatus {
	isProgrammed := func(c translate.Condition) bool { return c.Type == "Programmed" && c.True }
	if len(b.Parents) == 0 || !slices.ContainsFunc(b.Parents[0].Conditions, isProgrammed) {
		return current
	}

	gateway := b.Parents[0].Gateway
	// KeepsAddresses is set if the IngressClass lists invalid addresses.
	if _, isPending := b.pending[gateway]; isPending || b.KeepsAddresses {
		return current
	}

	addresses := b.Addresses
	if exposed := b.exposures[gateway]; addresses == nil && !exposed.hasOnlyInternalAddresses {
		addresses = exposed.addresses
	}

	var next networkingv1.IngressStatus
	for _, address := range addresses {
		entry := networkingv1.IngressLoadBalancerIngress{IP: address}
		if net.ParseIP(address) == nil {
			entry = networkingv1.IngressLoadBalancerIngress{Hostname: address}
		}
		next.LoadBalancer.Ingress = append(next.LoadBalancer.Ingress, entry)
	}
	return next
}
