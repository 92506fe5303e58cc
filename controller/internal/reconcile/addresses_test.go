package reconcile

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/render"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// classWithAddresses takes the value of the annotation.
const classWithAddresses = `
apiVersion: v1
kind: List
items:
  - apiVersion: gateway.networking.k8s.io/v1
    kind: GatewayClass
    metadata: {name: dgate}
    spec: {controllerName: ours}
  - apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: {name: main}
    spec: {gatewayClassName: dgate, listeners: [{name: http, port: 80, protocol: HTTP}]}
  - apiVersion: networking.k8s.io/v1
    kind: IngressClass
    metadata: {name: dgate, annotations: {dgate.io/addresses: %q}}
    spec:
      controller: ours
      parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, namespace: edge, name: main}
  - {apiVersion: v1, kind: Service, metadata: {name: shop}, spec: {ports: [{port: 80}]}}
  - apiVersion: networking.k8s.io/v1
    kind: Ingress
    metadata: {name: shop}
    spec: {ingressClassName: dgate, defaultBackend: {service: {name: shop, port: {number: 80}}}}
    status: {loadBalancer: {ingress: [{ip: 203.0.113.9}]}}
`

func TestAddressesOfIngress(t *testing.T) {
	type addresses = []networkingv1.IngressLoadBalancerIngress
	var (
		loadBalancer = exposure{addresses: []string{"198.51.100.1"}}
		nodePort     = exposure{addresses: []string{"10.96.0.7"}, hasOnlyInternalAddresses: true}
		previous     = addresses{{IP: "203.0.113.9"}}
	)

	tests := map[string]struct {
		annotation string
		exposure   exposure
		want       addresses
		warns      bool
	}{
		"load balancer": {exposure: loadBalancer, want: addresses{{IP: "198.51.100.1"}}},
		"node port":     {exposure: nodePort},
		"stated for a node port": {
			annotation: "192.0.2.1, 2001:DB8:0::1, edge.example.com, 192.0.2.1",
			exposure:   nodePort,
			want:       addresses{{IP: "192.0.2.1"}, {IP: "2001:db8::1"}, {Hostname: "edge.example.com"}},
		},
		"stated for a load balancer": {
			annotation: "192.0.2.1",
			exposure:   loadBalancer,
			want:       addresses{{IP: "192.0.2.1"}},
		},
		"with a port": {
			annotation: "a.test, 192.0.2.1:80",
			exposure:   nodePort,
			want:       previous,
			warns:      true,
		},
		"mistyped": {annotation: "192.0.2.300", exposure: loadBalancer, want: previous, warns: true},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			manifests := render.Manifests{Namespace: "edge", Objects: object.Map{}}
			err := manifests.Read(
				name,
				strings.NewReader(fmt.Sprintf(classWithAddresses, tt.annotation)),
			)
			if err != nil {
				t.Fatal(err)
			}

			result := translate.Translate(translate.Input{
				Objects: manifests.Objects, Controller: "ours", SparePorts: translate.MaxSparePorts,
			})

			ref := object.Ref{Kind: "Ingress", Namespace: "edge", Name: "shop"}
			r := report{statuses: result.Statuses, exposures: map[object.Ref]exposure{gatewayRef: tt.exposure}}
			_, next := r.statusOf("ours", ref, manifests.Objects[ref])

			if got := next.(networkingv1.IngressStatus).LoadBalancer.Ingress; !reflect.DeepEqual(got, tt.want) {
				t.Errorf("got the addresses %v, want %v", got, tt.want)
			}
			if warnings := result.Statuses[ref].Warnings; (warnings != nil) != tt.warns {
				t.Errorf("got the warnings %q", warnings)
			}
		})
	}
}
