//go:build deploy

package deploy

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"
)

const (
	apiPort   = "16443" // a Gateway of the conformance suite listens on the usual 6443
	apiServer = "https://127.0.0.1:" + apiPort
	namespace = "edge"
	core      = "/api/v1/namespaces/" + namespace
	apps      = "/apis/apps/v1/namespaces/" + namespace
)

// kubernetes is a real control plane, with [kubelet] in place of scheduler, kubelet and DNS server, and [balancer] in
// place of a cloud's load balancers.
type kubernetes struct {
	t                *testing.T
	token            string
	withoutAPIServer func(f func())
	*kubelet
}

// newKubernetes starts a control plane with one namespace, which enforces the restricted Pod Security Standard.
// The feature gates apply to the controllers.
func newKubernetes(t *testing.T, gates ...string) *kubernetes {
	t.Helper()
	network := newNetwork(t)
	k := &kubernetes{t: t, token: rand.Text()}
	_, keyPEM := newKey(t)
	key := tempFile(t, keyPEM)

	config := tempFile(t, fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q, "insecure-skip-tls-verify": true}}],
		"users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": %q}}]}`, apiServer,
		k.token, namespace))

	t.Setenv("KUBECONFIG", config)
	t.Setenv("HOME", t.TempDir())

	daemon(t, "etcd", "--data-dir", t.TempDir(), "--unsafe-no-fsync",
		"--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379")
	certificates := t.TempDir()
	k.withoutAPIServer = daemon(t, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir", certificates,
		"--advertise-address", testAddress, "--service-cluster-ip-range=10.2.0.0/16", "--authorization-mode=RBAC",
		"--secure-port", apiPort, "--token-auth-file", tempFile(t, k.token+",test,test,system:masters"),
		"--service-account-issuer", apiServer, "--service-account-key-file", key, "--service-account-signing-key-file",
		key)

	eventually(t, "the API server", func() error { return k.call("GET", "/readyz", "", nil) })
	daemon(
		t, "kube-controller-manager", "--kubeconfig", config, "--leader-elect=false", "--secure-port=0",
		"--feature-gates="+strings.Join(gates, ","), "--root-ca-file", certificates+"/apiserver.crt",
		"--controllers=statefulset,job,endpointslice,disruption,garbagecollector,pvc-protection,serviceaccount",
		"--controllers=deployment,replicaset,horizontalpodautoscaling,namespace,root-ca-cert-publisher",
	)

	k.mustCall("POST", "/api/v1/nodes", `{"metadata": {"name": "machine"},
		"status": {"addresses": [{"type": "InternalIP", "address": "`+testAddress+`"}]}}`, nil)
	k.mustCall("POST", "/api/v1/namespaces",
		`{"metadata": {"name": "`+namespace+`", "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`, nil)
	eventually(t, "the controllers", func() error { return k.call("GET", core+"/serviceaccounts/default", "", nil) })
	k.kubelet = startKubelet(k, network)
	startBalancer(k)
	return k
}

// forSubtest returns the same cluster for a subtest.
func (k *kubernetes) forSubtest(t *testing.T) *kubernetes {
	sub := *k
	sub.t = t
	return &sub
}

func newKey(t *testing.T) (*ecdsa.PrivateKey, string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	der, err := x509.MarshalECPrivateKey(key)
	check(t, err)
	return key, string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}))
}

// call sends a request to the API server.
func (k *kubernetes) call(method, path, body string, result any) error {
	header := bearer(k.token)
	if method == http.MethodPatch {
		header.Set("Content-Type", "application/merge-patch+json")
	}
	return request(context.Background(), method, apiServer+path, header, body, result)
}

func (k *kubernetes) mustCall(method, path, body string, result any) {
	k.t.Helper()
	check(k.t, k.call(method, path, body, result))
}

// helm installs or upgrades the release "dgate" with values such as "replicas=5", and other flags.
func (k *kubernetes) helm(values ...string) error {
	args := []string{"upgrade", "--install", "--timeout", patience.String(), "dgate", chart}
	_, err := run("helm", append(args, setFlags(values)...)...)
	return err
}

func setFlags(values []string) (flags []string) {
	for _, value := range values {
		if !strings.HasPrefix(value, "--") {
			value = "--set=" + value
		}
		flags = append(flags, value)
	}
	return flags
}

// deploy is helm, and waits until all pods are up to date and available.
func (k *kubernetes) deploy(values ...string) {
	k.t.Helper()
	began := time.Now()
	check(k.t, k.helm(values...))
	k.awaitRollout()
	k.t.Logf("deployed %q in %.0f s", values, time.Since(began).Seconds())
}

func (k *kubernetes) awaitRollout() {
	k.t.Helper()
	eventually(k.t, "the rollout", func() error {
		var set struct {
			Metadata struct{ Generation int }
			Spec     struct{ Replicas int }
			Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, AvailableReplicas int }
		}

		k.mustCall("GET", apps+"/statefulsets/dgate", "", &set)
		s, n := set.Status, set.Spec.Replicas
		if s.ObservedGeneration != set.Metadata.Generation || s.Replicas != n || s.UpdatedReplicas != n ||
			s.AvailableReplicas != n {
			return fmt.Errorf("%+v", set)
		}
		return nil
	})
}

// secret returns the data of a Secret.
func (k *kubernetes) secret(name string) (map[string][]byte, error) {
	var secret struct{ Data map[string][]byte }
	err := k.call("GET", core+"/secrets/"+name, "", &secret)
	return secret.Data, err
}

// endpoint is a pod that a Service sends traffic to.
type endpoint struct {
	hostname, address string
	ports             map[string]int
}

func (e endpoint) url(port string) string {
	return fmt.Sprintf("http://%s:%d", e.address, e.ports[port])
}

type endpointSlice struct {
	Metadata  objectMeta
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
	Ports []struct {
		Name string
		Port int
	}
}

func (s endpointSlice) service() string { return s.Metadata.Labels["kubernetes.io/service-name"] }

func (s endpointSlice) ready() (ready []endpoint) {
	ports := map[string]int{}
	for _, port := range s.Ports {
		ports[port.Name] = port.Port
	}
	for _, e := range s.Endpoints {
		if e.Conditions.Ready {
			ready = append(ready, endpoint{e.Hostname, e.Addresses[0], ports})
		}
	}
	return ready
}

// endpoints returns the ready endpoints of the Services with these labels, as the EndpointSlice controller sees them.
func (k *kubernetes) endpoints(selector string) (ready []endpoint, err error) {
	var list struct{ Items []endpointSlice }
	err = k.call(
		"GET", "/apis/discovery.k8s.io/v1/namespaces/"+namespace+"/endpointslices?labelSelector="+selector, "", &list,
	)
	for _, slice := range list.Items {
		ready = append(ready, slice.ready()...)
	}
	return ready, err
}

// service returns a function that picks one of the Service's ready pods, as kube-proxy would.
func (k *kubernetes) service(name, port string) func() (string, error) {
	return func() (string, error) {
		ready, err := k.endpoints("kubernetes.io/service-name=" + name)
		if len(ready) == 0 {
			return "", errors.Join(err, fmt.Errorf("the Service %s has no ready pod", name))
		}
		return ready[mathrand.N(len(ready))].url(port), nil
	}
}
