//! Chooses what a restore starts from, and the archived events that follow.

use std::io::BufRead;

use quorate_config::{BackupSettings, Config};
use quorate_describe::utc;
use quorate_engine::archive::export::Selection;
use quorate_engine::archive::lineage::{Lineages, Tip};
use quorate_engine::backup::BackupError;
use quorate_engine::backup::catalog::{self, Listed};
use quorate_engine::backup::roll_forward::{RollForward, Target};
use quorate_engine::backup::verify::Verified;

use crate::call::event_source::buffered;
use crate::call::failure::Failure;
use crate::render::output::Output;

/// The scheduled backups in a destination that a restore may start from, newest first. `None` if it has no scheduled
/// backups at all, as an archive has not.
pub(super) async fn backups_in(
    destination: &BackupSettings,
    cluster: &str,
    lineage: Option<u64>,
    target: Target,
) -> Result<Option<Vec<String>>, BackupError> {
    let place = &destination.destination;
    let listed = Box::pin(catalog::list(destination)).await;
    let mut listed = listed.map_err(|error| BackupError::Failed(format!("list {place}: {error}")))?;
    if listed.is_empty() {
        return Ok(None);
    }
    listed.retain(|backup| backup.cluster == cluster && lineage.is_none_or(|id| id == backup.lineage));
    let refused = |problem: &str| {
        Err(BackupError::Refused(format!(
            "{place} {problem}; name one of those that `quorate backup list {place}` shows"
        )))
    };
    let Some(Listed { lineage: newest, .. }) = listed.last().cloned() else {
        let of_lineage = lineage.map(|id| format!(" in lineage {id}")).unwrap_or_default();
        return refused(&format!("has no backup of the cluster {cluster}{of_lineage}"));
    };
    if listed.iter().any(|backup| backup.ledger != listed[0].ledger) {
        return refused("has the backups of several ledgers");
    }
    // Nothing in the destination tells a drill from the successor of production.
    if listed.iter().any(|backup| backup.lineage < newest) {
        return Err(BackupError::Refused(format!(
            "the newest backup in {place} is of lineage {newest}, which began with a restore, perhaps a drill; if that \
             is production, give --lineage {newest}, or else choose from: quorate backup list {place}"
        )));
    }
    let last_time = if let Target::Time(time) = target { Some(utc(time)) } else { None };
    // A backup is never older than its name. Whole seconds, since only `utc` writes a fraction.
    let may_precede =
        |backup: &Listed| last_time.as_ref().is_none_or(|last| backup.time.get(..19) <= last.get(..19));
    listed.retain(|backup| backup.lineage == newest && may_precede(backup));
    Ok(Some(listed.into_iter().rev().map(|backup| backup.path).collect()))
}

/// A lineage of an archive, and how far to follow it.
#[derive(Clone, Copy)]
pub(super) struct Course<'a>(pub &'a Tip, Target);

impl<'a> Course<'a> {
    /// Follows the `chosen` lineage, or else that of a backup, which was made at a time.
    pub(super) fn new(
        all: &'a Lineages,
        chosen: Option<u64>,
        (own, time): (u64, u64),
        config: &Config,
        target: Target,
    ) -> Result<Self, BackupError> {
        let id = chosen.unwrap_or(own);
        let member = config.members.iter().find(|member| member.node_id == config.node_id);
        let cut = member.and_then(|member| all.cut_for_member(id, member.node_id, &member.peer_address));
        let tip = if chosen.or(cut).is_some() { all.get(id) } else { all.unrivalled(id, time) };
        let target = cut.filter(|_| matches!(target, Target::End)).map_or(target, Target::Revision);
        Ok(Self(tip.map_err(BackupError::Refused)?, target))
    }

    /// The newest before the target that verifies. `None` if there is none, and the archive begins with the first event.
    pub(super) fn snapshot(self, output: &mut Output) -> Result<Option<Box<dyn BufRead>>, Failure> {
        let Self(Tip { history, .. }, target) = self;
        for &name in
            history.listing.snapshots.iter().rev().filter(|name| target.includes(name.revision, name.time))
        {
            match history.verify_snapshot(name) {
                Ok(_) => return Ok(Some(buffered(history.snapshot(name)?))),
                Err(error) => output.note(&format!("warning: skipped {error}")),
            }
        }
        if history.listing.first() == Some(1) {
            return Ok(None);
        }
        let problem = "the archive has neither the first event nor an intact snapshot before the target; restore a \
                       backup from before the target, with the archive as --events";
        Err(BackupError::Refused(problem.to_owned()).into())
    }

    /// `None` if the backup has all archived events.
    pub(super) fn after(self, backup: &Verified) -> Result<Option<RollForward>, BackupError> {
        let (Self(tip, target), start) = (self, backup.checkpoint.size);
        let (last, id) = (tip.history.listing.last(), tip.lineage.id);
        let needed = match target {
            Target::Revision(revision) if revision > start => revision,
            Target::Revision(_) => 0,
            _ => backup.archived_through,
        };
        if id != backup.lineage && last <= start && tip.lineage.inherits.get(&backup.lineage) < Some(&start) {
            return Err(BackupError::Refused(format!(
                "the backup is not part of lineage {id}; restore the archive itself"
            )));
        }
        if last < needed {
            return Err(BackupError::Refused(format!(
                "the archive ends at event {last}, before {needed}; to restore as far as possible, give --to-revision {}",
                last.max(start)
            )));
        }
        let unbroken = tip.history.listing.reach(start);
        let wanted = match target {
            Target::End => last,
            Target::Revision(revision) => revision.min(last),
            // Only the events tell whether the time lies before a gap.
            Target::Time(_) => 0,
        };
        if let (true, Err(gap)) = (unbroken < wanted, tip.history.listing.find(unbroken + 1)) {
            return Err(BackupError::Refused(format!(
                "the archive has a gap: {gap}; to restore as far as possible, give --to-revision {unbroken}"
            )));
        }
        if last <= start {
            return target.check_not_before(backup).map(|()| None);
        }
        let export = tip.history.export(Selection::events(start + 1, target));
        Ok(Some(RollForward {
            export: buffered(export.map_err(|error| BackupError::Failed(error.to_string()))?),
            target,
        }))
    }
}
