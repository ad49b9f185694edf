//! The last step of a write: completes outcomes with advice from this replica, and redacts them for their caller.

use std::time::Duration;

use quorate_ledger::{self as ledger, Grant, Granted, Outcome, Revision};
use quorate_node::{Error, ErrorKind, Read};
use tokio::time::Instant;

use super::charged::replayed;
use super::keys::IssuedKey;
use super::lookalike::{NameWarnings, NewNames};
use super::prepare::Envelope;
use super::preview::Preview;
use crate::service::read::pool::queue::warn_of_short_wait;
use crate::service::{Caller, Failure, Service};

/// Of how many denials of one call the largest holders are named, if they are asked for.
const MAX_EXPLAINED: usize = 4;

/// The longest wait for this replica to apply a new waiter or a spend.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// What came of a command that was carried out, or would be.
#[derive(Debug)]
pub(in crate::service) struct CommandResult {
    pub grant: Grant,
    pub revision: Revision,
    pub replayed: bool,
    /// Of a replay: its holds that have ended since.
    pub ended_holds: Vec<ledger::HoldId>,
    /// Of a command that was only looked at.
    pub preview: Option<Box<Preview>>,
    /// How many bytes its warnings may take.
    pub warning_bytes: usize,
    pub name_warnings: NameWarnings,
    pub(super) key: Option<Box<IssuedKey>>,
    pub(super) remaining_budget: Option<String>,
}

impl CommandResult {
    /// What was carried out.
    pub(in crate::service) fn new(grant: Grant, revision: Revision, replayed: bool) -> Self {
        Self {
            grant,
            revision,
            replayed,
            ended_holds: Vec::new(),
            preview: None,
            warning_bytes: MAX_WARNINGS,
            name_warnings: NameWarnings::default(),
            key: None,
            remaining_budget: None,
        }
    }
}

/// Most bytes that the warnings of one answer take.
const MAX_WARNINGS: usize = 1 << 20;

/// The origin of outcomes. The state after a dry run is gone, so its warnings come with it.
pub(super) enum Source {
    Log(NewNames),
    DryRun(Box<Preview>, NameWarnings),
}

impl Service {
    /// The only maker of [`Answers`]. `charged` says of each outcome whether its command has a charge.
    pub(super) async fn finish<'a>(
        &'a self,
        caller: &'a Caller,
        mut decided: Vec<Result<Outcome, Error>>,
        charged: &[bool],
        source: Source,
    ) -> Answers<'a> {
        let spends = decided.iter_mut().zip(charged).filter(|(_, has_charge)| **has_charge);
        let spends: Vec<_> = spends.filter_map(|(outcome, _)| replayed(outcome.as_mut().ok()?)).collect();
        if !spends.is_empty() {
            Box::pin(self.restore_charges(spends, caller)).await;
        }
        let (preview, warnings) = match source {
            Source::Log(names) => (None, self.add_advice(caller, &mut decided, names).await),
            Source::DryRun(mut preview, warnings) => {
                caller.sight.events(&mut preview.events);
                preview.quota = preview.quota.take().map(|quota| caller.sight.quota(quota));
                (Some(preview), warnings)
            }
        };
        Answers {
            service: self,
            caller,
            decided: decided.into_iter(),
            position: 0,
            explained: 0,
            warnings,
            preview,
        }
    }

    async fn add_advice(
        &self,
        caller: &Caller,
        decided: &mut [Result<Outcome, Error>],
        mut names: NewNames,
    ) -> NameWarnings {
        // The names of an atomic batch have the positions of its parts, and share its one outcome.
        let last = decided.len().saturating_sub(1);
        names.retain(|position| {
            decided[position.min(last)].as_ref().is_ok_and(|outcome| outcome.verdict.is_ok())
        });
        let (mut replays, mut waiters, mut revision) = (Vec::new(), Vec::new(), 0);
        for outcome in decided.iter_mut().flatten() {
            revision = revision.max(outcome.revision);
            let Ok(grant) = &mut outcome.verdict else { continue };
            if outcome.replayed {
                replays.push(grant);
            } else if matches!(grant.what, Granted::Waiting { .. }) {
                waiters.push(grant);
            }
        }
        if !replays.is_empty() {
            Box::pin(self.catch_up_for_replays(replays, caller)).await;
        }
        if !waiters.is_empty() {
            self.await_revision(revision, caller).await;
            waiters.into_iter().for_each(|grant| warn_of_short_wait(&self.node.state(), grant));
        }
        self.name_warnings(names, revision, caller.deadline).await
    }

    /// The commands are decided in any case, so their answers must not miss the deadline for this replica.
    async fn await_revision(&self, revision: Revision, caller: &Caller) {
        let now = Instant::now();
        let until = now + MAX_WAIT.min(caller.deadline.saturating_duration_since(now) / 4);
        drop(Box::pin(self.node.reach(Read::AtLeast(revision), until)).await);
    }
}

/// The answers to commands, in order. Each is made on demand, since it is much larger than its outcome.
pub(in crate::service) struct Answers<'a> {
    service: &'a Service,
    caller: &'a Caller,
    decided: std::vec::IntoIter<Result<Outcome, Error>>,
    position: usize,
    explained: usize,
    warnings: NameWarnings,
    preview: Option<Box<Preview>>,
}

impl Answers<'_> {
    /// The first error, if every command was shed.
    pub(super) fn overload(&self) -> Option<&Error> {
        let mut errors = self.decided.as_slice().iter().map(|decided| decided.as_ref().err());
        let first = errors.clone().next()??;
        errors.all(|error| error.is_some_and(|error| error.kind == ErrorKind::Overloaded)).then_some(first)
    }

    /// A follower gets an outcome before it has applied the entry, and so before it knows the remaining budget.
    pub(super) async fn await_budgets(&self) {
        let revision = self.decided.as_slice().iter().flatten().map(|outcome| outcome.revision).max();
        self.service.await_revision(revision.unwrap_or(0), self.caller).await;
    }

    /// The next answer.
    #[inline]
    pub(in crate::service) fn take(&mut self) -> Result<CommandResult, Failure> {
        let name_warnings = match self.decided.len() {
            // The last answer may be of an atomic batch, which takes the warnings of all its parts.
            1 => std::mem::take(&mut self.warnings),
            _ => self.warnings.take(self.position),
        };
        self.position += 1;
        let Outcome { revision, replayed, mut verdict } =
            self.decided.next().expect("each has an outcome")?;
        if let Err(rejection) = &mut verdict
            && rejection.may_await_expiry()
        {
            let now = self.service.node.log_time();
            self.service.node.state().assume_renewals(rejection, now);
        }
        self.caller.sight.verdict(&mut verdict);
        let grant = verdict.map_err(|rejection| Failure::rejected(rejection, revision, replayed))?;
        let mut done = CommandResult::new(grant, revision, replayed);
        (done.name_warnings, done.preview) = (name_warnings, self.preview.take());
        self.service.find_ended_holds(&mut done);
        Ok(done)
    }

    /// The next answer, with the token, the budget or the explanation that a client's message asks for.
    #[inline]
    pub(super) fn take_for(&mut self, envelope: Envelope) -> Result<CommandResult, Failure> {
        let Envelope { holders, asking, key, budget, .. } = envelope;
        let done = self.take().map_err(|failure| {
            let holders = if self.explained < MAX_EXPLAINED { holders } else { 0 };
            self.explained += usize::from(holders > 0);
            self.service.explained(self.caller, failure, holders, &asking)
        })?;
        let remaining_budget = budget.filter(|_| done.preview.is_none()).and_then(|query| {
            let state = self.service.node.state();
            (state.revision() >= done.revision).then(|| query.answer(&state, &self.caller.sight))?
        });
        Ok(CommandResult { key, remaining_budget, ..done })
    }
}
