{{- if not .Values.existingSecret }}
{{- $name := include "dgate.name" . }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- if and (not $stored) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name)) }}
{{- fail (printf "the volume data-%s-0 exists, but not the Secret %s, and a new cluster secret could not decrypt its data: set existingSecret to a Secret with the previous values, or delete the volumes" $name $name) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive helm uninstall, and this is their encryption key.
    helm.sh/resource-policy: keep
# Without access to the cluster, each rendering generates new values. Applying them must fail.
immutable: true
data:
  {{- range list "cluster-secret" "admin-token" }}
  {{ . }}: {{ get ($stored | default dict) . | default (randAlphaNum 52 | b64enc) }}
  {{- end }}
{{- end }}
