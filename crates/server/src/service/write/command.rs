//! One command on its way: out of its message, decided by the node or only looked at, and what
//! came of it.

use std::sync::Arc;

use quorate_base::panics::Isolated;
use quorate_codec::batch::Prepared;
use quorate_codec::command::Message;
use quorate_codec::{command, event, view};
use quorate_ledger as ledger;
use quorate_ledger::access::{Permission, Rights};
use quorate_ledger::command::{LEADER_ONLY, NO_UPGRADE_IN_BATCH, Subject};
use quorate_ledger::{Command, Grant, Granted, Malformed, Outcome, RequestId, Revision, State};
use quorate_proto::v1;

use super::charged::has_charge;
use super::identity;
use super::keys::IssuedKey;
use super::lookalike::NameWarnings;
use crate::service::read::explain::Asking;
use crate::service::read::pool::queue;
use crate::service::{Caller, Failure, Service};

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
    pub key: Option<Box<IssuedKey>>,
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
        }
    }
}

/// Most bytes that the warnings of one answer take.
const MAX_WARNINGS: usize = 1 << 20;

/// What a command would do.
#[derive(Debug, Default)]
pub(in crate::service) struct Preview {
    pub events: Vec<v1::Event>,
    /// The quota it is about, as it would be.
    pub quota: Option<v1::Quota>,
    /// The holds that a waiter would preempt.
    pub displaced: Vec<v1::Hold>,
}

/// What an outcome means for its caller.
pub(in crate::service) fn result(outcome: Outcome) -> Result<CommandResult, Failure> {
    let Outcome { revision, replayed, verdict } = outcome;
    match verdict {
        Ok(grant) => Ok(CommandResult::new(grant, revision, replayed)),
        Err(rejection) => Err(Failure::rejected(rejection, revision, replayed)),
    }
}

impl Service {
    /// Carries out a ledger command, or makes a dry run of it when its message says so.
    pub(in crate::service) async fn run<R: From<CommandResult>>(
        &self,
        caller: &Caller,
        mut message: Message,
    ) -> Result<R, Failure> {
        let is_dry_run = take_dry_run(&mut message);
        self.normalize_text(&mut message)?;
        self.check_alert(caller, &message)?;
        let key = IssuedKey::complete(caller, &mut message);
        let result = if is_dry_run {
            // Boxed: it is rare, and would make the future of every command large.
            Isolated::new("a dry run", Box::pin(self.preview(caller, message))).await?
        } else {
            self.decide(caller, message).await
        };
        result.map(|done| CommandResult { key, ..done }.into())
    }

    pub(in crate::service) async fn check(
        &self,
        caller: &Caller,
        request: v1::ReserveRequest,
    ) -> Result<v1::ReserveResponse, Failure> {
        let mut message = Message::Reserve(request);
        take_dry_run(&mut message);
        self.normalize_text(&mut message)?;
        self.preview(caller, message).await.map(Into::into)
    }

    /// Has a command decided.
    async fn decide(&self, caller: &Caller, mut message: Message) -> Result<CommandResult, Failure> {
        let holders = holders_asked(&message);
        self.convert(caller, &mut message).await?;
        let asking = Asking::of(&message);
        let request = request(caller, message)?;
        self.decide_prepared(caller, request)
            .await
            .map_err(|failure| self.explained(caller, failure, holders, &asking))
    }

    /// Has a decoded command decided.
    pub(super) async fn decide_prepared(
        &self,
        caller: &Caller,
        request: Prepared,
    ) -> Result<CommandResult, Failure> {
        let names = self.new_names([&request.request.command]);
        let has_charge = has_charge(&request.request.command);
        let mut done = result(self.propose_for(caller, request).await?)?;
        if done.replayed && has_charge {
            Box::pin(self.restore_charges(vec![(done.revision, &mut done.grant)], caller)).await;
        }
        if done.replayed {
            Box::pin(self.catch_up_for_replays(vec![&mut done.grant], caller)).await;
            self.find_ended_holds(&mut done);
        }
        if !done.replayed && matches!(done.grant.what, Granted::Waiting { .. }) {
            Box::pin(self.advise_waiter(&mut done.grant, done.revision, caller.deadline)).await;
        }
        done.name_warnings = self.name_warnings(names, done.revision, caller.deadline).await;
        Ok(done)
    }

    /// What a command would do now; nothing is done.
    async fn preview(&self, caller: &Caller, mut message: Message) -> Result<CommandResult, Failure> {
        let holders = holders_asked(&message);
        // It is not kept, so none is needed.
        let id = match command::take_request_id(&mut message).as_str() {
            "" => None,
            id => Some(command::request_id(id)?),
        };
        self.convert(caller, &mut message).await?;
        let asking = Asking::of(&message);
        let command = command::decode(message)?;
        let seen = self.look(caller, id, command).await;
        seen.map_err(|failure| self.explained(caller, failure, holders, &asking))
    }

    /// What a decoded command would do now.
    pub(in crate::service) async fn look(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        mut command: Command,
    ) -> Result<CommandResult, Failure> {
        let lookup = Box::pin(self.attach_receipts(&mut command, caller.deadline)).await;
        let request = ledger::Request {
            id: id.unwrap_or_default(),
            fingerprint: Default::default(),
            actor: Arc::clone(&caller.actor),
            reason: Arc::clone(&caller.reason),
            command,
        };
        let names = self.new_names([&request.command]);
        let look = |state: &State, applied: &ledger::Applied, before| {
            let Outcome { revision, replayed, mut verdict } =
                applied.outcomes.first().expect("it has one outcome").clone();
            caller.sight.verdict(&mut verdict);
            // A repeat under a key would get its first outcome, and KEY_REUSED has the revision of that.
            let before = revision.min(before);
            match verdict {
                Ok(mut grant) => {
                    queue::warn_of_short_wait(state, &mut grant);
                    let mut preview = preview(state, &caller.session.rights, applied, &request.command, id);
                    if let Granted::Waiting { hold, .. } = grant.what {
                        preview.displaced =
                            queue::displaced(state, &caller.session.rights, &preview.events, hold);
                    }
                    caller.sight.events(&mut preview.events);
                    preview.quota = preview.quota.map(|quota| caller.sight.quota(quota));
                    Ok(CommandResult {
                        preview: Some(Box::new(preview)),
                        name_warnings: names.warnings(state),
                        ..CommandResult::new(grant, before, replayed)
                    })
                }
                Err(rejection) => Err(Failure::rejected(rejection, before, replayed)),
            }
        };
        if caller.counts_reads {
            self.metrics.note_read(false);
        }
        let seen = self.node.preview_with(&request, caller.deadline, look).await?;
        if let Err(Failure::Rejected { rejection, .. }) = &seen {
            lookup.check(Some(rejection))?;
        }
        let mut done = seen?;
        self.find_ended_holds(&mut done);
        if done.replayed && has_charge(&request.command) {
            Box::pin(self.restore_charges(vec![(done.revision, &mut done.grant)], caller)).await;
        }
        Ok(done)
    }
}

/// Takes out of a message whether it asks for a dry run.
fn take_dry_run(message: &mut Message) -> bool {
    match message {
        Message::Reserve(reserve) if reserve.mode == i32::from(v1::Mode::Check) => {
            reserve.set_mode(v1::Mode::Strict);
            true
        }
        message => command::take_validate_only(message),
    }
}

/// A plan declares lasting limits, so its dry run shows them beside those that would hold now.
pub(super) fn add_lasting_limits(state: &State, event: &ledger::Event, message: &mut v1::Event) {
    if let ledger::Body::QuotaSet { scope, resource, policy, version, previous, .. } = &event.body
        && let Some(v1::event::Body::QuotaSet(set)) = &mut message.body
        // Later parts of a batch may have changed its loans.
        && state.account(*scope, *resource).is_some_and(|account| account.version == *version)
    {
        let scope = state.scope(*scope);
        set.lasting_limit = view::lasting_limit(state, scope, *resource, policy);
        set.previous_lasting_limit =
            previous.as_ref().and_then(|previous| view::lasting_limit(state, scope, *resource, previous));
    }
}

fn preview(
    state: &State,
    rights: &Rights,
    applied: &ledger::Applied,
    command: &Command,
    id: Option<RequestId>,
) -> Preview {
    let events = applied.events.iter().map(|happened| {
        let mut message = event::encode(happened, event::Position::default());
        if id.is_none() {
            message.request_id.clear();
        }
        // No command was fingerprinted, since none is kept.
        message.fingerprint.clear();
        add_lasting_limits(state, happened, &mut message);
        message
    });
    let quota = match command.subject() {
        Subject::Quota(scope, resource) => {
            let found = state.scope_at(scope).zip(state.resource_id(resource));
            // The sight of a command includes scopes that its caller may not view.
            let is_visible = |path: &str| path == scope.as_str() || rights.at(path).has(Permission::View);
            found.and_then(|(scope, resource)| {
                view::quota_for(state, scope, resource, state.time(), is_visible)
            })
        }
        _ => None,
    };
    Preview { events: events.collect(), quota, displaced: Vec::new() }
}

/// A request of the ledger from the message of a client.
pub(in crate::service) fn request(caller: &Caller, mut message: Message) -> Result<Prepared, Malformed> {
    if let Message::UpgradeCluster(_) = message {
        return Err(Malformed::new("version", NO_UPGRADE_IN_BATCH));
    }
    if let Message::ReportFinding(_) = message {
        return Err(Malformed::new("alert", LEADER_ONLY));
    }
    if let Message::RecordOperation(_) = message {
        return Err(Malformed::new("kind", LEADER_ONLY));
    }
    if let Message::CountDenials(_) = message {
        return Err(Malformed::new("counts", LEADER_ONLY));
    }
    let id = identity::request_id(&command::take_request_id(&mut message))?;
    let command = command::decode(message)?;
    Ok(identified(caller, id, command))
}

/// A command with its identity.
pub(in crate::service) fn identified(caller: &Caller, id: RequestId, command: Command) -> Prepared {
    Prepared::new(id, Arc::clone(&caller.actor), Arc::clone(&caller.reason), command)
}

/// How many holders a command wants to be told of when it is denied.
pub(super) fn holders_asked(message: &Message) -> usize {
    match message {
        Message::Reserve(message) => message.largest_holders as usize,
        _ => 0,
    }
}
