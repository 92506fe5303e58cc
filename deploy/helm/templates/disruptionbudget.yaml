{{- /* A budget for a single pod would either protect nothing or block every drain. */}}
{{- if gt (int .Values.replicas) 1 }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "dgate.name" . }}
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    {{- include "dgate.sameRole" . | nindent 4 }}
{{- end }}
