# Alerting rules for Quorate. See docs/operations/metrics.md; deploy/monitoring/alerts.test.yml has their tests.
groups:
  - name: quorate-availability
    rules:
      - alert: QuorateNodeDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} does not answer scrapes."
          runbook: docs/operations/operations.md#runbook

      # A leader that has lost its followers still calls itself leader.
      - alert: QuorateMajorityDown
        expr: avg by (cluster) (up{job="quorate"}) <= 0.5
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No majority of the nodes of cluster {{ $labels.cluster }} answers scrapes."
          runbook: docs/operations/operations.md#there-is-no-leader

      # Not by roles: a leader keeps its role without a quorum, and its scrape may be the one that fails.
      - alert: QuorateNoLeader
        expr: max by (cluster) (quorate_ready) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no leader with a majority, and decides nothing."
          runbook: docs/operations/operations.md#there-is-no-leader

      - alert: QuorateNodeWithoutLeader
        expr: quorate_ready == 0 and on (cluster) max by (cluster) (quorate_ready) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} is cut off from the leader."
          runbook: docs/operations/operations.md#when-nodes-cannot-reach-each-other

      - alert: QuorateNodeStalled
        expr: quorate_stalled == 1
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} is stalled: its disk or its apply makes no progress."
          runbook: docs/operations/operations.md#a-node-is-stalled

      # A rolling restart of three nodes takes up to three elections.
      - alert: QuorateLeaderFlapping
        expr: max by (cluster) (changes(quorate_raft_term[15m])) > 5
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} has had more than 5 elections in 15 minutes."
          runbook: docs/operations/operations.md#leader-failover

      - alert: QuorateNodeProblem
        expr: quorate_has_problem == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} reports a problem: see `quorate cluster status`."
          runbook: docs/operations/operations.md#runbook

      - alert: QuoratePanics
        expr: increase(quorate_panics_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "A read or a projection has panicked on {{ $labels.instance }}: see its log."
          runbook: docs/reference/reads.md#when-a-read-panics

      # QuorateNodeProblem warns earlier. Lower the bound for certificates that live only days.
      - alert: QuorateCertificateExpiring
        expr: quorate_certificate_expiry_timestamp_seconds - time() < 7 * 24 * 3600
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 7 days, or has expired."
          runbook: docs/operations/security.md#renewing-certificates

  # A lag is compared with recent progress, so that one rule fits an idle cluster and a busy one.
  - name: quorate-lag
    rules:
      - alert: QuorateReplicationLag
        expr: quorate_replication_lag_entries > ignoring (peer) group_left delta(quorate_raft_applied_index[1m])
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.peer }} is over a minute behind the leader {{ $labels.instance }}."
          runbook: docs/operations/operations.md#when-nodes-cannot-reach-each-other

      - alert: QuorateApplyLag
        expr: quorate_apply_lag_entries > delta(quorate_raft_applied_index[1m])
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} is over a minute behind in applying its log."
          runbook: docs/operations/operations.md#monitoring

      - alert: QuorateProjectionLag
        expr: quorate_projection_lag_events > ignoring (projection) group_left delta(quorate_revision[5m])
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Projection {{ $labels.projection }} on {{ $labels.instance }} is over 5 minutes behind."
          runbook: docs/reference/projections.md#consistency-and-flushing

  - name: quorate-storage
    rules:
      # Every command waits for a sync.
      - alert: QuorateSlowFsync
        expr: histogram_quantile(0.99, rate(quorate_log_fsync_duration_seconds_bucket[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of log syncs on {{ $labels.instance }} is over 50 ms."
          runbook: docs/operations/operations.md#leader-failover

      - alert: QuorateDiskFillingUp
        expr: predict_linear(quorate_disk_free_bytes[6h], 24 * 3600) < 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "At this rate the data disk of {{ $labels.instance }} is full within a day."
          runbook: docs/operations/operations.md#low-disk-space

      - alert: QuorateDiskNearlyFull
        expr: quorate_disk_nearly_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} has less free space than disk.reserve_bytes."
          runbook: docs/operations/operations.md#low-disk-space

      - alert: QuorateArchiveFailing
        expr: max by (cluster) (quorate_archive_failing) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The archive of cluster {{ $labels.cluster }} is failing."
          runbook: docs/operations/archive.md#failures

      - alert: QuorateBackupOverdue
        expr: quorate_last_backup_age_seconds > 2 * quorate_backup_interval_seconds
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The newest backup of {{ $labels.instance }} is older than two intervals."
          runbook: docs/operations/operations.md#a-scheduled-backup-fails

      # A node that starts makes up for the current interval, however long that is.
      - alert: QuorateBackupMissing
        expr: quorate_backup_interval_seconds unless quorate_last_backup_age_seconds
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} has a backup schedule, and no backup since it started."
          runbook: docs/operations/operations.md#a-scheduled-backup-fails

  - name: quorate-channels
    rules:
      - alert: QuorateChannelBacklog
        expr: min by (cluster, channel) (quorate_channel_backlog_age_seconds) > 600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Channel {{ $labels.channel }} has a notification that is over 10 minutes old."
          runbook: docs/reference/channels.md#a-channel-fails

  - name: quorate-commands
    rules:
      - alert: QuorateOverloaded
        expr: |
          sum by (cluster) (rate(quorate_commands_total{outcome=~"overloaded|not_tried"}[5m]))
            / sum by (cluster) (rate(quorate_commands_total[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} sheds over 1% of its commands."
          runbook: docs/operations/operations.md#overload-and-backpressure

      # Longer than the range, so that a single failover does not fire it.
      - alert: QuorateUnknownOutcomes
        expr: sum by (cluster) (rate(quorate_commands_total{outcome="unknown"}[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Commands to cluster {{ $labels.cluster }} keep ending without a known outcome."
          runbook: docs/operations/operations.md#leader-failover

      - alert: QuorateKeyTableFillingUp
        expr: min by (cluster) (quorate_key_table_full_in_seconds) < 6 * 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "At this rate the idempotency key table of cluster {{ $labels.cluster }} is full within 6 hours."
          runbook: docs/reference/idempotency.md#a-full-table

      - alert: QuorateKeyTableNearlyFull
        expr: max by (cluster) (quorate_key_table_used / quorate_key_table_capacity) >= 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The idempotency key table of cluster {{ $labels.cluster }} is at least 90% full."
          runbook: docs/reference/idempotency.md#a-full-table

      - alert: QuorateBoundNearlyReached
        expr: max by (cluster, bound) (quorate_bound_used / quorate_bound_limit) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The bound {{ $labels.bound }} of cluster {{ $labels.cluster }} is at least 80% used."
          runbook: docs/operations/sizing.md#bounds

      - alert: QuorateRequestWindowShort
        expr: min by (cluster) (quorate_request_window_seconds) < 300
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} remembers request ids for less than 5 minutes."
          runbook: docs/operations/sizing.md#bounds

  - name: quorate-quotas
    rules:
      - alert: QuotaNearlyFull
        expr: max by (cluster, entity_id, resource_type, level) (quota_utilization) >= 90
        for: 15m
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.entity_id }} has taken {{ $value }}% of its {{ $labels.resource_type }}."
          runbook: docs/reference/quotas.md#limits

      - alert: QuotaDenying
        expr: sum by (cluster, entity_id, resource_type, level) (rate(quota_violations_total[5m])) > 0
        for: 15m
        labels:
          severity: info
        annotations:
          summary: "The {{ $labels.resource_type }} quota of {{ $labels.entity_id }} keeps denying requests."
          runbook: docs/reference/holds.md#reading-a-denial

      - alert: QuotaPreemptionOverdue
        expr: max by (cluster) (quorate_overdue_holds) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Preempted holds of cluster {{ $labels.cluster }} have outlasted their notice, and block guarantees."
          runbook: docs/operations/metrics.md#overdue-holds

  - name: quorate-envoy
    rules:
      - alert: QuorateEnvoyUndecided
        expr: |
          sum by (cluster) (rate(quorate_envoy_requests_total{outcome="undecided"}[5m]))
            / sum by (cluster) (rate(quorate_envoy_requests_total[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} leaves over 1% of Envoy's calls undecided."
          runbook: docs/integrations/envoy.md#during-a-failover

      - alert: QuorateEnvoyRejecting
        expr: |
          sum by (cluster) (rate(quorate_envoy_requests_total{outcome="rejected"}[5m]))
            / sum by (cluster) (rate(quorate_envoy_requests_total[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} rejects over 1% of Envoy's calls for other reasons than a limit."
          runbook: docs/integrations/envoy.md#answers

  - name: quorate-webhook
    rules:
      # Over a range, since `up` disappears with the last pod.
      - alert: QuorateWebhookDown
        expr: max by (cluster) (max_over_time(up{job="quorate-kube"}[1h])) unless on (cluster) quorate_kube_ready == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No replica of the webhook of {{ $labels.cluster }} is ready."
          runbook: docs/integrations/kubernetes.md#failures

      - alert: QuorateWebhookFailing
        expr: |
          sum by (cluster) (rate(quorate_kube_admissions_total{outcome=~"failed_.*|overloaded"}[5m]))
            / sum by (cluster) (rate(quorate_kube_admissions_total[5m])) > 0.01
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "The webhook of {{ $labels.cluster }} cannot decide over 1% of its admissions."
          runbook: docs/integrations/kubernetes.md#failures

      - alert: QuorateWebhookSlow
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(quorate_kube_admission_seconds_bucket[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of admissions in {{ $labels.cluster }} is over a second."
          runbook: docs/integrations/kubernetes.md#failures

      - alert: QuorateWebhookErrors
        expr: sum by (cluster) (rate(quorate_kube_errors_total[10m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Watches or repairs in {{ $labels.cluster }} keep failing: see the webhook's log."
          runbook: docs/integrations/kubernetes.md#failures

      # cert-manager renews a certificate of 90 days when 30 are left.
      - alert: QuorateWebhookCertificateExpiring
        expr: min by (cluster) (quorate_certificate_expiry_timestamp_seconds{job="quorate-kube"}) - time() < 21 * 24 * 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of the webhook of {{ $labels.cluster }} expires within 21 days."
          runbook: docs/operations/deployment.md#certificates-and-tokens
