# For `promtool test rules`. Each test has series that fire its alert and series that must not.
rule_files:
  - alerts.yml

evaluation_interval: 1m

tests:
  - name: a node stays down, another restarts, and a target of another job is down
    interval: 1m
    input_series:
      - series: up{cluster="a", instance="n1", job="quorate"}
        values: 1 0x9
      - series: up{cluster="a", instance="n2", job="quorate"}
        values: 1 1 1 0 0 1x5
      - series: up{cluster="a", instance="n3", job="other"}
        values: 0x10
    alert_rule_test:
      - {alertname: QuorateNodeDown, eval_time: 2m, exp_alerts: []}
      - alertname: QuorateNodeDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1, job: quorate}
            exp_annotations:
              summary: "Node n1 does not answer scrapes."
              runbook: docs/operations/operations.md#runbook

  - name: two of three nodes are down, and in another cluster one
    interval: 1m
    input_series:
      - series: up{cluster="a", instance="n1", job="quorate"}
        values: 1x5
      - series: up{cluster="a", instance="n2", job="quorate"}
        values: 0x5
      - series: up{cluster="a", instance="n3", job="quorate"}
        values: 1 1 0x3
      - series: up{cluster="b", instance="n4", job="quorate"}
        values: 1x5
      - series: up{cluster="b", instance="n5", job="quorate"}
        values: 1x5
      - series: up{cluster="b", instance="n6", job="quorate"}
        values: 0x5
    alert_rule_test:
      - {alertname: QuorateMajorityDown, eval_time: 2m, exp_alerts: []}
      - alertname: QuorateMajorityDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a}
            exp_annotations:
              summary: "No majority of the nodes of cluster a answers scrapes."
              runbook: docs/operations/operations.md#there-is-no-leader

  - name: one cluster loses its leader, and another fails over
    interval: 1m
    input_series:
      - series: quorate_ready{cluster="a", instance="n1"}
        values: 1 0x5
      - series: quorate_ready{cluster="b", instance="n2"}
        values: 1 0x5
      - series: quorate_ready{cluster="b", instance="n3"}
        values: 0 0 1x4
    alert_rule_test:
      - {alertname: QuorateNoLeader, eval_time: 1m, exp_alerts: []}
      - alertname: QuorateNoLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a}
            exp_annotations:
              summary: "Cluster a has no leader with a majority, and decides nothing."
              runbook: docs/operations/operations.md#there-is-no-leader

  - name: a leader is cut off from one follower, and then from both
    interval: 1m
    input_series:
      - series: quorate_is_leader{cluster="a", instance="n1"}
        values: 1x9
      - series: quorate_ready{cluster="a", instance="n1"}
        values: 1x4 0x4
      - series: quorate_ready{cluster="a", instance="n2"}
        values: 0x9
      - series: quorate_ready{cluster="a", instance="n3"}
        values: 1x4 0x4
    alert_rule_test:
      - {alertname: QuorateNoLeader, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateNoLeader
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a}
            exp_annotations:
              summary: "Cluster a has no leader with a majority, and decides nothing."
              runbook: docs/operations/operations.md#there-is-no-leader

  - name: a node is cut off, and another cluster has no leader at all
    interval: 1m
    input_series:
      - series: quorate_ready{cluster="a", instance="n1"}
        values: 1 0x5
      - series: quorate_ready{cluster="a", instance="n2"}
        values: 1x6
      - series: quorate_ready{cluster="a", instance="n3"}
        values: 1x6
      - series: quorate_ready{cluster="b", instance="n4"}
        values: 0x6
    alert_rule_test:
      - {alertname: QuorateNodeWithoutLeader, eval_time: 2m, exp_alerts: []}
      - alertname: QuorateNodeWithoutLeader
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1}
            exp_annotations:
              summary: "Node n1 is cut off from the leader."
              runbook: docs/operations/operations.md#when-nodes-cannot-reach-each-other

  - name: an election every minute, and a rolling restart
    interval: 1m
    input_series:
      - series: quorate_raft_term{cluster="a", instance="n1"}
        values: 1+1x10
      - series: quorate_raft_term{cluster="b", instance="n2"}
        values: 1 2 3 4x7
      - series: quorate_raft_term{cluster="b", instance="n3"}
        values: 1 2 3 4x7
    alert_rule_test:
      - {alertname: QuorateLeaderFlapping, eval_time: 5m, exp_alerts: []}
      - alertname: QuorateLeaderFlapping
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "Cluster a has had more than 5 elections in 15 minutes."
              runbook: docs/operations/operations.md#leader-failover

  - name: a problem lasts, and another passes
    interval: 1m
    input_series:
      - series: quorate_has_problem{cluster="a", instance="n1"}
        values: 1x10
      - series: quorate_has_problem{cluster="a", instance="n2"}
        values: 1 1 0x8
    alert_rule_test:
      - {alertname: QuorateNodeProblem, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateNodeProblem
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1}
            exp_annotations:
              summary: "Node n1 reports a problem: see `quorate cluster status`."
              runbook: docs/operations/operations.md#runbook

  - name: a follower is stuck, and another trails a busy leader
    interval: 1m
    input_series:
      - series: quorate_raft_applied_index{cluster="a", instance="n1"}
        values: 0+60000x20
      - series: quorate_replication_lag_entries{cluster="a", instance="n1", peer="2"}
        values: 0+60000x20
      - series: quorate_replication_lag_entries{cluster="a", instance="n1", peer="3"}
        values: 5000x20
    alert_rule_test:
      - {alertname: QuorateReplicationLag, eval_time: 5m, exp_alerts: []}
      - alertname: QuorateReplicationLag
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1, peer: "2"}
            exp_annotations:
              summary: "Node 2 is over a minute behind the leader n1."
              runbook: docs/operations/operations.md#when-nodes-cannot-reach-each-other

  - name: a node applies nothing, one is busy, and one is idle
    interval: 1m
    input_series:
      - series: quorate_raft_applied_index{cluster="a", instance="n1"}
        values: 100x20
      - series: quorate_apply_lag_entries{cluster="a", instance="n1"}
        values: 3x20
      - series: quorate_raft_applied_index{cluster="a", instance="n2"}
        values: 0+60000x20
      - series: quorate_apply_lag_entries{cluster="a", instance="n2"}
        values: 5000x20
      - series: quorate_raft_applied_index{cluster="a", instance="n3"}
        values: 100x20
      - series: quorate_apply_lag_entries{cluster="a", instance="n3"}
        values: 0x20
    alert_rule_test:
      - {alertname: QuorateApplyLag, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateApplyLag
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1}
            exp_annotations:
              summary: "Node n1 is over a minute behind in applying its log."
              runbook: docs/operations/operations.md#monitoring

  - name: a projection is stuck, and another buffers
    interval: 1m
    input_series:
      - series: quorate_revision{cluster="a", instance="n1"}
        values: 0+100000x30
      - series: quorate_projection_lag_events{cluster="a", instance="n1", projection="usage"}
        values: 0+100000x30
      - series: quorate_projection_lag_events{cluster="a", instance="n1", projection="history"}
        values: 131072x30
    alert_rule_test:
      - {alertname: QuorateProjectionLag, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateProjectionLag
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1, projection: usage}
            exp_annotations:
              summary: "Projection usage on n1 is over 5 minutes behind."
              runbook: docs/reference/projections.md#consistency-and-flushing

  - name: a tenth of the syncs is slow, and a thousandth
    interval: 1m
    input_series:
      - series: quorate_log_fsync_duration_seconds_bucket{cluster="a", instance="n1", le="0.05"}
        values: 0+900x20
      - series: quorate_log_fsync_duration_seconds_bucket{cluster="a", instance="n1", le="0.1"}
        values: 0+1000x20
      - series: quorate_log_fsync_duration_seconds_bucket{cluster="a", instance="n1", le="+Inf"}
        values: 0+1000x20
      - series: quorate_log_fsync_duration_seconds_bucket{cluster="a", instance="n2", le="0.05"}
        values: 0+999x20
      - series: quorate_log_fsync_duration_seconds_bucket{cluster="a", instance="n2", le="0.1"}
        values: 0+1000x20
      - series: quorate_log_fsync_duration_seconds_bucket{cluster="a", instance="n2", le="+Inf"}
        values: 0+1000x20
    alert_rule_test:
      - {alertname: QuorateSlowFsync, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateSlowFsync
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1}
            exp_annotations:
              summary: "The 99th percentile of log syncs on n1 is over 50 ms."
              runbook: docs/operations/operations.md#leader-failover

  - name: a disk lasts 10 hours, and another a week
    interval: 1m
    input_series:
      - series: quorate_disk_free_bytes{cluster="a", instance="n1"}
        values: 600000-1000x120
      - series: quorate_disk_free_bytes{cluster="a", instance="n2"}
        values: 600000-60x120
    alert_rule_test:
      - {alertname: QuorateDiskFillingUp, eval_time: 30m, exp_alerts: []}
      - alertname: QuorateDiskFillingUp
        eval_time: 90m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1}
            exp_annotations:
              summary: "At this rate the data disk of n1 is full within a day."
              runbook: docs/operations/operations.md#low-disk-space

  - name: a disk falls below the reserve
    interval: 1m
    input_series:
      - series: quorate_disk_nearly_full{cluster="a", instance="n1"}
        values: 0 1x5
      - series: quorate_disk_nearly_full{cluster="a", instance="n2"}
        values: 0x6
    alert_rule_test:
      - {alertname: QuorateDiskNearlyFull, eval_time: 1m, exp_alerts: []}
      - alertname: QuorateDiskNearlyFull
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a, instance: n1}
            exp_annotations:
              summary: "Node n1 has less free space than disk.reserve_bytes."
              runbook: docs/operations/operations.md#low-disk-space

  # Time starts at 0, and 7 days are 604800 s.
  - name: a certificate enters its last week after 10 minutes, and another is renewed in time
    interval: 1m
    input_series:
      - series: quorate_certificate_expiry_timestamp_seconds{cluster="a", instance="n1"}
        values: 605400x30
      - series: quorate_certificate_expiry_timestamp_seconds{cluster="a", instance="n2"}
        values: 605400x20 31536000x9
    alert_rule_test:
      - {alertname: QuorateCertificateExpiring, eval_time: 25m, exp_alerts: []}
      - alertname: QuorateCertificateExpiring
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a, instance: n1}
            exp_annotations:
              summary: "A certificate of n1 expires within 7 days, or has expired."
              runbook: docs/operations/security.md#renewing-certificates

  - name: hourly backups stop, and a daily one is not due
    interval: 1m
    input_series:
      - series: quorate_backup_interval_seconds{cluster="a", instance="n1"}
        values: 3600x150
      - series: quorate_last_backup_age_seconds{cluster="a", instance="n1"}
        values: 0+60x150
      - series: quorate_backup_interval_seconds{cluster="a", instance="n2"}
        values: 86400x150
      - series: quorate_last_backup_age_seconds{cluster="a", instance="n2"}
        values: 0+60x150
    alert_rule_test:
      - {alertname: QuorateBackupOverdue, eval_time: 130m, exp_alerts: []}
      - alertname: QuorateBackupOverdue
        eval_time: 140m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1}
            exp_annotations:
              summary: "The newest backup of n1 is older than two intervals."
              runbook: docs/operations/operations.md#a-scheduled-backup-fails

  - name: the first backup never comes, and another takes 10 minutes
    interval: 1m
    input_series:
      - series: quorate_backup_interval_seconds{cluster="a", instance="n1"}
        values: 3600x40
      - series: quorate_backup_interval_seconds{cluster="a", instance="n2"}
        values: 3600x40
      - series: quorate_last_backup_age_seconds{cluster="a", instance="n2"}
        values: _x10 600+60x30
    alert_rule_test:
      - {alertname: QuorateBackupMissing, eval_time: 29m, exp_alerts: []}
      - alertname: QuorateBackupMissing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1}
            exp_annotations:
              summary: "Node n1 has a backup schedule, and no backup since it started."
              runbook: docs/operations/operations.md#a-scheduled-backup-fails

  - name: a cluster sheds 1.2%, and another only denies
    interval: 1m
    input_series:
      - series: quorate_commands_total{cluster="a", instance="n1", outcome="applied"}
        values: 0+988x20
      - series: quorate_commands_total{cluster="a", instance="n1", outcome="overloaded"}
        values: 0+6x20
      - series: quorate_commands_total{cluster="a", instance="n2", outcome="not_tried"}
        values: 0+6x20
      - series: quorate_commands_total{cluster="b", instance="n3", outcome="denied"}
        values: 0+999x20
      - series: quorate_commands_total{cluster="b", instance="n3", outcome="overloaded"}
        values: 0+1x20
    alert_rule_test:
      - {alertname: QuorateOverloaded, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateOverloaded
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "Cluster a sheds over 1% of its commands."
              runbook: docs/operations/operations.md#overload-and-backpressure

  - name: unknown outcomes go on, and one failover causes many
    interval: 1m
    input_series:
      - series: quorate_commands_total{cluster="a", instance="n1", outcome="unknown"}
        values: 0+1x20
      - series: quorate_commands_total{cluster="b", instance="n2", outcome="unknown"}
        values: 0x11 500x8
    alert_rule_test:
      - {alertname: QuorateUnknownOutcomes, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateUnknownOutcomes
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "Commands to cluster a keep ending without a known outcome."
              runbook: docs/operations/operations.md#leader-failover

  - name: a table is 90% full, and another 89%
    interval: 1m
    input_series:
      - series: quorate_key_table_used{cluster="a", instance="n1"}
        values: 900x10
      - series: quorate_key_table_capacity{cluster="a", instance="n1"}
        values: 1000x10
      - series: quorate_key_table_used{cluster="b", instance="n2"}
        values: 890x10
      - series: quorate_key_table_capacity{cluster="b", instance="n2"}
        values: 1000x10
    alert_rule_test:
      - {alertname: QuorateKeyTableNearlyFull, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateKeyTableNearlyFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "The idempotency key table of cluster a is at least 90% full."
              runbook: docs/reference/idempotency.md#a-full-table

  - name: one of two nodes stalls
    interval: 1m
    input_series:
      - series: quorate_stalled{cluster="a", instance="n1"}
        values: 0 0 1
      - series: quorate_stalled{cluster="a", instance="n2"}
        values: 0 0 0
    alert_rule_test:
      - {alertname: QuorateNodeStalled, eval_time: 1m, exp_alerts: []}
      - alertname: QuorateNodeStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a, instance: n1}
            exp_annotations:
              summary: "Node n1 is stalled: its disk or its apply makes no progress."
              runbook: docs/operations/operations.md#a-node-is-stalled

  - name: one of two bounds is nearly reached, and one of two clusters forgets request ids early
    interval: 1m
    input_series:
      - series: quorate_bound_used{cluster="a", instance="n1", bound="keys"}
        values: 80x20
      - series: quorate_bound_limit{cluster="a", instance="n1", bound="keys"}
        values: 100x20
      - series: quorate_bound_used{cluster="a", instance="n1", bound="holds"}
        values: 79x20
      - series: quorate_bound_limit{cluster="a", instance="n1", bound="holds"}
        values: 100x20
      - series: quorate_request_window_seconds{cluster="a", instance="n1"}
        values: 300x20
      - series: quorate_request_window_seconds{cluster="b", instance="n2"}
        values: 299x20
    alert_rule_test:
      - {alertname: QuorateBoundNearlyReached, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateBoundNearlyReached
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, bound: keys}
            exp_annotations:
              summary: "The bound keys of cluster a is at least 80% used."
              runbook: docs/operations/sizing.md#bounds
      - {alertname: QuorateRequestWindowShort, eval_time: 14m, exp_alerts: []}
      - alertname: QuorateRequestWindowShort
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: b}
            exp_annotations:
              summary: "Cluster b remembers request ids for less than 5 minutes."
              runbook: docs/operations/sizing.md#bounds

  - name: two nodes export a full quota and a half-full one
    interval: 1m
    input_series:
      - series: quota_utilization{cluster="a", instance="n1", entity_id="acme", resource_type="vcpus", level="org"}
        values: 95x20
      - series: quota_utilization{cluster="a", instance="n2", entity_id="acme", resource_type="vcpus", level="org"}
        values: 95x20
      - series: quota_utilization{cluster="a", instance="n1", entity_id="beta", resource_type="vcpus", level="org"}
        values: 50x20
      - series: quota_utilization{cluster="a", instance="n2", entity_id="beta", resource_type="vcpus", level="org"}
        values: 50x20
    alert_rule_test:
      - {alertname: QuotaNearlyFull, eval_time: 14m, exp_alerts: []}
      - alertname: QuotaNearlyFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: info, cluster: a, entity_id: acme, resource_type: vcpus, level: org}
            exp_annotations:
              summary: "acme has taken 95% of its vcpus."
              runbook: docs/reference/quotas.md#limits

  - name: a quota denies on two nodes in turn, and another denied once
    interval: 1m
    input_series:
      - series: quota_violations_total{cluster="a", instance="n1", entity_id="acme", resource_type="vcpus", level="org"}
        values: 0+1x10 10x19
      - series: quota_violations_total{cluster="a", instance="n2", entity_id="acme", resource_type="vcpus", level="org"}
        values: 0x10 1+1x19
      - series: quota_violations_total{cluster="a", instance="n1", entity_id="beta", resource_type="vcpus", level="org"}
        values: 0x17 9x12
    alert_rule_test:
      - {alertname: QuotaDenying, eval_time: 15m, exp_alerts: []}
      - alertname: QuotaDenying
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: info, cluster: a, entity_id: acme, resource_type: vcpus, level: org}
            exp_annotations:
              summary: "The vcpus quota of acme keeps denying requests."
              runbook: docs/reference/holds.md#reading-a-denial

  - name: a channel is stuck, and another only on a node that lags
    interval: 1m
    input_series:
      - series: quorate_channel_backlog_age_seconds{cluster="a", instance="n1", channel="ops"}
        values: 0+60x20
      - series: quorate_channel_backlog_age_seconds{cluster="a", instance="n1", channel="mail"}
        values: 0x20
      - series: quorate_channel_backlog_age_seconds{cluster="a", instance="n2", channel="mail"}
        values: 0+60x20
    alert_rule_test:
      - {alertname: QuorateChannelBacklog, eval_time: 14m, exp_alerts: []}
      - alertname: QuorateChannelBacklog
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, channel: ops}
            exp_annotations:
              summary: "Channel ops has a notification that is over 10 minutes old."
              runbook: docs/reference/channels.md#a-channel-fails

  - name: a read panics on one node, and did long ago on another
    interval: 1m
    input_series:
      - series: quorate_panics_total{cluster="a", instance="n1"}
        values: 0x4 1x25
      - series: quorate_panics_total{cluster="a", instance="n2"}
        values: 3x30
    alert_rule_test:
      - {alertname: QuoratePanics, eval_time: 4m, exp_alerts: []}
      - alertname: QuoratePanics
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, instance: n1}
            exp_annotations:
              summary: "A read or a projection has panicked on n1: see its log."
              runbook: docs/reference/reads.md#when-a-read-panics
      - {alertname: QuoratePanics, eval_time: 25m, exp_alerts: []}

  - name: one archive fails
    interval: 1m
    input_series:
      - series: quorate_archive_failing{cluster="a", instance="n1"}
        values: 1x20
      - series: quorate_archive_failing{cluster="b", instance="n2"}
        values: 0x20
    alert_rule_test:
      - {alertname: QuorateArchiveFailing, eval_time: 9m, exp_alerts: []}
      - alertname: QuorateArchiveFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "The archive of cluster a is failing."
              runbook: docs/operations/archive.md#failures

  - name: one key table fills soon
    interval: 1m
    input_series:
      - series: quorate_key_table_full_in_seconds{cluster="a", instance="n1"}
        values: 3600x20
      - series: quorate_key_table_full_in_seconds{cluster="b", instance="n2"}
        values: 80000x20
    alert_rule_test:
      - {alertname: QuorateKeyTableFillingUp, eval_time: 14m, exp_alerts: []}
      - alertname: QuorateKeyTableFillingUp
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "At this rate the idempotency key table of cluster a is full within 6 hours."
              runbook: docs/reference/idempotency.md#a-full-table

  - name: one victim stays overdue, and another is released late
    interval: 1m
    input_series:
      - series: quorate_overdue_holds{cluster="a", instance="n1"}
        values: 1x10
      - series: quorate_overdue_holds{cluster="b", instance="n2"}
        values: 1x2 0x7
    alert_rule_test:
      - {alertname: QuotaPreemptionOverdue, eval_time: 4m, exp_alerts: []}
      - alertname: QuotaPreemptionOverdue
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "Preempted holds of cluster a have outlasted their notice, and block guarantees."
              runbook: docs/operations/metrics.md#overdue-holds

  - name: calls of Envoy stay undecided, and others are denied
    interval: 1m
    input_series:
      - series: quorate_envoy_requests_total{cluster="a", outcome="undecided"}
        values: 0+2x20
      - series: quorate_envoy_requests_total{cluster="a", outcome="admitted"}
        values: 0+98x20
      - series: quorate_envoy_requests_total{cluster="b", outcome="undecided"}
        values: 0+1x20
      - series: quorate_envoy_requests_total{cluster="b", outcome="denied"}
        values: 0+200x20
    alert_rule_test:
      - {alertname: QuorateEnvoyUndecided, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateEnvoyUndecided
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "Cluster a leaves over 1% of Envoy's calls undecided."
              runbook: docs/integrations/envoy.md#during-a-failover

  - name: calls of Envoy are rejected, and others are denied
    interval: 1m
    input_series:
      - series: quorate_envoy_requests_total{cluster="a", outcome="rejected"}
        values: 0+2x20
      - series: quorate_envoy_requests_total{cluster="a", outcome="admitted"}
        values: 0+98x20
      - series: quorate_envoy_requests_total{cluster="b", outcome="rejected"}
        values: 0+1x20
      - series: quorate_envoy_requests_total{cluster="b", outcome="denied"}
        values: 0+200x20
    alert_rule_test:
      - {alertname: QuorateEnvoyRejecting, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateEnvoyRejecting
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "Cluster a rejects over 1% of Envoy's calls for other reasons than a limit."
              runbook: docs/integrations/envoy.md#answers

  - name: the only replica of a webhook turns unready and goes, and another webhook has one left
    interval: 1m
    input_series:
      - series: up{cluster="a", job="quorate-kube"}
        values: 1 stale
      - series: quorate_kube_ready{cluster="a"}
        values: 1 0 stale
      - series: up{cluster="b", job="quorate-kube"}
        values: 1x9
      - series: quorate_kube_ready{cluster="b", instance="w1"}
        values: 1x9
      - series: quorate_kube_ready{cluster="b", instance="w2"}
        values: 0x9
    alert_rule_test:
      - {alertname: QuorateWebhookDown, eval_time: 2m, exp_alerts: []}
      - alertname: QuorateWebhookDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a}
            exp_annotations:
              summary: "No replica of the webhook of a is ready."
              runbook: docs/integrations/kubernetes.md#failures

  - name: a webhook fails open, and another denies
    interval: 1m
    input_series:
      - series: quorate_kube_admissions_total{cluster="a", outcome="failed_open"}
        values: 0+2x20
      - series: quorate_kube_admissions_total{cluster="a", outcome="admitted"}
        values: 0+98x20
      - series: quorate_kube_admissions_total{cluster="b", outcome="failed_open"}
        values: 0+1x20
      - series: quorate_kube_admissions_total{cluster="b", outcome="denied"}
        values: 0+200x20
    alert_rule_test:
      - {alertname: QuorateWebhookFailing, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateWebhookFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a}
            exp_annotations:
              summary: "The webhook of a cannot decide over 1% of its admissions."
              runbook: docs/integrations/kubernetes.md#failures

  - name: a tenth of the admissions of one webhook is slow
    interval: 1m
    input_series:
      - series: quorate_kube_admission_seconds_bucket{cluster="a", le="1"}
        values: 0+90x20
      - series: quorate_kube_admission_seconds_bucket{cluster="a", le="2"}
        values: 0+100x20
      - series: quorate_kube_admission_seconds_bucket{cluster="a", le="+Inf"}
        values: 0+100x20
      - series: quorate_kube_admission_seconds_bucket{cluster="b", le="1"}
        values: 0+100x20
      - series: quorate_kube_admission_seconds_bucket{cluster="b", le="2"}
        values: 0+100x20
      - series: quorate_kube_admission_seconds_bucket{cluster="b", le="+Inf"}
        values: 0+100x20
    alert_rule_test:
      - {alertname: QuorateWebhookSlow, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateWebhookSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "The 99th percentile of admissions in a is over a second."
              runbook: docs/integrations/kubernetes.md#failures

  - name: one controller keeps failing, and another fails once
    interval: 1m
    input_series:
      - series: quorate_kube_errors_total{cluster="a"}
        values: 0+1x20
      - series: quorate_kube_errors_total{cluster="b"}
        values: 0 1x19
    alert_rule_test:
      - {alertname: QuorateWebhookErrors, eval_time: 15m, exp_alerts: []}
      - alertname: QuorateWebhookErrors
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "Watches or repairs in a keep failing: see the webhook's log."
              runbook: docs/integrations/kubernetes.md#failures

  - name: the certificates of two webhooks have 20 and 22 days left
    interval: 1m
    input_series:
      - series: quorate_certificate_expiry_timestamp_seconds{cluster="a", job="quorate-kube"}
        values: 1728000x20
      - series: quorate_certificate_expiry_timestamp_seconds{cluster="b", job="quorate-kube"}
        values: 1900800x20
    alert_rule_test:
      - {alertname: QuorateWebhookCertificateExpiring, eval_time: 14m, exp_alerts: []}
      - alertname: QuorateWebhookCertificateExpiring
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "The certificate of the webhook of a expires within 21 days."
              runbook: docs/operations/deployment.md#certificates-and-tokens
