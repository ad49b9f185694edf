//! What a restore says: the revision that it reached, what it leaves out, and the command for the other nodes.

use quorate_config::Config;
use quorate_describe::utc;
use quorate_engine::archive::lineage::Lineages;
use quorate_engine::backup::ownership::{LedgerId, locate};
use quorate_engine::backup::restore::Restored;
use quorate_engine::backup::roll_forward::Target;
use quorate_engine::backup::{BackupError, catalog};
use quorate_ledger::value::version::OLDEST_SERVED;
use serde_json::json;

use crate::call::event_source::lineages;
use crate::call::failure::Failure;
use crate::render::output::{Output, quoted};

pub(super) struct Report {
    pub restored: Restored,
    /// The lineage of the archive that it has rolled forward with.
    pub lineage: Option<u64>,
    /// The archive, if the restore has read it.
    pub archive: Option<Lineages>,
    /// The words that restore the same revision on another node.
    pub command: Vec<String>,
}

impl Report {
    async fn warnings(&mut self, config: &Config, target: Target) -> Vec<String> {
        let Restored { backup, reached, .. } = &self.restored;
        let ledger = backup.header.first_leaf.map(LedgerId::of);
        let archive = match (self.archive.take(), &config.archive) {
            (None, Some(configured)) => Some(lineages(&configured.store, ledger).await),
            (archive, _) => archive.map(Ok),
        };
        let mut warnings = omissions(&self.restored, archive, self.lineage);
        if let (Some(backups), None) = (&config.backup, self.lineage) {
            let listed = Box::pin(async { catalog::list(&locate(backups, ledger).await?).await }).await;
            let is_own =
                |listed: &catalog::Listed| listed.cluster == config.cluster && listed.ledger.is_none();
            match listed.map(|listed| listed.into_iter().rfind(is_own)) {
                Ok(Some(newest)) if newest.lineage != backup.lineage => {
                    warnings
                        .push(format!("the newest scheduled backup is of another lineage: {}", newest.path));
                }
                Ok(_) => {}
                Err(error) => {
                    warnings.push(format!("{} may have newer backups: {error}", backups.destination));
                }
            }
        }
        if let (Target::Time(time), true) = (target, reached.is_the_end) {
            warnings.push(format!(
                "no event after {} was found: the backup or the export may have been made before",
                utc(time)
            ));
        }
        if reached.has_auth {
            warnings.push(format!(
                "API keys and grants are as of {}: any that were revoked or rotated since work again; revoke them again",
                utc(reached.time)
            ));
        }
        if !config.channels.is_empty() {
            warnings.push(
                "this cluster will notify its channels, and can resolve the incidents of the original; for a drill, \
                 remove [[channels]] from the configuration before you start it"
                    .to_owned(),
            );
        }
        warnings
    }

    pub(super) async fn show(
        mut self,
        output: &mut Output,
        config: &Config,
        target: Target,
    ) -> Result<(), Failure> {
        let warnings = self.warnings(config, target).await;
        let Restored { backup, reached, .. } = &self.restored;
        let (revision, epoch) = (reached.revision, reached.epoch + 1);
        let others = config.members.iter().map(|member| member.node_id).filter(|id| *id != config.node_id);
        let others: Vec<_> = others.collect();
        let command = self.command.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ");
        if output.is_json() {
            let shown = json!({
                "node_id": config.node_id, "revision": revision, "backup_revision": backup.checkpoint.size,
                "log_time_ms": reached.time, "epoch": epoch, "other_members": others, "lineage": self.lineage,
                "command": command, "warnings": warnings,
            });
            return Ok(output.line(&shown.to_string())?);
        }
        warnings.iter().for_each(|warning| output.note(&format!("warning: {warning}")));
        let next = match others.iter().map(u64::to_string).collect::<Vec<_>>().join(", ") {
            ids if ids.is_empty() => "start it".to_owned(),
            ids => {
                format!("restore the other members ({ids}) with this command, and start all:\n  {command}")
            }
        };
        let has_destination = config.backup.is_some() || config.archive.is_some();
        let place = if has_destination {
            ", with a new folder lineage-ID for its backups and its archive"
        } else {
            ""
        };
        let upgrade = if reached.version < OLDEST_SERVED {
            "\nthen: quorate cluster upgrade; at the backup's version the cluster takes no commands"
        } else {
            ""
        };
        Ok(output.line(&format!(
            "restored: node {} at revision {revision} ({}), in {}\nleft out: anything that was decided later\nnext: {next}\nthe cluster begins epoch {epoch}{place}{upgrade}",
            config.node_id,
            utc(reached.time),
            config.data_dir.display()
        ))?)
    }
}

/// The events that a restore leaves out. `followed` is the lineage that it has rolled forward with.
fn omissions(
    Restored { backup, reached, missing_through }: &Restored,
    archive: Option<Result<Lineages, BackupError>>,
    followed: Option<u64>,
) -> Vec<String> {
    let mut warnings = Vec::from_iter((*missing_through > 0).then(|| {
        format!(
            "the backup leaves the events {} to {missing_through} to an archive, and none has them, so they count as \
             compacted; the state is whole",
            backup.header.removed.size() + 1
        )
    }));
    let remedy = if followed.is_none() {
        "; to keep them, empty the data directory and restore without --no-roll-forward"
    } else {
        ""
    };
    match archive {
        None if backup.archived_through == 0 => {}
        None => warnings.push(
            "the backup's cluster had an archive, which may have later events; name it with --events"
                .to_owned(),
        ),
        Some(Err(error)) => warnings.push(format!("the archive may have later events; {error}")),
        Some(Ok(all)) => warnings.extend(all.tips.iter().filter_map(|tip| {
            let own = followed.unwrap_or(backup.lineage);
            if tip.lineage.id != own {
                // A drill has a later clock, and still lacks the events of production after its cut.
                let cut = all.get(own).ok().and_then(|own| own.lineage.inherits.get(&tip.lineage.id));
                let has_more =
                    tip.time > reached.time || cut.is_some_and(|cut| *cut < tip.history.listing.last());
                return has_more.then(|| format!("{tip}, and is not followed"));
            }
            let (first, last) = (reached.revision + 1, tip.history.listing.last());
            if let Some(name) =
                tip.history.listing.snapshots.last().filter(|name| last < first && first <= name.revision)
            {
                return Some(format!(
                    "the archive's snapshot {name} is newer; to keep its events, restore the archive itself"
                ));
            }
            (first <= last).then(|| {
                format!(
                    "the events {first} to {last} (until {}) of the archive at {} are left out{remedy}",
                    utc(tip.time),
                    all.destination
                )
            })
        })),
    }
    warnings
}
