//go:build deploy

package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const httpRoutes = gatewayAPI + "/namespaces/" + namespace + "/httproutes/"

// site is the chart's Gateway on three nodes, with the backends blue and green, and the route "shop" for shop.test.
type site struct {
	*kubernetes
	address string
}

// load sends requests until the returned function is called. Some are slow, so that one is always in flight.
func (s site) load() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var clients sync.WaitGroup
	var sent atomic.Int64
	for _, target := range []string{"shop.test/", "shop.test/?delay=70ms", "shop.test/?delay=500ms"} {
		clients.Go(func() {
			for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
				n := sent.Add(1)
				if err := servedBy(s.address, target, ""); err != nil {
					s.t.Errorf("request %d, at %s: %v", n, time.Now().Format(time.StampMilli), err)
					return
				}
			}
		})
	}

	return func() {
		cancel()
		clients.Wait()
		s.t.Logf("%d requests", sent.Load())
	}
}

// servedBy sends a request for a target, such as "shop.test/path", to an address. The response must come from a pod
// whose name begins with backend. It is a POST on a new connection, so that the client never repeats it.
func servedBy(address, target, backend string) error {
	host, path, _ := strings.Cut(target, "/")
	req, _ := http.NewRequest(http.MethodPost, "http://"+address+"/"+path, strings.NewReader("order"))
	req.Host, req.Close = host, true
	response, err := harness.Client.Do(req)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	var echo struct{ Pod string }
	json.Unmarshal(body, &echo)
	if err == nil && (response.StatusCode != http.StatusOK || echo.Pod == "" || !strings.HasPrefix(echo.Pod, backend)) {
		err = fmt.Errorf("%s at %s: status %d from the pod %q: %.200s",
			target, address, response.StatusCode, echo.Pod, body)
	}

	return err
}

func servedByAll(nodes map[string]string, target, backend string) (err error) {
	for _, address := range nodes {
		err = errors.Join(err, servedBy(address, target, backend))
	}
	return err
}

func (s site) awaitServed(target, backend string) {
	s.t.Helper()
	eventually(s.t, backend+" to serve "+target, func() error { return servedBy(s.address, target, backend) })
}

func ruleFor(backend string) string { return `{backendRefs: [{name: ` + backend + `, port: 80}]}` }

// applyRoute sends the request of "kubectl apply --server-side", without the time that kubectl needs to start.
func (k *kubernetes) applyRoute(name, parents, host, rules string) {
	k.t.Helper()
	manifest := fmt.Sprintf(`{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: %s},
		spec: {parentRefs: [%s], hostnames: [%s], rules: [%s]}}`, name, parents, host, rules)
	header := bearer(k.token)
	header.Set("Content-Type", "application/apply-patch+yaml")
	check(k.t, request(k.t.Context(), "PATCH", apiServer+httpRoutes+name+"?fieldManager=test", header, manifest, nil))
}

func (s site) putRoute(name, host, rules string) {
	s.t.Helper()
	s.applyRoute(name, "{name: dgate}", host, rules)
}

// programRoute applies a route for <name>.test, and waits until it is Programmed.
func (s site) programRoute(name, rules string) {
	s.t.Helper()
	s.putRoute(name, name+".test", rules)
	s.awaitCondition(namespace, name, "Programmed", "True")
}

func (s site) wantChangesWork(route string) {
	s.t.Helper()
	nodes := s.nodes()
	s.programRoute(route, ruleFor("green"))
	check(s.t, servedByAll(nodes, route+".test/", "green"))
}

// nodes waits until all nodes are ready, and returns by pod where they serve the Gateway's port 80.
func (s site) nodes() map[string]string {
	s.t.Helper()
	eventually(s.t, "three ready nodes", s.allReady)
	port, nodes := s.targetPort("dgate"), map[string]string{}
	for _, name := range podNames(3) {
		nodes[name] = s.container(name).Address + ":" + port
	}
	return nodes
}

func (s site) allReady() error {
	ready, err := s.endpoints("kubernetes.io/service-name=dgate-admin")
	if err == nil && len(ready) != 3 {
		err = fmt.Errorf("the ready nodes are %v", ready)
	}
	return err
}

// targetPort returns the port of the nodes to which a Gateway's Service maps port 80.
func (k *kubernetes) targetPort(gateway string) string {
	k.t.Helper()
	return k.kubectl("get", "services", "--selector=gateway.networking.k8s.io/gateway-name="+gateway,
		"--output=jsonpath={.items[0].spec.ports[?(@.port==80)].targetPort}")
}

func (s site) leader() (name string) {
	s.t.Helper()
	eventually(s.t, "a leader", func() error {
		status, err := statusOf(s.container("dgate-0"))
		for _, m := range status.Members {
			if m.ID == status.Leader {
				name = m.Name
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("%+v", status))
	})

	return name
}

func (s site) lastTransaction() string {
	s.t.Helper()
	g := s.gateway("dgate")
	admin, err := g.admin()
	check(s.t, err)
	var history struct{ Data []json.RawMessage }
	url := admin + "/dgate/history?limit=1&consistency=strong"
	check(s.t, request(s.t.Context(), "GET", url, bearer(g.token), "", &history))
	if len(history.Data) == 0 {
		s.t.Fatal("the history is empty")
	}
	return string(history.Data[0])
}

func (s site) wantHistory(before string) {
	s.t.Helper()
	if after := s.lastTransaction(); after != before {
		s.t.Errorf("the history has a new entry: %s", after)
	}
}
