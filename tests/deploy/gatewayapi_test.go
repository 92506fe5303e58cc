//go:build deploy

package deploy

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/acme"
)

const (
	echoImage      = "registry.k8s.io/gateway-api/echo-basic:v1.5.1"
	gatewayAPI     = "/apis/gateway.networking.k8s.io/v1"
	controllerName = "dgate.io/" + namespace + "/dgate"

	// pebbleHost resolves to the test in pods. It is a name in the certificate of package httptest.
	pebbleHost = "example.com"
)

// prebuilt returns the path of a program that .ci/kubernetes has built, or of that in the directory DGATE_BIN.
func prebuilt(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(cmp.Or(os.Getenv("DGATE_BIN"), repository+"bin/kubernetes"), name))
	check(t, err)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run this test with .ci/kubernetes, or name the program's directory in DGATE_BIN", err)
	}
	return path
}

// newGatewayCluster is [newKubernetes] with the controller in DGate's image, and with [echoImage].
func newGatewayCluster(t *testing.T) *kubernetes {
	t.Helper()
	controller, echo := prebuilt(t, "dgate-controller"), prebuilt(t, "echo-basic")
	target := submatches(`(?m)^COPY .* (/\S*/dgate-controller)$`, readFile(t, repository+"Dockerfile"))
	if len(target) != 1 {
		t.Fatal("the Dockerfile does not copy dgate-controller")
	}

	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(controller))
	k := newKubernetes(t)
	k.mu.Lock()
	k.image.Mounts = append(k.image.Mounts, mount{controller, target[0], true})
	k.echo = container{
		Entrypoint: []string{"/echo-basic"}, Dir: "/", UID: 65532, GID: 65532,
		Mounts: append(libraries(), mount{echo, "/echo-basic", true}),
	}

	k.mu.Unlock()
	return k
}

// install is [kubernetes.deploy] with the controller, and waits until that has accepted its GatewayClass.
func (k *kubernetes) install(values ...string) {
	k.t.Helper()
	// Without --wait, Helm 4 may render the chart before its CRDs are established.
	k.deploy(append([]string{"--wait", "controller.enabled=true"}, values...)...)
	k.awaitDeployment(namespace, "dgate-controller")
	k.awaitStatus(gatewayAPI+"/gatewayclasses/dgate", "Accepted", "True")
}

func (k *kubernetes) kubectl(args ...string) string {
	k.t.Helper()
	out, err := run("kubectl", args...)
	check(k.t, err)
	return out
}

func (k *kubernetes) apply(manifests string) {
	k.t.Helper()
	cmd := exec.Command("kubectl", "apply", "--server-side", "--force-conflicts", "-f", "-")
	cmd.Stdin = strings.NewReader("---\n" + manifests) // or kubectl takes YAML that begins with a brace for JSON
	_, err := output(cmd)
	check(k.t, err)
}

// backend runs echo servers behind port 80 of a Service.
func (k *kubernetes) backend(ns, name string, replicas int) {
	k.t.Helper()
	k.apply(fmt.Sprintf(`
apiVersion: v1
kind: Service
metadata: {namespace: %[1]s, name: %[2]s}
spec: {selector: {app: %[2]s}, ports: [{name: http, port: 80, targetPort: 3000}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {namespace: %[1]s, name: %[2]s}
spec:
  replicas: %[3]d
  selector: {matchLabels: {app: %[2]s}}
  template:
    metadata: {labels: {app: %[2]s}}
    spec:
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: echo
          image: %[4]s
          env: [{name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          readinessProbe: {tcpSocket: {port: 3000}, periodSeconds: 1, timeoutSeconds: 10}
          # On SIGTERM, the server drops the requests that it has accepted.
          lifecycle: {preStop: {sleep: {seconds: 10}}}
`, ns, name, replicas, echoImage))

	k.awaitDeployment(ns, name)
}

// awaitDeployment waits until all pods are up to date and available and the old ones are gone. It returns their keys.
func (k *kubernetes) awaitDeployment(ns, name string) (pods []string) {
	k.t.Helper()
	eventually(k.t, "the Deployment "+name, func() error {
		var d struct {
			Metadata struct{ Generation int }
			Spec     struct {
				Replicas int
				Selector struct{ MatchLabels map[string]string }
			}
			Status struct{ ObservedGeneration, UpdatedReplicas, AvailableReplicas int }
		}

		k.mustCall("GET", "/apis/apps/v1/namespaces/"+ns+"/deployments/"+name, "", &d)
		var labels []string
		for label, value := range d.Spec.Selector.MatchLabels {
			labels = append(labels, label+"="+value)
		}

		var list struct{ Items []pod }
		k.mustCall("GET", "/api/v1/namespaces/"+ns+"/pods?labelSelector="+strings.Join(labels, ","), "", &list)
		s, n := d.Status, d.Spec.Replicas
		if s.ObservedGeneration != d.Metadata.Generation || s.UpdatedReplicas != n || s.AvailableReplicas != n ||
			len(list.Items) != n {
			return fmt.Errorf("%d pods, %+v", len(list.Items), d)
		}

		for _, p := range list.Items {
			pods = append(pods, p.key())
		}
		return nil
	})

	return pods
}

// statusObject is a GatewayClass, a Gateway or a route.
type statusObject struct {
	Metadata objectMeta
	Status   struct {
		Addresses  []struct{ Value string }
		Conditions []statusCondition
		Parents    []struct {
			ControllerName string
			Conditions     []statusCondition
		}
	}
}

type statusCondition struct {
	Type, Status, Reason, Message string
	ObservedGeneration            int
}

// hasCondition tells whether DGate has set a condition for the object's current generation.
func (o statusObject) hasCondition(condition, status string) bool {
	conditions := o.Status.Conditions
	for _, parent := range o.Status.Parents {
		if strings.HasPrefix(parent.ControllerName, "dgate.io/") {
			conditions = parent.Conditions
		}
	}

	for _, c := range conditions {
		if c.Type == condition {
			return c.Status == status && c.ObservedGeneration == o.Metadata.Generation
		}
	}
	return false
}

func (k *kubernetes) status(path string) (o statusObject) {
	k.t.Helper()
	k.mustCall("GET", path, "", &o)
	return o
}

func (k *kubernetes) awaitStatus(path, condition, status string) (o statusObject) {
	k.t.Helper()
	eventually(k.t, condition+"="+status+" on "+path, func() error {
		o = k.status(path)
		if !o.hasCondition(condition, status) {
			return fmt.Errorf("generation %d has %+v", o.Metadata.Generation, o.Status)
		}
		return nil
	})
	return o
}

// awaitCondition waits for a condition of an HTTPRoute.
func (k *kubernetes) awaitCondition(ns, route, condition, status string) statusObject {
	k.t.Helper()
	return k.awaitStatus(gatewayAPI+"/namespaces/"+ns+"/httproutes/"+route, condition, status)
}

// addressOf waits until a Gateway is programmed, and returns its address.
func (k *kubernetes) addressOf(ns, gateway string) string {
	k.t.Helper()
	o := k.awaitStatus(gatewayAPI+"/namespaces/"+ns+"/gateways/"+gateway, "Programmed", "True")
	if len(o.Status.Addresses) != 1 {
		k.t.Fatalf("the Gateway %s is programmed with the addresses %v", gateway, o.Status.Addresses)
	}
	return o.Status.Addresses[0].Value
}

// pebble starts an ACME server, and returns the flag for Helm with which the nodes use it.
func (k *kubernetes) pebble() (ca *acme.Server, flag string) {
	k.t.Helper()
	ca = acme.Start(k.t, acme.Options{HTTPPort: 80, TLSPort: 443})
	directory, err := url.Parse(ca.URL)
	check(k.t, err)
	k.forward(testAddress+":14000", directory.Host)
	k.kubectl("create", "configmap", "pebble", "--from-file=root.pem="+ca.RootFile)

	return ca, "--values=" + tempFile(k.t, `
caddyfile:
  global: |
    acme_ca https://`+pebbleHost+`:14000`+directory.Path+`
    acme_ca_root /pebble/root.pem
extraVolumes: [{name: pebble, configMap: {name: pebble}}]
extraVolumeMounts: [{name: pebble, mountPath: /pebble}]
`)
}
