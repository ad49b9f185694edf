//! `backup restore`: chooses a backup and the events after it, and says what the result leaves out.

use std::io::{BufRead, Read};

use clap::Args;
use quorate_base::rng::{Rng as _, SystemRng};
use quorate_codec::proof::signed_note::NoteVerifier;
use quorate_config::{BackupSettings, Config, StartArgs};
use quorate_describe::utc;
use quorate_engine::archive::export::Selection;
use quorate_engine::archive::lineage::{Lineages, Tip};
use quorate_engine::backup::BackupError;
use quorate_engine::backup::destination::Destination;
use quorate_engine::backup::header::Header;
use quorate_engine::backup::ownership::{LedgerId, locate};
use quorate_engine::backup::restore::{Restored, restore};
use quorate_engine::backup::roll_forward::{RollForward, Target};
use quorate_engine::backup::verify::Verified;
use quorate_ledger::value::version::OLDEST_SERVED;
use serde_json::json;

use crate::args::times::Bound;
use crate::call::event_source::{LineageArg, archive_at, buffered, lineages, open, open_within};
use crate::call::failure::Failure;
use crate::render::output::Output;

const RESTORE_HELP: &str = "\
Run it once for each of the `members` in the configuration, with the same backup and the same
target, and start the nodes: they form the cluster without `cluster init`, and begin a new epoch.
The backup is verified on the way; if it does not verify, nothing is left behind.";

#[derive(Debug, Args)]
#[command(after_help = RESTORE_HELP)]
pub struct RestoreArgs {
    /// A backup: a file, an s3:// URL, or - for standard input. An archive is restored from a snapshot and rolled forward
    file: String,
    /// Roll forward with the archive of the configuration, if it has one
    #[arg(long, conflicts_with = "events")]
    roll_forward: bool,
    /// Roll forward with the later events of this `quorate events export`, or of this archive
    #[arg(long, value_name = "EXPORT")]
    events: Option<String>,
    /// Roll forward up to this event [default: the last there is]
    #[arg(long, value_name = "N")]
    to_revision: Option<u64>,
    /// Roll forward up to this log time: 2026-11-21T12:00:00Z, 2026-11-21, or how long ago like 2h
    #[arg(long, value_name = "TIME", conflicts_with = "to_revision")]
    to_time: Option<Bound>,
    #[command(flatten)]
    lineage: LineageArg,
    /// The verifier key of a node whose signature is believed; may be given more than once
    #[arg(long, value_name = "KEY")]
    key: Vec<NoteVerifier>,
    #[command(flatten)]
    node: StartArgs,
}

/// A lineage, and how far to follow it.
#[derive(Clone, Copy)]
struct Course<'a>(&'a Tip, Target);

impl Course<'_> {
    /// The newest that verifies.
    fn snapshot(self, output: &mut Output) -> Result<Box<dyn BufRead>, Failure> {
        let Self(Tip { history, .. }, target) = self;
        for &name in
            history.listing.snapshots.iter().rev().filter(|name| target.includes(name.revision, name.time))
        {
            match history.verify_snapshot(name) {
                Ok(_) => return Ok(buffered(history.snapshot(name)?)),
                Err(error) => output.note(&format!("warning: skipped {error}")),
            }
        }
        let problem = "the archive has no intact snapshot before the target; restore a backup, with the archive as --events";
        Err(BackupError::Refused(problem.to_owned()).into())
    }

    /// `None` if the backup has all archived events.
    fn after(self, backup: &Verified) -> Result<Option<RollForward>, BackupError> {
        let (Self(tip, target), start) = (self, backup.checkpoint.size);
        let (last, id) = (tip.history.listing.last(), tip.lineage.id);
        let needed = match target {
            Target::Revision(revision) if revision > start => revision,
            Target::Revision(_) => 0,
            _ => backup.archived_through,
        };
        if id != backup.lineage && last <= start && tip.lineage.inherits.get(&backup.lineage) < Some(&start) {
            return Err(BackupError::Refused(format!(
                "the backup is no part of lineage {id}; restore the archive itself"
            )));
        }
        if last < needed {
            return Err(BackupError::Refused(format!(
                "the archive ends at event {last}, before {needed}; to restore as far as possible, give --to-revision {}",
                last.max(start)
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

impl RestoreArgs {
    pub(crate) async fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let config = quorate_config::load(&self.node).map_err(|error| Failure::Usage(error.to_string()))?;
        let configured = config.archive.as_ref().map(|archive| &archive.store);
        let target = match (self.to_revision, self.to_time) {
            (Some(revision), _) => Target::Revision(revision),
            (None, Some(time)) => Target::Time(time.ms(crate::call::context::now_ms())),
            (None, None) => Target::End,
        };
        let stores: Vec<_> = configured.into_iter().chain(&config.backup).collect();
        let source = self.source(configured, &stores)?;
        let file = match archive_at(&self.file, &stores)? {
            None => Some(Header::peek(open_within(&self.file, &stores)?)?),
            Some(_) => None,
        };
        let ledger = file.as_ref().and_then(|(header, _)| header.first_leaf).map(LedgerId::of);
        let is_thin = file.as_ref().is_some_and(|(header, _)| header.is_thin());
        // The omitted events come from the archive also without a roll forward.
        let whole = match source.as_ref().or(configured.filter(|_| is_thin)) {
            Some(settings) => Some(lineages(settings, ledger).await?),
            None => None,
        };
        let archive = whole.as_ref().filter(|_| source.is_some());
        let export = self.events.as_deref().filter(|_| archive.is_none()).map(open).transpose()?;
        let (file, mut course): (Box<dyn Read>, _) = match (file, archive) {
            (Some((_, file)), _) => (Box::new(file), None),
            (None, all) => {
                let all = all.expect("an archive is its own source");
                if self.lineage.lineage.is_none() {
                    all.check_sole_ledger().map_err(BackupError::Refused)?;
                }
                let course = self.course(all, (all.oldest(), 0), &config, target)?;
                (course.snapshot(output)?, Some(course))
            }
        };
        let forward = |backup: &Verified| match (archive, course) {
            (_, Some(course)) => course.after(backup),
            (Some(all), None) => {
                let own = (backup.lineage, backup.checkpoint.time);
                course.insert(self.course(all, own, &config, target)?).after(backup)
            }
            (None, None) if self.roll_forward && backup.archived_through > 0 => Err(BackupError::Refused(
                "the backup's cluster had an archive, and this configuration has none; name it with --events"
                    .to_owned(),
            )),
            (None, None) => Ok(export.map(|export| RollForward { export, target })),
        };
        let restored = restore(&config, file, &self.key, whole.as_ref(), forward, SystemRng.secret()).await?;
        let lineage = course.map(|Course(tip, _)| tip.lineage.id);
        let archive = match (whole, configured) {
            (None, Some(configured)) => Some(lineages(configured, ledger).await),
            (archive, _) => archive.map(Ok),
        };
        let mut warnings = omissions(&restored, archive, lineage);
        if let Some(backups) = config.backup.as_ref().filter(|_| lineage.is_none()) {
            let newest = async {
                let own = locate(backups, ledger).await?;
                Destination::newest_elsewhere(&own, &config.cluster, restored.backup.lineage).await
            };
            warnings.extend(match Box::pin(newest).await {
                Ok(path) => {
                    path.map(|path| format!("the newest scheduled backup is of another lineage: {path}"))
                }
                Err(error) => Some(format!("{} may have newer backups: {error}", backups.destination)),
            });
        }
        if let (Target::Time(time), true) = (target, restored.reached.is_the_end) {
            warnings
                .push(format!("the export has no event after {}: it may have been made before", utc(time)));
        }
        if restored.reached.has_auth {
            warnings.push(format!(
                "API keys and grants are as of {}: any that were revoked or rotated since work again; revoke them again",
                utc(restored.reached.time)
            ));
        }
        if !config.channels.is_empty() {
            warnings.push(
                "this cluster will notify its channels, and can resolve the incidents of the original; for a drill, \
                 remove [[channels]] from the configuration before you start it"
                    .to_owned(),
            );
        }
        self.show(output, &config, &restored, lineage, &warnings)
    }

    /// The archive to roll forward with.
    fn source(
        &self,
        configured: Option<&BackupSettings>,
        stores: &[&BackupSettings],
    ) -> Result<Option<BackupSettings>, Failure> {
        let misuse = |problem: &str| Err(Failure::Usage(problem.to_owned()));
        let named = match (archive_at(&self.file, stores)?, self.events.as_deref()) {
            (Some(_), Some(_)) => {
                return misuse("an archive is rolled forward with its own events: leave out --events");
            }
            (None, Some("-")) if self.file == "-" => {
                return misuse("only one of the backup and the export can be standard input");
            }
            (None, Some(events)) => archive_at(events, stores)?,
            (archive, None) => archive,
        };
        let source = named.or_else(|| configured.filter(|_| self.roll_forward).cloned());
        if source.is_none() {
            self.lineage.refuse()?;
            if self.events.is_none() && (self.to_revision.is_some() || self.to_time.is_some()) {
                return misuse(
                    "a target needs --events, or --roll-forward and a configuration with [archive]",
                );
            }
        }
        Ok(source)
    }

    /// By default the lineage of a backup, which was made at a time.
    fn course<'a>(
        &self,
        all: &'a Lineages,
        (own, time): (u64, u64),
        config: &Config,
        target: Target,
    ) -> Result<Course<'a>, BackupError> {
        let id = self.lineage.lineage.unwrap_or(own);
        let member = config.members.iter().find(|member| member.node_id == config.node_id);
        let cut = member.and_then(|member| all.cut_for_member(id, member.node_id, &member.peer_address));
        let tip = if self.lineage.lineage.or(cut).is_some() { all.get(id) } else { all.unrivalled(id, time) };
        let target = cut.filter(|_| matches!(target, Target::End)).map_or(target, Target::Revision);
        Ok(Course(tip.map_err(BackupError::Refused)?, target))
    }

    fn show(
        &self,
        output: &mut Output,
        config: &Config,
        Restored { backup, reached, .. }: &Restored,
        lineage: Option<u64>,
        warnings: &[String],
    ) -> Result<(), Failure> {
        let (revision, epoch) = (reached.revision, reached.epoch + 1);
        let others = config.members.iter().map(|member| member.node_id).filter(|id| *id != config.node_id);
        let others: Vec<_> = others.collect();
        if output.is_json() {
            let shown = json!({
                "node_id": config.node_id, "revision": revision, "backup_revision": backup.checkpoint.size,
                "log_time_ms": reached.time, "epoch": epoch, "other_members": others, "lineage": lineage,
                "warnings": warnings,
            });
            return Ok(output.line(&shown.to_string())?);
        }
        warnings.iter().for_each(|warning| output.note(&format!("warning: {warning}")));
        let flags = match lineage {
            Some(id) => format!(", adding --to-revision {revision} --lineage {id}"),
            None => {
                self.events.as_ref().map(|_| format!(" with --to-revision {revision}")).unwrap_or_default()
            }
        };
        let next = match others.iter().map(u64::to_string).collect::<Vec<_>>().join(", ") {
            ids if ids.is_empty() => "start it".to_owned(),
            ids => format!("restore the other members ({ids}) from the same backup{flags}, and start all"),
        };
        let has_destination = config.backup.is_some() || config.archive.is_some();
        let place = if has_destination {
            ", with a new folder lineage-ID for its backups and its archive"
        } else {
            ""
        };
        let upgrade = if backup.header.version < OLDEST_SERVED {
            "\nthen: quorate cluster upgrade; at the backup's version the cluster takes no commands"
        } else {
            ""
        };
        Ok(output.line(&format!(
            "restored: node {} at revision {revision} ({}), in {}\nleft out: anything that was decided later\nnext: {next}; the cluster begins epoch {epoch}{place}{upgrade}",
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
        "; to keep them, empty the data directory and restore with --roll-forward"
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
