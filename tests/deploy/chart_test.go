//go:build deploy

package deploy

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestChartDefaults(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newKubernetes(t)
	k.deploy("--wait")

	id := awaitCluster(t, k.container, podNames(3)...)
	g := k.gateway("dgate")
	g.seed()
	k.awaitSameCluster(id, 3)
	g.checkAccess()
	if c := k.container("dgate-0"); !c.ReadOnly || c.UID != k.image.UID {
		t.Errorf("the container is not read-only, or has another user than the image: %+v", c)
	}

	secret, err := k.secret("dgate")
	check(t, err)

	t.Log("an upgrade without changes restarts nothing")
	address := k.container("dgate-2").Address
	k.deploy()
	if k.container("dgate-2").Address != address {
		t.Error("dgate-2 was restarted")
	}

	t.Log("the budget allows one eviction at a time, and the pod returns with a new address")
	g.underLoad(func() {
		eventually(t, "an eviction", func() error { return k.evict("dgate-2") })
		wantError(t, k.evict("dgate-1"), "disruption budget")
		k.awaitNewAddress("dgate-2", address)
		k.awaitSameCluster(id, 3)
	})

	t.Log("an invalid Caddyfile stops one pod, and a valid one then replaces all")
	k.awaitRollout()
	g.underLoad(func() {
		k.expectExit("dgate-2", "unrecognized directive: misspelled", func() error {
			return k.helm("caddyfile.site=misspelled")
		})
		k.deploy("caddyfile.site=header X-Stage test")
	})

	k.awaitSameCluster(id, 3)
	for _, name := range podNames(3) {
		response, err := harness.Get("http://" + k.container(name).Address + ":8080/hello")
		check(t, err)
		if response.Header.Get("X-Stage") != "test" {
			t.Errorf("%s has the old configuration: %s", name, response)
		}
	}

	t.Log("pod 0 returns with an empty volume")
	g.underLoad(func() {
		k.replace("persistentvolumeclaims/data-dgate-0", "pods/dgate-0")
		k.awaitSameCluster(id, 3)
	})

	t.Log("secrets from helm template cannot replace the stored ones")
	rendered, err := run("helm", "template", "dgate", chart, "--show-only", "templates/secret.yaml")
	check(t, err)
	header := bearer(k.token)
	header.Set("Content-Type", "application/apply-patch+yaml")

	wantError(
		t,
		request(
			t.Context(), http.MethodPatch, apiServer+core+"/secrets/dgate?fieldManager=test&force=true", header,
			rendered, nil,
		),
		"immutable",
	)

	t.Log("data and secrets survive helm uninstall, and all pods get new addresses at once")
	k.uninstall()
	wantError(t, k.helm("replicas=1"), "previous number of replicas")
	k.deploy()
	k.awaitSameCluster(id, 3)
	g.cli("route", "create", "again", "paths=/again", "methods=GET", "modules=hello", "public=true")

	after, err := k.secret("dgate")
	check(t, err)
	if !cmp.Equal(secret, after) {
		t.Error("the Secret has changed")
	}

	t.Log("the volumes are not used with a new secret")
	k.mustCall("DELETE", core+"/secrets/dgate", "", nil)
	wantError(t, k.helm(), "set existingSecret")
}

func TestChartProject(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newKubernetes(t)

	deploy := func(step string, wantDefaults bool, values ...string) {
		t.Helper()
		k.deploy(append(values, "replicas=1")...)
		awaitCluster(t, k.container, "dgate-0")
		stored, err := k.container("dgate-0").exec("caddy", "dgate", "namespace", "get", "default")
		check(t, err)
		if strings.Contains(stored, "denyByDefault") != wantDefaults {
			t.Fatalf("after %s, the namespace is %s", step, stored)
		}
	}

	deploy("an installation as by an older chart", false, "project=false")
	deploy("an upgrade", false, "project=auto")
	k.uninstall()
	deploy("an installation with the old volume", false)
	k.uninstall()
	k.mustCall("DELETE", core+"/persistentvolumeclaims/data-dgate-0", "", nil)
	k.awaitEmptyList("persistentvolumeclaims")
	deploy("a new installation", true)
	deploy("its upgrade", true)

	rendered, err := run("helm", "template", "dgate", chart)
	check(t, err)
	if strings.Contains(rendered, "denyByDefault") {
		t.Error("helm template declares the project, although its output may be applied to an existing gateway")
	}
}

func TestChartScaling(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newKubernetes(t)
	k.deploy("replicas=1")

	id := awaitCluster(t, k.container, "dgate-0")
	g := k.gateway("dgate")
	g.seed()
	scale := func(n int) {
		g.underLoad(func() { k.deploy(fmt.Sprint("replicas=", n)) })
		k.awaitSameCluster(id, n)
		g.cli("route", "set", "hello", fmt.Sprint("tags=", t.Name(), n))
	}

	scale(3)

	t.Log("three empty pods that cannot find the other two do not bootstrap a second cluster")
	k.hide("dgate-1", "dgate-2")
	k.replace("persistentvolumeclaims/data-dgate-0", "pods/dgate-0")
	awaitJoining(t, k.container, "dgate-0", "1 of the 3 servers")
	check(t, k.helm("replicas=5", "ignoreUnreadyPods={dgate-0}"))
	awaitJoining(t, k.container, "dgate-3", "3 of the 5 servers")
	awaitJoining(t, k.container, "dgate-4", "3 of the 5 servers")

	ready, err := k.endpoints("kubernetes.io/service-name=dgate")
	check(t, err)
	if len(ready) != 2 {
		t.Errorf("want only the two pods with data to get traffic, got %v", ready)
	}

	k.hide()
	g.underLoad(k.awaitRollout)
	k.awaitSameCluster(id, 5)

	t.Log("nothing is scaled down while a pod cannot leave the cluster")
	k.hide("dgate-3")
	wantError(t, k.helm("replicas=3"), "dgate-leave")
	k.hide()
	scale(3)
	k.deploy("replicas=1") // the only pod restarts, so requests would fail
	k.awaitSameCluster(id, 1)

	t.Log("the volumes of removed pods must be deleted before scaling up")
	wantError(t, k.helm("replicas=3"), "delete pvc data-dgate-1 data-dgate-2")
	for _, claim := range []string{"data-dgate-1", "data-dgate-2"} {
		k.mustCall("DELETE", core+"/persistentvolumeclaims/"+claim, "", nil)
		k.awaitEmptyList("persistentvolumeclaims?fieldSelector=metadata.name=" + claim)
	}

	scale(3)
}

func TestChartOptions(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newKubernetes(t)
	k.mustCall("POST", core+"/secrets", `{"metadata": {"name": "own"},
		"stringData": {"cluster-secret": "a passphrase for this test", "admin-token": "the-token-of-this-test"}}`, nil)
	k.mustCall("POST", core+"/persistentvolumeclaims", `{"metadata": {"name": "archive"},
		"spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}}`, nil)
	k.deploy("--values=testdata/values.yaml")

	_, err := k.secret("dgate")
	wantError(t, err, "status 404")
	g := k.gateway("own")
	g.seed()

	t.Log("a stored domain gets a certificate, and HTTP is redirected")
	g.cli("domain", "create", "shop", "patterns=shop.test")
	address := k.container("dgate-0").Address
	eventually(t, "HTTPS", func() error { return getOverTLS(address, "shop.test", "/hello", nil) })
	response, err := harness.Do(t.Context(), harness.Request{
		URL: "http://" + address + ":8080/hello?a=b", Header: http.Header{"Host": {"shop.test"}},
	})

	check(t, err)
	if response.Header.Get("Location") != "https://shop.test/hello?a=b" {
		t.Errorf("no redirect: %s", response)
	}

	t.Log("a backup on the shared claim restores a cluster that has lost its volumes")
	dir, err := k.claimDir("archive")
	check(t, err)
	backups := func() []string {
		names, _ := filepath.Glob(dir + "/*.backup")
		return names
	}

	var backup string
	known := len(backups())
	eventually(t, "a backup that began after the changes", func() error {
		names := backups()
		if len(names) < known+2 {
			return fmt.Errorf("there are %q", names)
		}
		backup = filepath.Base(names[len(names)-1])
		return nil
	})

	k.replace("persistentvolumeclaims/data-dgate-0", "pods/dgate-0")
	awaitCluster(t, k.container, "dgate-0")
	_, err = k.container("dgate-0").exec("caddy", "dgate", "restore", "/backups/"+backup, "--yes")
	check(t, err)
	eventually(t, "HTTPS", func() error {
		return getOverTLS(k.container("dgate-0").Address, "shop.test", "/hello", nil)
	})

	t.Log("a pod from kubectl scale does not start, because it would be a second cluster")
	k.expectExit("dgate-1", "not found: scale-with-helm-not-kubectl/dgate-1", func() error {
		return k.call("PATCH", apps+"/statefulsets/dgate/scale", `{"spec": {"replicas": 2}}`, nil)
	})
}

// An upgrade must not remove the only limit on stalled uploads that an installation may have.
func TestChartKeepsBodyTimeout(t *testing.T) {
	for values, want := range map[string]bool{"controller.enabled=false": false, "controller.enabled=true": true} {
		out, err := run("helm", "template", "dgate", chart, "--set", values)
		check(t, err)
		if strings.Contains(out, "read_body_idle") != want {
			t.Errorf("with %s, the Caddyfile sets read_body_idle: %t, want %t", values, !want, want)
		}
	}
}

func TestChartRendersValues(t *testing.T) {
	for values, want := range map[string]string{
		"shutdownDelaySeconds=45": "shutdown_delay 45s\n",
		"shutdownDelaySeconds=46": "terminationGracePeriodSeconds: 101\n",
		"storage.size=1.5Gi":      "storage: 1.5Gi",
		"backup.interval=1w":      "interval 1w\n",
		"project=true":            "project: dgate-chart\n",
		"podLabels.team=edge":     `"team": "edge"`,

		"service.type=LoadBalancer,service.loadBalancerSourceRanges={192.0.2.0/24}": `loadBalancerSourceRanges: ["192.0.2.0/24"]`,

		"securityContext.readOnlyRootFilesystem=false": `{"drop":["ALL"]},"readOnlyRootFilesystem":false}`,
		"securityContext.capabilities.add={CHOWN}":     `{"add":["CHOWN"],"drop":["ALL"]}`,
		"podSecurityContext.runAsUser=":                `"runAsNonRoot":true,"seccompProfile"`,
		"podSecurityContext.runAsUser=1000660000":      `"runAsUser":1000660000,`,
		// As after --reuse-values from a release without these values.
		"podSecurityContext=null,securityContext=null,podLabels=null,ignoreUnreadyPods=null": `"runAsUser":65532`,
	} {
		out, err := run("helm", "template", "dgate", chart, "--set", values)
		check(t, err)
		if !strings.Contains(out, want) {
			t.Errorf("with %s, the manifests lack %q", values, want)
		}
	}
}

func TestChartAsSubchart(t *testing.T) {
	parent := t.TempDir()
	check(t, os.CopyFS(parent+"/charts/dgate", os.DirFS(chart)))
	check(t, os.WriteFile(parent+"/Chart.yaml", []byte(`{apiVersion: v2, name: shop, version: 1.0.0,
  dependencies: [{name: dgate, version: 0.0.0, condition: dgate.enabled}]}`), 0o600))

	for _, enabled := range []bool{true, false} {
		out, err := run(
			"helm", "template", "shop", parent, "--set",
			fmt.Sprint("global.stage=test,dgate.replicas=5,dgate.enabled=", enabled),
		)
		check(t, err)
		if strings.Contains(out, "advertise shop-dgate-4.") != enabled {
			t.Errorf("enabled=%t renders %.300s", enabled, out)
		}
	}
}

func TestChartRejectsInvalidValues(t *testing.T) {
	for values, message := range map[string]string{
		"replicas=2":                                   "replicas",
		"replicas=0":                                   "replicas",
		"replicas=7":                                   "replicas",
		"replicaCount=3":                               "replicaCount",
		"image.tag=1":                                  "tag",
		"service.type=ExternalName":                    "type",
		"storage.size=10":                              "size",
		"storage.size=10m":                             "size",
		"storage.size=0.0Gi":                           "size",
		"shutdownDelaySeconds=30s":                     "shutdownDelaySeconds",
		"backup.interval=daily":                        "interval",
		"backup.keep=0":                                "keep",
		"resources.limit.memory=1Gi":                   "limit",
		"existingSecret=My Secret":                     "existingSecret",
		"caddyfile.tls=issuer internal":                "https.enabled",
		"backup.enabled=false,backup.existingClaim=it": "backup.enabled",
		"enabled=false":                                "condition",
		`podLabels.app\.kubernetes\.io/name=x`:         "podLabels",
		"service.loadBalancerSourceRanges={::1/128}":   "service.type",
	} {
		t.Run(values, func(t *testing.T) {
			cmd := exec.Command("helm", "template", "dgate", chart, "--set", values)
			if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), message) {
				t.Errorf("want an error that names %s, got %v: %.300s", message, err, out)
			}
		})
	}

	_, err := run("helm", "template", "shop.test", chart)
	wantError(t, err, "choose a release name")
}
