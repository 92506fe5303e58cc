{{- $name := include "dgate.name" . }}
{{- $before := include "dgate.previousReplicas" . | int }}
{{- $after := int .Values.replicas }}

{{- /* Scaling up: a node that has left the cluster can only return with an empty volume. */}}
{{- if $before }}
{{- $left := list }}
{{- range untilStep $before $after 1 }}
{{- $claim := printf "data-%s-%d" $name . }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- $left = append $left $claim }}
{{- end }}
{{- end }}
{{- with $left }}
{{- fail (printf "replicas: new pods need empty volumes, but earlier pods have left theirs. If caddy dgate status in %s-0 still lists those pods as members, use helm rollback to the revision that had them. Otherwise run: kubectl --namespace %s delete pvc %s" $name $.Release.Namespace (join " " .)) }}
{{- end }}
{{- end }}

{{- /* Installing again: the pods of all remaining volumes may still count for the quorum. */}}
{{- if not $before }}
{{- $surplus := list }}
{{- range untilStep $after 5 1 }}
{{- $claim := printf "data-%s-%d" $name . }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- $surplus = append $surplus $claim }}
{{- end }}
{{- end }}
{{- with $surplus }}
{{- fail (printf "replicas: an earlier installation has left the volumes of more pods, which may still count for the quorum. Install with the previous number of replicas, then scale down. If you had already scaled down, run: kubectl --namespace %s delete pvc %s" $.Release.Namespace (join " " .)) }}
{{- end }}
{{- end }}

{{- /* Scaling down: the pods leave the cluster before they stop, or they would still count for the quorum. */}}
{{- if gt $before $after }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-leave
  labels:
    {{- include "dgate.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    metadata:
      # For a NetworkPolicy. The name differs from that of the nodes, or the Services and the budget would select this pod.
      labels:
        app.kubernetes.io/name: dgate-leave
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "dgate.pod" . | nindent 6 }}
      restartPolicy: Never
      {{- /* Init containers run one after the other. The pod with the lowest number leaves last. */}}
      {{- range untilStep (sub $before 1 | int) (sub $after 1 | int) -1 }}
      {{- if eq . $after }}
      containers:
      {{- else if eq . (sub $before 1 | int) }}
      initContainers:
      {{- end }}
        - name: leave-{{ . }}
          {{- include "dgate.container" $ | nindent 10 }}
          args: [dgate, cluster, leave, --admin, "http://{{ $name }}-{{ . }}.{{ include "dgate.domain" $ }}:8081"]
          env:
            - name: DGATE_ADMIN_TOKEN
              valueFrom:
                secretKeyRef: { name: {{ include "dgate.secretName" $ | quote }}, key: admin-token }
      {{- end }}
{{- end }}
