//! Below cluster version 16 a node takes no command, and does all that an operator needs to get there. `data` and
//! `killed` check the answers of the same directories.

use futures_util::future::join_all;
use quorate::proto::v1;
use quorate::proto::v1::cluster_client::ClusterClient;
use quorate::proto::v1::ledger_client::LedgerClient;
use quorate::proto::v1::quotas_client::QuotasClient;
use quorate_ledger::value::version::{NEWEST, OLDEST_SERVED};
use serde_json::json;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use crate::data::{assert_extends, check};
use crate::killed::KILLED_16;
use crate::nodes::{Nodes, restore, text, unpack, with_nodes};
use crate::{FORMAT_12, FORMAT_13, FORMAT_14, FORMAT_15, FORMAT_16, Release};

#[derive(Debug, Clone, Copy)]
enum Kind {
    Command,
    DryRun,
    AtomicBatch,
    Batch,
}

/// A call that creates a scope. It goes by plain gRPC, since our client would refuse it before the node could.
struct Write {
    kind: Kind,
    channel: Channel,
    request_id: String,
    path: String,
}

#[derive(Debug, PartialEq)]
enum Answer {
    Granted { replayed: bool },
    Refused { code: Code, reason: String, message: String },
}

impl From<Status> for Answer {
    fn from(status: Status) -> Self {
        let reason = status.get_details_error_info().map(|info| info.reason).unwrap_or_default();
        Self::Refused { code: status.code(), reason, message: status.message().to_owned() }
    }
}

impl Write {
    async fn of_each_kind_at_each_node(nodes: &Nodes, name: &str) -> Vec<Self> {
        let mut writes = Vec::new();
        for node in 0..nodes.count() {
            let channel = nodes.channel(node).await;
            for kind in [Kind::Command, Kind::DryRun, Kind::AtomicBatch, Kind::Batch] {
                let path = format!("{name}-{}", writes.len());
                writes.push(Self { kind, channel: channel.clone(), request_id: nodes.request_id(), path });
            }
        }
        writes
    }

    async fn send(&self) -> Result<Answer, Status> {
        let (request_id, channel) = (self.request_id.clone(), self.channel.clone());
        let create = v1::CreateScopeRequest { path: self.path.clone(), ..Default::default() };
        if let Kind::Command | Kind::DryRun = self.kind {
            let validate_only = matches!(self.kind, Kind::DryRun);
            let request = v1::CreateScopeRequest { request_id, validate_only, ..create };
            let response = QuotasClient::new(channel).create_scope(request).await?.into_inner();
            return Ok(Answer::Granted { replayed: response.replayed });
        }
        let atomic = matches!(self.kind, Kind::AtomicBatch);
        let (request_id, own_id) =
            if atomic { (request_id, String::new()) } else { (String::new(), request_id) };
        let create = v1::CreateScopeRequest { request_id: own_id, ..create };
        let command = Some(v1::batch_command::Command::CreateScope(create));
        let request = v1::BatchRequest {
            request_id,
            atomic,
            commands: vec![v1::BatchCommand { tag: 0, command }],
            ..Default::default()
        };
        let result = LedgerClient::new(channel).batch(request).await?.into_inner().results.remove(0);
        Ok(match Code::from(result.code) {
            Code::Ok => Answer::Granted { replayed: result.replayed },
            code => Answer::Refused { code, reason: result.reason, message: result.message },
        })
    }

    async fn assert_granted(&self) {
        let answer = self.send().await.unwrap_or_else(Answer::from);
        assert_eq!(answer, Answer::Granted { replayed: false }, "{:?}", self.kind);
    }

    async fn assert_refused(&self) {
        let answer = self.send().await.unwrap_or_else(Answer::from);
        let Answer::Refused { code, reason, message } = answer else { panic!("{:?} is granted", self.kind) };
        assert_eq!((code, reason.as_str()), (Code::FailedPrecondition, "UPGRADE_REQUIRED"), "{message}");
        assert!(message.contains("quorate cluster upgrade"), "{message}");
    }
}

async fn revision(nodes: &Nodes) -> u64 {
    let mut cluster = ClusterClient::new(nodes.channel(0).await);
    let settings = cluster.get_cluster_settings(v1::GetClusterSettingsRequest::default()).await;
    settings.expect("the settings").into_inner().revision
}

/// Returns as soon as one node has applied the upgrade, when the others may not have.
async fn until_one_node_is_upgraded(nodes: &Nodes) {
    let channels = join_all((0..nodes.count()).map(|node| nodes.channel(node))).await;
    for channel in channels.into_iter().cycle() {
        let status =
            ClusterClient::new(channel).status(v1::StatusRequest { digest: false, local: true }).await;
        if status.expect("a status").into_inner().nodes[0].cluster_version == NEWEST {
            return;
        }
    }
}

fn is_backed_up_upgraded_and_written(release: &Release) {
    let folder = unpack(&release.file("cluster.tar.gz"));
    let backup = folder.path().join("before.backup");
    with_nodes(folder.path(), release.stopped_ms, async |nodes| {
        let writes = Write::of_each_kind_at_each_node(nodes, "new").await;
        if release.format < OLDEST_SERVED {
            let before = revision(nodes).await;
            join_all(writes.iter().map(Write::assert_refused)).await;
            assert_eq!(revision(nodes).await, before, "a refusal has left an event");
        } else {
            let served = Write::of_each_kind_at_each_node(nodes, "served").await;
            join_all(served.iter().map(Write::assert_granted)).await;
        }

        nodes.ask(0, &["backup", "create", "-o", text(&backup)]).await;
        let report = nodes.ask(0, &["backup", "verify", text(&backup)]).await.remove(0);
        assert_extends(&report, &json!({"cluster_version": release.format}), "the backup");

        let written = async {
            until_one_node_is_upgraded(nodes).await;
            join_all(writes.iter().map(Write::assert_granted)).await;
        };
        tokio::join!(nodes.upgrade_from(release.format), written);
        nodes.verify_export(0, &[]).await;
    });
}

#[test]
fn format_12_makes_a_backup_and_takes_commands_only_after_the_upgrade() {
    is_backed_up_upgraded_and_written(&FORMAT_12);
}

#[test]
fn format_13_makes_a_backup_and_takes_commands_only_after_the_upgrade() {
    is_backed_up_upgraded_and_written(&FORMAT_13);
}

#[test]
fn format_14_makes_a_backup_and_takes_commands_only_after_the_upgrade() {
    is_backed_up_upgraded_and_written(&FORMAT_14);
}

#[test]
fn format_15_makes_a_backup_and_takes_commands_only_after_the_upgrade() {
    is_backed_up_upgraded_and_written(&FORMAT_15);
}

#[test]
fn format_16_makes_a_backup_and_takes_commands_before_and_after_the_upgrade() {
    is_backed_up_upgraded_and_written(&FORMAT_16);
    is_backed_up_upgraded_and_written(&KILLED_16);
}

#[test]
fn a_backup_of_version_12_is_restored_at_13_and_upgraded() {
    let original = unpack(&FORMAT_12.file("cluster.tar.gz"));
    let backup = original.path().join("ledger.backup");
    with_nodes(original.path(), FORMAT_12.stopped_ms, async |nodes| {
        nodes.ask(0, &["backup", "create", "-o", text(&backup)]).await;
    });
    let restored = restore(&backup);
    with_nodes(restored.path(), FORMAT_12.stopped_ms + 3_600_000, async |nodes| {
        check(nodes, &FORMAT_12).await;
        // Epochs came with version 13.
        nodes.upgrade_from(13).await;
        nodes.command("scope create later", 0).await;
        check(nodes, &FORMAT_12).await;
    });
}

#[test]
fn below_version_16_a_member_is_removed_and_no_lower_version_can_be_asked_for() {
    let folder = unpack(&FORMAT_13.file("cluster.tar.gz"));
    with_nodes(folder.path(), FORMAT_13.stopped_ms, async |nodes| {
        for words in [["cluster", "init", "--cluster-version", "15"], ["cluster", "upgrade", "--to", "15"]] {
            let refused = nodes.call(0, &words).await;
            let says = format!("is 15; this node serves {OLDEST_SERVED} to {NEWEST}");
            assert_eq!(refused.status.code(), Some(2), "{refused:?}");
            assert!(String::from_utf8_lossy(&refused.stdout).contains(&says), "{refused:?}");
        }

        nodes.ask(0, &["cluster", "remove", "3"]).await;
        let upgraded = nodes.ask(0, &["cluster", "upgrade"]).await.remove(0);
        assert_extends(&upgraded, &json!({"previous_version": 13, "version": NEWEST}), "the upgrade");
        let status = nodes.ask(0, &["cluster", "status"]).await.remove(0);
        assert_eq!(status["nodes"].as_array().map(Vec::len), Some(2), "{status}");
        nodes.command("scope create later", 0).await;
    });
}
