//! One command on its way: out of its message, decided by the node or only looked at, and what
//! came of it.

use std::sync::Arc;

use quorate_base::long_work::aside_if;
use quorate_base::panics::{Isolated, isolate};
use quorate_codec::batch::Prepared;
use quorate_codec::command::Message;
use quorate_codec::{command, event, view};
use quorate_ledger as ledger;
use quorate_ledger::access::{Permission, Rights};
use quorate_ledger::command::{LEADER_ONLY, NO_UPGRADE_IN_BATCH, Subject};
use quorate_ledger::outcome::Blocking;
use quorate_ledger::query::Holder;
use quorate_ledger::tree::Rule;
use quorate_ledger::{
    Command, Grant, Granted, Labels, Malformed, Outcome, Rejection, RequestId, Revision, State,
};
use quorate_proto::v1;

use super::access::IssuedKey;
use super::charged::has_charge;
use super::failure::Explanation;
use super::lookalike::NameWarnings;
use super::{Caller, Failure, Service, identity, queue};

/// What came of a command that was carried out, or would be.
#[derive(Debug)]
pub(super) struct CommandResult {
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
    pub(super) fn new(grant: Grant, revision: Revision, replayed: bool) -> Self {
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

/// Of how many blocking quotas a denial names the largest holders.
const MAX_EXPLAINED: usize = 3;

/// What a command would do.
#[derive(Debug, Default)]
pub(super) struct Preview {
    pub events: Vec<v1::Event>,
    /// The quota it is about, as it would be.
    pub quota: Option<v1::Quota>,
    /// The holds that a waiter would preempt.
    pub displaced: Vec<v1::Hold>,
}

/// What an outcome means for its caller.
pub(super) fn result(outcome: Outcome) -> Result<CommandResult, Failure> {
    let Outcome { revision, replayed, verdict } = outcome;
    match verdict {
        Ok(grant) => Ok(CommandResult::new(grant, revision, replayed)),
        Err(rejection) => Err(Failure::rejected(rejection, revision, replayed)),
    }
}

impl Service {
    /// Carries out a ledger command, or makes a dry run of it when its message says so.
    pub(super) async fn run<R: From<CommandResult>>(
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

    pub(super) async fn check(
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

    /// Adds to a denial what this node knows now: so many largest holders per blocking quota, the end of a period, the
    /// window of a cap, and the bookings in the way.
    pub(super) fn explained(
        &self,
        caller: &Caller,
        failure: Failure,
        holders: usize,
        asking: &Asking,
    ) -> Failure {
        let is_timed = |blocking: &Blocking| {
            matches!(blocking.rule, Rule::PeriodLimit | Rule::Cap | Rule::LabelCap | Rule::Booked)
        };
        let Failure::Rejected { rejection, .. } = &failure else { return failure };
        if holders == 0
            && !matches!(&**rejection, Rejection::Denied(blocking) if blocking.iter().any(is_timed))
        {
            return failure;
        }
        // Bookings, and holds that are not indexed yet, are scanned.
        let scans = holders > 0
            || matches!(&**rejection, Rejection::Denied(blocking) if blocking.iter().any(|blocking| blocking.rule == Rule::Booked));
        let now = self.node.log_time();
        aside_if(scans, || {
            let state = self.node.state();
            let hold = asking.live_hold(&state, caller);
            let expiry = hold.and_then(|hold| Some(hold.expires_at?.get()));
            let labels = hold.map_or_else(|| asking.labels.clone(), ledger::PackedHold::labels);
            explain(&state, &caller.session.rights, failure, holders, now, expiry, &labels)
        })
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
    pub(super) async fn look(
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
pub(super) fn request(caller: &Caller, mut message: Message) -> Result<Prepared, Malformed> {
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
pub(super) fn identified(caller: &Caller, id: RequestId, command: Command) -> Prepared {
    Prepared::new(id, Arc::clone(&caller.actor), Arc::clone(&caller.reason), command)
}

/// How many holders a command wants to be told of when it is denied.
pub(super) fn holders_asked(message: &Message) -> usize {
    match message {
        Message::Reserve(message) => message.largest_holders as usize,
        _ => 0,
    }
}

/// The hold that a command would keep for longer, or the labels of a new request.
#[derive(Default)]
pub(super) struct Asking {
    hold_id: ledger::HoldId,
    hold_key: String,
    hold_name: Option<Box<(ledger::Path, String)>>,
    pub(super) labels: Labels,
}

impl Asking {
    pub(super) fn of(message: &Message) -> Self {
        match message {
            Message::Renew(v1::RenewRequest { hold_id, hold_key, hold_scope, hold_name, .. })
            | Message::Commit(v1::CommitRequest { hold_id, hold_key, hold_scope, hold_name, .. }) => {
                let scope =
                    quorate_codec::idempotency::scope_of_name(hold_scope, hold_name, hold_key).ok().flatten();
                let hold_name = scope.map(|scope| Box::new((scope, hold_name.clone())));
                Self { hold_id: *hold_id, hold_key: hold_key.clone(), hold_name, ..Self::default() }
            }
            Message::Reserve(v1::ReserveRequest { labels, .. })
            | Message::Consume(v1::ConsumeRequest { labels, .. })
                if !labels.is_empty() =>
            {
                let mut pairs: Vec<_> = labels.iter().map(|(key, value)| (&**key, &**value)).collect();
                Self {
                    labels: Labels::from_pairs("labels", &mut pairs).unwrap_or_default(),
                    ..Self::default()
                }
            }
            _ => Self::default(),
        }
    }

    fn live_hold<'a>(&self, state: &'a State, caller: &Caller) -> Option<&'a ledger::PackedHold> {
        let by_key = || {
            let mut key = quorate_codec::idempotency::key("hold_key", &self.hold_key).ok()?;
            key.own(&caller.session.identity());
            state.live_hold(state.hold_with_key(&key, state.time()).ok()?)
        };
        let by_name = || {
            let (scope, name) = self.hold_name.as_deref()?;
            state.live_hold(state.hold_with_name(scope, name, state.time()).ok()?)
        };
        state.live_hold(self.hold_id).or_else(by_key).or_else(by_name)
    }
}

pub(super) fn explain(
    state: &State,
    rights: &Rights,
    failure: Failure,
    count: usize,
    now: ledger::LogTime,
    expiry: Option<ledger::LogTime>,
    labels: &Labels,
) -> Failure {
    let Failure::Rejected { rejection, revision, replayed, .. } = failure else {
        return failure;
    };
    let holders = match &*rejection {
        Rejection::Denied(blocking) => {
            let explanation = |(position, blocking): (_, &Blocking)| {
                let is_told = position < MAX_EXPLAINED
                    && rights.at(blocking.quota.scope.as_str()).has(Permission::View);
                explanation(state, blocking, if is_told { count } else { 0 }, now, expiry, labels)
            };
            let all = || blocking.iter().enumerate().map_while(explanation).collect::<Vec<_>>();
            // The denial is decided, so after a panic it is told without them.
            isolate("the explanations of a denial", all).unwrap_or_default()
        }
        _ => Vec::new(),
    };
    Failure::Rejected { rejection, holders, revision, replayed }
}

/// `None` when the quota is gone since.
fn explanation(
    state: &State,
    blocking: &Blocking,
    holders: usize,
    now: ledger::LogTime,
    expiry: Option<ledger::LogTime>,
    labels: &Labels,
) -> Option<Explanation> {
    let (scope, resource) =
        (state.scope_at(&blocking.quota.scope)?, state.resource_id(&blocking.quota.resource)?);
    let mut explanation = Explanation::default();
    if holders > 0 {
        let largest: Vec<Holder> = state.largest_holders(&[(scope.id, resource)], holders).concat();
        explanation.holders = largest.iter().map(|holder| view::holder(state, holder)).collect();
    }
    match blocking.rule {
        Rule::PeriodLimit => explanation.period_ends_at_ms = scope.quota(resource)?.period_at(now)?.end,
        Rule::Cap => {
            // A rejection has only the figures of a cap, and several caps may have the same amount.
            let caps =
                scope.quota(resource)?.caps_at(now).filter(|(cap, _)| cap.amount.number() == blocking.limit);
            let closest = caps.min_by_key(|(_, current)| {
                (blocking.fits_at != Some(current.window.end), current.used.number() != blocking.used)
            });
            if let Some((cap, current)) = closest {
                explanation.window = cap.every.to_string();
                explanation.period_ends_at_ms = blocking.fits_at.unwrap_or(current.window.end);
            }
        }
        Rule::LabelCap => {
            let caps = state
                .label_cap_meters((scope.id, resource), now)
                .filter(|it| it.of.cap.amount.number() == blocking.limit);
            let counting = caps.filter_map(|meter| Some((meter, meter.reading(labels)?)));
            let closest = counting.min_by_key(|(meter, reading)| {
                (
                    blocking.fits_at != Some(meter.current.window.end),
                    (reading.used.number(), reading.pending.number()) != (blocking.used, blocking.held),
                    reading.room,
                )
            });
            if let Some((meter, _)) = closest {
                explanation.window = meter.of.cap.every.to_string();
                explanation.selector = meter.of.selector.to_string();
                explanation.period_ends_at_ms = blocking.fits_at.unwrap_or(meter.current.window.end);
            }
        }
        Rule::Booked => {
            let units =
                ledger::Amount::new(blocking.requested, state.resource(resource).decimals).ok()?.units();
            // A hold has its room until it expires, so only later bookings stand against extending it.
            let mut starts = expiry.into_iter().chain([now]);
            explanation.booked = starts
                .find_map(|from| state.bookings_in_the_way(scope.id, resource, units, from))
                .unwrap_or_default();
        }
        _ => {}
    }
    Some(explanation)
}
