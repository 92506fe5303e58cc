{{- $name := include "dgate.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  {{- if ne $.Values.service.type "LoadBalancer" }}
  {{- fail "service.loadBalancerSourceRanges restricts only a load balancer: set service.type to LoadBalancer, or remove it" }}
  {{- end }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "dgate.selector" . | nindent 4 }}
  ports:
    - { name: http, port: 80, targetPort: http }
    {{- if .Values.https.enabled }}
    - { name: https, port: 443, targetPort: https }
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-admin
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "dgate.selector" . | nindent 4 }}
  ports:
    - { name: admin, port: 8081, targetPort: admin }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # A pod needs its name to join the cluster, and is not ready before it has joined.
  publishNotReadyAddresses: true
  selector:
    {{- include "dgate.selector" . | nindent 4 }}
  ports:
    - { name: cluster, port: 7373, targetPort: cluster }
    - { name: metrics, port: 9180, targetPort: metrics }
