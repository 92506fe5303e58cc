//go:build deploy

package deploy

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// A cluster without the CRD of ListenerSets follows docs/ingress-nginx.md, and then rotates its admin token.
func TestKubernetesSecondDay(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newGatewayCluster(t)
	const setsCRD = chart + "/charts/gateway-api/crds/gateway.networking.k8s.io_listenersets.yaml"
	k.kubectl("create", "-f", chart+"/charts/gateway-api/crds")
	k.kubectl("delete", "-f", setsCRD)
	k.kubectl("wait", "--for=condition=Established", "crd", "--all", "--timeout="+patience.String())

	setToken := func(token string) {
		k.apply(fmt.Sprintf(`{apiVersion: v1, kind: Secret, metadata: {name: keys},
			stringData: {cluster-secret: %s, admin-token: %s}}`, strings.Repeat("abcdef0123456789", 4), token))
	}
	setToken("the-first-token-of-the-test")
	page := readFile(t, repository+"docs/ingress-nginx.md")
	k.install("--skip-crds", "replicas=1", "existingSecret=keys",
		"--values="+tempFile(t, submatches("(?s)```yaml\n(controller:.*?)```", page)[0]),
		"controller.service.ports[0].port=80,controller.service.ports[0].nodePort=30080",
		"controller.service.annotations.a=b,controller.gatewayAnnotations.c=d")

	url := "http://" + k.addressOf(namespace, "dgate") + "/app/x"
	got := k.kubectl("get", "services", "-l", "gateway.networking.k8s.io/gateway-name=dgate",
		"-o=jsonpath={..annotations.a} {..spec.ports[0].nodePort} {..spec.ipFamilyPolicy} "+
			"{..spec.externalTrafficPolicy}")
	got += k.kubectl("get", "gateway/dgate", "-o=jsonpath=/{..annotations.c}")
	if got != "b 30080 PreferDualStack Local/d" {
		t.Errorf("the Gateway and its Service have %q", got)
	}

	k.backend(namespace, "shop", 1)
	k.kubectl("create", "ingress", "shop", "--class=nginx", "--rule=/app(.+)=shop:80",
		"--annotation=nginx.ingress.kubernetes.io/rewrite-target=/inner$1")
	inventory, _, _ := strings.Cut(page, "\n## Install")
	followGuide(t, inventory)
	k.kubectl("patch", "ingress/shop", "-p", `{"spec": {"ingressClassName": "dgate"}}`)

	awaitPath := func(want string) {
		t.Helper()
		eventually(t, want, func() error {
			var echo struct{ Path string }
			if err := request(t.Context(), "GET", url, nil, "", &echo); err != nil || echo.Path == want {
				return err
			}
			return fmt.Errorf("got %s", echo.Path)
		})
	}

	awaitPath("/inner/x")

	k.kubectl("create", "-f", setsCRD)
	setToken("the-second-token-of-the-test")
	k.kubectl("rollout", "restart", "statefulset/dgate")
	k.kubectl("rollout", "status", "statefulset/dgate", "--timeout="+patience.String())
	k.kubectl("annotate", "--overwrite", "ingress/shop", "nginx.ingress.kubernetes.io/rewrite-target=/rotated$1")
	awaitPath("/rotated/x")

	k.apply(`{apiVersion: gateway.networking.k8s.io/v1, kind: ListenerSet, metadata: {name: late},
		spec: {parentRef: {name: dgate}, listeners: [{name: http, protocol: HTTP, port: 81}]}}`)
	k.awaitStatus(gatewayAPI+"/namespaces/"+namespace+"/listenersets/late", "Accepted", "False")

	var metrics strings.Builder
	for _, name := range k.awaitDeployment(namespace, "dgate-controller") {
		response, err := harness.Get("http://" + k.container(name).Address + ":8082/metrics")
		check(t, err)
		metrics.WriteString(response.Body)
	}

	metric := submatches(`(dgate_controller_\w+)`, readFile(t, chart+"/monitoring/alerts.yaml"))[0]
	if !regexp.MustCompile(metric + ` [1-9]`).MatchString(metrics.String()) {
		t.Errorf("no replica reports a synchronization:\n%s", &metrics)
	}
}
