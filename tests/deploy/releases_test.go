//go:build deploy

package deploy

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// What Helm does with the objects that releases share. No pod runs: the namespace rejects their security context.
func TestKubernetesReleases(t *testing.T) {
	if !isolated(t) {
		return
	}
	const noPods, on = "--set=securityContext.allowPrivilegeEscalation=true", "--set=controller.enabled=true"
	old := chartBeforeController(t)
	k := newKubernetes(t)

	helm := func(args ...string) string {
		t.Helper()
		out, err := run("helm", args...)
		check(t, err)
		return out
	}

	// Without the controller, rights in one namespace suffice. The release has none of the newer values.
	k.apply(`{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: all},
		rules: [{apiGroups: ["*"], resources: ["*"], verbs: ["*"]}]}`)
	k.kubectl("create", "rolebinding", "all", "--role=all", "--user=tenant")
	helm("install", "plain", chart, noPods, "--set=edges.maxReplicas=2", "--kube-as-user=tenant")
	helm("install", "dgate", old, noPods, "--kube-as-user=tenant")
	check(t, k.helm("--reuse-values", "--kube-as-user=tenant"))
	if got := helm("get", "manifest", "dgate"); submatches(`(controller|by_port|dgate.io/role)`, got) != nil {
		t.Errorf("an upgrade has added the controller or edges:\n%s", got)
	}

	// An upgrade installs no CRDs of the Gateway API, but names the command that does.
	err := k.helm("--reuse-values", on)
	wantError(t, err, "the cluster lacks gateway.networking.k8s.io/v1/GatewayClass")
	_, err = run("sh", "-c", "cd "+repository+" && "+submatches(`(helm show crds .*)`, err.Error())[0])
	check(t, err)
	eventually(t, "the upgrade", func() error { return k.helm("--reuse-values", on) })
	eventually(t, "the CRD", func() error {
		_, err := run("kubectl", "get", "middlewares")
		return err
	})

	k.apply(`{apiVersion: dgate.io/v1alpha1, kind: Middleware, metadata: {name: mine}, spec: {use: [ip: {deny: [a]}]}}`)

	helm("install", "second", chart, noPods, on, "--set=controller.gateway=false")
	check(t, k.helm("--reuse-values"))
	for release, want := range map[string]bool{"dgate": true, "second": false} {
		if got := strings.Contains(helm("get", "manifest", release), "middlewares.dgate.io"); got != want {
			t.Errorf("%s manages the CRD of Middlewares: %t, want %t", release, got, want)
		}
	}

	got := k.kubectl("get", "gatewayclasses,gateways", "-o=jsonpath={..controllerName} {..gatewayClassName}")
	if want := "dgate.io/edge/dgate dgate.io/edge/second-dgate dgate"; got != want {
		t.Errorf("got the controllers and Gateways %q, want %q", got, want)
	}
	_, err = run("helm", "install", "dgate", chart, on, "--namespace=default", "--skip-crds")
	wantError(t, err, "choose another release name")

	helm("uninstall", "dgate", "second")
	if since := k.kubectl("get", "crd/middlewares.dgate.io", "-o=jsonpath={.metadata.deletionTimestamp}"); since != "" {
		t.Error("uninstalling deletes the CRD of Middlewares")
	}
	if got := k.kubectl("get", "middleware/mine", "-o=jsonpath={.spec.use}"); got != `[{"ip":{"deny":["a"]}}]` {
		t.Errorf("the Middleware has the steps %s", got)
	}

	helm("install", "dgate", chart, noPods, on, "--skip-crds")
}

// chartBeforeController returns the directory of the chart of 0.5.0.
func chartBeforeController(t *testing.T) string {
	t.Helper()
	commit := submatches(`(?m)^## 0\.5\.0 \((\w+)\)`, readFile(t, repository+"CHANGELOG.md"))[0]
	dir := t.TempDir()
	_, err := run("sh", "-c", `git -C "$0" archive "$1:deploy/helm" | tar -xC "$2"`, repository, commit, dir)
	check(t, err)
	return dir
}

func TestChartRejectsInvalidEdgesAndController(t *testing.T) {
	for values, message := range map[string]string{
		"edges.minReplicas=2":                             "no effect without edges",
		"edges.minReplicas=3,edges.maxReplicas=2":         "is above edges.maxReplicas",
		"edges.maxReplicas=31":                            "maxReplicas",
		"edges.maxReplicas=2,resources.requests.cpu=null": "resources.requests.cpu",
		"controller.enable=true":                          "enable",
		"controller.ports=1001":                           "ports",
	} {
		_, err := run("helm", "template", chart, "--set", values)
		wantError(t, err, message)
	}
}

func TestChartSparePorts(t *testing.T) {
	for _, values := range []string{"https.enabled=false", "https.enabled=true"} {
		rendered, err := run("helm", "template", "dgate", chart, "--show-only=templates/statefulset.yaml", "--set",
			values+",controller.enabled=true,controller.ports=2,caddyfile.tls=issuer internal,"+
				"caddyfile.site=header X-Site yes,caddyfile.servers=trusted_proxies static 192.0.2.0/24")
		check(t, err)
		cmd := exec.Command("caddy", "adapt", "--adapter=caddyfile", "--config",
			tempFile(t, submatches(`dgate.io/caddyfile: \|\n((?: {10}.*\n)+)`, rendered)[0]))
		cmd.Env = append(os.Environ(), "POD_NAME=dgate-0")
		adapted, err := output(cmd)
		check(t, err)
		if n := strings.Count(adapted, `"via":"dgate"`); n != 1 {
			t.Errorf("%s: a handshake asks DGate for a certificate %d times", values, n)
		}

		var config struct {
			Apps struct {
				HTTP struct{ Servers map[string]json.RawMessage }
			}
		}

		check(t, json.Unmarshal([]byte(adapted), &config))
		for text, want := range map[string]string{
			"h2c":          "10000 10001",
			"by_port":      "10000 10001 11000 11001",
			"X-Site":       "10000 10001 11000 11001",
			"192.0.2.0/24": "10000 10001 11000 11001",
			"dgate_probes": "",
		} {
			var ports []string
			for _, server := range config.Apps.HTTP.Servers {
				if strings.Contains(string(server), text) {
					ports = append(ports, submatches(`":(1\d{4})"`, string(server))...)
				}
			}
			slices.Sort(ports)
			if strings.Join(ports, " ") != want {
				t.Errorf("%s: the spare ports %v have %s, want %q", values, ports, text, want)
			}
		}
	}
}
