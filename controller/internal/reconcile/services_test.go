package reconcile

import (
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/client-go/rest"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

func TestWhenGatewayGetsService(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		applied, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		w.Write(applied)
	}))
	defer api.Close()

	for _, c := range []struct {
		address      gatewayv1.AddressType
		stored, want bool
	}{{"IPAddress", true, true}, {"IPAddress", false, false}, {"NamedAddress", true, false}} {
		admin := &corev1.Service{Namespace: "dgate", Name: "admin"}
		controller, err := New(&rest.Config{Host: api.URL}, Options{AdminService: object.RefOf("Service", admin)})
		if err != nil {
			t.Fatal(err)
		}

		cached := controller.cluster.informers["Service"].GetStore()
		cached.Add(admin)
		result := translate.Translate(translate.Input{SparePorts: 1, Objects: object.Map{
			{Kind: "GatewayClass"}: &gatewayv1.GatewayClass{},
			{Kind: "Gateway"}: &gatewayv1.Gateway{Spec: gatewayv1.GatewaySpec{
				Addresses: []gatewayv1.GatewaySpecAddress{{Type: &c.address}},
				Listeners: []gatewayv1.Listener{{Port: 80, Protocol: "HTTP"}},
			}},
		}})

		s, pending := newServices(controller), map[object.Ref]dgate.Pending{{Kind: "Gateway"}: {Committed: c.stored}}
		_, err = s.sync(t.Context(), dgate.Outcome{Result: result, Pending: pending})
		if err != nil || (len(s.applied) == 1) != c.want {
			t.Errorf("%+v: got %d Services, and the error %v", c, len(s.applied), err)
		}

		// The next leader learns the ports from the Service.
		for _, applied := range s.applied {
			applied.result.Namespace = admin.Namespace
			cached.Add(applied.result)
			if !reflect.DeepEqual(s.recoverPorts(), result.Ports) {
				t.Errorf("got the ports %v, want %v", s.recoverPorts(), result.Ports)
			}
		}
	}
}

func TestIngressGetsNoClusterIPOfNodePorts(t *testing.T) {
	for kind, want := range map[corev1.ServiceType]int{"ClusterIP": 1, "NodePort": 0} {
		service := &corev1.Service{Spec: corev1.ServiceSpec{Type: kind, ClusterIPs: []string{"10.0.0.1"}}}
		parent := translate.ParentStatus{Conditions: []translate.Condition{{Type: "Programmed", True: true}}}
		b := statusBuilder{
			report: &report{exposures: map[object.Ref]exposure{{}: exposureOf(object.Ref{}, service, "", nil)}},
			Status: &translate.Status{Parents: []translate.ParentStatus{parent}},
		}
		if got := b.ingressStatus(networkingv1.IngressStatus{}).LoadBalancer.Ingress; len(got) != want {
			t.Errorf("%s: got %v", kind, got)
		}
	}
}
