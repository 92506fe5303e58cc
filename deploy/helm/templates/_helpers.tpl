{{/* The name of the StatefulSet, and the prefix of all other names. */}}
{{- define "dgate.name" -}}
{{- $name := ternary .Release.Name (printf "%s-dgate" .Release.Name) (contains "dgate" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) -}}
{{- fail (printf "%s is not a valid name for the Services and pods: choose a release name that starts with a letter, has no dots and at most 46 characters" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* The domain in which each pod has its name. */}}
{{- define "dgate.domain" -}}
{{ include "dgate.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "dgate.secretName" -}}
{{ .Values.existingSecret | default (include "dgate.name" .) }}
{{- end -}}

{{- define "dgate.selector" -}}
app.kubernetes.io/name: dgate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "dgate.labels" -}}
{{ include "dgate.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The number of replicas before this upgrade, or 0 if it is unknown. kubectl scale does not change it. */}}
{{- define "dgate.previousReplicas" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "dgate.name" .) | dig "metadata" "annotations" "dgate.io/replicas" "0" }}
{{- end -}}

{{/* The fields that all pods have. */}}
{{- define "dgate.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- if get $.Values $field }}
{{ pick $.Values $field | toYaml }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The fields that all containers have. */}}
{{- define "dgate.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}
