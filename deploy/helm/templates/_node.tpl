{{/* The pod template of the StatefulSet, or with .edge that of the edges. */}}
{{- define "dgate.node" -}}
{{- $project := and (not .edge) (include "dgate.project" .) -}}
{{- $backups := and (not .edge) .Values.backup.existingClaim -}}
metadata:
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
    {{- if .edge }}
    dgate.io/role: edge
    {{- end }}
    {{- range $label, $value := .Values.podLabels }}
    {{- if or (hasKey (include "dgate.labels" $ | fromYaml) $label) (and $.edge (eq $label "dgate.io/role")) }}
    {{- fail (printf "podLabels: the chart sets %s itself: remove it" $label) }}
    {{- end }}
    {{ quote $label }}: {{ quote $value }}
    {{- end }}
  annotations:
    {{- with .Values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    # Part of the pod, unlike a ConfigMap: a change rolls the pods, and an invalid one cannot reach those that still run.
    dgate.io/caddyfile: |
      {{- include "dgate.caddyfile" . | trim | nindent 6 }}
    {{- with $project }}
    dgate.io/resources: |
      {{- nindent 6 . }}
    {{- end }}
spec:
  {{- include "dgate.pod" . | nindent 2 }}
  # shutdown_delay, grace_period, and time to close the store.
  terminationGracePeriodSeconds: {{ add (int .Values.shutdownDelaySeconds) 55 }}
  affinity:
    {{- with .Values.affinity }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - weight: 100
          podAffinityTerm:
            topologyKey: {{ . }}
            labelSelector:
              {{- include "dgate.sameRole" $ | nindent 14 }}
        {{- end }}
    {{- end }}
  containers:
    - name: dgate
      {{- include "dgate.container" . | nindent 6 }}
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef: { fieldPath: metadata.name }
        {{- if .edge }}
        - name: POD_IP
          valueFrom:
            fieldRef: { fieldPath: status.podIP }
        {{- end }}
        # For kubectl exec … -- caddy dgate …
        - name: DGATE_ADMIN_API
          value: unix//tmp/admin.sock
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - { name: http, containerPort: 8080 }
        {{- if .Values.https.enabled }}
        - { name: https, containerPort: 8443 }
        {{- end }}
        - { name: admin, containerPort: 8081 }
        - { name: metrics, containerPort: 9180 }
        - { name: cluster, containerPort: 7373 }
      # A pod that cannot rejoin or fails its self-check never becomes ready, which stops a rollout.
      startupProbe:
        httpGet: { path: /dgate/readyz/startup, port: metrics }
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 900
      livenessProbe:
        httpGet: { path: /dgate/healthz, port: metrics }
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      # Not /dgate/readyz: without a leader, the pods still serve requests.
      readinessProbe:
        httpGet: { path: /dgate/readyz/traffic, port: metrics }
        periodSeconds: 2
        timeoutSeconds: 2
      volumeMounts:
        - { name: data, mountPath: /data }
        - { name: tmp, mountPath: /tmp }
        - { name: caddyfile, mountPath: /etc/caddy, readOnly: true }
        - { name: secrets, mountPath: /run/secrets/dgate, readOnly: true }
        {{- if $backups }}
        - { name: backups, mountPath: /backups }
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    {{- if .edge }}
    - name: data
      emptyDir: {}
    {{- end }}
    - name: tmp
      emptyDir: {}
    - name: caddyfile
      downwardAPI:
        items:
          - path: Caddyfile
            fieldRef: { fieldPath: "metadata.annotations['dgate.io/caddyfile']" }
          {{- if $project }}
          - path: resources.yaml
            fieldRef: { fieldPath: "metadata.annotations['dgate.io/resources']" }
          {{- end }}
    - name: secrets
      secret:
        secretName: {{ include "dgate.secretName" . | quote }}
        defaultMode: 288 # 0440
    {{- with $backups }}
    - name: backups
      persistentVolumeClaim:
        claimName: {{ quote . }}
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}
