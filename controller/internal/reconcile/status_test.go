package reconcile

import (
	"errors"
	"reflect"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

var (
	gatewayRef = object.Ref{Kind: "Gateway", Namespace: "edge", Name: "main"}
	routeRef   = object.Ref{Kind: "HTTPRoute", Namespace: "shop", Name: "r"}
	programmed = []translate.Condition{{Type: "Programmed", True: true, Reason: "Programmed"}}
)

func reportOn(generation int64) *report {
	return &report{statuses: map[object.Ref]*translate.Status{
		routeRef: {
			Generation: generation,
			Parents:    []translate.ParentStatus{{Gateway: gatewayRef, Conditions: programmed}},
		},
		gatewayRef: {Generation: generation, Conditions: programmed},
	}}
}

func update(r *report, route *gatewayv1.HTTPRoute) []gatewayv1.RouteParentStatus {
	if _, next := r.statusOf("ours", routeRef, route); next != nil {
		route.Status.RouteStatus = next.(gatewayv1.RouteStatus)
	}
	return route.Status.Parents
}

func TestOtherControllersEntriesStay(t *testing.T) {
	route, theirs := &gatewayv1.HTTPRoute{}, gatewayv1.RouteParentStatus{ControllerName: "theirs"}
	route.Status.Parents = append(update(reportOn(0), route), theirs)
	ours := &route.Status.Parents[0]
	ours.Conditions[0].LastTransitionTime = metav1.Unix(1, 0)
	ours.Conditions = append(ours.Conditions, metav1.Condition{Type: "example.com/Affected"})
	before := route.DeepCopy().Status.Parents
	if got := update(reportOn(0), route); !reflect.DeepEqual(got, before) {
		t.Errorf("got %+v, want no change from %+v", got, before)
	}
	if got := update(&report{}, route); !reflect.DeepEqual(got, []gatewayv1.RouteParentStatus{theirs}) {
		t.Errorf("after the route has left: got %+v", got)
	}

	if current, next := (&report{}).statusOf("ours", gatewayRef, &gatewayv1.Gateway{}); current != nil || next != nil {
		t.Errorf("another controller's Gateway gets %+v", next)
	}
}

func TestProgrammedWaitsOnlyForOwnChanges(t *testing.T) {
	route := &gatewayv1.HTTPRoute{}
	for _, c := range []struct {
		event                    string
		generation, reported     int64
		pending, ownChange, want bool
	}{
		{"new while a node lags", 1, 1, true, false, false},
		{"confirmed", 1, 1, false, false, true},
		{"another route changes", 1, 1, true, false, true},
		{"its Middleware changes", 1, 1, true, true, false},
		{"edited after the translation", 2, 1, false, false, false},
		{"translated", 2, 2, false, false, true},
		{"edited while a node lags", 3, 3, true, false, false},
	} {
		r := reportOn(c.reported)
		route.Generation = c.generation
		if c.pending {
			pending := dgate.Pending{Err: errors.New("lag"), ChangedObjects: map[object.Ref]bool{routeRef: c.ownChange}}
			r.pending = map[object.Ref]dgate.Pending{gatewayRef: pending}
		}
		got := update(r, route)[0].Conditions[0]
		if (got.Status == metav1.ConditionTrue) != c.want || got.ObservedGeneration != c.reported {
			t.Errorf("%s: got %+v", c.event, got)
		}
	}
}

func TestGatewayIsNotProgrammedWithoutAddress(t *testing.T) {
	r := reportOn(0)
	r.exposures = map[object.Ref]exposure{gatewayRef: exposureOf(object.Ref{}, nil, "", nil)}
	_, next := r.statusOf("ours", gatewayRef, &gatewayv1.Gateway{})
	if got := next.(gatewayv1.GatewayStatus).Conditions[0]; got.Status != "False" ||
		got.Reason != "AddressNotAssigned" {
		t.Errorf("got %+v", got)
	}
}
