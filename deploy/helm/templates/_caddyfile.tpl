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
{{- $spare := until (include "dgate.controller" . | fromJson | dig "ports" 0 | int) -}}
{{- if and $extra.tls (not .Values.https.enabled) (not $spare) -}}
{{- fail "caddyfile.tls has no effect without HTTPS: set https.enabled to true, or remove it" -}}
{{- end -}}
{{- if and .Values.backup.existingClaim (not .Values.backup.enabled) -}}
{{- fail "backup.existingClaim has no effect without backups: set backup.enabled to true, or remove it" -}}
{{- end -}}
{{- if not .edge -}}
{{- range $pods -}}
(scale-with-helm-not-kubectl/{{ $name }}-{{ . }}) {
	advertise {{ $name }}-{{ . }}.{{ $domain }}
}

{{ end -}}
{{- end -}}
{{- if $spare -}}
(h2c-server) {
	servers {args[0]} {
		{{- /* Caddy rejects a protocol that is listed twice. */}}
		protocols h1 h2{{ if not (regexMatch `(?m)^\s*protocols\s[^#\n]*h2c` $extra.servers) }} h2c{{ end }}
		timeouts {
			read_body_idle -1s
		}
		{{- include "dgate.lines" (list 2 $extra.servers) }}
	}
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
		{{- if $spare }}
		timeouts {
			# Quiet gRPC streams stay open. A service's requestTimeout limits the pauses of uploads.
			read_body_idle -1s
		}
		{{- end }}
		{{- include "dgate.lines" (list 2 $extra.servers) }}
	}
	{{- if $spare }}
	{{- range $spare }}
	import h2c-server :{{ add 10000 . }}
	{{- end }}
	auto_https disable_redirects
	{{- end }}
	{{- if or .Values.https.enabled $spare }}
	on_demand_tls {
		permission dgate
	}
	{{- end }}
	dgate {
		cluster {
			secret {file./run/secrets/dgate/cluster-secret}
			{{- if .edge }}
			role edge
			leave_on_exit
			advertise {$POD_IP}
			join{{ range $pods }} {{ $name }}-{{ . }}.{{ $domain }}:7373{{ end }}
			{{- else }}
			import scale-with-helm-not-kubectl/{$POD_NAME}
			{{- if gt (len $pods) 1 }}
			join{{ range $pods }} {{ $name }}-{{ . }}.{{ $domain }}:7373{{ end }}
			expect {{ len $pods }}
			{{- end }}
			{{- end }}
			{{- include "dgate.lines" (list 3 $extra.cluster) }}
		}
		{{- if and (not .edge) (include "dgate.project" .) }}
		resources resources.yaml
		{{- end }}
		{{- if and (not .edge) .Values.backup.enabled }}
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
	{{- if and $.Values.https.enabled ($.Values.clientCertificates).enabled }}
	dgate {
		client_certificates
	}
	{{- else }}
	dgate
	{{- end }}
}
{{- if $spare }}

# The controller assigns these ports to the listeners of Gateways.
{{ range $spare }}http://:{{ add 10000 . }} {{ end }}{
	{{- include "dgate.lines" (list 1 $extra.site) }}
	dgate {
		by_port
	}
}
{{- /* Sites without a host share one automation policy, to which each port would add get_certificate again. */}}
{{- range $i, $ports := compact (list (list 0) (rest $spare)) }}

{{ range $ports }}https://:{{ add 11000 . }} {{ end }}{
	tls {
		on_demand
		{{- if and (eq $i 0) (not $.Values.https.enabled) }}
		get_certificate dgate
		{{- end }}
		{{- include "dgate.lines" (list 2 $extra.tls) }}
	}
	{{- include "dgate.lines" (list 1 $extra.site) }}
	dgate {
		by_port
		{{- if ($.Values.clientCertificates).enabled }}
		client_certificates
		{{- end }}
	}
}
{{- end }}
{{- end }}

http://:8081 {
	dgate_admin {
		token {file./run/secrets/dgate/admin-token}
	}
	respond 404
}

http://:9180 {
	route {
		dgate_probes
		metrics /metrics
		respond 404
	}
}
{{ end -}}
