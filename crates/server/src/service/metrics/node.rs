//! The gauges of the node itself.

use prometheus::Registry;
use quorate_node::Node;
use quorate_proto::v1::{NodeStatus, Role};

use super::{gauge, gauges};

pub(super) fn collect(
    registry: &Registry,
    node: &Node,
    status: &NodeStatus,
    backup_interval_ms: Option<u64>,
) {
    let backlog = node.backlog();
    let idempotency = status.idempotency.clone().unwrap_or_default();
    let whole = [
        ("quorate_is_leader", "1 on the leader.", u64::from(status.role() == Role::Leader)),
        ("quorate_has_leader", "1 while this node knows a leader.", u64::from(status.leader_id != 0)),
        (
            "quorate_quorum_lost",
            "1 while this node has no leader with a quorum.",
            u64::from(status.quorum_lost),
        ),
        (
            "quorate_stalled",
            "1 while this node's disk or apply makes no progress.",
            u64::from(status.stalled),
        ),
        (
            "quorate_long_reads",
            "Long reads that run or wait in the read pool.",
            node.read_pool().reads() as u64,
        ),
        (
            "quorate_has_problem",
            "1 while `cluster status` shows a problem.",
            u64::from(!status.problem.is_empty()),
        ),
        (
            "quorate_security_warnings",
            "How many security warnings `cluster status` shows.",
            status.security_warnings.len() as u64,
        ),
        ("quorate_raft_term", "The Raft term; it rises with every election.", status.term),
        ("quorate_raft_applied_index", "The last applied log index.", status.applied_index),
        (
            "quorate_apply_lag_entries",
            "Log entries that this node has and has not applied.",
            status.last_log_index.saturating_sub(status.applied_index),
        ),
        ("quorate_revision", "The last event that this node has applied.", status.revision),
        (
            "quorate_write_queue_commands",
            "Commands that wait for their outcome here.",
            backlog.commands as u64,
        ),
        ("quorate_write_queue_bytes", "Their size.", backlog.bytes as u64),
        ("quorate_read_queue_requests", "Reads that wait for a read index.", backlog.reads as u64),
        ("quorate_disk_free_bytes", "Free space on the data disk.", status.disk_free_bytes),
        ("quorate_disk_nearly_full", "1 below disk.reserve_bytes.", u64::from(status.disk_nearly_full)),
        (
            "quorate_key_table_used",
            "What idempotency keys count against the capacity.",
            idempotency.key_table_used,
        ),
        ("quorate_key_table_capacity", "The capacity for idempotency keys.", idempotency.key_capacity),
    ];
    for (name, help, value) in whole {
        gauge(registry, name, help, value as f64);
    }

    let info = gauges(registry, "quorate_info", "Always 1.", &["cluster_name", "node_id", "version"]);
    info.with_label_values(&[node.cluster(), &node.id().to_string(), &status.version]).set(1.0);

    let help = "On the leader: log entries that a peer has not acknowledged.";
    let lags = gauges(registry, "quorate_replication_lag_entries", help, &["peer"]);
    for (peer, lag) in backlog.replication {
        lags.with_label_values(&[peer.to_string()]).set(lag as f64);
    }

    let help = "Events that a projection does not show yet.";
    let lags = gauges(registry, "quorate_projection_lag_events", help, &["projection"]);
    for progress in node.projections() {
        let lag = status.revision.saturating_sub(progress.revision);
        lags.with_label_values(&[progress.about.name]).set(lag as f64);
    }

    let used = gauges(registry, "quorate_bound_used", "The use of the fullest bound of a kind.", &["bound"]);
    let limits = gauges(registry, "quorate_bound_limit", "The limit of that bound.", &["bound"]);
    for bound in &status.bounds {
        used.with_label_values(&[&bound.name]).set(bound.used as f64);
        limits.with_label_values(&[&bound.name]).set(bound.limit as f64);
    }

    let seconds = |ms: u64| ms as f64 / 1_000.0;
    let archived = status.archived_revision;
    let optional = [
        (
            "quorate_archive_failing",
            "1 while the archive cannot be written or read back.",
            archived.map(|_| status.archive_failing.into()),
        ),
        (
            "quorate_archive_lag_events",
            "Events that this node has not seen in the archive.",
            archived.map(|last| status.revision.saturating_sub(last) as f64),
        ),
        (
            "quorate_disk_full_in_seconds",
            "Until free space falls to the reserve.",
            Some(status.disk_full_in_ms.map_or(f64::INFINITY, seconds)),
        ),
        (
            "quorate_key_table_full_in_seconds",
            "Until the key table, or a tenant's share of it, is full.",
            Some(idempotency.key_table_full_in_ms.map_or(f64::INFINITY, seconds)),
        ),
        (
            "quorate_request_window_seconds",
            "For how long a retry under a request id is answered.",
            status.idempotency.as_ref().map(|it| seconds(it.request_window_ms)),
        ),
    ];
    for (name, help, value) in optional {
        value.into_iter().for_each(|value| gauge(registry, name, help, value));
    }
    if let Some(interval) = backup_interval_ms {
        gauge(
            registry,
            "quorate_backup_interval_seconds",
            "The time between scheduled backups.",
            seconds(interval),
        );
    }
    if status.certificate_expires_at_ms > 0 {
        let help = "When the first of this node's certificates expires.";
        gauge(
            registry,
            "quorate_certificate_expiry_timestamp_seconds",
            help,
            seconds(status.certificate_expires_at_ms),
        );
    }
    if status.last_backup_ms > 0 {
        let age = seconds(status.clock_ms.saturating_sub(status.last_backup_ms));
        gauge(registry, "quorate_last_backup_age_seconds", "The age of the newest scheduled backup.", age);
    }
}
