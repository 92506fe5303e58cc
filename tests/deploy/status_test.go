//go:build deploy

package deploy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// programmed watches the routes, so that its requests follow the status without a delay.
func (s site) programmed() {
	nodes := s.nodes()
	var results sync.Map // by name and generation
	backends := []string{"green", "blue"}
	watch(s.kubernetes, httpRoutes, func(routes []statusObject) {
		for _, r := range routes {
			name, generation := r.Metadata.Name, r.Metadata.Generation
			key := fmt.Sprint(name, "/", generation)
			_, done := results.Load(key)
			if !done && strings.HasPrefix(name, "new-") && r.hasCondition("Programmed", "True") {
				results.Store(key, servedByAll(nodes, name+".test/", backends[generation-1]))
			}
		}
	})

	for i := range 10 {
		name := fmt.Sprint("new-", i)
		for j, backend := range backends {
			s.putRoute(name, name+".test", ruleFor(backend))
			eventually(s.t, name, func() error {
				failure, done := results.Load(fmt.Sprint(name, "/", j+1))
				if !done {
					return errors.New("it is not Programmed")
				} else if failure != nil {
					s.t.Fatalf("%s is Programmed, but %v", name, failure)
				}
				return nil
			})
		}
	}
}

// laggingNode cuts a follower off from the other nodes. It stays ready, and the controller still reaches it.
func (s site) laggingNode() {
	nodes, leader := s.nodes(), s.leader()
	follower := slices.DeleteFunc(podNames(3), func(name string) bool { return name == leader })[0]
	lagging := nodes[follower]
	delete(nodes, follower)

	rules := func(verb string) {
		for name := range nodes {
			a, b := s.container(follower).Address, s.container(name).Address
			check(s.t, ip("-n "+a+" rule "+verb+" to "+b+" blackhole", "-n "+b+" rule "+verb+" to "+a+" blackhole"))
		}
	}

	rules("add")
	heal := sync.OnceFunc(func() { rules("del") })
	defer heal()

	s.putRoute("lag", "lag.test", ruleFor("green"))
	eventually(s.t, "the other nodes", func() error { return servedByAll(nodes, "lag.test/", "green") })

	// 80 polls outlast the time that the controller waits for a node.
	consistently(s.t, 80, func() error {
		wantError(s.t, servedBy(lagging, "lag.test/", ""), "status 404")
		if s.status(httpRoutes+"lag").hasCondition("Programmed", "True") {
			return fmt.Errorf("the route is Programmed, although %s does not serve it", follower)
		}
		return s.allReady()
	})

	heal()
	s.awaitCondition(namespace, "lag", "Programmed", "True")
	check(s.t, servedBy(lagging, "lag.test/", "green"))
}

// invalidObject has a mistake that neither the API server nor the translation sees, only DGate.
func (s site) invalidObject() {
	middleware := func(allow string) {
		s.apply(`{apiVersion: dgate.io/v1alpha1, kind: Middleware, metadata: {name: office},
			spec: {use: [{ip: {allow: [` + allow + `]}}]}}`)
	}

	nodes := s.nodes()
	middleware("not-an-address")
	s.putRoute("private", "shop.test", `{matches: [{path: {value: /private}}], backendRefs: [{name: green, port: 80}],
		filters: [{type: ExtensionRef, extensionRef: {group: dgate.io, kind: Middleware, name: office}}]}`)
	eventually(s.t, "DGate's reason", func() error {
		if status := fmt.Sprint(s.status(httpRoutes + "private").Status); !strings.Contains(status, "not-an-address") {
			return errors.New(status)
		}
		return nil
	})

	s.wantChangesWork("beside-invalid")
	for _, node := range nodes {
		wantError(s.t, servedBy(node, "shop.test/private/page", ""), "status 500")
	}
	shop := s.status(httpRoutes + "shop")
	if !shop.hasCondition("Accepted", "True") || !shop.hasCondition("Programmed", "True") {
		s.t.Errorf("the wider route has the status %+v", shop.Status)
	}

	middleware("10.0.0.0/8")
	s.awaitServed("shop.test/private/page", "green")
}

func (s site) foreignStatus() {
	const path = httpRoutes + "shared"
	entry := func() string {
		return s.kubectl("get", "httproute", "shared",
			`--output=jsonpath={.status.parents[?(@.controllerName=="example.test/other")]}`)
	}

	s.applyRoute("shared", "{name: other}", "shared.test", ruleFor("blue"))
	s.mustCall("PATCH", path+"/status", `{"status": {"parents": [{
		"parentRef": {"name": "other"}, "controllerName": "example.test/other",
		"conditions": [{"type": "Accepted", "status": "True", "reason": "Accepted", "message": "by another",
			"observedGeneration": 1, "lastTransitionTime": "2026-01-01T00:00:00Z"}]}]}}`, nil)

	want := entry()
	unchanged := func() {
		s.t.Helper()
		if got := entry(); got != want || got == "" {
			s.t.Errorf("the other controller's entry is %q, want %q", got, want)
		}
	}

	for _, backend := range []string{"blue", "green"} {
		s.applyRoute("shared", "{name: other}, {name: dgate}", "shared.test", ruleFor(backend))
		s.awaitCondition(namespace, "shared", "Programmed", "True")
		unchanged()
	}

	s.applyRoute("shared", "{name: other}", "shared.test", ruleFor("blue"))
	eventually(s.t, "DGate to remove its entry", func() error {
		if status := fmt.Sprint(s.status(path).Status); strings.Contains(status, controllerName) {
			return errors.New(status)
		}
		return nil
	})

	unchanged()
}

func (s site) ingress() {
	const ingresses = "/apis/networking.k8s.io/v1/namespaces/" + namespace + "/ingresses/"
	const foreign = "nginx.ingress.kubernetes.io/auth-type"
	put := func(name, path, annotations string) {
		s.apply(fmt.Sprintf(`{apiVersion: networking.k8s.io/v1, kind: Ingress,
			metadata: {name: %s, annotations: {%s}},
			spec: {ingressClassName: dgate, rules: [{host: ingress.test, http: {paths: [
				{path: %s, pathType: Prefix, backend: {service: {name: green, port: {name: http}}}}]}}]}}`,
			name, annotations, path))
	}

	put("plain", "/", "")
	s.awaitServed("ingress.test/private", "green")
	eventually(s.t, "the address of the Ingress", func() error {
		var ingress struct{ Status balancerStatus }
		s.mustCall("GET", ingresses+"plain", "", &ingress)
		if ingress.Status.address() != s.address {
			return fmt.Errorf("got %+v, want %s", ingress.Status, s.address)
		}
		return nil
	})

	put("annotated", "/private", foreign+": basic")
	eventually(s.t, "an event that names the annotation", func() error {
		var events struct{ Items []struct{ Message string } }
		s.mustCall("GET", core+"/events?fieldSelector=type=Warning,reason=Rejected,"+
			"involvedObject.kind=Ingress,involvedObject.name=annotated", "", &events)
		if !strings.Contains(fmt.Sprint(events), foreign) {
			return fmt.Errorf("got %v", events.Items)
		}
		return nil
	})

	s.wantChangesWork("beside-ingress")
	wantError(s.t, servedBy(s.address, "ingress.test/private", ""), "status 500")
	check(s.t, servedBy(s.address, "ingress.test/", "green"))
}

func gatewayManifest(name, class string) string {
	return fmt.Sprintf(`{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: %s},
		spec: {gatewayClassName: %s, listeners: [{name: http, port: 80, protocol: HTTP}]}}`, name, class)
}

func (s site) gatewayDeletion() {
	// Its name sorts first, which must not move the other Gateway to another port.
	s.apply(gatewayManifest("another", "dgate"))
	address := s.addressOf(namespace, "another")
	s.applyRoute("another", "{name: another}", "shop.test", ruleFor("green"))
	s.awaitCondition(namespace, "another", "Programmed", "True")

	node := s.container("dgate-0").Address + ":" + s.targetPort("another")
	check(s.t, errors.Join(servedBy(address, "shop.test/", "green"), servedBy(node, "shop.test/", "green"),
		servedBy(s.address, "shop.test/", "blue")))

	s.kubectl("delete", "gateway", "another")
	s.awaitEmptyList("services?labelSelector=gateway.networking.k8s.io/gateway-name=another")
	eventually(s.t, "its port to respond 404", func() error {
		if got := fmt.Sprint(servedBy(node, "shop.test/", "")); !strings.Contains(got, "status 404") {
			return errors.New(got)
		}
		return nil
	})
}
