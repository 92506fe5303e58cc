{{- $name := include "dgate.name" . }}
{{- $labels := merge (include "dgate.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels:
      {{- include "dgate.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: metrics
      # DGate's labels namespace and service take precedence over those of Kubernetes.
      honorLabels: true
      # The alerts and the dashboard expect one job per cluster. A pod keeps its name, but not its address.
      relabelings:
        - { action: replace, targetLabel: job, replacement: "dgate/{{ .Release.Namespace }}/{{ .Release.Name }}" }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- if (.Values.controller).enabled }}
{{- $selector := dict "app.kubernetes.io/name" "dgate-controller" "app.kubernetes.io/instance" .Release.Name }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-controller
  labels: {{ toJson $selector }}
spec:
  clusterIP: None
  selector: {{ toJson $selector }}
  ports:
    - { name: metrics, port: 8082 }
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}-controller
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{ toJson $selector }}
  endpoints:
    - port: metrics
      # The alerts about nodes must not match this job.
      relabelings:
        - { action: replace, targetLabel: job, replacement: "controller/{{ .Release.Namespace }}/{{ .Release.Name }}" }
{{- end }}
{{- end }}
{{- if .Values.monitoring.prometheusRule }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  {{- .Files.Get "monitoring/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels: {{ merge (dict) $labels (dict "grafana_dashboard" "1") | toJson }}
data:
  dgate.json: {{ .Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}
