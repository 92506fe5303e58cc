{{- if (.Values.edges).maxReplicas }}
{{- $name := printf "%s-edge" (include "dgate.name" .) }}
{{- $min := .Values.edges.minReplicas | default 1 | int }}
{{- $max := int .Values.edges.maxReplicas }}
{{- if gt $min $max }}
{{- fail "edges.minReplicas is above edges.maxReplicas: raise the maximum, or lower the minimum" }}
{{- end }}
{{- if and (lt $min $max) (not (or (.Values.resources.requests).cpu (.Values.resources.limits).cpu)) }}
{{- fail "edges: the autoscaler compares CPU usage with resources.requests.cpu: set it" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
spec:
  # The autoscaler sets replicas.
  minReadySeconds: 10
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels:
      {{- include "dgate.selector" . | nindent 6 }}
      dgate.io/role: edge
  template:
    {{- include "dgate.node" (dict "edge" true "Values" .Values "Release" .Release "Chart" .Chart "Files" .Files) | nindent 4 }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ $name }} }
  minReplicas: {{ $min }}
  maxReplicas: {{ $max }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: 80 }
{{- else if gt (int (.Values.edges).minReplicas) 1 }}
{{- fail "edges.minReplicas has no effect without edges: set edges.maxReplicas, or set the minimum to 1" }}
{{- end }}
