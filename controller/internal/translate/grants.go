package translate

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

func (t *translation) indexGrants() {
	t.grants = map[string][]*gatewayv1.ReferenceGrant{}
	for _, grant := range oldestFirst[*gatewayv1.ReferenceGrant](t, "ReferenceGrant") {
		t.grants[grant.Namespace] = append(t.grants[grant.Namespace], grant)
	}
}

// checkReferenceGrant returns a problem if the object from may not refer to the object to, of the core group. Call it
// before looking for the target, so that a status does not reveal what another namespace has.
func (t *translation) checkReferenceGrant(from, to object.Ref) *problem {
	if from.Namespace == to.Namespace {
		return nil
	}

	source := gatewayv1.ReferenceGrantFrom{
		Group: gatewayv1.GroupName, Kind: gatewayv1.Kind(from.Kind), Namespace: gatewayv1.Namespace(from.Namespace),
	}
	if from.Kind == "Ingress" {
		source.Group = networkingv1.GroupName
	}

	isTarget := func(target gatewayv1.ReferenceGrantTo) bool {
		isCoreGroup := target.Group == ""
		coversName := stringOr(target.Name, to.Name) == to.Name // a grant without a name covers all names
		return isCoreGroup && string(target.Kind) == to.Kind && coversName
	}
	for _, grant := range t.grants[to.Namespace] {
		if slices.Contains(grant.Spec.From, source) && slices.ContainsFunc(grant.Spec.To, isTarget) {
			return nil
		}
	}
	return problemf(
		"RefNotPermitted", "%s needs a ReferenceGrant in its namespace, from the kind %s in %s",
		to, from.Kind, from.Namespace,
	)
}
