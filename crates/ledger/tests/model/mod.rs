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
use quorate_ledger::command::{Action, HoldRef, Settlement, UpgradeCluster};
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
        if let Some(reply) = self.keys.repeat(&request.command, &self.world) {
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
        let verdict = match &request.command.action {
            Action::UpgradeCluster(command) => Ok(self.upgrade(*command)),
            Action::Settle(HoldRef::Key(key), settlement) => {
                match self.keys.resolve(key.as_str(), &self.world) {
                    Ok(hold) => {
                        let action = Action::Settle(HoldRef::Id(hold), settlement.clone());
                        self.world.answer(&action, &request.actor).map_err(Box::new)
                    }
                    Err(rejection) => Err(Box::new(self.world.reject(rejection))),
                }
            }
            action => self.world.answer(action, &request.actor).map_err(Box::new),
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
        if request.command.key.is_some() {
            self.keys.remember(&request.command, &reply, &self.world);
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
        let reaches_17 = world.version < 17 && command.version() >= 17;
        if reaches_17 || command.is_of_new_ledger() && world.version < command.version() {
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
    fn answer(&mut self, action: &Action, actor: &str) -> Result<Grant, Rejection> {
        let mut next = self.clone();
        match next.carry_out(action, actor) {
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

    fn carry_out(&mut self, action: &Action, actor: &str) -> Result<Grant, Rejection> {
        match action {
            Action::CreateScope(command) => self.create_scope(command),
            Action::UpdateScope(command) => self.update_scope(command),
            Action::MoveScope(command) => self.move_scope(command),
            Action::DeleteScope(command) => self.delete_scope(command),
            Action::RegisterResource(resource) => self.register_resource(resource),
            Action::UpdateResource(command) => {
                self.update_resource(command.resource().as_str(), command.decimals().into())
            }
            Action::DeleteResource(name) => self.delete_resource(name.as_str()),
            Action::SetQuota(command) => self.set_quota(command, actor),
            Action::AdjustQuota(command) => self.adjust_quota(command),
            Action::DeleteQuota(command) => self.delete_quota(command),
            Action::LockQuota(command) => self.lock_quota(command, actor),
            Action::UnlockQuota(command) => self.unlock_quota(command),
            Action::OverrideQuota(command) => self.override_quota(command, actor),
            Action::CancelSchedule(command) => self.cancel_schedule(command),
            Action::TransferQuota(command) => self.transfer_quota(command),
            Action::PutTemplate(command) => self.put_template(command, ""),
            Action::ApplyTemplate(command) => self.apply_template(command),
            Action::ApplyPlan(plan) if plan.prune => self.apply_and_prune(plan),
            Action::ApplyPlan(plan) => self.apply_plan(plan),
            Action::CompactEvents(through) => self.compact_events(*through),
            Action::UpgradeCluster(_) => unreachable!("an upgrade is no part of another command"),
            Action::Reserve(command) => self.reserve(command, actor),
            &Action::Settle(HoldRef::Id(hold), ref settlement) => match settlement {
                Settlement::Commit(command) if !command.close => self.commit(hold, command),
                Settlement::Release(lines) => self.release(hold, lines),
                Settlement::Renew { ttl_ms } => self.renew(hold, *ttl_ms),
                Settlement::Resize(lines) => self.resize(hold, lines),
                other => unreachable!("the model has no rule for {other:?}"),
            },
            Action::Consume(command) => self.consume(command),
            Action::Refund(command) => self.refund(command),
            Action::UpdateClusterSettings(settings) => {
                Ok(self.set_key_window(settings.get(Setting::KeyWindow)))
            }
            Action::ClaimKey(_) => Ok(self.unchanged(0)),
            Action::Batch(batch) => self.batch(batch.commands(), actor),
            other => unreachable!("the model has no rule for {other:?}"),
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

fn precondition(reason: &str) -> Rejection {
    Rejection::PreconditionFailed { reason: reason.into(), violations: Vec::new() }
}

fn malformed(field: impl Into<String>) -> Rejection {
    Rejection::Malformed(Malformed::new(field, ""))
}
