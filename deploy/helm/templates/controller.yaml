{{- with $controller := include "dgate.controller" . | fromJson }}
{{- $name := include "dgate.name" $ }}
{{- /* The name differs from that of the nodes, or the Services and the budget would select these pods. */}}
{{- $selector := dict "app.kubernetes.io/name" "dgate-controller" "app.kubernetes.io/instance" $.Release.Name }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-controller
  labels:
    {{- include "dgate.labels" $ | nindent 4 }}
spec:
  # One leads, and the other takes over.
  replicas: 2
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ merge (dict) $selector ($.Values.podLabels | default dict) | toJson }}
    spec:
      serviceAccountName: {{ $name }}-controller
      {{- set (include "dgate.pod" $ | fromYaml) "automountServiceAccountToken" true | toYaml | nindent 6 }}
      affinity:
        {{- with $.Values.affinity.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ toJson $selector }}
      containers:
        - name: controller
          {{- set (include "dgate.container" $ | fromYaml) "resources" $controller.resources | toYaml | nindent 10 }}
          command: [/usr/bin/dgate-controller]
          args:
            - run
            - --controller-name={{ include "dgate.controllerName" $ }}
            - --admin-service={{ $.Release.Namespace }}/{{ $name }}-admin
            - --ports={{ $controller.ports }}
            {{- if ($.Values.clientCertificates).enabled }}
            - --client-certificates
            {{- end }}
            - --service-type={{ $controller.serviceType }}
            {{- with $controller.service }}
            - {{ print "--service=" (toJson .) | quote }}
            {{- end }}
          env:
            - name: DGATE_ADMIN_TOKEN
              valueFrom:
                secretKeyRef: { name: {{ include "dgate.secretName" $ | quote }}, key: admin-token }
            {{- with $.Values.existingSecret }}
            # The controller watches it for a rotated token. The Secret that the chart generates is immutable.
            - { name: DGATE_ADMIN_SECRET, value: {{ quote . }} }
            {{- end }}
          ports:
            - { name: probes, containerPort: 8082 }
          livenessProbe:
            httpGet: { path: /healthz, port: probes }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: probes }
            periodSeconds: 2
            timeoutSeconds: 2
{{- end }}
