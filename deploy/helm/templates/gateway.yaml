{{- define "dgate.gateway" -}}
gatewayClassName: {{ include "dgate.name" . }}
listeners:
  - name: http
    protocol: HTTP
    port: 80
    allowedRoutes: { namespaces: { from: All } }
  - name: https
    protocol: HTTPS
    port: 443
    allowedRoutes: { namespaces: { from: All } }
    tls: { mode: Terminate, options: { dgate.io/certificates: automatic } }
{{- end }}

{{- with $controller := include "dgate.controller" . | fromJson }}
{{- $name := include "dgate.name" $ }}

{{- /* Only helm install creates the CRDs of a chart. Without access to the cluster, this lookup returns nothing. */}}
{{- if lookup "apps/v1" "StatefulSet" $.Release.Namespace "" }}
{{- range list "v1/GatewayClass" "v1/Gateway" "v1/HTTPRoute" "v1/GRPCRoute" "v1beta1/ReferenceGrant" "v1/BackendTLSPolicy" }}
{{- if not ($.Capabilities.APIVersions.Has (print "gateway.networking.k8s.io/" .)) }}
{{- $show := print "helm show crds oci://ghcr.io/dgate-io/charts/dgate --version " $.Chart.Version }}
{{- if eq $.Chart.Version "0.0.0" }}{{ $show = "packaging/crds && helm show crds deploy/helm" }}{{ end }}
{{- $retry := ternary " If Helm has only just created it, repeat this command with --wait." "" $.Release.IsInstall }}
{{- fail (printf "controller.enabled: the cluster lacks gateway.networking.k8s.io/%s.%s To install or update the CRDs of the Gateway API, run: %s | kubectl apply --server-side -f -" . $retry $show) }}
{{- end }}
{{- end }}
{{- end }}

{{- with lookup "networking.k8s.io/v1" "IngressClass" "" $name }}
{{- if ne .spec.controller (include "dgate.controllerName" $) }}
{{- fail (printf "controller.enabled: the class %s belongs to %s, and classes have no namespace: choose another release name" $name .spec.controller) }}
{{- end }}
{{- end }}
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ $name }}
  labels:
    {{- include "dgate.labels" $ | nindent 4 }}
spec:
  controllerName: {{ include "dgate.controllerName" $ }}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: {{ $name }}
  labels:
    {{- include "dgate.labels" $ | nindent 4 }}
  {{- $annotations := $controller.ingressClassAnnotations | default dict }}
  {{- if $controller.ingressNginx }}{{ $_ := set $annotations "dgate.io/mode" "ingress-nginx" }}{{ end }}
  {{- with $annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  controller: {{ include "dgate.controllerName" $ }}
  parameters:
    apiGroup: gateway.networking.k8s.io
    kind: Gateway
    scope: Namespace
    namespace: {{ quote $.Release.Namespace }}
    name: {{ $name }}
{{- if ne (toString $controller.gateway) "false" }}
{{- $spec := include "dgate.gateway" $ | fromYaml }}
{{- if kindIs "map" $controller.gateway }}{{ $spec = mergeOverwrite $spec $controller.gateway }}{{ end }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: {{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "dgate.labels" $ | nindent 4 }}
  {{- with $controller.gatewayAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}
{{- end }}
