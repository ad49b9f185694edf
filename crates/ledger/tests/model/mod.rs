//! A second ledger, as naive as possible: it shares the types of commands and answers with the real
//! one, and nothing else.
//!
//! Everything is kept under paths and names. There are no counters: use is summed over all holds
//! each time it is asked for. Numbers are `i128`, in the smallest unit that the resource counts.
//! There are no indexes, no undo: what may fail is tried on a copy of everything. Texts for people
//! are left out. It has no periods, rates, prices or bookings, and is given none.
//!
//! | file | subject |
//! |---|---|
//! | `world` | what is kept, and how something happens |
//! | `ids` | which request ids are remembered, and which refused |
//! | `number` | numbers of clients and numbers of the model |
//! | `bounds` | what cannot be counted |
//! | `tree` | scopes |
//! | `policy` | quotas |
//! | `schedule` | overrides, changes to come, transfers |
//! | `place` | how limits nest |
//! | `room` | whether something fits, and why not |
//! | `hold` | reservations |
//! | `spend` | spends and refunds |
//! | `bulk` | several commands as one |
//! | `decimals` | raising the decimals of a resource |
//! | `keys` | idempotency keys |
//! | `seen` | the other ledger in the terms of the model |
//! | `time` | what happens by itself |

mod bounds;
mod bulk;
mod decimals;
mod hold;
mod ids;
pub mod keys;
mod number;
mod place;
mod policy;
mod room;
mod schedule;
mod seen;
mod spend;
mod time;
mod tree;
mod world;

use ids::{Decided, Ids};
pub use number::digits;
use quorate_ledger::command::{Command, UpgradeCluster};
use quorate_ledger::outcome::Verdict;
use quorate_ledger::value::Setting;
use quorate_ledger::{Grant, Granted, Malformed, Rejection, Request};
pub use seen::*;
pub use world::*;

const AHEAD_MS: u64 = 60_000;

/// An answer, and the revision that comes with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    pub revision: u64,
    pub replayed: bool,
    pub verdict: Verdict,
}

#[derive(Debug, Default)]
pub struct Model {
    pub world: World,
    pub ids: Ids,
    pub keys: keys::Keys,
}

impl Model {
    /// Begins an entry: what its time brings about by itself.
    pub fn begin(&mut self, time_ms: u64, refused: bool) {
        self.world.now = time_ms.max(self.world.time);
        self.world.log.clear();
        if refused {
            let before = self.world.counters();
            self.world.happen(Happened::new("TimeRefused"), &[], &before);
        }
        self.world.sweep();
    }

    /// The first event after a restore, before any entry.
    pub fn start_epoch(&mut self, time_ms: u64) {
        let world = &mut self.world;
        world.now = time_ms.max(world.time);
        world.log.clear();
        if world.version < 13 {
            self.ids.upgrade(UpgradeCluster::to(13).expect("a version"), world);
        }
        let mirrored = (2 * world.epoch_id).saturating_sub(time_ms);
        (world.epoch_id, world.version) =
            (time_ms.max(mirrored).max(world.epoch_id + 1), world.version.max(13));
        let before = world.counters();
        world.happen(Happened::new("EpochStarted"), &[], &before);
        world.skip(world.epoch_id * 1_000 + world.revision);
    }

    /// One request of the entry.
    pub fn step(&mut self, request: &Request) -> Reply {
        let made_ms = request.id.time_ms();
        if let Some(decided) = self.ids.remembered(request.id) {
            let revision = decided.revision;
            let replayed = decided.fingerprint == request.fingerprint;
            let verdict = if replayed {
                decided.verdict.clone()
            } else {
                Err(Box::new(Rejection::RequestIdReused { first: revision }))
            };
            return Reply { revision, replayed, verdict };
        }
        if let Command::Keyed(keyed) = &request.command
            && let Some(reply) = self.keys.repeat(keyed, &self.world)
        {
            return reply;
        }
        let unseen = |rejection| Reply {
            revision: self.world.revision,
            replayed: false,
            verdict: Err(Box::new(rejection)),
        };
        if let Some(oldest_accepted_ms) = self.ids.expired(request.id, &self.world) {
            return unseen(Rejection::RequestIdExpired { oldest_accepted_ms });
        }
        if made_ms > self.world.now + AHEAD_MS {
            return unseen(malformed("request_id"));
        }
        if self.world.version < 13 && needs_version_13(&request.command)
            || self.world.version < 14 && commits_zero(&request.command)
        {
            return unseen(precondition("UPGRADE_REQUIRED"));
        }
        let verdict = match request.command.unkeyed() {
            Command::UpgradeCluster(command) => Ok(self.upgrade(*command)),
            Command::ByHoldKey(by_key) => match self.keys.resolve(by_key, &self.world) {
                Ok(command) => self.world.answer(&command, &request.actor).map_err(Box::new),
                Err(rejection) => Err(Box::new(self.world.reject(rejection))),
            },
            command => self.world.answer(command, &request.actor).map_err(Box::new),
        };
        let revision = self.world.revision;
        let decided = Decided {
            fingerprint: request.fingerprint,
            revision,
            verdict: verdict.clone(),
            at: self.world.now,
        };
        self.ids.remember(request.id, decided, &self.world);
        let reply = Reply { revision, replayed: false, verdict };
        if let Command::Keyed(keyed) = &request.command {
            self.keys.remember(keyed, &reply, &self.world);
        }
        reply
    }

    fn upgrade(&mut self, command: UpgradeCluster) -> Grant {
        let world = &mut self.world;
        if !self.ids.upgrade(command, world) {
            return world.unchanged(0);
        }
        if world.version < 13 && world.next_scope > 0 {
            world.skip(world.revision + 1);
        }
        if command.is_of_new_ledger() && world.version < command.version() {
            for name in ["memory_gb", "storage_gb", "cost_usd"] {
                if let Some(finer) = world.with_decimals(name, 9) {
                    *world = finer;
                }
            }
        }
        world.version = command.version().max(world.version);
        let before = world.counters();
        world.happen(Happened::new("ClusterUpgraded"), &[], &before);
        Grant::plain(Granted::Done)
    }
}

impl World {
    /// Carries out a command, or leaves everything as it was but for the event that says why.
    fn answer(&mut self, command: &Command, actor: &str) -> Result<Grant, Rejection> {
        let mut next = self.clone();
        match next.carry_out(command, actor) {
            Ok(grant) => {
                *self = next;
                Ok(grant)
            }
            Err(rejection) => Err(self.reject(rejection)),
        }
    }

    fn reject(&mut self, rejection: Rejection) -> Rejection {
        let before = self.counters();
        let refused = Some(rejection.clone());
        self.happen(Happened { refused, ..Happened::new("Rejected") }, &[], &before);
        rejection
    }

    fn carry_out(&mut self, command: &Command, actor: &str) -> Result<Grant, Rejection> {
        match command {
            Command::CreateScope(command) => self.create_scope(command),
            Command::UpdateScope(command) => self.update_scope(command),
            Command::MoveScope(command) => self.move_scope(command),
            Command::DeleteScope(command) => self.delete_scope(command),
            Command::RegisterResource(resource) => self.register_resource(resource),
            Command::UpdateResource(command) => {
                self.update_resource(command.resource().as_str(), command.decimals().into())
            }
            Command::DeleteResource(name) => self.delete_resource(name.as_str()),
            Command::SetQuota(command) => self.set_quota(command, actor),
            Command::AdjustQuota(command) => self.adjust_quota(command),
            Command::DeleteQuota(command) => self.delete_quota(command),
            Command::LockQuota(command) => self.lock_quota(command, actor),
            Command::UnlockQuota(command) => self.unlock_quota(command),
            Command::OverrideQuota(command) => self.override_quota(command, actor),
            Command::CancelSchedule(command) => self.cancel_schedule(command),
            Command::TransferQuota(command) => self.transfer_quota(command),
            Command::PutTemplate(command) => self.put_template(command, ""),
            Command::ApplyTemplate(command) => self.apply_template(command),
            Command::ApplyPlan(plan) => self.apply_plan(plan),
            Command::ApplyAndPrune(command) => self.apply_and_prune(command),
            Command::CompactEvents(through) => self.compact_events(*through),
            Command::UpgradeCluster(_) => unreachable!("an upgrade is no part of another command"),
            Command::Reserve(command) => self.reserve(command, actor),
            Command::Commit(command) => self.commit(command),
            Command::Release(command) => self.release(command),
            Command::Renew(command) => self.renew(command),
            Command::Resize(command) => self.resize(command),
            Command::Consume(command) => self.consume(command),
            Command::Refund(command) => self.refund(command),
            Command::CommitAndClose(_)
            | Command::CommitActual(_)
            | Command::AddCredit(_)
            | Command::AddDiscount(_)
            | Command::VoidCredit(_)
            | Command::AmendCredit(_)
            | Command::EnableInvoices(_)
            | Command::DisableInvoices(_)
            | Command::CloseInvoices(_)
            | Command::AskIncrease(_)
            | Command::ApproveIncrease(_)
            | Command::DenyIncrease(_)
            | Command::WithdrawIncrease(_)
            | Command::ReserveShared(_)
            | Command::ExtendBooking(_)
            | Command::StartCost(_)
            | Command::UpdateHold(_)
            | Command::Reclaim(_)
            | Command::ReportLease(_)
            | Command::Conditional(_)
            | Command::ResetQuota(_)
            | Command::CountDenials(_)
            | Command::RecordOperation(_)
            | Command::SetPrice(_)
            | Command::CreateBooking(_)
            | Command::CancelBooking(_)
            | Command::ReserveBooked(_)
            | Command::Access(_)
            | Command::Automation(_)
            | Command::DeleteIdleScope(_)
            | Command::PatchScope(_)
            | Command::ApplyWithGrants(_)
            | Command::Forced(_) => unreachable!("the model has no rule for {}", command.name()),
            Command::UpdateClusterSettings(settings) => {
                Ok(self.set_key_window(settings.get(Setting::KeyWindow)))
            }
            Command::ClaimKey(_) => Ok(self.unchanged(0)),
            Command::ByHoldKey(_) | Command::Keyed(_) => unreachable!("keys are taken off first"),
            Command::Batch(batch) => self.batch(batch.commands(), actor),
        }
    }

    fn compact_events(&mut self, through: u64) -> Result<Grant, Rejection> {
        if through > self.revision {
            return Err(malformed("through_revision"));
        }
        if through <= self.compacted_at {
            return Ok(self.unchanged(0));
        }
        self.compacted_at = through;
        let before = self.counters();
        self.happen(Happened::new("EventsCompacted"), &[], &before);
        Ok(Grant::plain(Granted::Done))
    }

    /// Nothing had to be done.
    fn unchanged(&mut self, version: u64) -> Grant {
        let before = self.counters();
        self.happen(Happened::new("Unchanged"), &[], &before);
        Grant::plain(Granted::Version(version))
    }
}

fn needs_version_13(command: &Command) -> bool {
    match command {
        Command::Batch(batch) => batch.commands().iter().any(needs_version_13),
        // The only name beyond version 12 that the model is given has this letter.
        command if format!("{command:?}").contains('Ü') => true,
        Command::MoveScope(command) => parent(command.from.as_str()).is_none(),
        Command::Resize(command) if command.lines.iter().any(|line| line.amount.is_zero()) => true,
        Command::Keyed(_)
        | Command::ByHoldKey(_)
        | Command::UpdateClusterSettings(_)
        | Command::Consume(_)
        | Command::Refund(_)
        | Command::ClaimKey(_) => true,
        command => matches!(
            command,
            Command::ApplyAndPrune(_) | Command::DeleteResource(_) | Command::UpdateResource(_)
        ),
    }
}

fn commits_zero(command: &Command) -> bool {
    match command.unkeyed() {
        Command::Batch(batch) => batch.commands().iter().any(commits_zero),
        Command::ByHoldKey(by_key) => commits_zero(by_key.command()),
        Command::Commit(commit) => commit.lines.iter().any(|line| line.amount.is_zero()),
        _ => false,
    }
}

fn precondition(reason: &str) -> Rejection {
    Rejection::PreconditionFailed { reason: reason.into(), violations: Vec::new() }
}

fn malformed(field: impl Into<String>) -> Rejection {
    Rejection::Malformed(Malformed::new(field, ""))
}
