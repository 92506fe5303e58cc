{{- $name := include "dgate.name" . -}}
{{- $pod := include "dgate.node" . -}}
{{- if eq (toString .Values.enabled) "false" -}}
{{- fail "enabled: false has no effect here: add \"condition: dgate.enabled\" to the dependency in the parent's Chart.yaml, or remove it" -}}
{{- end -}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "metadata" "annotations" "dgate.io/pod-checksum" "" | ne (sha256sum $pod) -}}
{{- include "dgate.checkRollout" . -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
  annotations:
    dgate.io/replicas: {{ quote .Values.replicas }}
    dgate.io/pod-checksum: {{ sha256sum $pod | quote }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # The pods bootstrap the cluster together. Updates still replace one at a time.
  podManagementPolicy: Parallel
  # Time for load balancers to use a pod before the next one stops. The quorum does not depend on it, because some
  # versions of Kubernetes ignore it: https://github.com/kubernetes/kubernetes/issues/119234
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "dgate.selector" . | nindent 6 }}
  template:
    {{- $pod | nindent 4 }}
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
