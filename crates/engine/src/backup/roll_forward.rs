//! Point-in-time recovery: adds exported events to a restored store. Each is decided again by the rules first.

use std::io::BufRead;

use quorate_audit::AuditError;
use quorate_audit::replay::Replay;
use quorate_audit::verify::follow;
use quorate_codec::event::{Position, Recorded};
use quorate_codec::proof::merkle::{Edge, Hash};
use quorate_codec::proof::signed_note::NoteVerifier;
use quorate_codec::{Corrupt, block, keys, packed};
use quorate_describe::utc;
use quorate_ledger::value::version::Version;
use quorate_ledger::{LogTime, Revision};
use quorate_proto::v1::event::Body;
use quorate_store::{Batch, Space, StateStore};

use super::BackupError;
use super::verify::Verified;
use crate::replica::{recovery, statements};

/// The last event to restore.
#[derive(Debug, Clone, Copy)]
pub enum Target {
    End,
    Revision(Revision),
    /// The last that is not after this log time.
    Time(LogTime),
}

pub struct RollForward {
    pub export: Box<dyn BufRead>,
    pub target: Target,
}

/// Where a restored ledger stands.
#[derive(Debug, Clone, Copy)]
pub struct Reached {
    pub revision: Revision,
    pub time: LogTime,
    pub epoch: u64,
    /// Whether no later event is known.
    pub is_the_end: bool,
    pub has_auth: bool,
    pub version: Version,
    pub(super) position: Position,
    pub(super) root: Hash,
}

impl Reached {
    pub(super) fn of(backup: &Verified) -> Self {
        let id = backup.applied.log_id.unwrap_or_default();
        Self {
            revision: backup.checkpoint.size,
            time: backup.applied.log_time_ms,
            epoch: backup.header.epoch,
            is_the_end: true,
            has_auth: backup.has_auth,
            version: backup.header.version,
            position: Position { term: id.leader_id.unwrap_or_default().term, index: id.index },
            root: backup.checkpoint.root,
        }
    }
}

impl RollForward {
    /// `store` holds the backup. The rows stay at its revision: the node folds the new events when it starts.
    pub(super) fn run(
        self,
        store: &dyn StateStore,
        backup: &Verified,
        keys: &[NoteVerifier],
    ) -> Result<Reached, BackupError> {
        let reached = Reached::of(backup);
        self.target.check_not_before(backup)?;
        let state = recovery::load(store).map_err(BackupError::damaged)?.state;
        let replay = Replay::after(state);
        let mut roller = Roller {
            store,
            backup,
            target: self.target,
            replay,
            reached,
            entry: Vec::new(),
            statements: Batch::default(),
            is_done: false,
        };
        let mut own = None;
        let report = follow(self.export, keys, |tree, event| {
            roller.take(tree, event).map_err(|error| {
                own = Some(error);
                AuditError::Checkpoint(String::new())
            })
        });
        let report = report.map_err(|error| own.unwrap_or(error.into()))?;
        let (last, signed) = (report.to, report.checkpoint.size);
        let needed =
            if let Target::Revision(revision) = self.target { revision } else { backup.checkpoint.size };
        if last < needed {
            return Err(BackupError::Refused(format!("the export ends at event {last}, before {needed}")));
        }
        if last < signed && !roller.is_done && !matches!(self.target, Target::Revision(_)) {
            return Err(BackupError::Refused(format!(
                "the export ends at event {last} of {signed} that were signed; to stop there, say --to-revision {last}"
            )));
        }
        roller.write_entry()?;
        store.raise_format(roller.replay.state().version())?;
        Ok(Reached {
            epoch: roller.replay.state().epoch_count(),
            is_the_end: !roller.is_done,
            has_auth: roller.replay.state().has_auth(),
            version: roller.replay.state().version(),
            ..roller.reached
        })
    }
}

impl Target {
    pub fn check_not_before(self, backup: &Verified) -> Result<(), BackupError> {
        let (size, time) = (backup.checkpoint.size, backup.checkpoint.time);
        if self.includes(size, time) {
            return Ok(());
        }
        Err(BackupError::AfterTarget { revision: size, time: utc(time) })
    }

    pub fn includes(self, revision: Revision, time: LogTime) -> bool {
        match self {
            Self::End => true,
            Self::Revision(last) => revision <= last,
            Self::Time(last) => time <= last,
        }
    }
}

struct Roller<'a> {
    store: &'a dyn StateStore,
    backup: &'a Verified,
    target: Target,
    replay: Replay,
    /// With the events of `entry`.
    reached: Reached,
    /// The events of the last log entry, which are not written yet.
    entry: Vec<Recorded>,
    /// The statements that those events issue.
    statements: Batch,
    is_done: bool,
}

impl Roller<'_> {
    /// `tree` includes `event`; without one it is that before the export, or after it.
    fn take(&mut self, tree: &Edge, event: Option<Recorded>) -> Result<(), BackupError> {
        let start = self.backup.checkpoint.size;
        if tree.size() == start && tree.root() != self.backup.checkpoint.root {
            let problem =
                format!("the export is of another history: its events up to {start} are not the backup's");
            return Err(BackupError::Refused(problem));
        }
        let Some(event) = event.filter(|event| event.revision > start && !self.is_done) else {
            return Ok(());
        };
        if event.revision != self.reached.revision + 1 {
            let (first, needed) = (event.revision, start + 1);
            let problem =
                format!("the export begins at event {first}, and the backup needs it from {needed}");
            return Err(BackupError::Refused(problem));
        }
        let bad =
            |corrupt: Corrupt| AuditError::Event { revision: event.revision, problem: corrupt.to_string() };
        let message = block::event(&event.bytes).map_err(bad)?;
        let is_same_entry = self.replay.is_within_entry_of(&event);
        if !self.target.includes(event.revision, message.log_time_ms) {
            self.is_done = true;
            let is_continuation =
                message.request_id.is_empty() || message.part.is_some_and(|part| part.index > 0);
            return if is_same_entry && is_continuation { Err(self.within_a_step()?) } else { Ok(()) };
        }
        if !is_same_entry {
            self.write_entry()?;
        }
        self.reached = Reached {
            revision: event.revision,
            time: self.reached.time.max(message.log_time_ms),
            position: event.position,
            root: tree.root(),
            ..self.reached
        };
        if let Some(Body::StatementsIssued(_)) = message.body {
            statements::put(
                &quorate_codec::event::decode(message, &|_| None).map_err(bad)?,
                &mut self.statements,
            );
        }
        self.entry.push(event.clone());
        Ok(self.replay.push(event)?)
    }

    fn write_entry(&mut self) -> Result<(), BackupError> {
        let Some(first) = self.entry.first().map(|event| event.revision) else { return Ok(()) };
        self.replay.finish()?;
        let mut events = vec![keys::FORMAT];
        self.entry.drain(..).for_each(|event| block::push(&event.bytes, &mut events));
        let mut batch = std::mem::take(&mut self.statements);
        batch.put(Space::Events, keys::block(first), packed::pack(&events));
        Ok(self.store.write(batch)?)
    }

    /// The events of an atomic batch, and all that is due at one time, happen together or not at all.
    fn within_a_step(&self) -> Result<BackupError, Corrupt> {
        let mut before = self.entry[0].revision - 1;
        for event in &self.entry {
            let message = block::event(&event.bytes)?;
            if !message.request_id.is_empty() && message.part.is_none_or(|part| part.index == 0) {
                before = event.revision - 1;
            }
        }
        Ok(BackupError::Refused(format!(
            "event {} and the next are one atomic step, which cannot be cut; the last revision before it is {before}",
            self.reached.revision
        )))
    }
}
