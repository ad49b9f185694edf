//! `backup restore`: fills a data directory from a backup and the events after it.

mod choice;
mod report;

use std::io::{self, Read};

use clap::Args;
use quorate_base::rng::{Rng as _, SystemRng};
use quorate_codec::proof::signed_note::NoteVerifier;
use quorate_config::{BackupSettings, Config, StartArgs};
use quorate_engine::archive::lineage::Lineages;
use quorate_engine::backup::header::Header;
use quorate_engine::backup::ownership::LedgerId;
use quorate_engine::backup::restore::{Restored, restore};
use quorate_engine::backup::roll_forward::{RollForward, Target};
use quorate_engine::backup::verify::Verified;
use quorate_engine::backup::{BackupError, events};

use self::choice::{Course, backups_in};
use self::report::Report;
use crate::args::times::Bound;
use crate::call::context::now_ms;
use crate::call::event_source::{LineageArg, archive_at, lineages, open, open_within};
use crate::call::failure::Failure;
use crate::render::output::Output;

const RESTORE_HELP: &str = "\
It adds the later events from the configuration's archive, up to the target or to its end.
Run it for one of the `members` in the configuration, and the command that it prints for the others.
Then start the nodes: they form the cluster without `cluster init`, and begin a new epoch.
The backup is verified on the way; if it does not verify, nothing is left behind.";

#[derive(Debug, Args)]
#[command(after_help = RESTORE_HELP)]
pub struct RestoreArgs {
    /// A backup (a file, an s3:// URL, or - for standard input), a destination for its newest backup, or an archive
    /// [default: the configuration's backup.destination]
    file: Option<String>,
    /// Restore the backup alone, and give up the later events of the archive
    #[arg(long, conflicts_with_all = ["events", "to_time"])]
    no_roll_forward: bool,
    /// Also refuse if the backup's cluster had an archive, and the configuration has none
    #[arg(long, conflicts_with_all = ["events", "no_roll_forward"])]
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
    /// The verifier key of a node whose signature you trust; may be given more than once
    #[arg(long, value_name = "KEY")]
    key: Vec<NoteVerifier>,
    #[command(flatten)]
    node: StartArgs,
}

/// Where the events after the backup come from.
enum Later {
    Nowhere,
    Archive(BackupSettings),
    Export(String),
}

/// One run of the subcommand.
struct Restore<'a> {
    arguments: &'a RestoreArgs,
    config: &'a Config,
    /// The configured destinations, which give the endpoint of a bucket.
    stores: Vec<&'a BackupSettings>,
    target: Target,
    /// As the user gave it, or from the configuration.
    source: &'a str,
}

fn misuse<T>(problem: &str) -> Result<T, Failure> {
    Err(Failure::Usage(problem.to_owned()))
}

impl RestoreArgs {
    pub(crate) async fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let config = &quorate_config::load(&self.node).map_err(|error| Failure::Usage(error.to_string()))?;
        let target = match (self.to_revision, self.to_time) {
            (Some(revision), _) => Target::Revision(revision),
            (None, Some(time)) => Target::Time(time.ms(now_ms())),
            (None, None) => Target::End,
        };
        let Some(source) = self.file.as_ref().or(config.backup.as_ref().map(|backup| &backup.destination))
        else {
            return misuse("name a backup, or use a configuration with [backup]");
        };
        let stores = config.archive.iter().map(|archive| &archive.store).chain(&config.backup).collect();
        let restore = Restore { arguments: self, config, stores, target, source };
        Box::pin(restore.run(output)).await?.show(output, config, target).await
    }
}

impl Restore<'_> {
    async fn run(&self, output: &mut Output) -> Result<Report, Failure> {
        let (arguments, destination) = (self.arguments, archive_at(self.source, &self.stores)?);
        // Without later events, the newest backup reaches a target best: it has the earlier events too.
        let has_later = arguments.events.is_some() || self.config.archive.is_some();
        let latest = if has_later { self.target } else { Target::End };
        let backups = match &destination {
            None => vec![self.source.to_owned()],
            Some(destination) => {
                match backups_in(destination, &self.config.cluster, arguments.lineage.lineage, latest).await?
                {
                    Some(backups) => backups,
                    None if arguments.file.is_none() => {
                        return Err(BackupError::Refused(format!(
                            "{} has no backup; name a backup, or an archive",
                            self.source
                        ))
                        .into());
                    }
                    None if arguments.events.is_some() || arguments.no_roll_forward => {
                        return misuse(
                            "an archive is rolled forward with its own events: leave out --events and --no-roll-forward",
                        );
                    }
                    None => {
                        return self
                            .start_from_archive(lineages(destination, None).await?, None, output)
                            .await;
                    }
                }
            }
        };
        let later = self.later()?;
        if destination.is_none() && !matches!(later, Later::Archive(_)) {
            arguments.lineage.refuse()?;
        }
        // The last backup that was tried and is after the target.
        let mut too_new = None;
        for (position, file) in backups.iter().enumerate() {
            let mut origin = None;
            match Box::pin(self.start_from_backup(file, &later, &mut origin)).await {
                Err(Failure::Backup(error @ BackupError::AfterTarget { .. })) => {
                    if let (Later::Nowhere, Some(Origin { whole_history: Some(name), .. })) =
                        (&later, &origin)
                        && !arguments.no_roll_forward
                        && file != "-"
                    {
                        return self.start_from_events_in(file, name).await;
                    }
                    output.note(&format!("skipped {file}: {error}"));
                    too_new = origin;
                }
                Err(Failure::Backup(error @ BackupError::Damaged(_))) if position + 1 < backups.len() => {
                    output.note(&format!("warning: skipped {file}: {error}"));
                }
                ended => return ended,
            }
        }
        match later {
            Later::Archive(settings) => {
                let ledger = too_new.as_ref().and_then(|backup| backup.ledger);
                let all = lineages(&settings, ledger).await?;
                self.start_from_archive(all, too_new.map(|backup| backup.lineage), output).await
            }
            Later::Export(file) if file != "-" => {
                let forward = RollForward { export: open(&file)?, target: self.target };
                let restored = self.fill(None, None, |_| Ok(Some(forward))).await?;
                Ok(self.report(self.source, restored, None, None))
            }
            _ => Err(BackupError::Refused(
                "no backup precedes the target; use the very file that the first node was restored from, or give an export \
                 or an archive that begins with event 1 as --events".to_owned(),
            )
            .into()),
        }
    }

    fn later(&self) -> Result<Later, Failure> {
        let arguments = self.arguments;
        Ok(match (arguments.events.as_deref(), &self.config.archive) {
            (Some("-"), _) if self.source == "-" => {
                return misuse("only one of the backup and the export can be standard input");
            }
            (Some(events), _) => archive_at(events, &self.stores)?
                .map_or_else(|| Later::Export(events.to_owned()), Later::Archive),
            (None, Some(archive)) if !arguments.no_roll_forward => Later::Archive(archive.store.clone()),
            (None, _) => Later::Nowhere,
        })
    }

    /// `origin` is set once the backup has verified.
    async fn start_from_backup(
        &self,
        file: &str,
        later: &Later,
        origin: &mut Option<Origin>,
    ) -> Result<Report, Failure> {
        let (header, backup) = Header::peek(open_within(file, &self.stores)?)?;
        let (ledger, target) = (header.first_leaf.map(LedgerId::of), self.target);
        let with_way_out = |error| with_way_out(&error, header.is_thin() && self.config.archive.is_some());
        let archive = match (later, &self.config.archive) {
            (Later::Archive(settings), _) => Some(lineages(settings, ledger).await.map_err(with_way_out)?),
            // The omitted events come from the archive also without a roll forward.
            (_, Some(configured)) if header.is_thin() => Some(lineages(&configured.store, ledger).await?),
            _ => None,
        };
        let export = if let Later::Export(file) = later { Some(open(file)?) } else { None };
        let mut followed = None;
        let forward = |backup: &Verified| {
            let whole_history = (backup.header.omitted.size() == 0).then(|| backup.checkpoint.origin.clone());
            *origin = Some(Origin { ledger, lineage: backup.lineage, whole_history });
            target.check_not_before(backup)?;
            match (later, &archive) {
                (Later::Archive(_), Some(all)) => {
                    let (chosen, own) =
                        (self.arguments.lineage.lineage, (backup.lineage, backup.checkpoint.time));
                    let course = Course::new(all, chosen, own, self.config, target).map_err(with_way_out)?;
                    followed = Some(course.0.lineage.id);
                    course.after(backup)
                }
                (Later::Nowhere, _) if backup.archived_through > 0 && self.arguments.roll_forward => {
                    let problem = "the backup's cluster had an archive, and this configuration has none; name it with --events";
                    Err(BackupError::Refused(problem.to_owned()))
                }
                (Later::Nowhere, _) => check_reaches(backup, target).map(|()| None),
                _ => Ok(export.map(|export| RollForward { export, target })),
            }
        };
        let restored = self.fill(Some(Box::new(backup)), archive.as_ref(), forward).await?;
        let mut report = self.report(file, restored, followed, archive);
        // Only this very revision will do for the other nodes: a later backup could be cut to another log position.
        report.command.extend(matches!(later, Later::Nowhere).then(|| "--no-roll-forward".to_owned()));
        Ok(report)
    }

    /// From the first event in a backup that is after the target.
    async fn start_from_events_in(&self, file: &str, ledger_name: &str) -> Result<Report, Failure> {
        let (path, stores) = (file.to_owned(), Vec::from_iter(self.stores.iter().copied().cloned()));
        let open = move || match open_within(&path, &Vec::from_iter(&stores)) {
            Ok(backup) => Ok(Box::new(backup) as Box<dyn Read>),
            Err(failure) => Err(io::Error::other(failure.to_string())),
        };
        let export = Box::new(events::export(open, ledger_name.to_owned())?);
        let restored =
            self.fill(None, None, |_| Ok(Some(RollForward { export, target: self.target }))).await?;
        Ok(self.report(file, restored, None, None))
    }

    /// From a snapshot or from the first event. `lineage` is that of a backup which was too new.
    async fn start_from_archive(
        &self,
        all: Lineages,
        lineage: Option<u64>,
        output: &mut Output,
    ) -> Result<Report, Failure> {
        let chosen = self.arguments.lineage.lineage;
        if chosen.or(lineage).is_none() {
            all.check_sole_ledger().map_err(BackupError::Refused)?;
        }
        let course =
            Course::new(&all, chosen, (lineage.unwrap_or(all.oldest()), 0), self.config, self.target)?;
        let snapshot = course.snapshot(output)?.map(|snapshot| Box::new(snapshot) as Box<dyn Read>);
        let restored = self.fill(snapshot, Some(&all), |backup| course.after(backup)).await?;
        let followed = course.0.lineage.id;
        Ok(self.report(self.source, restored, Some(followed), Some(all)))
    }

    async fn fill(
        &self,
        backup: Option<Box<dyn Read>>,
        archive: Option<&Lineages>,
        forward: impl FnOnce(&Verified) -> Result<Option<RollForward>, BackupError>,
    ) -> Result<Restored, BackupError> {
        restore(self.config, backup, &self.arguments.key, archive, forward, SystemRng.secret()).await
    }

    /// Pins the backup, the revision and the lineage, since the destinations may grow before the next node is restored.
    fn report(
        &self,
        source: &str,
        restored: Restored,
        lineage: Option<u64>,
        archive: Option<Lineages>,
    ) -> Report {
        let arguments = self.arguments;
        let mut command = Vec::from(["quorate", "backup", "restore", source].map(str::to_owned));
        let mut add = |flag: &str, value: &dyn ToString| command.extend([flag.to_owned(), value.to_string()]);
        arguments.events.iter().for_each(|events| add("--events", events));
        add("--to-revision", &restored.reached.revision);
        lineage.iter().for_each(|id| add("--lineage", id));
        arguments.key.iter().for_each(|key| add("--key", key));
        add("--config", &"NODE.toml");
        Report { restored, lineage, archive, command }
    }
}

/// The ledger and the history that a backup belongs to.
struct Origin {
    ledger: Option<LedgerId>,
    lineage: u64,
    /// The ledger's name, if the backup has all events from the first one on.
    whole_history: Option<String>,
}

/// Nodes that back up to folders of their own have files of one name and of different revisions.
fn check_reaches(backup: &Verified, target: Target) -> Result<(), BackupError> {
    match target {
        Target::Revision(revision) if revision > backup.checkpoint.size => {
            Err(BackupError::Refused(format!(
                "the backup ends at revision {}, before {revision}; use the very file that the first node was restored \
                 from, or give the later events with --events",
                backup.checkpoint.size
            )))
        }
        _ => Ok(()),
    }
}

/// A thin backup reads the configured archive also without a roll forward.
fn with_way_out(error: &BackupError, needs_archive: bool) -> BackupError {
    let first = if needs_archive {
        "remove [archive] and backup.omit_archived from the configuration, and "
    } else {
        ""
    };
    BackupError::Refused(format!(
        "{error}\n  To restore the backup alone, and lose everything after it, {first}give --no-roll-forward."
    ))
}
