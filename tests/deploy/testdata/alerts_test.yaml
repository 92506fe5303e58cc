# Unit tests for promtool test rules. Each alert is quiet at first, then fires only for the affected series.
rule_files: [../../../deploy/helm/monitoring/alerts.yaml]
tests:
  - name: DGateNodeDown, but not for a restart or another application
    interval: 1m
    input_series:
      - { series: 'up{job="dgate", instance="a"}', values: 1 0x30 }
      - { series: 'up{job="dgate", instance="b"}', values: 1x7 0 0 1x20 }
      - { series: 'up{job="shop", instance="a"}', values: 0x30 }
    alert_rule_test:
      - { alertname: DGateNodeDown, eval_time: 4m }
      - alertname: DGateNodeDown
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, instance: a }
            exp_annotations:
              summary: Prometheus cannot scrape a.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenodedown

  - name: DGateClusterDown for each job that is unreachable, gone or joining, but not while one member runs
    interval: 1m
    input_series:
      - { series: 'up{job="dgate", instance="a"}', values: 1x20 }
      - { series: 'up{job="dgate", instance="b"}', values: 0x20 }
      - { series: 'dgate_cluster_is_member{job="dgate", instance="a"}', values: 1x20 }
      - { series: 'up{job="dgate-unreachable", instance="a"}', values: 1x5 0x15 }
      - { series: 'dgate_cluster_is_member{job="dgate-gone", instance="a"}', values: 1x5 stale }
      - { series: 'dgate_cluster_is_member{job="dgate-joining", instance="a"}', values: 1x5 0x15 }
    alert_rule_test:
      - { alertname: DGateClusterDown, eval_time: 7m }
      - alertname: DGateClusterDown
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: critical, job: dgate-unreachable }
            exp_annotations:
              summary: No member of dgate-unreachable is running.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclusterdown
          - exp_labels: { severity: critical, job: dgate-gone }
            exp_annotations:
              summary: No member of dgate-gone is running.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclusterdown
          - exp_labels: { severity: critical, job: dgate-joining }
            exp_annotations:
              summary: No member of dgate-joining is running.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclusterdown

  - name: DGateMetricsAbsent, but not for a cluster that reports
    interval: 1m
    input_series:
      - { series: 'dgate_cluster_has_leader{job="dgate", instance="a"}', values: 1x20 }
    alert_rule_test:
      - { alertname: DGateMetricsAbsent, eval_time: 20m }
      - alertname: DGateMetricsAbsent
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: No DGate node reports metrics.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatemetricsabsent

  - name: DGateMemberMissing, but not for the outdated member list of a removed node
    interval: 1m
    input_series:
      - { series: 'dgate_cluster_members{job="dgate", instance="a", role="voter"}', values: 3x30 }
      - { series: 'dgate_cluster_is_member{job="dgate", instance="a"}', values: 1x30 }
      - { series: 'dgate_cluster_is_member{job="dgate", instance="b"}', values: 1x30 }
      - { series: 'dgate_cluster_is_member{job="dgate", instance="c"}', values: 1x12 stale }
      - { series: 'dgate_cluster_members{job="dgate", instance="d", role="voter"}', values: 5x30 }
      - { series: 'dgate_cluster_is_member{job="dgate", instance="d"}', values: 0x30 }
    alert_rule_test:
      - { alertname: DGateMemberMissing, eval_time: 12m }
      - alertname: DGateMemberMissing
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate }
            exp_annotations:
              summary: Not all 3 members of dgate are running.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatemembermissing

  - name: DGateNotMember, but not for a node that joins within minutes
    interval: 1m
    input_series:
      - { series: 'dgate_cluster_is_member{job="dgate", instance="a"}', values: 0x30 }
      - { series: 'dgate_cluster_is_member{job="dgate", instance="b"}', values: 0x5 1x25 }
    alert_rule_test:
      - { alertname: DGateNotMember, eval_time: 5m }
      - alertname: DGateNotMember
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, instance: a }
            exp_annotations:
              summary: a is not an active member of its cluster.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenotmember

  - name: DGateNoLeader, but not for an election, or a node that is no member
    interval: 1m
    input_series:
      - { series: 'dgate_cluster_has_leader{job="dgate", instance="a"}', values: 0x10 }
      - { series: 'dgate_cluster_has_leader{job="dgate", instance="b"}', values: 1 1 1 0 1x6 }
      - { series: 'dgate_cluster_has_leader{job="dgate", instance="c"}', values: 0x10 }
      - { series: 'dgate_cluster_is_member{job="dgate", instance="a"}', values: 1x10 }
      - { series: 'dgate_cluster_is_member{job="dgate", instance="c"}', values: 0x10 }
    alert_rule_test:
      - { alertname: DGateNoLeader, eval_time: 1m }
      - alertname: DGateNoLeader
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: dgate, instance: a }
            exp_annotations:
              summary: a has no leader and rejects writes.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenoleader

  - name: DGateSelfCheckFailing, but not for a missing leader
    interval: 1m
    input_series:
      - { series: 'dgate_self_check_ok{job="dgate", instance="a", check="secrets"}', values: 0x10 }
      - { series: 'dgate_self_check_ok{job="dgate", instance="a", check="modules"}', values: 1x10 }
      - { series: 'dgate_self_check_ok{job="dgate", instance="a", check="leader"}', values: 0x10 }
      - { series: 'dgate_self_check_ok{job="dgate", instance="b", check="leader"}', values: 0x10 }
      - { series: 'dgate_cluster_has_leader{job="dgate", instance="a"}', values: 0x10 }
      - { series: 'dgate_cluster_has_leader{job="dgate", instance="b"}', values: 1x10 }
    alert_rule_test:
      - { alertname: DGateSelfCheckFailing, eval_time: 1m }
      - alertname: DGateSelfCheckFailing
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: dgate, instance: a, check: secrets }
            exp_annotations:
              summary: "a fails its self-check: secrets."
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateselfcheckfailing
          - exp_labels: { severity: critical, job: dgate, instance: b, check: leader }
            exp_annotations:
              summary: "b fails its self-check: leader."
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateselfcheckfailing

  - name: DGateSplitBrain, but not for a handover or two jobs
    interval: 1m
    input_series:
      - { series: 'dgate_cluster_is_leader{job="dgate", instance="a"}', values: 1x20 }
      - { series: 'dgate_cluster_is_leader{job="dgate", instance="b"}', values: 0 1 0x5 1x12 }
      - { series: 'dgate_cluster_is_leader{job="dgate2", instance="a"}', values: 1x20 }
    alert_rule_test:
      - { alertname: DGateSplitBrain, eval_time: 1m }
      - alertname: DGateSplitBrain
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, job: dgate }
            exp_annotations:
              summary: dgate has 2 leaders.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatesplitbrain

  - name: DGateNoFaultTolerance, but not for a single voter with edges, or three voters
    interval: 1m
    input_series:
      - { series: 'dgate_cluster_fault_tolerance{job="dgate", instance="a"}', values: 0x30 }
      - { series: 'dgate_cluster_members{job="dgate", instance="a", role="voter"}', values: 2x30 }
      - { series: 'dgate_cluster_fault_tolerance{job="dgate1", instance="a"}', values: 0x30 }
      - { series: 'dgate_cluster_members{job="dgate1", instance="a", role="voter"}', values: 1x30 }
      - { series: 'dgate_cluster_members{job="dgate1", instance="a", role="edge"}', values: 2x30 }
      - { series: 'dgate_cluster_fault_tolerance{job="dgate3", instance="a"}', values: 1x30 }
      - { series: 'dgate_cluster_members{job="dgate3", instance="a", role="voter"}', values: 3x30 }
    alert_rule_test:
      - { alertname: DGateNoFaultTolerance, eval_time: 10m }
      - alertname: DGateNoFaultTolerance
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate }
            exp_annotations:
              summary: dgate has fewer than three voters.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenofaulttolerance

  - name: DGateFrequentElections, but not for a rolling restart, or a new node that learns the term
    interval: 1m
    input_series:
      - { series: 'dgate_cluster_term{job="dgate", instance="a"}', values: 100+1x5 105x40 106+1x11 }
      - { series: 'dgate_cluster_term{job="dgate", instance="b"}', values: 0 105x60 }
    alert_rule_test:
      - { alertname: DGateFrequentElections, eval_time: 10m }
      - alertname: DGateFrequentElections
        eval_time: 58m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate }
            exp_annotations:
              summary: dgate had 12 elections in 30 minutes.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatefrequentelections

  - name: DGateNodeBehind, but not for a busy node with a constant lag
    interval: 1m
    input_series:
      - { series: 'dgate_store_applied_index{job="dgate", instance="a"}', values: 7x30 }
      - { series: 'dgate_store_applied_index{job="dgate", instance="b"}', values: 5000+9000x30 }
      - { series: 'dgate_store_applied_index{job="dgate", instance="c"}', values: 0+9000x30 }
    alert_rule_test:
      - { alertname: DGateNodeBehind, eval_time: 8m }
      - alertname: DGateNodeBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, instance: a }
            exp_annotations:
              summary: a lacks changes that are more than five minutes old.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatenodebehind

  - name: DGateStoreNotWritable, but not for a working disk
    interval: 1m
    input_series:
      - { series: 'dgate_store_writable{job="dgate", instance="a"}', values: 0x10 }
      - { series: 'dgate_store_writable{job="dgate", instance="b"}', values: 1x10 }
    alert_rule_test:
      - { alertname: DGateStoreNotWritable, eval_time: 1m }
      - alertname: DGateStoreNotWritable
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: dgate, instance: a }
            exp_annotations:
              summary: a cannot store or apply changes.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatestorenotwritable

  - name: DGateUsageNotSaved, but not for a node that saves
    interval: 1m
    input_series:
      - { series: 'dgate_usage_save_ok{job="dgate", instance="a"}', values: 0x10 }
      - { series: 'dgate_usage_save_ok{job="dgate", instance="b"}', values: 1x10 }
    alert_rule_test:
      - { alertname: DGateUsageNotSaved, eval_time: 1m }
      - alertname: DGateUsageNotSaved
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: dgate, instance: a }
            exp_annotations:
              summary: a cannot save its usage, and a restart would lose it.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateusagenotsaved

  - name: DGateMemoryShort for a lasting shortage and for waves, but not for one peak, a restart, or afterwards
    interval: 1m
    input_series:
      - { series: 'dgate_memory_short_seconds_total{job="dgate", instance="lasting"}', values: 0+60x15 900x15 }
      - { series: 'dgate_memory_short_seconds_total{job="dgate", instance="waves"}', values: 0 6x2 12x2 18x2 24x2 30x17 }
      - { series: 'dgate_memory_short_seconds_total{job="dgate", instance="peak"}', values: 0 60 120x28 }
      - { series: 'dgate_memory_short_seconds_total{job="dgate", instance="restarted"}', values: 300x5 0x24 }
    alert_rule_test:
      - { alertname: DGateMemoryShort, eval_time: 9m }
      - alertname: DGateMemoryShort
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, instance: lasting }
            exp_annotations:
              summary: lasting keeps running short of memory, and may refuse requests.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatememoryshort
          - exp_labels: { severity: warning, job: dgate, instance: waves }
            exp_annotations:
              summary: waves keeps running short of memory, and may refuse requests.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatememoryshort
      - { alertname: DGateMemoryShort, eval_time: 22m }

  - name: DGateBackupOverdue, but not for a node that keeps its schedule
    interval: 1m
    input_series:
      - { series: 'dgate_backup_last_success_timestamp_seconds{job="dgate", instance="a"}', values: 0x60 }
      - { series: 'dgate_backup_interval_seconds{job="dgate", instance="a"}', values: 600x60 }
      - { series: 'dgate_backup_last_success_timestamp_seconds{job="dgate", instance="b"}', values: 0x19 1200x19 2400x20 }
      - { series: 'dgate_backup_interval_seconds{job="dgate", instance="b"}', values: 1200x60 }
    alert_rule_test:
      - { alertname: DGateBackupOverdue, eval_time: 30m }
      - alertname: DGateBackupOverdue
        eval_time: 39m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, instance: a }
            exp_annotations:
              summary: a has written no backup for two intervals.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatebackupoverdue

  - name: DGateRoutingTableOutdated, but not for a successful build
    interval: 1m
    input_series:
      - { series: 'dgate_table_last_build_successful{job="dgate", instance="a"}', values: 0x10 }
      - { series: 'dgate_table_last_build_successful{job="dgate", instance="b"}', values: 1x10 }
    alert_rule_test:
      - { alertname: DGateRoutingTableOutdated, eval_time: 4m }
      - alertname: DGateRoutingTableOutdated
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, instance: a }
            exp_annotations:
              summary: a cannot compile some stored resources.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateroutingtableoutdated

  - name: DGateHighErrorRate, but not for 4xx responses, rare errors or rare requests
    interval: 1m
    input_series:
      - { series: 'dgate_requests_total{job="dgate", instance="a", namespace="shop", route="pay", code="502"}', values: 0+10x30 }
      - { series: 'dgate_requests_total{job="dgate", instance="b", namespace="shop", route="pay", code="200"}', values: 0+90x30 }
      - { series: 'dgate_requests_total{job="dgate", instance="a", namespace="shop", route="cart", code="500"}', values: 0+1x30 }
      - { series: 'dgate_requests_total{job="dgate", instance="a", namespace="shop", route="cart", code="404"}', values: 0+99x30 }
      - { series: 'dgate_requests_total{job="dgate", instance="a", namespace="shop", route="idle", code="500"}', values: 0+1x30 }
    alert_rule_test:
      - { alertname: DGateHighErrorRate, eval_time: 9m }
      - alertname: DGateHighErrorRate
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: dgate, namespace: shop, route: pay }
            exp_annotations:
              summary: 10% of the responses of route shop/pay are 5xx.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatehigherrorrate

  - name: DGateRequestsRejected, but not for scanners, routine misses, rate limits or rare requests
    interval: 1m
    input_series:
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="pay", code="200"}', values: 0+60x70 4200x30 }
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="pay", code="401"}', values: 0x70 60+60x30 }
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="moved", code="404"}', values: 0+60x100 }
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="site", code="200"}', values: 0+10x100 }
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="site", code="404"}', values: 0x70 900+900x30 }
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="lookup", code="200"}', values: 0+30x100 }
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="lookup", code="404"}', values: 0+70x100 }
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="", code="404"}', values: 0+900x100 }
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="limited", code="429"}', values: 0+60x100 }
      - { series: 'dgate_requests_total{job="dgate", namespace="shop", route="idle", code="404"}', values: 0+1x100 }
    alert_rule_test:
      - { alertname: DGateRequestsRejected, eval_time: 9m }
      - alertname: DGateRequestsRejected
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, route: moved }
            exp_annotations:
              summary: 100% of the responses of route shop/moved are 4xx.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgaterequestsrejected
      - alertname: DGateRequestsRejected
        eval_time: 90m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, route: moved }
            exp_annotations:
              summary: 100% of the responses of route shop/moved are 4xx.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgaterequestsrejected
          - exp_labels: { severity: warning, job: dgate, namespace: shop, route: pay }
            exp_annotations:
              summary: 100% of the responses of route shop/pay are 4xx.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgaterequestsrejected

  - name: DGateUpstreamUnhealthy, but not for a healthy upstream
    interval: 1m
    input_series:
      - { series: 'dgate_upstream_healthy{job="dgate", instance="a", namespace="shop", service="pay", url="http://one"}', values: 0x10 }
      - { series: 'dgate_upstream_healthy{job="dgate", instance="b", namespace="shop", service="pay", url="http://one"}', values: 1x10 }
      - { series: 'dgate_upstream_healthy{job="dgate", instance="a", namespace="shop", service="pay", url="http://two"}', values: 1x10 }
    alert_rule_test:
      - { alertname: DGateUpstreamUnhealthy, eval_time: 4m }
      - alertname: DGateUpstreamUnhealthy
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, service: pay, url: "http://one" }
            exp_annotations:
              summary: http://one of service shop/pay is unhealthy.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateupstreamunhealthy

  - name: DGateUpstreamUnhealthy, also if the address expires meanwhile
    interval: 1m
    input_series:
      - { series: 'dgate_upstream_healthy{job="dgate", instance="a", namespace="shop", service="pay", url="http://one", address="10.0.0.1:80"}', values: 0 0 stale }
      - { series: 'dgate_upstream_healthy{job="dgate", instance="a", namespace="shop", service="pay", url="http://one"}', values: _ _ 0x8 }
    alert_rule_test:
      - alertname: DGateUpstreamUnhealthy
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, service: pay, url: "http://one" }
            exp_annotations:
              summary: http://one of service shop/pay is unhealthy.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateupstreamunhealthy

  - name: DGateHookFailures, but not for a single failure
    interval: 1m
    input_series:
      - { series: 'dgate_hook_failures_total{job="dgate", instance="a", namespace="shop", module="pay", hook="requestHandler"}', values: 0+1x30 }
      - { series: 'dgate_hook_failures_total{job="dgate", instance="a", namespace="shop", module="cart", hook="requestHandler"}', values: 0x18 1x12 }
    alert_rule_test:
      - { alertname: DGateHookFailures, eval_time: 10m }
      - alertname: DGateHookFailures
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, module: pay, hook: requestHandler }
            exp_annotations:
              summary: requestHandler of module shop/pay keeps failing.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatehookfailures

  - name: DGateJobFailing from one nightly failure until a success or the removal, but not for a quick recovery
    interval: 1m
    input_series:
      - { series: 'dgate_job_failing{job="dgate", instance="a", namespace="shop", module="nightly"}', values: 0 1x1439 0x10 }
      - { series: 'dgate_job_failing{job="dgate", instance="b", namespace="shop", module="nightly"}', values: 0 1x1439 0x10 }
      - { series: 'dgate_job_failing{job="dgate", instance="a", namespace="shop", module="removed"}', values: 0 1x19 stale }
      - { series: 'dgate_job_failing{job="dgate", instance="a", namespace="shop", module="frequent"}', values: 0 1x2 0x1447 }
    alert_rule_test:
      - { alertname: DGateJobFailing, eval_time: 5m }
      - alertname: DGateJobFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, module: nightly }
            exp_annotations:
              summary: The last run of job shop/nightly failed.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatejobfailing
          - exp_labels: { severity: warning, job: dgate, namespace: shop, module: removed }
            exp_annotations:
              summary: The last run of job shop/removed failed.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatejobfailing
      - alertname: DGateJobFailing
        eval_time: 21m
        exp_alerts: &nightly
          - exp_labels: { severity: warning, job: dgate, namespace: shop, module: nightly }
            exp_annotations:
              summary: The last run of job shop/nightly failed.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatejobfailing
      - { alertname: DGateJobFailing, eval_time: 24h, exp_alerts: *nightly }
      - { alertname: DGateJobFailing, eval_time: 24h1m }

  - name: DGateWebSocketsRejected, but not for a minority, a few, or one client among many open connections
    interval: 1m
    input_series:
      - { series: 'dgate_websocket_connections_total{job="dgate", instance="a", namespace="shop", route="chat", result="rejected"}', values: 0+9x30 }
      - { series: 'dgate_websocket_connections_total{job="dgate", instance="a", namespace="shop", route="chat", result="closed"}', values: 0+1x30 }
      - { series: 'dgate_websocket_connections_total{job="dgate", instance="a", namespace="shop", route="minority", result="rejected"}', values: 0+9x30 }
      - { series: 'dgate_websocket_connections_total{job="dgate", instance="a", namespace="shop", route="minority", result="closed"}', values: 0+20x30 }
      - { series: 'dgate_websocket_connections_total{job="dgate", instance="a", namespace="shop", route="few", result="rejected"}', values: 0+1x30 }
      - { series: 'dgate_websocket_connections_total{job="dgate", instance="a", namespace="shop", route="feed", result="rejected"}', values: 0+9x30 }
      - { series: 'dgate_requests_in_flight{job="dgate", instance="a", namespace="shop", route="feed"}', values: 500x30 }
      - { series: 'dgate_requests_in_flight{job="dgate", instance="a", namespace="shop", route="chat"}', values: 2x30 }
    alert_rule_test:
      - { alertname: DGateWebSocketsRejected, eval_time: 8m }
      - alertname: DGateWebSocketsRejected
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, route: chat }
            exp_annotations:
              summary: Hooks or limits close 90% of the WebSockets of route shop/chat.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatewebsocketsrejected

  - name: DGateRateLimitEvictions, but not for past evictions
    interval: 1m
    input_series:
      - { series: 'dgate_rate_limit_evictions_total{job="dgate", instance="a", pool="key"}', values: 0+5x30 }
      - { series: 'dgate_rate_limit_evictions_total{job="dgate", instance="a", pool="user"}', values: 9x30 }
    alert_rule_test:
      - { alertname: DGateRateLimitEvictions, eval_time: 9m }
      - alertname: DGateRateLimitEvictions
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, pool: key }
            exp_annotations:
              summary: The rate limit pool key is full.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateratelimitevictions

  - name: DGateCertificateExpiring, but not for a later expiry or a certificate that Caddy renews
    interval: 1m
    input_series:
      - { series: 'dgate_domain_certificate_expiry_timestamp_seconds{job="dgate", instance="a", namespace="shop", domain="www", source="own"}', values: 1210800x40 }
      - { series: 'dgate_domain_certificate_expiry_timestamp_seconds{job="dgate", instance="a", namespace="shop", domain="api", source="own"}', values: 2000000x40 }
      - { series: 'dgate_domain_certificate_expiry_timestamp_seconds{job="dgate", instance="a", namespace="shop", domain="dev", source="issued"}', values: 43200x40 }
    alert_rule_test:
      - { alertname: DGateCertificateExpiring, eval_time: 20m }
      - alertname: DGateCertificateExpiring
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, domain: www }
            exp_annotations:
              summary: A custom certificate of domain shop/www expires within 14 days or has expired.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatecertificateexpiring

  - name: DGateCertificateFailing, but not for a retry that succeeds
    interval: 1m
    input_series:
      - { series: 'dgate_domain_certificate_failing{job="dgate", instance="a", namespace="shop", domain="www"}', values: 1x40 }
      - { series: 'dgate_domain_certificate_failing{job="dgate", instance="a", namespace="shop", domain="api"}', values: 1x10 0x30 }
    alert_rule_test:
      - { alertname: DGateCertificateFailing, eval_time: 10m }
      - alertname: DGateCertificateFailing
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, domain: www }
            exp_annotations:
              summary: Domain shop/www cannot obtain a certificate.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatecertificatefailing

  - name: DGateControllerStalled, also when its pods are gone, but not for the replica that waits
    interval: 1m
    input_series:
      - { series: 'dgate_controller_last_sync_timestamp_seconds{job="controller", instance="a"}', values: 0+60x10 }
      - { series: 'dgate_controller_last_sync_timestamp_seconds{job="controller", instance="b"}', values: 0x10 }
    alert_rule_test:
      - { alertname: DGateControllerStalled, eval_time: 10m }
      - alertname: DGateControllerStalled
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: critical, job: controller }
            exp_annotations:
              summary: The Kubernetes controller no longer updates routes and endpoints.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatecontrollerstalled

  - name: DGateIdentityProviderFailing, but not for a single failure
    interval: 1m
    input_series:
      - { series: 'dgate_identity_providers_failing{job="dgate", instance="a", namespace="shop", task="JWKS"}', values: 1x20 }
      - series: 'dgate_identity_providers_failing{job="dgate", instance="a", namespace="shop", task="OIDC login"}'
        values: 1x14 stale
    alert_rule_test:
      - { alertname: DGateIdentityProviderFailing, eval_time: 14m }
      - alertname: DGateIdentityProviderFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, task: JWKS }
            exp_annotations:
              summary: JWKS keeps failing at an identity provider.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateidentityproviderfailing

  - name: DGateUpstreamFailing for one hung replica of three, but not for a restart, rare failures or little traffic
    interval: 1m
    input_series:
      - { series: 'dgate_upstream_failures_total{job="dgate", namespace="shop", service="hung"}', values: 0+20x20 }
      - { series: 'dgate_upstream_duration_seconds_count{job="dgate", namespace="shop", service="hung"}', values: 0+60x20 }
      - { series: 'dgate_upstream_failures_total{job="dgate", namespace="shop", service="restarted"}', values: 0x3 60x17 }
      - { series: 'dgate_upstream_duration_seconds_count{job="dgate", namespace="shop", service="restarted"}', values: 0+60x20 }
      - { series: 'dgate_upstream_failures_total{job="dgate", namespace="shop", service="flaky"}', values: 0+1x20 }
      - { series: 'dgate_upstream_duration_seconds_count{job="dgate", namespace="shop", service="flaky"}', values: 0+60x20 }
      - { series: 'dgate_upstream_failures_total{job="dgate", namespace="shop", service="quiet"}', values: 0+1x20 }
      - { series: 'dgate_upstream_duration_seconds_count{job="dgate", namespace="shop", service="quiet"}', values: 0+1x20 }
    alert_rule_test:
      - { alertname: DGateUpstreamFailing, eval_time: 7m }
      - alertname: DGateUpstreamFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, service: hung }
            exp_annotations:
              summary: 33.33% of the attempts at service shop/hung get no response.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateupstreamfailing

  - name: DGateClusterCertificateExpiring, but not after a renewal
    interval: 1m
    input_series:
      - { series: 'dgate_cluster_certificate_expiring{job="dgate", instance="a"}', values: 0 1x20 }
      - { series: 'dgate_cluster_certificate_expiring{job="dgate", instance="b"}', values: 1x3 0x17 }
    alert_rule_test:
      - { alertname: DGateClusterCertificateExpiring, eval_time: 4m }
      - alertname: DGateClusterCertificateExpiring
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, instance: a }
            exp_annotations:
              summary: The cluster certificate of a expires soon or has expired.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclustercertificateexpiring

  - name: DGateClientCAExpiring, for each CA
    interval: 1m
    input_series:
      - { series: 'dgate_domain_client_ca_expiring{job="dgate", namespace="shop", domain="api", subject="CN=old"}', values: 0 1x20 }
      - { series: 'dgate_domain_client_ca_expiring{job="dgate", namespace="shop", domain="api", subject="CN=new"}', values: 0x21 }
    alert_rule_test:
      - { alertname: DGateClientCAExpiring, eval_time: 4m }
      - alertname: DGateClientCAExpiring
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, domain: api, subject: CN=old }
            exp_annotations:
              summary: The client CA CN=old of domain shop/api expires soon or has expired.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclientcaexpiring

  - name: DGateClientCertificateExpiring, but not after a renewal
    interval: 1m
    input_series:
      - { series: 'dgate_service_certificate_expiring{job="dgate", namespace="shop", service="bank"}', values: 0 1x20 }
      - { series: 'dgate_service_certificate_expiring{job="dgate", namespace="shop", service="renewed"}', values: 1x3 0x17 }
    alert_rule_test:
      - { alertname: DGateClientCertificateExpiring, eval_time: 4m }
      - alertname: DGateClientCertificateExpiring
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: shop, service: bank }
            exp_annotations:
              summary: The client certificate of service shop/bank expires soon or has expired.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgateclientcertificateexpiring

  - name: DGateLLMProviderThrottling, but not for a busy provider or a short outage
    interval: 1m
    input_series:
      - { series: 'dgate_llm_throttled_total{job="dgate", namespace="ai", route="chat", entry="m of broke"}', values: 0+2x20 }
      - { series: 'dgate_llm_successes_total{job="dgate", namespace="ai", route="chat", entry="m of broke"}', values: 90x20 }
      - { series: 'dgate_llm_throttled_total{job="dgate", namespace="ai", route="chat", entry="m of busy", instance="a"}', values: 0+50x20 }
      - { series: 'dgate_llm_successes_total{job="dgate", namespace="ai", route="chat", entry="m of busy", instance="b"}', values: 0+1x20 }
      - { series: 'dgate_llm_throttled_total{job="dgate", namespace="ai", route="chat", entry="m of brief"}', values: 0+50x3 150x17 }
    alert_rule_test:
      - { alertname: DGateLLMProviderThrottling, eval_time: 9m }
      - alertname: DGateLLMProviderThrottling
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: ai, route: chat, entry: m of broke }
            exp_annotations:
              summary: The LLM requests of route ai/chat get 402 or 429 from m of broke, and none succeeds.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatellmproviderthrottling

  - name: DGateSharedBudgetSpent, once for all nodes, until the limit is raised
    interval: 1m
    input_series:
      - series: 'dgate_shared_budget_spent{job="dgate", instance="a", namespace="ai", budget="company (cost per month)"}'
        values: 1x10 stale
      - series: 'dgate_shared_budget_spent{job="dgate", instance="b", namespace="ai", budget="company (cost per month)"}'
        values: 1x10 stale
    alert_rule_test:
      - { alertname: DGateSharedBudgetSpent, eval_time: 4m }
      - alertname: DGateSharedBudgetSpent
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: dgate, namespace: ai, budget: company (cost per month) }
            exp_annotations:
              summary: The shared budget ai/company (cost per month) is used up.
              runbook_url: https://github.com/dgate-io/caddy-dgate/blob/main/docs/troubleshooting.md#dgatesharedbudgetspent
      - { alertname: DGateSharedBudgetSpent, eval_time: 12m }
