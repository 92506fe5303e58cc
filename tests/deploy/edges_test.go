//go:build deploy

package deploy

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"
)

// Edges join a release without the controller, which an upgrade then turns on.
func TestKubernetesEdges(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newGatewayCluster(t)
	k.kubectl("apply", "--server-side", "-f", chart+"/charts/gateway-api/crds")
	k.deploy("edges.maxReplicas=1")

	g := k.gateway("dgate")
	g.seed()
	first := k.awaitEdges(1)[0]
	eventually(t, "the route on the edge", func() error { return checkSeededRoute("http://" + first + ":8080") })
	g.underLoad(func() {
		k.install("--reuse-values")
		k.awaitEdges(1)
	})

	k.backend(namespace, "shop", 1)
	k.apply(`
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: dgate, sectionName: http}]
  rules: [{backendRefs: [{name: shop, port: 80}]}]
`)

	k.awaitCondition(namespace, "shop", "Programmed", "True")
	get := func(address string) error {
		// A connection for each request, so that the load balancer chooses a node each time.
		return request(t.Context(), "GET", "http://"+address, http.Header{"Connection": {"close"}}, "", nil)
	}

	front := k.addressOf(namespace, "dgate")
	whileRepeating(t, func() error { return get(front) }, func() {
		// There are no metrics, so the autoscaler follows only its bounds.
		k.deploy("--reuse-values", "edges.minReplicas=2,edges.maxReplicas=2")
		edges := k.awaitEdges(2)
		targets, err := k.endpoints("gateway.networking.k8s.io/gateway-name=dgate")
		check(t, err)

		port := k.kubectl("get", "services", "-l", "gateway.networking.k8s.io/gateway-name=dgate",
			"-o=jsonpath={.items[0].spec.ports[?(@.port==80)].targetPort}")
		for _, edge := range edges {
			check(t, get(edge+":"+port))
			if !slices.ContainsFunc(targets, func(e endpoint) bool { return e.address == edge }) {
				t.Errorf("the Gateway's Service lacks the edge %s: %v", edge, targets)
			}
		}

		if n := k.kubectl("get", "pdb", "dgate", "-o=jsonpath={.status.expectedPods}"); n != "3" {
			t.Errorf("the disruption budget counts %s pods, want the 3 voters", n)
		}

		k.deploy("--reuse-values", "edges.minReplicas=1,edges.maxReplicas=1")
		k.awaitEdges(1)
	})
}

// awaitEdges waits until n edges run, and are the only members beside three voters. It returns their addresses.
func (k *kubernetes) awaitEdges(n int) (addresses []string) {
	k.t.Helper()
	k.kubectl("wait", "deployment/dgate-edge", fmt.Sprint("--for=jsonpath={.spec.replicas}=", n),
		"--timeout="+patience.String())
	k.awaitDeployment(namespace, "dgate-edge")

	eventually(k.t, "the members", func() error {
		status, err := statusOf(k.container("dgate-0"))
		addresses = nil
		for _, m := range status.Members {
			if m.Role == "edge" && m.Reachable {
				addresses = append(addresses, k.container(m.Name).Address)
			}
		}
		if err == nil && (len(addresses) != n || len(status.Members) != 3+n) {
			err = fmt.Errorf("%+v", status)
		}
		return err
	})

	return addresses
}

// whileRepeating runs f while it repeats a request, which must never fail.
func whileRepeating(t *testing.T, send func() error, f func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var client sync.WaitGroup
	defer client.Wait()
	defer stop()

	client.Go(func() {
		sent := 0
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			sent++
			if err := send(); err != nil {
				t.Errorf("request %d: %v", sent, err)
				return
			}
		}
		t.Logf("%d requests, none failed", sent)
	})

	f()
}
