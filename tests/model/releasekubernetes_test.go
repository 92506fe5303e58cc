package model

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// record adds the output of a command to the transcript, unless the command refuses its input.
func (results transcript) record(t *testing.T, b build, name string, cmd *exec.Cmd) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		b.refuses(t, name+": "+string(exit.Stderr))
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	results[name] = string(out)
}

// chartValues are arguments of helm template.
var chartValues = map[string]string{
	"default":    "",
	"options":    "-f ../deploy/testdata/values.yaml",
	"safe":       "--set project=true,https.enabled=true",
	"edges":      "--set replicas=5,edges.maxReplicas=4",
	"controller": "--set controller.enabled=true",
	"node-port":  "--set controller.enabled=true,controller.serviceType=NodePort,controller.ports=2,edges.maxReplicas=2",
	"monitoring": "--set monitoring.serviceMonitor=true,monitoring.prometheusRule=true",
}

// chartNoise matches comments, the secrets that Helm generates, and checksums of what is compared anyway.
var chartNoise = regexp.MustCompile(`(?m)^\s*#.*\n|[A-Za-z0-9+/]{70}==|[0-9a-f]{64}`)

func playChart(t *testing.T, b build) transcript {
	if _, err := exec.LookPath("helm"); err != nil {
		t.Skip(err)
	}
	results := transcript{}
	for name, values := range chartValues {
		args := append([]string{"template", "dgate", filepath.Join(b.source, "deploy/helm")}, strings.Fields(values)...)
		results.record(t, b, "chart/"+name, exec.CommandContext(t.Context(), "helm", args...))
	}

	for name, text := range results {
		results[name] = chartNoise.ReplaceAllString(text, "")
	}
	return results
}

// platform has the objects that all routes use. It takes the value of safeDefaults.
const platform = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: dgate}
spec:
  gatewayClassName: dgate
  infrastructure: {parametersRef: {group: dgate.io, kind: Middleware, name: settings}}
  listeners:
    - {name: http, port: 80, protocol: HTTP}
    - {name: https, port: 443, protocol: HTTPS, tls: {options: {dgate.io/certificates: automatic}}}
---
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Service, metadata: {name: a}, spec: {ports: [{name: web, port: 80}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: b}, spec: {ports: [{port: 80, appProtocol: kubernetes.io/h2c}]}}
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: code}, data: {m.ts: "export const requestModifier = () => {}"}}
  - {apiVersion: dgate.io/v1alpha1, kind: Middleware, metadata: {name: open}, spec: {public: true}}
  - apiVersion: dgate.io/v1alpha1
    kind: Middleware
    metadata: {name: settings}
    spec: {gateway: {safeDefaults: %t, trustedNamespaces: [default]}}
  - apiVersion: dgate.io/v1alpha1
    kind: Middleware
    metadata: {name: guard}
    spec:
      use:
        - jwt: {secret: jwt/key, audience: shop, headers: {X-User: sub}}
        - rate-limit: {limit: 5, window: 1m}
        - module: code/m.ts
---
`

// routeManifest has an open rule and a guarded one. It takes the kind, and a match and a filter of the second.
const routeManifest = `
apiVersion: gateway.networking.k8s.io/v1
kind: %s
metadata: {name: shop}
spec:
  parentRefs: [{name: dgate}]
  hostnames: [shop.test, "*.shop.test"]
  rules:
    - backendRefs: [{name: a, port: 80, weight: 9}, {name: b, port: 80, weight: 1}]
      filters: [{type: ExtensionRef, extensionRef: {group: dgate.io, kind: Middleware, name: open}}]
    - backendRefs: [{name: a, port: 80}]
      matches: [{%s}]
      filters: [{type: ExtensionRef, extensionRef: {group: dgate.io, kind: Middleware, name: guard}}, %s]
`

// ingressManifest takes more annotations, and a path type.
const ingressManifest = `
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, annotations: {dgate.io/middleware: guard, %s}}
spec:
  ingressClassName: dgate
  tls: [{hosts: [shop.test]}]
  defaultBackend: {service: {name: b, port: {number: 80}}}
  rules:
    - host: shop.test
      http: {paths: [{path: /api, pathType: %s, backend: {service: {name: a, port: {name: web}}}}]}
`

var routeMatches = map[string]string{
	"prefix":   `path: {type: PathPrefix, value: /api}`,
	"exact":    `path: {type: Exact, value: /api}, method: POST`,
	"regex":    `path: {type: RegularExpression, value: '/api/.*\.png'}`,
	"any-case": `path: {type: RegularExpression, value: '(?i)/admin.*'}`,
	"header":   `headers: [{name: X-A, value: a}], queryParams: [{name: q, type: RegularExpression, value: a+}]`,
}

var routeFilters = map[string]string{
	"request":  `{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-A, value: a}], remove: [X-B]}}`,
	"response": `{type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: X-A, value: "{a}"}]}}`,
	"rewrite":  `{type: URLRewrite, urlRewrite: {hostname: a.test, path: {type: ReplaceFullPath, replaceFullPath: /a}}}`,
	"mirror":   `{type: RequestMirror, requestMirror: {backendRef: {name: b, port: 80}, percent: 5}}`,
	"cors":     `{type: CORS, cors: {allowOrigins: ["https://app.test"], allowCredentials: true}}`,
}

var ingressAnnotations = map[string]string{
	"none":    ``,
	"tool":    `cert-manager.io/cluster-issuer: ca`,
	"ignored": `dgate.io/ignore-annotations: nginx.ingress.kubernetes.io, nginx.ingress.kubernetes.io/app-root: /a`,
}

func playRender(t *testing.T, b build) transcript {
	manifests := map[string]string{
		"grpc": fmt.Sprintf(routeManifest, "GRPCRoute", "method: {service: shop.Orders}", routeFilters["request"]),
	}
	for matchName, match := range routeMatches {
		for filterName, filter := range routeFilters {
			manifests["http/"+matchName+"/"+filterName] = fmt.Sprintf(routeManifest, "HTTPRoute", match, filter)
		}
	}

	for name, annotations := range ingressAnnotations {
		for _, pathType := range []string{"Prefix", "Exact", "ImplementationSpecific"} {
			manifests["ingress/"+name+"/"+pathType] = fmt.Sprintf(ingressManifest, annotations, pathType)
		}
	}

	results := transcript{}
	for name, manifest := range manifests {
		for defaults, safe := range map[string]bool{"plain": false, "safe": true} {
			cmd := exec.CommandContext(t.Context(), b.program("dgate-controller"), "render", "-")
			cmd.Stdin = strings.NewReader(fmt.Sprintf(platform, safe) + manifest)
			results.record(t, b, "render/"+defaults+"/"+name, cmd)
		}
	}

	return results
}
