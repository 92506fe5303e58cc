package translate

import (
	"cmp"
	"slices"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// attachListenerSets appends the listeners of the allowed sets to their Gateways, and adds the sets to the parents.
func (t *translation) attachListenerSets() {
	for _, set := range oldestFirst[*gatewayv1.ListenerSet](t, "ListenerSet") {
		to := set.Spec.ParentRef
		parent := parentOf(set.Namespace, gatewayv1.ParentReference{
			Group: to.Group, Kind: to.Kind, Namespace: to.Namespace, Name: to.Name,
		})
		if g := t.gatewaysByParent[parent]; g != nil && parent == g.Ref {
			g.attachSet(set)
		}
	}
}

// attachSet adds the listeners of a ListenerSet, if the Gateway allows the set's namespace. Otherwise it records the
// refusal in the set's status.
func (g *gateway) attachSet(set *gatewayv1.ListenerSet) {
	ref := object.RefOf("ListenerSet", set)
	status := g.ensureStatus("ListenerSet", set)
	g.gatewaysByParent[ref] = g
	status.Gateway = g.Ref

	if !g.allowsSetsFrom(set.Namespace) {
		refusal := problemf("NotAllowed", "allowedListeners of %s admits no ListenerSet from %s", g.Ref, set.Namespace)
		status.Conditions = []Condition{newCondition("Accepted", refusal), newCondition("Programmed", refusal)}
		return
	}

	g.listenerSets = append(g.listenerSets, ref)
	for _, entry := range set.Spec.Listeners {
		l := newListener(ref, new(gatewayv1.Listener(entry)), nil) // no siblings: findConflict checks for conflicts
		l.refusal = cmp.Or(g.findConflict(l), l.refusal)
		g.listeners = append(g.listeners, l)
	}
}

// allowsSetsFrom reports whether the Gateway's allowedListeners admit the ListenerSets of a namespace. It adds a
// warning to the Gateway's status if the selector is invalid.
func (g *gateway) allowsSetsFrom(namespace string) bool {
	namespaces := ptr.Deref(g.Object.Spec.AllowedListeners, gatewayv1.AllowedListeners{}).Namespaces
	allowed := ptr.Deref(namespaces, gatewayv1.ListenerNamespaces{})
	isAllowed, err := g.selectsNamespace(stringOr(allowed.From, "None"), allowed.Selector, g.Ref.Namespace, namespace)
	if err != nil {
		g.status().addWarning("allowedListeners.namespaces.selector: %v", err)
	}
	return isAllowed
}

// findConflict returns the conflict of a set's listener with one that takes precedence, or nil. The listeners that have
// already been added take precedence: the Gateway's first, then those of older sets.
func (g *gateway) findConflict(l *listener) *problem {
	for _, other := range g.listeners {
		if other.Port != l.Port || other.refusal != nil {
			continue
		}
		if other.Protocol != l.Protocol {
			return problemf("ProtocolConflict", "port %d of %s already serves %s", l.Port, g.Ref, other.Protocol)
		}
		if other.host == l.host {
			return problemf("HostnameConflict", "port %d of %s already has a listener for this hostname", l.Port, g.Ref)
		}
	}
	return nil
}

// listenersOf returns the listeners that the Gateway itself, or one of its sets, declares.
func (g *gateway) listenersOf(owner object.Ref) []*listener {
	return slices.DeleteFunc(slices.Clone(g.listeners), func(l *listener) bool { return l.owner != owner })
}

// writeListenerSetStatus fills in the status of an attached set. If the set is accepted, it is also counted in the
// Gateway's status.
func (g *gateway) writeListenerSetStatus(set object.Ref, parentAccepted bool) {
	status := g.statuses[set]
	listeners := g.listenersOf(set)
	for _, l := range listeners {
		status.Listeners = append(status.Listeners, l.status(g.whyAllRequestsFail))
	}

	var refused *problem
	switch {
	case !parentAccepted:
		refused = problemf("ParentNotAccepted", "%s is not accepted: see its status", g.Ref)
	case !slices.ContainsFunc(listeners, (*listener).isUsable):
		refused = problemf("ListenersNotValid", "no listener is valid: see the status of each")
	default:
		g.status().AttachedSets++
	}
	status.Conditions = []Condition{newCondition("Accepted", refused), newCondition("Programmed", refused)}
}
