{{- $name := include "dgate.name" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
  annotations:
    dgate.io/replicas: {{ quote .Values.replicas }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # The pods bootstrap the cluster together. Updates still replace one at a time.
  podManagementPolicy: Parallel
  # Time for a pod to catch up and become a voter before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "dgate.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "dgate.labels" . | nindent 8 }}
      annotations:
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        # Part of the pod, unlike a ConfigMap: a change rolls the pods, and an invalid one cannot reach those that still run.
        dgate.io/caddyfile: |
          {{- include "dgate.caddyfile" . | trim | nindent 10 }}
    spec:
      {{- include "dgate.pod" . | nindent 6 }}
      # shutdown_delay, grace_period, and time to close the store.
      terminationGracePeriodSeconds: {{ add (int .Values.shutdownDelaySeconds) 55 }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels:
                    {{- include "dgate.selector" $ | nindent 20 }}
            {{- end }}
        {{- end }}
      containers:
        - name: dgate
          {{- include "dgate.container" . | nindent 10 }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # For kubectl exec … -- caddy dgate …
            - name: DGATE_ADMIN_API
              value: unix//tmp/admin.sock
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: http, containerPort: 8080 }
            {{- if .Values.https.enabled }}
            - { name: https, containerPort: 8443 }
            {{- end }}
            - { name: admin, containerPort: 8081 }
            - { name: metrics, containerPort: 9180 }
            - { name: cluster, containerPort: 7373 }
          startupProbe:
            httpGet: { path: /dgate/healthz, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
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
            {{- if .Values.backup.existingClaim }}
            - { name: backups, mountPath: /backups }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: caddyfile
          downwardAPI:
            items:
              - path: Caddyfile
                fieldRef: { fieldPath: "metadata.annotations['dgate.io/caddyfile']" }
        - name: secrets
          secret:
            secretName: {{ include "dgate.secretName" . | quote }}
            defaultMode: 288 # 0440
        {{- with .Values.backup.existingClaim }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ quote . }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
