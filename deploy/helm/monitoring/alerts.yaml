# Prometheus alert rules for DGate, for rule_files or through the chart's monitoring.prometheusRule.
# Scrape each cluster as one job whose name starts with "dgate". See docs/production.md.
groups:
  - name: dgate-cluster
    rules:
      - alert: DGateNodeDown
        expr: up{job=~"dgate.*"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenodedown

      # The first line also finds a job whose targets have disappeared, as those of deleted pods do.
      - alert: DGateClusterDown
        expr: |
          (max by (job) (max_over_time(dgate_cluster_is_member[1h])) or max by (job) (up{job=~"dgate.*"}) == 0)
          unless on (job) dgate_cluster_is_member == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No member of {{ $labels.job }} is running."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclusterdown

      - alert: DGateMetricsAbsent
        expr: absent(dgate_cluster_has_leader)
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "No DGate node reports metrics."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatemetricsabsent

      - alert: DGateMemberMissing
        expr: |
          max by (job) (sum by (job, instance) (dgate_cluster_members) and on (job, instance) dgate_cluster_is_member == 1)
          > sum by (job) (dgate_cluster_is_member)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Not all {{ $value }} members of {{ $labels.job }} are running."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatemembermissing

      - alert: DGateNotMember
        expr: dgate_cluster_is_member == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not an active member of its cluster."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenotmember

      - alert: DGateNoLeader
        expr: dgate_cluster_has_leader == 0 unless on (job, instance) dgate_cluster_is_member == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no leader and rejects writes."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenoleader

      # A missing leader and an outdated routing table have their own alerts.
      - alert: DGateSelfCheckFailing
        expr: |
          dgate_self_check_ok{check!~"leader|routes"} == 0
          or (dgate_self_check_ok{check="leader"} == 0 and on (job, instance) dgate_cluster_has_leader == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} fails its self-check: {{ $labels.check }}."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateselfcheckfailing

      - alert: DGateSplitBrain
        expr: sum by (job) (dgate_cluster_is_leader) > 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} leaders."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatesplitbrain

      - alert: DGateNoFaultTolerance
        expr: |
          max by (job) (dgate_cluster_fault_tolerance) == 0
          and max by (job) (sum by (job, instance) (dgate_cluster_members{role!="edge"})) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has fewer than three voters."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenofaulttolerance

      - alert: DGateFrequentElections
        expr: max by (job) (changes(dgate_cluster_term[30m])) > 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} had {{ $value }} elections in 30 minutes."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatefrequentelections

      - alert: DGateNodeBehind
        expr: dgate_store_applied_index < on (job) group_left () max by (job) (dgate_store_applied_index offset 5m)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lacks changes that are more than five minutes old."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenodebehind

      - alert: DGateStoreNotWritable
        expr: dgate_store_writable == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot store or apply changes."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatestorenotwritable

      - alert: DGateUsageNotSaved
        expr: dgate_usage_save_ok == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot save its usage, and a restart would lose it."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateusagenotsaved

      # The range bridges the pauses of an overload that comes in waves. A single brief peak leaves it too soon to fire.
      - alert: DGateMemoryShort
        expr: rate(dgate_memory_short_seconds_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps running short of memory, and may refuse requests."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatememoryshort

      - alert: DGateBackupOverdue
        expr: time() - dgate_backup_last_success_timestamp_seconds > 2 * dgate_backup_interval_seconds
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has written no backup for two intervals."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatebackupoverdue

      - alert: DGateClusterCertificateExpiring
        expr: dgate_cluster_certificate_expiring == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster certificate of {{ $labels.instance }} expires soon or has expired."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclustercertificateexpiring

  - name: dgate-traffic
    rules:
      - alert: DGateRoutingTableOutdated
        expr: dgate_table_last_build_successful == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot compile some stored resources."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateroutingtableoutdated

      - alert: DGateHighErrorRate
        expr: |
          sum by (job, namespace, route) (rate(dgate_requests_total{code=~"5.."}[5m]))
          / sum by (job, namespace, route) (rate(dgate_requests_total[5m])) > 0.05
          and sum by (job, namespace, route) (increase(dgate_requests_total[5m])) >= 10
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the responses of route {{ $labels.namespace }}/{{ $labels.route }} are 5xx."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatehigherrorrate

      # A scanner can also cause most of a route's responses, but then successes continue as they did earlier.
      - alert: DGateRequestsRejected
        expr: |
          sum by (job, namespace, route) (rate(dgate_requests_total{code=~"4..", code!="429"}[5m]))
          / sum by (job, namespace, route) (rate(dgate_requests_total[5m])) > 0.5
          and sum by (job, namespace, route) (increase(dgate_requests_total{route!=""}[5m])) >= 10
          unless sum by (job, namespace, route) (rate(dgate_requests_total{code=~"[123].."}[5m])) > 0.5 * (
            sum by (job, namespace, route) (rate(dgate_requests_total{code=~"[123].."}[5m] offset 1d))
            or sum by (job, namespace, route) (rate(dgate_requests_total{code=~"[123].."}[5m] offset 1h))
            or 0.2 * sum by (job, namespace, route) (rate(dgate_requests_total[5m]))
          )
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the responses of route {{ $labels.namespace }}/{{ $labels.route }} are 4xx."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgaterequestsrejected

      - alert: DGateUpstreamUnhealthy
        expr: min by (job, namespace, service, url) (dgate_upstream_healthy) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.url }} of service {{ $labels.namespace }}/{{ $labels.service }} is unhealthy."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateupstreamunhealthy

      # A hung upstream causes no 5xx if its clients give up first.
      - alert: DGateUpstreamFailing
        expr: |
          sum by (job, namespace, service) (rate(dgate_upstream_failures_total[5m]))
          / sum by (job, namespace, service) (rate(dgate_upstream_duration_seconds_count[5m])) > 0.05
          and sum by (job, namespace, service) (increase(dgate_upstream_duration_seconds_count[5m])) >= 10
        for: 7m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the attempts at service {{ $labels.namespace }}/{{ $labels.service }} get no response."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateupstreamfailing

      # A single failure counts for up to 15 minutes if no request tries again.
      - alert: DGateIdentityProviderFailing
        expr: max by (job, namespace, task) (dgate_identity_providers_failing) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.task }} keeps failing at an identity provider."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateidentityproviderfailing

      # A busy provider also responds with 429, but not to every request.
      - alert: DGateLLMProviderThrottling
        expr: |
          sum by (job, namespace, route, entry) (rate(dgate_llm_throttled_total[5m])) > 0
          unless sum by (job, namespace, route, entry) (rate(dgate_llm_successes_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The LLM requests of route {{ $labels.namespace }}/{{ $labels.route }} get 402 or 429 from {{ $labels.entry }}, and none succeeds."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatellmproviderthrottling

      - alert: DGateSharedBudgetSpent
        expr: max by (job, namespace, budget) (dgate_shared_budget_spent) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The shared budget {{ $labels.namespace }}/{{ $labels.budget }} is used up."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatesharedbudgetspent

      - alert: DGateHookFailures
        expr: sum by (job, namespace, module, hook) (rate(dgate_hook_failures_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.hook }} of module {{ $labels.namespace }}/{{ $labels.module }} keeps failing."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatehookfailures

      # Every node reports the same replicated result, which lasts until the job's next run ends.
      - alert: DGateJobFailing
        expr: max by (job, namespace, module) (dgate_job_failing) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The last run of job {{ $labels.namespace }}/{{ $labels.module }} failed."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatejobfailing

      # Healthy connections rarely end, so the last line keeps one client that reconnects from outweighing them.
      - alert: DGateWebSocketsRejected
        expr: |
          sum by (job, namespace, route) (rate(dgate_websocket_connections_total{result="rejected"}[5m]))
          / sum by (job, namespace, route) (rate(dgate_websocket_connections_total[5m])) > 0.5
          and sum by (job, namespace, route) (increase(dgate_websocket_connections_total{result="rejected"}[5m])) >= 10
          unless sum by (job, namespace, route) (increase(dgate_websocket_connections_total{result="rejected"}[5m]))
            < sum by (job, namespace, route) (dgate_requests_in_flight)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Hooks or limits close {{ $value | humanizePercentage }} of the WebSockets of route {{ $labels.namespace }}/{{ $labels.route }}."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatewebsocketsrejected

      - alert: DGateRateLimitEvictions
        expr: sum by (job, pool) (rate(dgate_rate_limit_evictions_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The rate limit pool {{ $labels.pool }} is full."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateratelimitevictions

      - alert: DGateCertificateExpiring
        expr: min by (job, namespace, domain) (dgate_domain_certificate_expiry_timestamp_seconds{source="own"}) - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A custom certificate of domain {{ $labels.namespace }}/{{ $labels.domain }} expires within 14 days or has expired."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatecertificateexpiring

      - alert: DGateClientCertificateExpiring
        expr: max by (job, namespace, service) (dgate_service_certificate_expiring) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The client certificate of service {{ $labels.namespace }}/{{ $labels.service }} expires soon or has expired."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclientcertificateexpiring

      - alert: DGateClientCAExpiring
        expr: max by (job, namespace, domain, subject) (dgate_domain_client_ca_expiring) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The client CA {{ $labels.subject }} of domain {{ $labels.namespace }}/{{ $labels.domain }} expires soon or has expired."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclientcaexpiring

      - alert: DGateCertificateFailing
        expr: max by (job, namespace, domain) (dgate_domain_certificate_failing) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Domain {{ $labels.namespace }}/{{ $labels.domain }} cannot obtain a certificate."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatecertificatefailing

      # The range keeps the last value of replicas that are gone.
      - alert: DGateControllerStalled
        expr: time() - max by (job) (max_over_time(dgate_controller_last_sync_timestamp_seconds[1d])) > 120
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "The Kubernetes controller no longer updates routes and endpoints."
          runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatecontrollerstalled
