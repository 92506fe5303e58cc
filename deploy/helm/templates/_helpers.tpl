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

{{/*
The resource file of the chart's project, or nothing. Its defaults would close the routes of an existing gateway, so
"auto" keeps what the pods have, and otherwise needs proof that there is no data. Without access to the cluster, the
lookup of a list returns nothing, not even an empty list.
*/}}
{{- define "dgate.project" -}}
{{- $wanted := .Values.project -}}
{{- $name := include "dgate.name" . -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $volume := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) -}}
{{- $new := and (not $running) (not $volume) (lookup "apps/v1" "StatefulSet" .Release.Namespace "") -}}
{{- $declared := dig "spec" "template" "metadata" "annotations" "dgate.io/resources" "" $running -}}
{{- if not (kindIs "bool" $wanted) -}}
{{- $ownFiles := regexMatch `(?m)^\s*resources\s` .Values.caddyfile.dgate -}}
{{- $wanted = and (or $new $declared) (not $ownFiles) -}}
{{- end -}}
{{- if $wanted }}{{ .Files.Get "resources.yaml" | trim }}{{ end -}}
{{- end -}}

{{/*
Fails if a rollout would stop a ready pod while another is down. Kubernetes replaces pods from the highest number
down, and does not look at the lower ones: https://github.com/kubernetes/kubernetes/issues/96218
*/}}
{{- define "dgate.checkRollout" -}}
{{- $down := list -}}
{{- range min (include "dgate.previousReplicas" .) .Values.replicas | int | until -}}
{{- $name := printf "%s-%d" (include "dgate.name" $) . -}}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace $name -}}
{{- $ready := false -}}
{{- range dig "status" "conditions" list $pod -}}
{{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) -}}
{{- $ready = true -}}
{{- end -}}
{{- end -}}
{{- if and $ready $down -}}
{{- fail (printf "this upgrade would restart %s while %s is not ready, which can cost the quorum: wait until it is ready, or accept that with --set 'ignoreUnreadyPods={%s}'" $name (join " and " $down) (join "," $down)) -}}
{{- else if not (or $ready (has $name ($.Values.ignoreUnreadyPods | default list))) -}}
{{- $down = append $down $name -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Merges the user's fields into defaults, as JSON. An empty string removes a field. The defaults are not in values.yaml,
which helm upgrade --reuse-values does not read.
*/}}
{{- define "dgate.override" -}}
{{- $fields := first . -}}
{{- range $field, $value := last . -}}
{{- if or (kindIs "invalid" $value) (eq (toString $value) "") -}}
{{- $_ := unset $fields $field -}}
{{- else if kindIs "map" $value -}}
{{- $_ := set $fields $field (include "dgate.override" (list (get $fields $field | default dict) $value) | fromJson) -}}
{{- else -}}
{{- $_ := set $fields $field $value -}}
{{- end -}}
{{- end -}}
{{- toJson $fields -}}
{{- end -}}

{{/* The fields that all pods have. */}}
{{- define "dgate.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $defaults := dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
securityContext: {{ include "dgate.override" (list $defaults .Values.podSecurityContext) }}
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
{{- $defaults := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{ include "dgate.override" (list $defaults .Values.securityContext) }}
{{- end -}}

{{/*
The controller's values as JSON, which is empty if it is off. The defaults are repeated here for helm upgrade
--reuse-values, which does not read values.yaml.
*/}}
{{- define "dgate.controller" -}}
{{- if (.Values.controller).enabled -}}
{{- $defaults := dict "ports" 16 "serviceType" "LoadBalancer" "resources" (dict "requests" (dict "cpu" "100m" "memory" "128Mi")) -}}
{{- range $field, $value := .Values.controller }}{{ $_ := set $defaults $field $value }}{{ end -}}
{{- toJson $defaults -}}
{{- else -}}
{}
{{- end -}}
{{- end -}}

{{- define "dgate.controllerName" -}}
dgate.io/{{ .Release.Namespace }}/{{ include "dgate.name" . }}
{{- end -}}

{{/* Selects the voters, or with .edge the edges. Edges have all labels of the voters, so that the Services select both. */}}
{{- define "dgate.sameRole" -}}
matchLabels:
  {{- include "dgate.selector" . | nindent 2 }}
{{- if (.Values.edges).maxReplicas }}
matchExpressions:
  - { key: dgate.io/role, operator: {{ if .edge }}In{{ else }}NotIn{{ end }}, values: [edge] }
{{- end }}
{{- end -}}
