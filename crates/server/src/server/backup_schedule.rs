//! Scheduled backups: one for each interval of the clock, unless the destination has it already.
//!
//! A failure is not a fault: the node goes on serving, reports it in its status, and tries again.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _};
use quorate_base::clock::Clock;
use quorate_config::BackupSettings;
use quorate_engine::backup::destination::{Destination, DestinationError};
use quorate_engine::backup::ownership::File;
use quorate_ledger::command::{AuditedOperation, OperationKind};
use quorate_ledger::{LogTime, Revision};
use quorate_node::Node;
use tokio::time::{Instant, sleep};

use super::backup_space::{is_out_of_space, make_room};
use crate::service::Service;

/// The clock is read at least this often, since it may be set; and a failure is retried as often.
const LOOK: Duration = Duration::from_secs(10);

/// How long a node may wait for a quorum and for its event tree.
const START: Duration = Duration::from_secs(60);

/// The longest time between the turns of two nodes.
const TURN_MS: u64 = 60_000;

pub(super) async fn run(node: Arc<Node>, service: Service, clock: Arc<dyn Clock>, settings: BackupSettings) {
    let interval = settings.interval_ms;
    let mut done = None;
    loop {
        let now = clock.now_ms();
        let due = now - now % interval;
        let delay = turn(&node, interval);
        // There is nothing to back up before the first event, and no folder before the epoch has begun.
        let folder = node.epochs().get().folder();
        if let Some(lineage) = folder
            && node.state().revision() > 0
            && done != Some(due)
            && now >= due + delay
        {
            match back_up(&node, &service, &settings, lineage, due).await {
                Ok(()) => {
                    done = Some(due);
                    node.backups().report(Ok(due));
                }
                Err(error) => {
                    let problem = format!("the scheduled backup to {} failed: {error}", settings.destination);
                    tracing::error!("{problem}");
                    node.backups().report(Err(problem));
                }
            }
        }
        let next = if now < due + delay { due + delay } else { due + interval };
        sleep(LOOK.min(Duration::from_millis(next.saturating_sub(clock.now_ms())))).await;
    }
}

/// How long after the due time this node goes: by its id, the leader last, and all in the first half of the interval.
fn turn(node: &Node, interval_ms: u64) -> u64 {
    let listed = node.list_members();
    let place = |id| (id == listed.leader_id, id);
    let before = listed.members.iter().filter(|member| place(member.node_id) < place(node.id())).count();
    before as u64 * (interval_ms / 2 / listed.members.len().max(1) as u64).min(TURN_MS)
}

async fn back_up(
    node: &Node,
    service: &Service,
    settings: &BackupSettings,
    lineage: u64,
    due: LogTime,
) -> Result<(), DestinationError> {
    let home = node.ownership().home(settings, node.cluster()).await?;
    node.backups().report_foreign(home.foreign);
    let destination = Destination::open(&home.settings, node.cluster())?.of_lineage(lineage);
    let name = destination.name(due);
    if !destination.has(&name).await? {
        let revision = store(node, &destination, &name, &home.settings).await?;
        tracing::info!(destination = home.settings.destination, name, "backup stored");
        let operation = AuditedOperation::new(OperationKind::Backup, node.id());
        let operation = AuditedOperation { backup_revision: revision, detail: name.clone(), ..operation };
        service.audit(None, operation).await;
    }
    for backup in own(node, &destination, destination.outdated(&name, settings.keep).await?).await {
        destination.delete(&backup).await?;
    }
    node.backups().report_retention(false, destination.outdated(&name, 0).await?.len(), &home.settings);
    Ok(())
}

/// Makes a backup, and makes it again after older ones have made room.
async fn store(
    node: &Node,
    destination: &Destination,
    name: &str,
    settings: &BackupSettings,
) -> Result<Revision, DestinationError> {
    loop {
        let free_bytes = destination.free_bytes()?;
        let backup = node.backups().scheduled(settings.omit_archived, Instant::now() + START).await?;
        let mut bytes = 0;
        let mut chunks = backup.chunks.inspect_ok(|chunk| bytes += chunk.len() as u64).err_into().fuse();
        let Err(error) = destination.put(name, backup.size_hint, &mut chunks).await else {
            return Ok(backup.revision);
        };
        let (Some(free_bytes), true) = (free_bytes, is_out_of_space(&*error)) else { return Err(error) };
        // Only its whole size tells whether deleting older ones can help.
        while chunks.try_next().await?.is_some() {}
        drop(chunks);
        let older = own(node, destination, destination.outdated(name, 0).await?).await;
        if !make_room(destination, &older, bytes.saturating_sub(free_bytes).max(1)).await? {
            return Err(
                format!("{error}; it has no room for a backup beside the two newest that verify").into()
            );
        }
        node.backups().report_retention(true, destination.outdated(name, 0).await?.len(), settings);
    }
}

/// Those of this ledger. An older release may have mixed two ledgers in one folder.
async fn own(node: &Node, destination: &Destination, backups: Vec<File>) -> Vec<File> {
    let mut own = Vec::new();
    for backup in backups {
        match node.ownership().is_foreign(destination, &backup).await {
            Ok(false) => own.push(backup),
            Ok(true) => {}
            Err(error) => {
                tracing::warn!(%error, name = %backup.location, "an unreadable backup is not pruned");
            }
        }
    }
    own
}
