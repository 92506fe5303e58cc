//go:build deploy

package deploy

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// No request for the route "shop" may fail during any of the subtests.
func TestKubernetesUnderLoad(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newGatewayCluster(t)
	k.install("replicas=3")
	awaitCluster(t, k.container, podNames(3)...)
	k.backend(namespace, "blue", 2)
	k.backend(namespace, "green", 1)

	s := site{k, k.addressOf(namespace, "dgate")}
	s.programRoute("shop", ruleFor("blue"))
	for _, test := range []struct {
		name string
		run  func(site)
	}{
		{"RouteChanges", site.routeChanges},
		{"BackendRollout", site.backendRollout},
		{"Programmed", site.programmed},
		{"InvalidObject", site.invalidObject},
		{"ForeignStatus", site.foreignStatus},
		{"Ingress", site.ingress},
		{"GatewayDeletion", site.gatewayDeletion},
		{"LaggingNode", site.laggingNode},
		{"ControllerRestart", site.controllerRestart},
		{"LeaderRestart", site.leaderRestart},
		{"APIServerDown", site.apiServerDown},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := site{k.forSubtest(t), s.address}
			defer s.load()()
			test.run(s)
		})
	}
}

func (s site) routeChanges() {
	for range 3 {
		for _, change := range []struct{ rules, backend string }{
			{ruleFor("green"), "green"},
			{`{backendRefs: [{name: blue, port: 80, weight: 3}, {name: green, port: 80}]}`, ""},
			{ruleFor("green") + `, {matches: [{method: POST}], backendRefs: [{name: blue, port: 80}]}`, "blue"},
			{`{backendRefs: [{name: green, port: 80}], timeouts: {request: 5m},
				filters: [{type: URLRewrite, urlRewrite: {hostname: other.test}}]}`, "green"},
			{ruleFor("blue"), "blue"},
		} {
			s.programRoute("shop", change.rules)
			check(s.t, servedBy(s.address, "shop.test/", change.backend))
		}

		s.putRoute("narrow", "shop.test", `{matches: [{method: POST}], backendRefs: [{name: green, port: 80}]}`)
		s.awaitServed("shop.test/", "green")
		s.mustCall("DELETE", httpRoutes+"narrow", "", nil)
		s.awaitServed("shop.test/", "blue")
	}
}

func (s site) backendRollout() {
	s.programRoute("rollout", ruleFor("blue")) // after which the controller has no earlier change left
	before, old := s.lastTransaction(), s.awaitDeployment(namespace, "blue")
	s.kubectl("rollout", "restart", "deployment/blue")
	for _, name := range s.awaitDeployment(namespace, "blue") {
		if slices.Contains(old, name) {
			s.t.Fatalf("%s was not replaced", name)
		}
		s.awaitServed("shop.test/", name)
	}
	s.wantHistory(before)
}

func (s site) controllerRestart() {
	s.programRoute("before-restart", ruleFor("blue"))
	before := s.lastTransaction()
	s.withoutController(2, func() {
		s.mustCall("PATCH", httpRoutes+"shop/status", `{"status": {"parents": []}}`, nil)
	})

	s.awaitCondition(namespace, "shop", "Programmed", "True")
	s.wantHistory(before)

	s.t.Log("changes that no controller has seen take effect")
	s.withoutController(2, func() {
		s.mustCall("DELETE", httpRoutes+"before-restart", "", nil)
		s.putRoute("during-restart", "during-restart.test", ruleFor("green"))
	})

	s.awaitCondition(namespace, "during-restart", "Programmed", "True")
	check(s.t, servedBy(s.address, "during-restart.test/", "green"))
	wantError(s.t, servedBy(s.address, "before-restart.test/", ""), "status 404")
}

// withoutController stops all pods of the controller, calls f, and starts a number of new ones, which it returns.
func (k *kubernetes) withoutController(replicas int, f func()) []string {
	scale := func(n int) []string {
		k.mustCall(
			"PATCH",
			apps+"/deployments/dgate-controller/scale",
			fmt.Sprintf(`{"spec": {"replicas": %d}}`, n),
			nil,
		)
		return k.awaitDeployment(namespace, "dgate-controller")
	}
	scale(0)
	f()
	return scale(replicas)
}

func (s site) leaderRestart() {
	leader := s.leader()
	old := s.container(leader).Address
	s.mustCall("DELETE", core+"/pods/"+leader, "", nil)
	for i := 0; i == 0 || s.container(leader).Address == old; i++ {
		backend := []string{"green", "blue"}[i%2]
		s.programRoute("election", ruleFor(backend))
		check(s.t, servedBy(s.address, "election.test/", backend))
	}
	s.awaitRollout()
	s.wantChangesWork("after-election")
}

func (s site) apiServerDown() {
	nodes := s.nodes()
	s.withoutAPIServer(func() {
		// 160 polls outlast the Lease, and the interval at which the controller compares everything.
		consistently(s.t, 160, func() error { return servedByAll(nodes, "shop.test/", "blue") })
	})

	eventually(s.t, "the API server", func() error {
		return errors.Join(s.call("GET", "/readyz", "", nil), s.call("GET", httpRoutes+"shop", "", nil))
	})
	back := time.Now()
	s.wantChangesWork("after-outage")
	s.t.Logf("a change has taken effect %.0f s after the API server's return", time.Since(back).Seconds())
	s.kubectl("scale", "deployment/green", "--replicas=2")
	for _, name := range s.awaitDeployment(namespace, "green") {
		s.awaitServed("after-outage.test/", name)
	}
}
