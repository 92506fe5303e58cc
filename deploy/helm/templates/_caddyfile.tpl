{{/* Indents the user's lines by a number of tabs. */}}
{{- define "dgate.lines" -}}
{{- $indent := repeat (first .) "\t" -}}
{{- with trim (last .) -}}
{{- range splitList "\n" . }}
{{ $indent }}{{ . }}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
A cluster is bootstrapped only if every pod has an empty volume: expect is the number of replicas, and a
pod beyond that number finds no snippet and does not start.
*/}}
{{- define "dgate.caddyfile" -}}
{{- $name := include "dgate.name" . -}}
{{- $domain := include "dgate.domain" . -}}
{{- $pods := until (int .Values.replicas) -}}
{{- $extra := .Values.caddyfile -}}
{{- if and $extra.tls (not .Values.https.enabled) -}}
{{- fail "caddyfile.tls has no effect without HTTPS: set https.enabled to true, or remove it" -}}
{{- end -}}
{{- if and .Values.backup.existingClaim (not .Values.backup.enabled) -}}
{{- fail "backup.existingClaim has no effect without backups: set backup.enabled to true, or remove it" -}}
{{- end -}}
{{- range $pods -}}
(scale-with-helm-not-kubectl/{{ $name }}-{{ . }}) {
	advertise {{ $name }}-{{ . }}.{{ $domain }}
}

{{ end -}}
{
	admin unix//tmp/admin.sock
	persist_config off
	shutdown_delay {{ int .Values.shutdownDelaySeconds }}s
	grace_period 20s
	http_port 8080
	https_port 8443
	storage dgate
	servers {
		protocols h1 h2
		timeouts {
			# Quiet gRPC streams stay open. A service's requestTimeout limits the pauses of uploads.
			read_body_idle -1s
		}
		{{- include "dgate.lines" (list 2 $extra.servers) }}
	}
	{{- if .Values.https.enabled }}
	on_demand_tls {
		permission dgate
	}
	{{- end }}
	dgate {
		cluster {
			secret {file./run/secrets/dgate/cluster-secret}
			import scale-with-helm-not-kubectl/{$POD_NAME}
			{{- if gt (len $pods) 1 }}
			join{{ range $pods }} {{ $name }}-{{ . }}.{{ $domain }}:7373{{ end }}
			expect {{ len $pods }}
			{{- end }}
			{{- include "dgate.lines" (list 3 $extra.cluster) }}
		}
		{{- if include "dgate.project" . }}
		resources resources.yaml
		{{- end }}
		{{- if .Values.backup.enabled }}
		backup {{ if .Values.backup.existingClaim }}/backups{{ else }}/data/backups{{ end }} {
			interval {{ .Values.backup.interval }}
			keep {{ .Values.backup.keep }}
		}
		{{- end }}
		{{- include "dgate.lines" (list 2 $extra.dgate) }}
	}
	{{- include "dgate.lines" (list 1 $extra.global) }}
}
{{ if .Values.https.enabled }}
http://:8080 {
	route {
		dgate_probes
		redir https://{host}{uri} 308
	}
}

https://:8443 {
	tls {
		on_demand
		get_certificate dgate
		{{- include "dgate.lines" (list 2 $extra.tls) }}
	}
{{- else }}
http://:8080 {
{{- end }}
	{{- include "dgate.lines" (list 1 $extra.site) }}
	dgate_probes
	dgate
}

http://:8081 {
	dgate_admin {
		token {file./run/secrets/dgate/admin-token}
	}
	respond 404
}

http://:9180 {
	route {
		dgate_probes
		# For an older image, which has no startup probe.
		respond /dgate/readyz/startup 200
		metrics /metrics
		respond 404
	}
}
{{ end -}}
