//go:build deploy

package deploy

import (
	"fmt"
	"testing"
)

const rightKey = "caddyfile.dgate=encryption_key the-right-passphrase"

func TestChartStopsBadRollout(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newKubernetes(t)
	id, g := k.deploySeeded()

	for _, value := range []string{"existingSecret=wrong", "caddyfile.dgate=encryption_key another-passphrase"} {
		t.Logf("%s replaces one pod, and the previous values bring it back", value)
		g.underLoad(func() {
			k.stalledRollout(value)
			wantError(t, k.evict("dgate-1"), "disruption budget")
			g.cli("route", "set", "hello", "tags="+value[:5])
			k.deploy(rightKey)
		})
		k.awaitSameCluster(id, 3)
	}

	t.Log("no rollout begins while a pod with a lower number is down")
	k.hide("dgate-1", "dgate-2")
	k.replace("persistentvolumeclaims/data-dgate-0", "pods/dgate-0")
	wantError(t, k.helm(rightKey, "podLabels.stage=next"), "would restart dgate-1 while dgate-0 is not ready")
	check(t, k.helm(rightKey, "service.annotations.note=restarts no pod"))
	k.hide()
	k.awaitRollout()

	t.Log("a rollout needs no minReadySeconds, which some versions of Kubernetes ignore")
	g.underLoad(func() {
		k.mustCall(
			"PATCH", apps+"/statefulsets/dgate",
			`{"spec": {"minReadySeconds": 0, "template": {"metadata": {"labels": {"stage": "next"}}}}}`, nil,
		)
		k.awaitRollout()
	})

	k.awaitSameCluster(id, 3)
}

// Early releases of Kubernetes 1.35 enable this gate, with which the controller replaces no pod while one is not ready.
func TestChartWithMaxUnavailable(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newKubernetes(t, "MaxUnavailableStatefulSet=true")
	id, g := k.deploySeeded()

	g.underLoad(func() {
		k.stalledRollout("existingSecret=wrong")
		check(t, k.helm(rightKey))
		k.replace("pods/dgate-2")
		k.awaitRollout()
	})

	k.awaitSameCluster(id, 3)
}

// deploySeeded installs three pods with the route of [gateway.seed], and creates the Secret "wrong".
func (k *kubernetes) deploySeeded() (id string, g gateway) {
	k.t.Helper()
	k.mustCall("POST", core+"/secrets", `{"metadata": {"name": "wrong"},
		"stringData": {"cluster-secret": "the secret of another cluster", "admin-token": "the-token-of-another-cluster"}}`, nil)
	k.deploy(rightKey)
	id, g = awaitCluster(k.t, k.container, podNames(3)...), k.gateway("dgate")
	g.seed()
	k.awaitSameCluster(id, 3)
	return id, g
}

// stalledRollout upgrades with a value, and checks that dgate-2 then runs but gets no traffic, and that dgate-1 stays.
func (k *kubernetes) stalledRollout(value string) {
	k.t.Helper()
	next, first := k.container("dgate-1").Address, k.container("dgate-2").Address
	check(k.t, k.helm(rightKey, value))
	k.awaitNewAddress("dgate-2", first)
	address := k.container("dgate-2").Address
	eventually(k.t, "the process", func() error {
		return request(k.t.Context(), "GET", "http://"+address+":9180/dgate/healthz", nil, "", nil)
	})

	// 120 polls outlast the probes' periods, an election timeout and minReadySeconds.
	polls := 0
	eventually(k.t, "the rollout to stall", func() error {
		ready, err := k.endpoints("kubernetes.io/service-name=dgate")
		check(k.t, err)
		if len(ready) != 2 {
			k.t.Fatalf("with %s, the pods %v get traffic, want two pods", value, ready)
		}
		if ready[0].address != next && ready[1].address != next {
			k.t.Fatalf("with %s, the pods %v get traffic, want dgate-1 at %s among them", value, ready, next)
		}

		polls++
		if polls < 120 {
			return fmt.Errorf("%d polls", polls)
		}
		return nil
	})
}

func (k *kubernetes) evict(pod string) error {
	return k.call(
		"POST", core+"/pods/"+pod+"/eviction",
		`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "`+pod+`"}}`, nil,
	)
}
